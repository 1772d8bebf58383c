"""Decides where KEDA must not idle a workload. The answer follows from the journal, so a new leader finds the same.

A ScaledObject with `idleReplicaCount` stops a workload without load, whatever its minimum. DNS waits for pods and KEDA waits for
clients, so each scale-up forces KEDA's activation. This module says when that ends, and where it is needed without a scale-up.
"""

from collections.abc import Collection, Iterator, Sequence

from failover.model.baseline_records import WorkloadAt
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import Activation, ClusterInventory, WorkloadState
from failover.model.journal import Run, RunState
from failover.model.plan import RunKind
from failover.model.policy import Policy
from failover.model.steps import WaitReadyStep
from failover.planner.target.cluster_replicas import MovesAwaitingFailback


def idling_workloads(seen: ClusterInventory) -> list[WorkloadState]:
    """The workloads whose activation failover has forced, or could force."""
    return [
        state
        for state in seen.workloads
        if state.autoscaler is not None and state.autoscaler.activation is not Activation.NEEDLESS
    ]


def activation_changes(
    policy: Policy,
    moves: MovesAwaitingFailback,
    open_runs: Sequence[Run],
    suspended: Collection[tuple[ApplicationName, ClusterName]],
    seen: ClusterInventory,
) -> Iterator[tuple[WorkloadState, bool]]:
    """Yields each workload whose activation is to be forced (True), or left to its triggers again (False).

    It is forced while a run counts on its replicas, while they replace others, and while the cluster's address is suspended.
    """
    cluster = seen.cluster
    needed = {ref for run in open_runs for name, ref in _awaited_by(run) if name == cluster}
    for application in policy.applications:
        if (cluster, application.name) in moves.away:
            continue
        for ref in application.workloads_at(cluster):
            record = moves.records.get(ref, {}).get(cluster)
            replaces = record is not None and (
                record.limits is not None or (record.set_to and not record.resting.replicas)
            )
            if replaces or (application.name, cluster) in suspended:
                needed.add(ref)
    stopping = {
        step.workload
        for run in open_runs
        for step in run.plan.scales
        if step.cluster == cluster and not step.after
    }
    for state in idling_workloads(seen):
        is_forced = state.autoscaler is not None and state.autoscaler.activation is Activation.FORCED
        if is_forced and state.ref not in needed:
            yield state, False
        # KEDA starts a forced workload. Only a run may do that, after the guards, so this keeps running replicas alone.
        elif not is_forced and state.ref in needed and state.wanted and state.ref not in stopping:
            yield state, True


def _awaited_by(run: Run) -> Iterator[WorkloadAt]:
    """The workloads that a run scales up, or to which it is about to send clients."""
    is_running = run.state is RunState.RUNNING
    for step in run.plan.scales:
        if step.after > step.before and (is_running or run.steps[step.id].intent is not None):
            yield step.cluster, step.workload
    if is_running and run.plan.run_kind is not RunKind.DEPLOY:
        waits = (step for step in run.plan.steps if isinstance(step, WaitReadyStep))
        yield from ((cluster, ref) for step in waits for cluster, ref, count in step.targets if count)
