"""Finds the clusters that another has replaced with replicas of its own, as in a blue/green replacement.

A cluster that leaves a placement normally hands its baseline on to the others. If a delivery tool has already given its
successor as many replicas, that would count them twice, and the tool would revert the surplus for ever.
"""

from failover.model.ids import ClusterName
from failover.model.plan import ApplicationPlan, RunKind
from failover.model.policy import Workload
from failover.planner.fleet_view import FleetView


def replaced_clusters(fleet: FleetView, workload: Workload) -> list[ClusterName]:
    """The clusters that have left the placement after a drain which published such a successor."""
    records = fleet.moves.records.get(workload.ref)
    if not records or workload.released is not None:
        return []
    left = records.keys() - {rule.cluster for rule in workload.placement}
    found: list[ClusterName] = []
    for plan in (one.plan for one in fleet.snapshot.displacements if one.plan.run_kind is RunKind.DRAIN):
        gone = [name for name in plan.sources if name in left]
        baseline = sum(records[name].resting.replicas for name in gone)
        if baseline and baseline <= sum(_brought(fleet, workload, part) for part in plan.applications):
            found += gone
    return found


def _brought(fleet: FleetView, workload: Workload, part: ApplicationPlan) -> int:
    """The delivered replicas that already ran in the clusters which this part added to DNS."""
    published = {
        owner
        for change in part.records
        for value in set(change.after.answered).difference(change.before.answered if change.before else ())
        for owner in fleet.owners.get((change.after.record_type, value), ())
    }
    return sum(
        row.before
        for row in part.placements
        if row.workload == workload.ref and row.cluster in published
        if (state := fleet.state(row.cluster, workload.ref)) and state.delivery
    )
