"""Finds CloudNativePG settings and missing permissions that would block or undo a database failover. Changes nothing.

A *member* is the CloudNativePG Cluster in one Kubernetes cluster, and its `spec.replica` makes it the primary or a standby. For
example, Argo CD would put that field back after a promotion, unless it is told to ignore the field.
"""

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from failover.databases.cloudnative_pg.settings import CnpgSettings
from failover.kube.cluster import KubeCluster
from failover.kube.connection.responses import FenceUnreadable, MissingPermission
from failover.kube.database_roles import path_of
from failover.kube.permissions.database_permissions import PODS_NAMED, member_permissions
from failover.kube.permissions.permission_checks import MANAGER_WITHOUT_EPOCH, NO_DRY_RUN
from failover.kube.workloads.delivery import tool_of
from failover.model.databases import DatabaseMember, Driver
from failover.model.delivery import Tool
from failover.model.errors import Rejected, TargetError
from failover.model.inventory import PermissionProblem
from failover.model.obstacles import ObstacleKind, ObstacleScope

ROLE_IGNORED = "failover/role-ignored"
"""Annotation by which a team says, with "true", that its delivery tool leaves `spec.replica` alone."""
SHUTDOWN_DEFAULT_S, SHUTDOWN_MAX_S = 180, 30
REMEDIES = {
    Tool.ARGO_CD: (
        "Argo CD",
        (
            "give the Argo CD Application `ignoreDifferences: [{group: postgresql.cnpg.io, kind: Cluster, "
            "jsonPointers: [/spec/replica]}]` and the sync option `RespectIgnoreDifferences=true`"
        ),
    ),
    Tool.FLUX_KUSTOMIZE: (
        "Flux",
        (
            "give the Flux Kustomization `ignore: [{paths: [/spec/replica], target: "
            "{kind: Cluster}}]` (kustomize-controller 1.9 or later)"
        ),
    ),
    Tool.FLUX_HELM: (
        "Flux",
        (
            "make the chart keep the current `spec.replica` with Helm's `lookup` function, and list "
            "/spec/replica in `driftDetection.ignore` of its HelmRelease"
        ),
    ),
    Tool.HELM: ("Helm", "make the chart keep the current `spec.replica` with Helm's `lookup` function"),
}


async def problems_of(
    cluster: KubeCluster, member: DatabaseMember, settings: CnpgSettings, others: Sequence[str]
) -> AsyncIterator[PermissionProblem]:
    """Yields one member's setup problems. `others`: the `replica.self` names of the other members. Raises TargetError."""
    api, name, pods = cluster.direct, cluster.name, settings.status.instance_names
    sentences = list(settings.obstacles(others))
    if settings.own_name in others:
        sentences.append(
            f"two database members use the name {settings.own_name}: give each its own `replica.self`"
        )
    missing = await api.missing(member_permissions(Driver.CLOUDNATIVE_PG, member, pods))
    numbers = (pod.rpartition("-")[2] for pod in pods)
    if missing and any(one.isdecimal() and int(one) > PODS_NAMED for one in numbers):
        sentences.append(
            f"`failover rbac` grants access to the database pods only up to {member.name}-{PODS_NAMED}: "
            "grant access to the pods with higher numbers with a Role of your own"
        )
    refused = await _dry_runs(cluster, member)
    if missing and refused:  # the missing permissions name the cause
        missing[0], refused = replace(missing[0], defeats=refused.defeats), None
    for problem in (*missing, *(PermissionProblem(target=name, sentence=one) for one in sentences)):
        yield problem
    if refused:
        yield refused
    for sentence in _warnings(await api.get(path_of(member))):
        yield PermissionProblem(target=name, sentence=sentence, warning=True)


async def _dry_runs(cluster: KubeCluster, member: DatabaseMember) -> PermissionProblem | None:
    """Checks with dry runs that the Cluster can be patched, but not by a controller that no longer leads."""
    name, path = cluster.name, path_of(member)
    try:
        await cluster.direct.try_patch(path, {})
    except TargetError as error:
        sentence = (
            f"would refuse a change of the CloudNativePG Cluster {member.name}, according "
            f"to a dry run: {str(error).removeprefix(f'{name}: ')}"
        )
        untried = NO_DRY_RUN in sentence
        is_certain = isinstance(error, MissingPermission | Rejected) and not untried
        defeats = (ObstacleScope(kind=ObstacleKind.ROLE_CHANGE_REFUSED, subject=name),) if is_certain else ()
        return PermissionProblem(target=name, sentence=sentence, warning=untried, defeats=defeats)
    if not cluster.fenced:
        return None
    try:
        await cluster.direct.try_patch(path, {}, MANAGER_WITHOUT_EPOCH)
    except FenceUnreadable:
        return None
    sentence = (
        f"would allow a controller that is no longer the leader to promote or demote {member.name}: join the cluster "
        f"again, or apply the output of `failover rbac --fence --cluster {name}` to the cluster"
    )
    return PermissionProblem(target=name, sentence=sentence)


def why_role_is_reverted(metadata: Mapping[str, Any]) -> str:
    """Names the delivery tool that would put a Cluster's role back, with the remedy. "" if there is none."""
    delivery = tool_of({"metadata": metadata})
    if delivery is None or (metadata.get("annotations") or {}).get(ROLE_IGNORED) == "true":
        return ""
    tool_id, owner = delivery
    tool, remedy = REMEDIES[tool_id]
    source = f" ({owner})" if owner else ""
    return (
        f"{tool}{source} would revert the role of the Cluster {metadata['name']} after a switchover or "
        f"failover, leaving two writers or none: {remedy}; then set the annotation "
        f'`{ROLE_IGNORED}: "true"` on the Cluster to allow switchovers'
    )


def _warnings(item: Mapping[str, Any]) -> Iterator[str]:
    name, spec = item["metadata"]["name"], item["spec"]
    if reverted := why_role_is_reverted(item["metadata"]):
        yield reverted
    if (wait_s := spec.get("smartShutdownTimeout", SHUTDOWN_DEFAULT_S)) > SHUTDOWN_MAX_S:
        yield (
            f"after a promotion of {name}, PostgreSQL may refuse new connections for {wait_s} s, "
            "because it restarts and first waits for every open connection to close: give the "
            "Cluster a `smartShutdownTimeout` of a few seconds"
        )
    parameters = (spec.get("postgresql") or {}).get("parameters") or {}
    if str(parameters.get("synchronous_commit")).lower() in ("off", "false", "no", "0"):
        yield (
            f"{name} has synchronous_commit off: writes are acknowledged before they are flushed to the "
            "WAL, so the recovery point (`safe until`) may understate the data loss"
        )
