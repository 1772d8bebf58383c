"""Finds clusters that were emptied by a run which is missing from the journal.

For example, `east` is drained, and the journal is then restored from an older backup. The clusters keep a copy of their
baselines (`resting`), the replica counts of normal operation. So `east` has a baseline of 4 but runs nothing, and no known run
explains that.
"""

from collections.abc import Iterator, Sequence

from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.steps import is_change
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.target.baseline import baseline_of
from failover.planner.together.groups import published_in


def stranded_writers(fleet: FleetView, application: Application) -> Iterator[tuple[WorkloadRef, ClusterName]]:
    """Yields (workload, cluster) for each single writer, a workload that must never run twice, that is stopped in its baseline
    cluster.

    A `sync` never moves a single writer, so `failover failback` of that cluster has to work without the missing run.
    """
    recorded = (one for one in application.workloads if one.ref in fleet.moves.records)
    return _emptied(fleet, application, [one for one in recorded if is_single_writer(fleet, one)])


def emptied_by_lost_move(fleet: FleetView, application: Application) -> list[ClusterName]:
    """Returns the clusters emptied by a drain that is missing from the journal.

    They may still be under maintenance, so a person decides when they return.
    """
    recovered = [
        one
        for one in application.workloads
        if any(record.recovered for record in fleet.moves.records.get(one.ref, {}).values())
        if not is_single_writer(fleet, one)
    ]
    return sorted({name for _, name in _emptied(fleet, application, recovered)})


def drained_by_lost_move(fleet: FleetView, parts: Sequence[ApplicationSteps]) -> set[ApplicationName]:
    """For a drain that changes nothing: the applications that a run which is missing from the journal took off its sources."""
    steps = (step for part in parts for step in part.steps)
    if fleet.request.run_kind is not RunKind.DRAIN or any(map(is_change, steps)):
        return set()
    planned = {part.plan.application for part in parts if not (part.plan.left_out or part.plan.capacity_lost)}
    return {
        application.name
        for application in fleet.policy.applications
        if application.name in planned
        for workload in application.workloads
        for name, record in fleet.moves.records.get(workload.ref, {}).items()
        if name in fleet.sources and (name, application.name) not in fleet.snapshot.away
        if record.set_to < record.resting.replicas
        if not (application.dns and name in published_in(fleet, application))
    }


def only_recorded(part: ApplicationSteps) -> ApplicationSteps:
    """The part without its waits, which precede no change. See `Plan.found_drained`."""
    note = "already drained by a run that the journal lacks; this run records the drain"
    return replace(part, plan=replace(part.plan, notes=(*part.plan.notes, note)), steps=())


def _emptied(
    fleet: FleetView, application: Application, workloads: Sequence[Workload]
) -> Iterator[tuple[WorkloadRef, ClusterName]]:
    """Yields each (workload, cluster) with a baseline but no replicas, unless a move awaiting failback explains that."""
    moved = (part.application for one in fleet.snapshot.displacements for part in one.plan.applications)
    if not workloads or application.name in moved:
        return
    baseline = baseline_of(fleet, application)
    for workload in workloads:
        for name in (rule.cluster for rule in workload.placement):
            row, state = baseline[workload.ref].at(name), fleet.state(name, workload.ref)
            if row.resting and state is not None and not (row.current or state.wanted):
                yield workload.ref, name
