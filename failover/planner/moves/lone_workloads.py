"""Finds selected workloads that exist in only one region, such as a Deployment that somebody made by hand for a test.

The policy does not name them, and they cannot leave their region. So they must not keep an application in a lost one.
"""

from collections.abc import Collection, Mapping

from failover.model.ids import ClusterName
from failover.model.policy import Application, WorkloadRef
from failover.planner.fleet_view import FleetView


def lone_workloads(fleet: FleetView, application: Application) -> Mapping[WorkloadRef, set[ClusterName]]:
    """These workloads, each with the clusters that may have it. Empty if the application has no others."""
    return fleet.once(_lone_workloads, application) if application.selectors else {}


def _lone_workloads(fleet: FleetView, application: Application) -> Mapping[WorkloadRef, set[ClusterName]]:
    found, region_of = {}, fleet.policy.fleet.region_of
    for one in (one for one in application.workloads if one.by_selector and not one.assumed):
        placed = {rule.cluster for rule in one.placement}
        having = {
            name
            for name in placed
            if name not in fleet.inventories or not fleet.inventories[name].lists_without(one.ref)
        }
        regions = {region_of[name] for name in having}
        if len(having) == 1 < len(placed) or len(regions) == 1 < len({region_of[name] for name in placed}):
            found[one.ref] = having
    return found if len(found) < len(application.workloads) else {}


def lost_with(fleet: FleetView, application: Application, lost: Collection[ClusterName]) -> list[WorkloadRef]:
    """The running workloads that exist only in these clusters."""
    return [
        ref
        for ref, having in lone_workloads(fleet, application).items()
        if having.issubset(lost) and any(state.wanted for name in having if (state := fleet.state(name, ref)))
    ]
