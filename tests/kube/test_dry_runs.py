"""A dry run on a real API server tells a refusal for good from one that an earlier step lifts, and names immutable fields."""

import copy
from typing import Any

import pytest

from failover.kube.apply.prerequisites import after_prerequisites
from failover.model.objects import ObjectState
from tests.kube.object_places import ref_of, wanted
from tests.kube.real_objects import Item, RealObjects

RBAC = "rbac.authorization.k8s.io"
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def definition(group: str, *fields: str) -> Item:
    spec = {"type": "object", "properties": {name: {"type": "integer"} for name in fields}}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"queues.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": "Queue", "plural": "queues"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


async def test_a_field_that_its_definition_gains_is_tried_after_that(real: RealObjects) -> None:
    group = f"{real.name}.example"
    old, new = definition(group, "size"), definition(group, "size", "days")
    await real.apply(old)
    try:
        await real.apply(real.thing(f"{group}/v1", "Queue", spec={"size": 1}))
        queue = real.thing(f"{group}/v1", "Queue", spec={"size": 1, "days": 5})
        _, refused = await real.compare(old, queue, digest="d2")
        assert "field not declared in schema" in refused.refused
        _, untried = await real.compare(new, queue, digest="d2")
        assert (untried.refused, untried.refused_until_changed) == ("", refused.refused)
        (why,) = untried.differs or ()
        assert "manifest has changed" in why
        assert f"after {ref_of(new)} " in why
        await real.apply(new, digest="d2")
        await real.apply(queue, digest="d2")
        assert real.live(queue)["spec"] == {"size": 1, "days": 5}
    finally:
        real.kubectl("delete", "-f", "-", given=old)


async def test_a_pod_is_tried_after_the_label_of_its_namespace(real: RealObjects) -> None:
    label = "pod-security.kubernetes.io/enforce"
    real.kubectl("label", "namespace", real.name, f"{label}=restricted")
    pod = real.thing("v1", "Pod", spec={"containers": [{"name": "main", "image": "app:1"}]})
    namespace = real.global_thing("v1", "Namespace")
    assert "violates PodSecurity" in (await real.compare(namespace, pod))[1].refused
    namespace["metadata"]["labels"] = {label: "baseline"}
    _, seen = await real.compare(namespace, pod)
    assert (seen.exists, seen.refused, seen.differs) == (False, "", None)


@pytest.mark.parametrize(
    ("refusal", "kind", "name", "waits"),
    [
        (
            'pods "p" is forbidden: error looking up service account shop/app: not found',
            "ServiceAccount",
            "app",
            True,
        ),
        (
            'pods "p" is forbidden: error looking up service account shop/other: not found',
            "ServiceAccount",
            "app",
            False,
        ),
        (
            'failed calling webhook "a.example": Post "https://hook.shop.svc:443/": no endpoints',
            "Service",
            "hook",
            True,
        ),
        ('Pod "p" is invalid: spec.containers: Required value', "ServiceAccount", "app", False),
    ],
)
def test_only_the_object_that_a_refusal_names_lifts_it(
    refusal: str, kind: str, name: str, waits: bool
) -> None:
    earlier = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": "shop"}}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "shop"}}
    refused = ObjectState(ref=ref_of(pod), exists=False, refused=refusal)
    for exists in (False, True):
        first = ObjectState(ref=ref_of(earlier), exists=exists, differs=())
        _, seen = after_prerequisites(
            [wanted(earlier), wanted(pod)], {first.ref: first, refused.ref: refused}
        )
        assert (seen.refused == "") == (waits and not exists)


def changed(item: Item, path: str, value: Any) -> Item:
    found = node = copy.deepcopy(item)
    *parents, last = path.split(".")
    for key in parents:
        node = node[key]
    node[last] = value
    return found


async def test_each_kind_names_its_immutable_field_and_only_data_are_not_replaced(real: RealObjects) -> None:
    role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "view"}
    claims = [{"metadata": {"name": "data"}, "spec": CLAIM}]
    keeps = {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}
    service = real.thing("v1", "Service", spec={"ports": [{"port": 80}]})
    cases: list[tuple[Item, str, Any, bool]] = [
        (service, "spec.clusterIP", "None", True),
        (real.thing("v1", "ConfigMap", immutable=True, data={"a": "1"}), "data", {"a": "2"}, True),
        (real.thing("v1", "Secret", type="Opaque"), "type", "example.com/other", True),
        (real.thing(f"{RBAC}/v1", "RoleBinding", roleRef=role), "roleRef", role | {"name": "edit"}, True),
        (real.global_thing("scheduling.k8s.io/v1", "PriorityClass", value=1), "value", 2, True),
        (
            real.global_thing("storage.k8s.io/v1", "StorageClass", provisioner="a.example/b"),
            "parameters",
            {"a": "b"},
            True,
        ),
        (real.workload("StatefulSet", volumeClaimTemplates=claims), "spec.serviceName", "other", True),
        (
            real.workload("StatefulSet", volumeClaimTemplates=claims, **keeps),
            "spec.serviceName",
            "other",
            False,
        ),
        (real.thing("v1", "PersistentVolumeClaim", spec=CLAIM), "spec.accessModes", ["ReadWriteMany"], False),
    ]
    for item, field, value, replaceable in cases:
        await real.apply(item)
        (seen,) = await real.compare(changed(item, field, value))
        assert seen.immutable == (field,), seen.refused
        assert seen.refused.endswith(f"`--replace {seen.ref.kind}/{seen.ref.name}`") == replaceable
    (seen,) = await real.compare(changed(service, "spec.ports", [{"port": 0}]))
    assert seen.refused
    assert not seen.immutable


async def test_the_server_takes_the_repeated_entries_that_kubectl_applies(real: RealObjects) -> None:
    ports = [{"name": "a", "containerPort": 80}, {"name": "b", "containerPort": 80}]
    aliases = [{"ip": "192.0.2.1", "hostnames": [name]} for name in "ab"]
    variables = [{"name": "A", "value": value} for value in "ab"]
    for item in (
        real.workload(container={"ports": ports}),
        real.workload(container={"env": variables}),
        real.workload(pod={"hostAliases": aliases}),
    ):
        assert (await real.compare(item))[0].refused == ""


@pytest.mark.parametrize("default", [{}, {"default": 1}])
async def test_an_object_moves_to_a_version_that_its_definition_gains(
    real: RealObjects, default: Item
) -> None:
    group = f"{real.name}.example"
    old, new = definition(group, "size"), definition(group, "size", "days")
    (first,), (second,) = old["spec"]["versions"], new["spec"]["versions"]
    second["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["days"] |= default
    new["spec"]["versions"] = [first | {"storage": False}, second | {"name": "v2"}]
    await real.apply(old)
    try:
        uid = (await real.apply(real.thing(f"{group}/v1", "Queue", spec={"size": 1}))).uid
        queue = real.thing(f"{group}/v2", "Queue", spec={"days": 5})
        _, untried = await real.compare(new, queue, digest="d2")
        assert (untried.uid, untried.refused) == (uid, "")
        await real.apply(new, digest="d2")
        (tried,) = await real.compare(queue, digest="d2")
        assert (tried.refused, tried.differs) == ("", ("spec.days", "spec.size"))
        await real.apply(queue, digest="d2")
        assert real.live(queue)["spec"] == {"days": 5}
    finally:
        real.kubectl("delete", "-f", "-", given=old)


async def test_a_binding_to_a_role_that_is_still_to_come_has_to_be_replaced(real: RealObjects) -> None:
    def bound(name: str) -> tuple[Item, Item]:
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name}
        rbac = "rbac.authorization.k8s.io/v1"
        return real.thing(rbac, "Role", name, rules=[]), real.thing(rbac, "RoleBinding", roleRef=role)

    for item in bound("old"):
        await real.apply(item)
    assert (await real.compare(*bound("new"), digest="d2"))[1].immutable == ("roleRef",)
