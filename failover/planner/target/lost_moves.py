"""Finds clusters that were emptied by a run which is missing from the journal.

For example, `east` is drained, and the journal is then restored from an older backup. The clusters keep a copy of their
baselines (`resting`), the replica counts of normal operation. So `east` has a baseline of 4 but runs nothing, and no known run
explains that.
"""

from collections.abc import Iterator, Sequence

from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload, WorkloadRef
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.target.baseline import baseline_of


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
