"""Finds out from an application's record sets which clusters its clients reach, and in which proportion."""

from collections import Counter

from failover.model.ids import ClusterName
from failover.model.members import Routing
from failover.model.policy import Application, Workload
from failover.planner.fleet_view import FleetView
from failover.planner.records.record_changes import (
    clusters_behind,
    current_set,
    leads_elsewhere,
    publishes_one,
)


def fully_published(fleet: FleetView, application: Application) -> frozenset[ClusterName]:
    """Clusters that a name is known to give their whole share of the clients."""
    found = set[ClusterName]()
    for name in application.dns:
        held = current_set(fleet, name) if name.zone in fleet.zones else None
        if held is not None:
            switched = {
                one for rest in held.resting for one in fleet.owners.get((held.record_type, rest.value), ())
            }
            found |= clusters_behind(fleet, name) - switched
    return frozenset(found)


def expecting_clients(fleet: FleetView, application: Application) -> frozenset[ClusterName]:
    """Clusters that a name gives clients while no move is open. Standbys and the reserve of a name that publishes one are none."""
    found = set[ClusterName]()
    for name in application.dns:
        held = current_set(fleet, name) if name.zone in fleet.zones else None
        if held is not None and not publishes_one(name) and not leads_elsewhere(fleet, name, held):
            values = ((one, fleet.published.get((name.record_type, one), ())) for one in name.clusters)
            found.update(
                one
                for one, some in values
                if any(
                    not held.is_standby(value) and (value in held.values or not held.steered)
                    for value in some
                )
            )
    return frozenset(found)


def client_weights(
    fleet: FleetView, application: Application, workload: Workload
) -> dict[ClusterName, float]:
    """The proportion in which the names divide clients among the clusters that they hold; the placement's where none says."""
    found: Counter[ClusterName] = Counter()
    for name in application.dns:
        held = current_set(fleet, name) if name.zone in fleet.zones else None
        if held is None or held.routing is Routing.LATENCY or leads_elsewhere(fleet, name, held):
            continue
        weights = {
            one: sum(
                float(held.resting_weight(value) or held.weight_of(value))
                if held.weights and value in held.values
                else 0.0
                for value in fleet.published.get((name.record_type, one), ())
            )
            if held.weights
            else len(fleet.published.get((name.record_type, one), ()))
            for one in (clusters_behind(fleet, name) if publishes_one(name) else name.clusters)
        }
        whole = sum(weights.values())
        found.update({one: weight / whole for one, weight in weights.items() if weight})
    return dict(found) or {rule.cluster: rule.weight / 1000**rule.group for rule in workload.placement}
