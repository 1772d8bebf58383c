"""The manifest of `failover rbac` grants the rights that a failover needs, and no others."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

import yaml

from failover.kube.apply.object_permissions import plural_of
from failover.kube.permissions import spare_roles
from failover.kube.permissions.rbac import cluster_specific_namespaces, manifest
from failover.kube.permissions.table import optional_permissions, required_permissions
from failover.lab.kubeapi.kinds import KINDS
from failover.model.objects import Manifests, ObjectRef
from failover.model.policy import PlacementRule
from failover.model.rbac import RbacPermission
from tests.kube.object_places import manifests_in_use
from tests.support.policies import policy

ROLES = ("Role", "ClusterRole")
OWN_TOKEN = ("create", "", "serviceaccounts", "token", "failover", "failover")
"""Used by cron, not by the controller."""


def granted(*, fence: bool, manifests: Sequence[Manifests] = ()) -> Iterator[RbacPermission]:
    for document in yaml.safe_load_all(manifest(policy(), fence=fence, manifests=manifests)):
        namespace = document["metadata"].get("namespace") or spare_roles.namespace_of(
            document["metadata"]["name"]
        )
        for rule in document["rules"] if document["kind"] in ROLES else []:
            for verb in rule["verbs"]:
                for group in rule["apiGroups"]:
                    for resource in rule["resources"]:
                        for name in rule.get("resourceNames", [""]):
                            plain, _, sub = resource.partition("/")
                            yield verb, group, plain, sub, namespace, name


def needed() -> set[RbacPermission]:
    refs = [item.ref for app in policy().applications for item in app.workloads]
    return {*required_permissions(refs, fence=True), *optional_permissions(refs)}


def test_everything_that_is_needed_is_granted() -> None:
    assert needed() - set(granted(fence=True)) == set()


def test_nothing_is_granted_that_is_not_needed() -> None:
    how_busy = {("list", "metrics.k8s.io", "nodes", "", "", "")}  # a hint: a cluster may have no metrics
    keda = {(verb, "keda.sh", "scaledobjects", "", "shop", "") for verb in ("get", "list", "patch")}
    node_limits = {  # for `validate --live`, in a cluster with `assumedFree`
        ("list", "karpenter.sh", "nodepools", "", "", ""),
        ("list", "", "configmaps", "", "", "cluster-autoscaler-status"),
    }
    assert set(granted(fence=True)) - needed() == how_busy | node_limits | keda | {OWN_TOKEN}


def test_a_cluster_gets_no_role_in_a_namespace_that_it_does_not_need() -> None:
    shop, *others = policy().applications
    workload = shop.workloads[0]
    here, there = (rule.cluster for rule in workload.placement[:2])
    elsewhere = replace(
        workload, ref=replace(workload.ref, namespace="pay"), placement=(PlacementRule(cluster=there),)
    )
    made = replace(policy(), applications=(replace(shop, workloads=(workload, elsewhere)), *others))
    assert cluster_specific_namespaces(made)["pay"] == (there,)
    assert ("pay" in manifest(made, fence=False, cluster=here)) is False
    text = manifest(made, fence=False, cluster=there)
    assert "pay" in text.splitlines()[0], "the namespaces that have to exist come first"


def test_nothing_can_be_created_or_deleted_but_events_and_no_wildcard_stands_anywhere() -> None:
    for verb, group, resource, _, _, _ in set(granted(fence=True)) - {OWN_TOKEN}:
        assert "*" not in (verb, group, resource)
        assert verb in ("get", "list", "watch", "patch") or (verb, resource) == ("create", "events")


def test_manifests_add_what_their_kinds_need_and_no_more() -> None:
    """The namespace `shop` exists. failover creates `pay`."""
    added = set(granted(fence=True, manifests=[manifests_in_use()])) - set(granted(fence=True))
    verbs = {verb for verb, *_ in added}
    assert verbs == {"bind", "create", "delete", "get", "list", "patch", "watch"}
    assert not [right for right in added if "*" in right[:3]]
    assert ("patch", "", "configmaps", "", "shop", "") in added
    assert ("patch", "example.com", "widgets", "", "shop", "") in added
    assert ("create", "", "namespaces", "", "", "pay") in added
    assert ("create", "", "namespaces", "", "", "") not in added
    secrets = {
        (verb, namespace, name) for verb, _, plural, _, namespace, name in added if plural == "secrets"
    }
    assert secrets == {
        (verb, *where)
        for verb in ("create", "delete", "get", "patch")
        for where in (("shop", ""), ("pay", ""))
    }, "no permission on Secrets holds in every namespace, and nobody may list them"


def test_a_shipped_namespace_gives_no_permission_to_write_in_other_namespaces() -> None:
    for fence in (True, False):
        added = set(granted(fence=fence, manifests=[manifests_in_use()])) - set(granted(fence=fence))
        assert ("create", "apps", "deployments", "", "pay", "") in added
        everywhere = {(verb, plural, name) for verb, _, plural, _, namespace, name in added if not namespace}
        assert not {plural for _, plural, _ in everywhere} & {"secrets", "configmaps"}
        written = {name for verb, _, name in everywhere if verb not in ("get", "list", "watch")}
        spare = {"failover:namespace:pay"} if fence else set()  # only an admission policy confines it
        assert written == {"pay", "widgets.example.com", *spare}


def test_built_in_kinds_have_the_plural_that_rbac_names() -> None:
    for kind in KINDS.values():
        ref = ObjectRef(group=kind.group, kind=kind.kind, namespace="", name="x")
        assert plural_of(ref) == kind.plural
