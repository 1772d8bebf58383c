"""Computes how many replicas an application's clients need, and to which clusters DNS sends those clients.

The safety rules use this before a run removes replicas or traffic: `shop` may leave `east` only if enough replicas are ready
where its clients go.
"""

from failover.controller.state.context import Context
from failover.execution.guards.guard_context import ReadinessSnapshot
from failover.execution.runs.address_runs import records_sent_since
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName
from failover.model.policy import Application, WorkloadRef
from failover.model.replicas import ReplicaMode
from failover.model.service import ServiceState
from failover.model.values import replace
from failover.planner.clients.load_sources import WorkloadFacts, replica_loads
from failover.planner.clients.service import Need, follows_names, placed_replicas
from failover.planner.databases.beside import restrict_to_region
from failover.planner.fleet_view import published_values
from failover.planner.records.clients import Clients, clients_of
from failover.planner.target.cluster_replicas import replicas_by_cluster


def with_needs(context: Context, name: ApplicationName, reading: ReadinessSnapshot) -> ReadinessSnapshot:
    """Return the ready replica counts in `reading`, with the application's demand and its clients' distribution added.

    The distribution comes from the DNS zones as last read, plus the changes that runs have made since.
    """
    application = next((one for one in context.policy.applications if one.name == name), None)
    if application is None:
        return reading
    if application.beside is not None:
        writer = context.databases.state(context.policy.database(application.beside), context.now()).writer
        fleet = context.policy.fleet
        application = (
            restrict_to_region(application, fleet, fleet.region_of[writer])
            if writer is not None
            else application
        )
    record_sets = {
        (one.zone, absolute_name(held.name), held.record_type.value): held
        for one in application.dns
        if (zone := context.observed.zones.get(one.zone)) is not None
        if (held := zone.find(one.name, one.record_type)) is not None
    }
    unread = context.observed.zones.keys() - context.observed.zones_since_changes().keys()
    for changed in unread.intersection(one.zone for one in application.dns):
        read_at = context.now().wall_of(context.observed.zones[changed].read_mono)
        sent = records_sent_since(context.runs.values(), changed, read_at, name)
        record_sets |= {(changed, *key): held for key, held in sent.items()}
    entries = context.policy.fleet.clusters
    clients = clients_of(
        application,
        record_sets,
        published_values(entries),
        [entry.name for entry in entries],
        context.observed.withheld.values,
    )
    single = context.observed.single_by_volume()
    needs = _needs(context, application, clients)
    for workload in application.workloads:
        if workload.has_single_writer(by_volume=workload.ref in single):
            del needs[workload.ref]
    last_ready = {
        (cluster, one.ref): state.ready
        for cluster, seen in context.observed.inventories.items()
        for one in application.workloads
        if (state := seen.workload(one.ref)) is not None
    }
    return replace(reading, clients=clients, needs=needs, last_ready=last_ready)


def _needs(context: Context, application: Application, clients: Clients) -> dict[WorkloadRef, Need]:
    """Return how many replicas of each workload clients need, their load, and each cluster's baseline."""
    name, now = application.name, context.now()
    inventories, moves = context.observed.inventories, context.history.moves
    facts = {}
    for workload in application.workloads:
        rows = replicas_by_cluster(moves, name, workload, inventories, now)
        facts[workload.ref] = WorkloadFacts(
            demand=context.demand.demand_of(name, workload, inventories, moves, now),
            baseline={cluster: row.resting for cluster, row in rows.items()},
            states={
                rule.cluster: state
                for rule in workload.placement
                if (seen := inventories.get(rule.cluster)) and (state := seen.workload(workload.ref))
                if state.exists
            },
        )
    loads = replica_loads(
        application,
        clients,
        facts,
        fails=lambda cluster: context.services.of(name, cluster).state is ServiceState.FAILING,
        requests_per_s=context.traffic.requests_per_s(),
        suspensions=context.history.suspensions,
        now=now,
    )
    return {
        workload.ref: Need(
            demand=facts[workload.ref].demand,
            resting=facts[workload.ref].baseline,
            follows_names=follows_names(application, workload, facts[workload.ref].states.values()),
            each=workload.mode is ReplicaMode.EACH,
            autoscaled=any(state.autoscaler for state in facts[workload.ref].states.values()),
            load=loads[workload.ref],
            usual=context.demand.usual.replicas.get((name, workload.ref), {}),
            placed=placed_replicas(facts[workload.ref].states),
        )
        for workload in application.workloads
    }
