"""Collects the inputs from which `service.py` computes how well an application's clients are served.

`Clients` holds the application's DNS records, which say where clients go. A `Need` holds one workload's demand (the replicas
that clients need) and its baseline (each cluster's replicas in normal operation). Both come from the planner's `FleetView`.
"""

from collections.abc import Mapping

from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.replicas import ReplicaMode
from failover.model.service import ServiceHealth
from failover.planner.clients.load_sources import WorkloadFacts, replica_loads
from failover.planner.clients.outlook import Outlook
from failover.planner.clients.replica_load import ASSUMED_LOAD, ReplicaLoad
from failover.planner.clients.service import Need, follows_names, placed_replicas
from failover.planner.fleet_view import FleetView
from failover.planner.records.clients import Clients, clients_of


def clients_in(fleet: FleetView, application: Application) -> Clients:
    """Return the application's DNS record sets as they were last read. The result is cached."""
    return fleet.once(_clients, application)


def _clients(fleet: FleetView, application: Application) -> Clients:
    """Build `Clients` for the application's clusters, and for any other cluster that its DNS records point to."""
    behind = (
        one
        for name in application.dns
        if (held := fleet.record_sets.get((name.zone, absolute_name(name.name), name.record_type.value)))
        is not None
        for value in held.values
        for one in fleet.owners.get((name.record_type, canonical_value(name.record_type, value)), ())
    )
    return clients_of(
        application,
        fleet.record_sets,
        fleet.published,
        sorted({*application.clusters, *behind}),
        fleet.snapshot.withheld,
    )


def need_of(
    fleet: FleetView,
    application: Application,
    workload: Workload,
    demand: int | None = None,
    resting: Mapping[ClusterName, int] | None = None,
) -> Need:
    """Return a workload's `Need`.

    `resting`, the baseline replicas per cluster, defaults to the recorded ones. `demand` defaults to the known demand, or else
    to the baseline's total.
    """
    if resting is None:
        resting = {name: one.resting for name, one in fleet.replicas(application.name, workload).items()}
    if demand is None:
        known = fleet.demands.get((application.name, workload.ref))
        demand = known.replicas if known is not None else sum(resting.values())
    states = {
        rule.cluster: state
        for rule in workload.placement
        if (state := fleet.state(rule.cluster, workload.ref))
    }
    unread = any(rule.cluster not in resting for rule in workload.placement if rule.cluster in fleet.sources)
    return Need(
        demand=demand,
        resting=resting,
        follows_names=follows_names(application, workload, states.values()) and not unread,
        may_follow_names=follows_names(application, workload, states.values(), in_doubt=True) and not unread,
        each=workload.mode is ReplicaMode.EACH,
        autoscaled=any(state.autoscaler is not None for state in states.values()),
        load=fleet.once(_loads, application).get(workload.ref, ASSUMED_LOAD),
        usual=fleet.snapshot.usual.get((application.name, workload.ref), {}),
        placed=placed_replicas(states),
    )


def _loads(fleet: FleetView, application: Application) -> dict[WorkloadRef, ReplicaLoad]:
    snapshot, name = fleet.snapshot, application.name
    workloads = {}
    for workload in application.workloads:
        baseline = {cluster: row.resting for cluster, row in fleet.replicas(name, workload).items()}
        known = fleet.demands.get((name, workload.ref))
        workloads[workload.ref] = WorkloadFacts(
            demand=known.replicas if known is not None else sum(baseline.values()),
            baseline=baseline,
            states={
                cluster: state
                for cluster in baseline
                if fleet.fresh(cluster) and (state := fleet.state(cluster, workload.ref))
            },
            failed=[
                failed
                for cluster in baseline
                if (failed := snapshot.failed_counts.get((name, cluster, workload.ref)))
            ],
        )
    return replica_loads(
        application,
        clients_in(fleet, application),
        workloads,
        fails=lambda cluster: (name, cluster) in snapshot.services or fleet.kind(cluster).no_longer_serves,
        requests_per_s=snapshot.requests_per_s,
        suspensions=snapshot.suspensions,
        now=snapshot.now,
    )


def outlook_of(
    fleet: FleetView, application: Application, health: Mapping[ClusterName, ServiceHealth] | None = None
) -> Outlook:
    """The application's present facts, by the latest inventories. `health` defaults to the snapshot's."""
    clients, snapshot = clients_in(fleet, application), fleet.snapshot
    places = [(application.name, cluster) for cluster in clients.clusters]
    if health is None:
        health = {place[1]: snapshot.services[place] for place in places if place in snapshot.services}
    suspensions = [snapshot.suspensions[place] for place in places if place in snapshot.suspensions]
    return Outlook(
        clients=clients,
        needs={
            workload.ref: need_of(fleet, application, workload)
            for workload in application.workloads
            if not workload.has_single_writer(by_volume=workload.ref in fleet.with_single_volume)
        },
        ready={
            (cluster, workload.ref): min(state.ready, state.wanted)
            for workload in application.workloads
            for cluster in application.clusters
            if (
                state := fleet.standby.get((cluster, workload.ref))
                or fleet.states.get((cluster, workload.ref))
            )
            is not None
        },
    ).measured(health, snapshot.judgement, suspensions, snapshot.now)
