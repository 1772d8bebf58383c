"""Finds single writers that do not run in the cluster of their baseline, although the journal knows no move that explains it.

That happens when a restored journal has lost a drain, and has taken the baselines from the clusters. A `sync` never moves a single
writer, so `failover failback` of that cluster has to work without the lost run.
"""

from collections.abc import Iterator

from failover.model.ids import ClusterName
from failover.model.policy import Application, WorkloadRef
from failover.planner.fleet_view import FleetView
from failover.planner.losses import is_single_writer
from failover.planner.target.resting import resting_of


def stranded_writers(fleet: FleetView, application: Application) -> Iterator[tuple[WorkloadRef, ClusterName]]:
    """Each with the cluster of its baseline."""
    recorded = [one for one in application.workloads if one.ref in fleet.moves.records]
    writers = [one for one in recorded if is_single_writer(fleet, one)]
    moved = (part.application for one in fleet.snapshot.displacements for part in one.plan.applications)
    if not writers or application.name in moved:
        return
    resting = resting_of(fleet, application)
    for workload in writers:
        for name in (rule.cluster for rule in workload.placement):
            row, state = resting[workload.ref].at(name), fleet.state(name, workload.ref)
            if row.resting and state is not None and not (row.current or state.wanted):
                yield workload.ref, name
