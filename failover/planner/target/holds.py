"""Decides which replica holds (`model/holds.py`) a cluster needs. The answer follows from the journal, so a new leader finds the same."""

from collections.abc import Iterable, Iterator

from failover.model.baseline_records import OUTSIDE, BaselineRecord
from failover.model.holds import AUTOSCALERS, SCALED_OBJECTS, hold_name
from failover.model.ids import ApplicationName, ClusterName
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
    for application in policy.applications if scaling or moves.away or moves.records else ():
        for workload in (one for one in application.workloads if one.released is None):
            if workload.ref in scaling:
                needed.update(_names(workload.ref, seen))
            elif _is_orphaned(moves, application.name, workload, cluster):
                needed.update(name for name in _names(workload.ref, seen) if name in seen.holds.held)
            elif _is_moved(moves, application.name, workload, seen, now):
                needed.update(_names(workload.ref, seen))
    return frozenset(needed)


def orphaned_holds(policy: Policy, moves: MovesAwaitingFailback, seen: ClusterInventory) -> list[str]:
    """The holds on replacements for a cluster that has left the placement, so that no failback will end them.

    They stay until a person releases them, because Git may still say 0 for the only cluster that serves.
    """
    moved = {name for _, name in moves.away} if seen.holds.held else ()
    return [
        hold_name(workload.ref)
        for application in policy.applications
        if application.name in moved
        for workload in application.workloads
        if _is_orphaned(moves, application.name, workload, seen.cluster)
        and hold_name(workload.ref) in seen.holds.held
    ]


def _is_orphaned(
    moves: MovesAwaitingFailback, application: ApplicationName, workload: Workload, cluster: ClusterName
) -> bool:
    records = moves.records.get(workload.ref, {})
    if cluster not in records or records[cluster].at_rest:
        return False
    sources = {
        name
        for name, one in records.items()
        if (name, application) in moves.away and one.resting.placement != OUTSIDE
    }
    placed = {rule.cluster for rule in workload.placement}
    return bool(sources) and cluster in placed and sources.isdisjoint(placed)


def _is_moved(
    moves: MovesAwaitingFailback,
    application: ApplicationName,
    workload: Workload,
    seen: ClusterInventory,
    now: Now,
) -> bool:
    record = moves.records.get(workload.ref, {}).get(seen.cluster)
    if (record is None or record.at_rest) and (seen.cluster, application) not in moves.away:
        return False
    placed = {rule.cluster for rule in workload.placement}
    if seen.cluster not in placed:
        return False
    if any((name, application) in moves.away for name in placed):
        return True
    return record is not None and not _is_undone(record, moves, application, workload, seen, now)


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
