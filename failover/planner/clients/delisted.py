"""Computes the replicas that take over the clients of a **delisted** cluster: one that the policy has taken out of the DNS names.

For example, three clusters run 4 replicas each, and `west` is delisted. Its clients do not go away, so the other two need 6 each.
The baseline stays: those are replacement replicas, which are removed if `west` is listed again.
"""

from collections.abc import Collection, Mapping
from math import ceil

from failover.model.dns_names import canonical_value
from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload
from failover.planner.clients.floor import floor_replicas
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.sizing import Purpose, replicas_needed
from failover.planner.fleet_view import FleetView
from failover.planner.records.clients import Clients


def delisted_clusters(
    fleet: FleetView, application: Application, workload: Workload
) -> frozenset[ClusterName]:
    """The clusters that have the workload's clients, or usually had them, and that no DNS name should point to.

    A routing record that another tool owns stays on although it is not listed. So does the address of a cluster that left the fleet.
    """
    clients = clients_in(fleet, application)
    if not clients.known or _follows_database(fleet, application):
        return frozenset()
    usual = fleet.snapshot.usual.get((application.name, workload.ref), {})
    if not (found := {*usual, *clients.shares({})} - clients.listed):
        return frozenset()
    need = need_of(fleet, application, workload)
    if need.each or not need.follows_names:
        return frozenset()
    if _has_foreign_address(fleet, clients):
        found &= fleet.entries.keys()
    return frozenset(found.difference(clients.baseline_shares({}, beside=found)))


def closed_by_database(
    fleet: FleetView, application: Application, workload: Workload
) -> frozenset[ClusterName]:
    """The clusters that usually had clients, and are out of DNS because of a database's writer. Their replicas serve nobody."""
    clients = clients_in(fleet, application)
    if not (clients.known and _follows_database(fleet, application)):
        return frozenset()
    usual = fleet.snapshot.usual.get((application.name, workload.ref), {})
    return frozenset(usual).difference(clients.listed, clients.shares({}))


def _follows_database(fleet: FleetView, application: Application) -> bool:
    """Whether a database's writer decides which clusters the DNS names list."""
    used = (fleet.decisions.get(one.database) for one in application.databases)
    return application.beside is not None or any(
        one.situation.state.unfenced(one.situation.now) for one in used if one is not None
    )


def _has_foreign_address(fleet: FleetView, clients: Clients) -> bool:
    return any(
        (name.record_type, canonical_value(name.record_type, value)) not in fleet.owners
        for name, held in clients.names.items()
        for value in held.answered
    )


def takeover_minimum(application: Application, replicas: int) -> int:
    """How many of a cluster's `takeover_replicas` must run before the clients move. A low `floor` permits no overload."""
    at_floor = ceil(floor_replicas(demand=replicas, floor=application.floor))
    return max(at_floor, replicas_needed(application, replicas, Purpose.PLANNED))


def takeover_replicas(
    fleet: FleetView, application: Application, workload: Workload, reached: Collection[ClusterName]
) -> Mapping[ClusterName, int]:
    """The replicas with which the `reached` clusters serve all clients as well as usual. Empty unless a delisted cluster is left out.

    Autoscalers need this only until that cluster has left DNS: they then measure the load.
    """
    if not (gone := delisted_clusters(fleet, application, workload).difference(reached)):
        return {}
    clients, need = clients_in(fleet, application), need_of(fleet, application, workload)
    published = {name: need.resting.get(name, 0) for name in clients.shares({})}
    if need.autoscaled and gone.isdisjoint(published):
        return {}
    usual = fleet.snapshot.usual.get((application.name, workload.ref)) or published
    if need.autoscaled:
        usual = {**usual, **{name: count for name, count in published.items() if count}}
    # Stopping the idle replicas of a delisted cluster lowers the demand, but sends no client away.
    stopped = sum(max(0, usual.get(name, 0) - need.resting.get(name, 0)) for name in gone)
    load = min(sum(usual.values()), need.demand + stopped)
    if workload.released is not None and workload.released.replicas is not None:
        load = min(load, workload.released.replicas)
    moved = sum(count for name, count in usual.items() if name not in reached)
    shares = clients.baseline_shares({name: need.resting.get(name, 0) for name in reached}, beside=reached)
    return {
        name: ceil(min(share * load, usual.get(name, load) + share * moved)) for name, share in shares.items()
    }


def exceeds_maximums(fleet: FleetView, application: Application) -> bool:
    """Whether the clients of delisted clusters overload a cluster with baseline replicas even at its placement's `max`."""
    listed = clients_in(fleet, application).listed
    for workload in (one for one in application.workloads if delisted_clusters(fleet, application, one)):
        homes = [
            name
            for name, count in need_of(fleet, application, workload).resting.items()
            if count and name in listed
        ]
        wanted = takeover_replicas(fleet, application, workload, homes)
        if any(
            rule.max_replicas is not None
            and rule.max_replicas < replicas_needed(application, wanted.get(rule.cluster, 0))
            for rule in workload.placement
        ):
            return True
    return False
