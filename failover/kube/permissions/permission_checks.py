"""Checks for `validate --live` that the controller can work in a cluster, using access reviews and dry runs.

It checks every needed permission, that each workload can be scaled, and that the "fence" works. The fence is a ConfigMap with
the newest leader's number (epoch), plus an admission policy that rejects writes with a lower epoch.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import StrEnum

from failover.kube.connection.responses import FenceUnreadable, MissingPermission
from failover.kube.connection.transport import Transport
from failover.kube.fence import FENCE_NAME, FENCE_NAMESPACE
from failover.kube.permissions.access import (
    GrantedPermissions,
    describe_by_namespace,
    describe_permission,
    describe_permissions,
)
from failover.kube.permissions.table import optional_permissions, required_permissions
from failover.kube.reading.reader import Reader
from failover.kube.workloads.argo_rollouts import workload_ref_of
from failover.kube.workloads.objects import object_path, path_of_autoscaler
from failover.kube.workloads.scaled_objects import KIND
from failover.model.autoscaler_names import limit_fields
from failover.model.errors import Conflict, FencedOff, Rejected, TargetError
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem, WorkloadState
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.policy import WorkloadRef
from failover.model.ports import Clock
from failover.model.rbac import MissingPermissions, RbacPermission

MERGE = "application/merge-patch+json"
NO_DRY_RUN = "does not support dry run"
"""The API server's message for a webhook that has side effects and therefore rejects dry runs."""
MANAGER_WITHOUT_EPOCH = "failover-eproof"
"""A field manager that the admission policy refuses whatever the epoch is."""
FENCE_READ_WITHIN_S = 5
"""An API server reads a raised epoch within some 50 ms. A busy one may take longer."""
EVERY_WORKLOAD = (ObstacleScope(kind=ObstacleKind.SCALING_REFUSED),)


class FenceProof(StrEnum):
    """The state of the fence's admission policy, as tested by dry runs."""

    HOLDS = "holds"
    """The policy rejects epochs older than the fence's."""
    MISSING = "missing"
    """The policy checks no changes."""
    OUTDATED = "outdated"
    """The policy compares against an outdated epoch, because the API server no longer watches the ConfigMap."""


async def check_permissions(
    transport: Transport,
    reader: Reader,
    clock: Clock,
    name: ClusterName,
    workloads: Sequence[WorkloadRef],
    *,
    fence: bool,
) -> tuple[PermissionProblem, ...]:
    """Reports missing permissions, missing workloads, and scaling that fails in a dry run."""
    problems: list[PermissionProblem] = []
    access, remedy = (
        GrantedPermissions(transport),
        (
            "run `failover join` for this cluster again, or apply the output of "
            f"`failover rbac --cluster {name}` in the cluster"
        ),
    )
    try:
        lacking = await access.lacking(required_permissions(workloads, fence=fence))
        if missing := missing_permission_problems(name, lacking, remedy):
            refusals: list[PermissionProblem] = []
            with suppress(TargetError):  # the missing permissions may hide the workloads
                states = await reader.workloads([ref for ref in workloads if ref.name])
                refusals = await _dry_runs(transport, reader, name, states)
            problems += _with_refused_workloads(
                dict(zip(describe_by_namespace(lacking), missing, strict=True)), refusals
            )
        else:
            for right, loss in optional_permissions(workloads).items():
                if not await access.allows(right):
                    sentence = f"does not allow failover to {describe_permission(right)}, so {loss}: {remedy}"
                    problems.append(PermissionProblem(target=name, sentence=sentence, warning=True))
            states = await reader.workloads([ref for ref in workloads if ref.name])
            problems += await _dry_runs(transport, reader, name, states)
            if fence:
                problems += await _fence_problems(transport, reader, clock, name, states)
    except TargetError as error:
        problems.append(PermissionProblem(target=name, sentence=str(error).removeprefix(f"{name}: ")))
    return tuple(problems)


def missing_permission_problems(
    name: ClusterName, permissions: Iterable[RbacPermission], remedy: str
) -> list[PermissionProblem]:
    """One problem for each namespace in which permissions are missing."""
    missing = tuple(permissions)
    return [
        MissingPermissions(
            target=name,
            sentence=f"does not allow failover to {what}: {remedy}",
            rights=what,
            namespace=namespace,
        )
        for namespace, what in zip(describe_by_namespace(missing), describe_permissions(missing), strict=True)
    ]


def _with_refused_workloads(
    missing: Mapping[str, PermissionProblem], refusals: Sequence[PermissionProblem]
) -> list[PermissionProblem]:
    """Marks the missing permissions (by namespace) that defeat a move, as the dry runs show. That for Events, say, does not."""
    by_namespace: dict[str, list[PermissionProblem]] = {}
    for refusal in refusals:
        for scope in refusal.defeats:
            by_namespace.setdefault(scope.subject.split("/")[1], []).append(refusal)
    problems: list[PermissionProblem] = []
    for namespace, problem in missing.items():
        explained = by_namespace.pop(namespace, ())
        defeats = tuple(scope for refusal in explained for scope in refusal.defeats)
        # No change is sent to a cluster whose fence cannot be raised.
        problems.append(replace(problem, defeats=EVERY_WORKLOAD if namespace == FENCE_NAMESPACE else defeats))
    return [*problems, *(refusal for unexplained in by_namespace.values() for refusal in unexplained)]


async def _dry_runs(
    transport: Transport, reader: Reader, name: ClusterName, states: Sequence[WorkloadState]
) -> list[PermissionProblem]:
    """Tries to scale each workload in a dry run, and reports what would hinder a real change."""
    problems = await _template_holders(transport, name, states)
    for state in states:
        if not state.exists:
            sentence = f"workload {state.ref} does not exist in this cluster, so its replicas cannot move here; create it with 0 replicas"
            cause = "replicas cannot move to a cluster that lacks their workload; create it with 0 replicas"
            problems.append(
                PermissionProblem(
                    target=name, sentence=sentence, warning=True, cause=cause, subject=str(state.ref)
                )
            )
            continue
        if state.autoscaler is not None and state.autoscaler.owner:
            sentence = (
                f"{state.autoscaler.owner} manages the autoscaler {state.autoscaler.name} of {state.ref} and may "
                "reset the minimum that a failover raises. This cluster would then run only as many replicas as "
                "its current load "
                f"requires{'. Join the cluster again to grant permission to change ScaledObjects' * state.autoscaler.owner.startswith(KIND)}"
            )
            problems.append(PermissionProblem(target=name, sentence=sentence, warning=True))
        try:
            try:
                await _dry_run(transport, state)
            except Conflict:  # somebody changed it meanwhile
                (state,) = await reader.workloads([state.ref])
                await _dry_run(transport, state)
        except Conflict:
            sentence = f"other clients keep changing {state.ref}, so a dry run cannot tell whether failover can scale it"
            problems.append(PermissionProblem(target=name, sentence=sentence, warning=True))
        except TargetError as error:
            untried = NO_DRY_RUN in str(error)
            sentence = (
                f"{'does not support the dry run' if untried else 'refuses'} to scale {state.ref}: {error}"
            )
            # A webhook that is down, or a lost answer, says nothing about the next request.
            is_certain = isinstance(error, MissingPermission | Rejected) and not untried
            scope = ObstacleScope(kind=ObstacleKind.SCALING_REFUSED, subject=str(state.ref))
            defeats = (scope,) if is_certain else ()
            problems.append(
                PermissionProblem(target=name, sentence=sentence, warning=untried, defeats=defeats)
            )
    return problems


async def _template_holders(
    transport: Transport, name: ClusterName, states: Sequence[WorkloadState]
) -> list[PermissionProblem]:
    """Reports listed workloads that only supply the pod template for a listed Argo Rollout, and so should not be in the policy."""
    problems = []
    for rollout in (one.ref for one in states if one.exists and one.ref.is_rollout):
        holder = workload_ref_of(await transport.get(object_path(rollout)))
        for ref in (one.ref for one in states if one.ref.namespace == rollout.namespace):
            if (ref.object_kind, ref.name) == holder:
                sentence = (
                    f"workload {ref} only holds the pod template of the Argo Rollout "
                    f"{rollout}: remove {ref} from `workloads` in the policy"
                )
                problems.append(PermissionProblem(target=name, sentence=sentence))
    return problems


async def _dry_run(transport: Transport, state: WorkloadState) -> None:
    """Set the number that a failover would change to its present value, without effect."""
    path, spec = f"{object_path(state.ref)}/scale", {"replicas": state.wanted}
    if state.autoscaler is not None:
        path = path_of_autoscaler(state.ref.namespace, state.autoscaler.name)
        spec = {limit_fields(state.autoscaler.name)[0]: state.autoscaler.min_replicas}
    await transport.send(
        "PATCH", f"{path}?dryRun=All&fieldManager=failover-check", {"spec": spec}, content_type=MERGE
    )


async def _fence_problems(
    transport: Transport, reader: Reader, clock: Clock, name: ClusterName, states: Sequence[WorkloadState]
) -> list[PermissionProblem]:
    remedy = (
        f"apply the output of `failover rbac --fence --cluster {name}` in the "
        "cluster, or set `fence: best-effort` in the policy"
    )
    if await reader.fence_epoch() is None:
        sentence = f"has no valid {FENCE_NAME} ConfigMap: {remedy}"
        return [PermissionProblem(target=name, sentence=sentence, defeats=EVERY_WORKLOAD)]
    existing = next((state.ref for state in states if state.exists), None)
    proof = await prove_fence(transport, reader, clock, existing) if existing is not None else None
    causes = {
        FenceProof.MISSING: f"the cluster's admission policy {FENCE_NAME} is missing or out of date; {remedy}",
        FenceProof.OUTDATED: (
            f"the cluster's API server no longer reads the ConfigMap {FENCE_NAME}. This happens after the admission "
            "policy or its binding was deleted; restart the API server, or set `fence: best-effort`"
        ),
    }
    if proof not in causes:
        return []
    sentence = f"does not reject writes from a former leader: {causes[proof]}"
    return [PermissionProblem(target=name, sentence=sentence)]


async def prove_fence(
    transport: Transport, reader: Reader, clock: Clock, ref: WorkloadRef
) -> FenceProof | None:
    """Tests whether the admission policy would stop a former leader from changing this object; None if unknown.

    An active policy may still use an old epoch: once no bound policy uses a ConfigMap, the API server permanently stops
    watching them (kubernetes/kubernetes#130887). The test therefore requires that the previous epoch is rejected. A fence that
    was never raised rejects no epoch yet.
    """
    in_force = await _is_refused(transport, ref, MANAGER_WITHOUT_EPOCH)
    if in_force is not True:
        return FenceProof.MISSING if in_force is False else None
    try:
        epoch = await reader.fence_epoch()
    except TargetError:
        return None
    if not epoch:
        return FenceProof.HOLDS
    for _ in range(FENCE_READ_WITHIN_S):
        refused = await _is_refused(transport, ref, f"failover-e{epoch - 1}")
        if refused is not False:
            return FenceProof.HOLDS if refused else None
        await clock.sleep(1.0)
    return FenceProof.OUTDATED


async def _is_refused(transport: Transport, ref: WorkloadRef, manager: str) -> bool | None:
    """Whether the admission policy refuses this field manager; None if that cannot be told.

    A dry run without any change: only the policy objects to that.
    """
    path = f"{object_path(ref)}/scale?dryRun=All&fieldManager={manager}"
    try:
        await transport.send("PATCH", path, {}, content_type=MERGE)
    except FenceUnreadable, FencedOff:
        return True
    except TargetError:
        return None
    return False
