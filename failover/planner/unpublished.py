"""Finds clusters that run an application but get no client traffic, so that their replicas do not count as capacity."""

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.planner.fleet_view import FleetView
from failover.planner.records.record_changes import clusters_behind, publishes_one


def clusters_without_traffic(
    fleet: FleetView, application: Application, targets: dict[ClusterName, Refusal | None]
) -> frozenset[ClusterName]:
    """Clusters that a finished run moved the application away from, that are in none of its DNS names and are no
    eligible target.

    Empty if a zone is unknown, or if a name publishes one cluster at a time: the others are its reserve.
    """
    moved = {
        cluster
        for cluster, name in fleet.snapshot.away
        if name == application.name and cluster not in fleet.sources and targets.get(cluster) is not None
    }
    if not moved or any(publishes_one(name) or name.zone not in fleet.zones for name in application.dns):
        return frozenset()
    listed = {cluster for name in application.dns for cluster in name.clusters}
    held = {cluster for name in application.dns for cluster in clusters_behind(fleet, name)}
    return frozenset((listed - held) & moved)
