"""Checks, for a deploy and for `validate --live`, that the controller has the RBAC permissions to apply an application's objects.

Also checks that the cluster's "fence" covers those objects. The fence is an admission policy that rejects changes marked with a
former leader's number (epoch).
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from failover.kube.apply.discovery import KindDiscovery
from failover.kube.apply.field_owners import MANAGER
from failover.kube.apply.object_permissions import APPLY_VERBS, JOBS, Plurals, with_resources
from failover.kube.connection.responses import FenceUnreadable
from failover.kube.connection.transport import Transport
from failover.kube.fence import (
    APPLICATION_LABEL,
    EPOCH_ANNOTATION,
    FENCE_NAME,
    FENCE_NAMESPACE,
    FENCE_PATH,
    OBJECTS_FENCE,
)
from failover.kube.permissions.access import GrantedPermissions
from failover.kube.permissions.permission_checks import missing_permission_problems
from failover.kube.reading.reader import SINGLE_GETS_MAX
from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem
from failover.model.objects import Manifest
from failover.model.rbac import RbacPermission, delegations


async def check_object_permissions(
    transport: Transport, name: ClusterName, manifests: Sequence[Manifest], *, fence: bool
) -> list[PermissionProblem]:
    """Reports every missing permission, or a fence that does not cover objects. Changes nothing. Raises TargetError."""
    options = "--fence --cluster" if fence else "--cluster"
    remedy = f"apply the output of `failover rbac {options} {name}` in that cluster"
    lacking = await missing_apply_permissions(transport, manifests)
    problems = missing_permission_problems(name, lacking, f"use `failover deploy --grant`, or {remedy}")
    if manifests and fence and not problems and await objects_fenced(transport) is False:
        sentence = (
            "does not reject object changes from a former leader: the admission policy "
            f"{OBJECTS_FENCE} is missing or out of date; {remedy}"
        )
        problems.append(PermissionProblem(target=name, sentence=sentence))
    return problems


async def missing_apply_permissions(
    transport: Transport, manifests: Sequence[Manifest]
) -> list[RbacPermission]:
    """The permissions that are missing to apply these objects. Raises TargetError."""
    access, plurals = GrantedPermissions(transport), await served_plurals(KindDiscovery(transport), manifests)
    found = await access.lacking(_required_permissions(manifests, plurals))
    for delegation in delegations(manifests):
        found += await access.lacking_for(delegation)
    return found


async def served_plurals(discovery: KindDiscovery, manifests: Iterable[Manifest]) -> Plurals:
    """The plurals of custom kinds as the cluster serves them: a definition may choose any. Raises TargetError."""
    kinds = {
        (item.ref.group, item.ref.kind): item.api_version
        for item in manifests
        if "." in item.ref.group and not item.ref.group.endswith(".k8s.io")
    }
    found = {}
    for (group, kind), version in kinds.items():
        resource = await (discovery.find(version, kind) if version else discovery.preferred(group, kind))
        if resource is not None:
            found[group, kind] = resource.plural
    return found


def _required_permissions(manifests: Sequence[Manifest], plurals: Plurals) -> Iterator[RbacPermission]:
    """The permissions needed on the objects themselves. A deploy also lists kinds with many objects, scales workloads and replaces
    Jobs.
    """
    objects = with_resources(manifests, plurals)
    counts = Counter((resource, item.ref.namespace) for resource, item in objects if not item.secret)
    for ((group, plural), namespace), count in counts.items():
        if count > SINGLE_GETS_MAX:
            yield "list", group, plural, "", namespace, ""
    for (group, plural), item in objects:
        ref = item.ref
        for verb in (*APPLY_VERBS, "delete", "watch") if (group, plural) == JOBS else APPLY_VERBS:
            yield verb, group, plural, "", ref.namespace, ref.name
        if item.traits.due_once:
            yield "patch", group, plural, "status", ref.namespace, ref.name
        if ref.workload is not None:
            yield "list", group, plural, "", ref.namespace, ""
            yield "patch", group, plural, "scale", ref.namespace, ref.name
            yield "list", "autoscaling", "horizontalpodautoscalers", "", ref.namespace, ""


async def objects_fenced(transport: Transport) -> bool | None:
    """Whether the fence's admission policy covers the objects that failover applies; None if unknown.

    Sends a dry-run apply with an invalid epoch, which only that policy rejects.
    """
    item = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": FENCE_NAME,
            "namespace": FENCE_NAMESPACE,
            "labels": {APPLICATION_LABEL: "proof"},
            "annotations": {EPOCH_ANNOTATION: "none"},
        },
    }
    path = f"{FENCE_PATH}?dryRun=All&fieldManager={MANAGER}"
    try:
        await transport.send("PATCH", path, item, content_type="application/apply-patch+yaml")
    except FenceUnreadable:
        return True
    except TargetError:
        return None
    return False
