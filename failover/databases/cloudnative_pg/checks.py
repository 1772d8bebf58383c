"""Finds CloudNativePG settings and missing permissions that would block or revert a member's role change. Read-only."""

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from typing import Any

from failover.databases.cloudnative_pg.settings import CnpgSettings
from failover.kube.cluster import KubeCluster
from failover.kube.connection.responses import FenceUnreadable
from failover.kube.database_roles import path_of
from failover.kube.permissions.database_rights import PODS_NAMED, member_rights
from failover.kube.permissions.rights import NO_DRY_RUN, NO_NUMBER
from failover.kube.workloads.delivery import tool_of
from failover.model.databases import DatabaseMember, Driver
from failover.model.delivery import Tool
from failover.model.errors import TargetError
from failover.model.inventory import RightProblem

ROLE_IGNORED = "failover/role-ignored"
"""Annotation by which a team says, with "true", that its delivery tool leaves `spec.replica` alone."""
SHUTDOWN_DEFAULT_S, SHUTDOWN_MAX_S = 180, 30
REMEDIES = {
    Tool.ARGO_CD: (
        "Argo CD",
        (
            "give its Application `ignoreDifferences: [{group: postgresql.cnpg.io, kind: Cluster, jsonPointers: [/spec/replica]}]` "
            "and the sync option `RespectIgnoreDifferences=true`"
        ),
    ),
    Tool.FLUX_KUSTOMIZE: (
        "Flux",
        "give its Kustomization `ignore: [{paths: [/spec/replica], target: {kind: Cluster}}]` (kustomize-controller 1.9 or later)",
    ),
    Tool.FLUX_HELM: (
        "Flux",
        "let the chart keep the present `spec.replica` by `lookup`, and name /spec/replica in `driftDetection.ignore` of its HelmRelease",
    ),
    Tool.HELM: ("Helm", "let the chart keep the present `spec.replica`, by `lookup`"),
}


async def problems_of(
    cluster: KubeCluster, member: DatabaseMember, settings: CnpgSettings, others: Sequence[str]
) -> AsyncIterator[RightProblem]:
    """`others`: how the other members call themselves. Raises TargetError."""
    api, name, pods = cluster.direct, cluster.name, settings.status.instance_names
    sentences = list(settings.obstacles(others))
    if settings.own_name in others:
        sentences.append(f"two members call themselves {settings.own_name}: give each its own `replica.self`")
    missing = await api.missing(member_rights(Driver.CLOUDNATIVE_PG, member, pods))
    numbers = (pod.rpartition("-")[2] for pod in pods)
    if missing and any(one.isdecimal() and int(one) > PODS_NAMED for one in numbers):
        sentences.append(
            f"`failover rbac` names the pods of {member.name} up to number {PODS_NAMED}: grant the others by a role of your own"
        )
    for problem in (*missing, *(RightProblem(target=name, sentence=one) for one in sentences)):
        yield problem
    if not missing and (refused := await _dry_runs(cluster, member)):
        yield refused
    for sentence in _warnings(await api.get(path_of(member))):
        yield RightProblem(target=name, sentence=sentence, warning=True)


async def _dry_runs(cluster: KubeCluster, member: DatabaseMember) -> RightProblem | None:
    """Every change passes the operator's webhook, also a fence."""
    name, path = cluster.name, path_of(member)
    try:
        await cluster.direct.try_patch(path, {})
    except TargetError as error:
        sentence = (
            f"would refuse a change of the Cluster {member.name}: {str(error).removeprefix(f'{name}: ')}"
        )
        return RightProblem(target=name, sentence=sentence, warning=NO_DRY_RUN in sentence)
    if not cluster.fenced:
        return None
    try:
        await cluster.direct.try_patch(path, {}, NO_NUMBER)
    except FenceUnreadable:
        return None
    sentence = (
        f"lets a controller that no longer leads change the role of {member.name}: join it again, or apply "
        f"`failover rbac --fence --cluster {name}` there"
    )
    return RightProblem(target=name, sentence=sentence)


def _warnings(item: Mapping[str, Any]) -> Iterator[str]:
    metadata, spec = item["metadata"], item["spec"]
    name, found = metadata["name"], tool_of(item)
    if found is not None and (metadata.get("annotations") or {}).get(ROLE_IGNORED) != "true":
        (tool, remedy), source = REMEDIES[found[0]], f" ({found[1]})" if found[1] else ""
        yield (
            f"{tool}{source} would put the role of the Cluster {name} back after a move, which makes two writers or none: "
            f'{remedy}; the annotation `{ROLE_IGNORED}: "true"` on the Cluster then ends this warning'
        )
    if (wait_s := spec.get("smartShutdownTimeout", SHUTDOWN_DEFAULT_S)) > SHUTDOWN_MAX_S:
        yield (
            f"PostgreSQL restarts after a promotion of {name}, and one open connection makes it refuse new ones for {wait_s} s: "
            "give its Cluster a `smartShutdownTimeout` of a few seconds"
        )
    parameters = (spec.get("postgresql") or {}).get("parameters") or {}
    if str(parameters.get("synchronous_commit")).lower() in ("off", "false", "no", "0"):
        yield f"{name} has synchronous_commit off: it acknowledges writes before its log has them, so `safe until` may be too late"
