"""Decides which replica holds (`model/holds.py`) a cluster needs. The answer follows from the journal, so a new leader finds the same."""

from collections.abc import Iterable, Iterator

from failover.model.baseline_records import BaselineRecord
from failover.model.holds import AUTOSCALERS, SCALED_OBJECTS, hold_name
from failover.model.ids import ApplicationName
from failover.model.inventory import ClusterInventory
from failover.model.journal import Run, RunState
from failover.model.policy import Policy, Workload, WorkloadRef
from failover.model.replica_owner import Owner, SeenNumber, owner_of
from failover.model.time import Now
from failover.planner.target.cluster_replicas import MovesAwaitingFailback, cluster_replicas


def needed_holds(
    policy: Policy, moves: MovesAwaitingFailback, open_runs: Iterable[Run], seen: ClusterInventory, now: Now
) -> frozenset[str]:
    """Holds for each workload, with its autoscaler, that a run is scaling, that is off its baseline, or that was moved away.

    The last keeps a single writer stopped that a person has stopped in a lost cluster. Workloads that failover deploys need none.
    """
    cluster, needed = seen.cluster, set[str]()
    scaling = {
        step.workload
        for run in open_runs
        for step in run.plan.scales
        if step.cluster == cluster
        and (run.state is RunState.RUNNING or run.steps[step.id].intent is not None)
    }
    moved = {application for name, application in moves.away if name in policy.fleet.region_of}
    for application in policy.applications if scaling or moved or moves.records else ():
        away = (cluster, application.name) in moves.away
        for workload in (one for one in application.workloads if one.released is None):
            record = moves.records.get(workload.ref, {}).get(cluster)
            changed = (
                record is not None
                and not record.at_rest
                and (
                    application.name in moved
                    or not _is_undone(record, moves, application.name, workload, seen, now)
                )
            )
            if workload.ref in scaling or (
                (away or changed) and any(rule.cluster == cluster for rule in workload.placement)
            ):
                needed.update(_names(workload.ref, seen))
    return frozenset(needed)


def _is_undone(
    record: BaselineRecord,
    moves: MovesAwaitingFailback,
    application: ApplicationName,
    workload: Workload,
    seen: ClusterInventory,
    now: Now,
) -> bool:
    """Whether a person has replaced failover's change, which leaves no run anything to undo."""
    state = seen.workload(workload.ref)
    counts = cluster_replicas(moves, application, workload, seen.cluster, seen, now)
    if state is None or counts is None or counts.added or counts.limits is not None:
        return False
    number = SeenNumber.replicas_of(state, now.wall_of(seen.taken_mono))
    return owner_of(number, record.set_to, record.replicas_write) is not Owner.STALE


def _names(ref: WorkloadRef, seen: ClusterInventory) -> Iterator[str]:
    yield hold_name(ref)
    if (
        state := seen.workload(ref)
    ) is None:  # unread, so any held autoscaler of the namespace may be its own
        prefixes = tuple(f"{resource}/{ref.namespace}/" for resource in (AUTOSCALERS, SCALED_OBJECTS))
        yield from (name for name in seen.holds.held if name.startswith(prefixes))
    elif state.autoscaler is not None:
        yield hold_name(ref, state.autoscaler.name)
