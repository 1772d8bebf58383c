"""Computes how many replicas an application's clients need, and to which clusters DNS sends those clients.

The safety rules use this before a run removes replicas or traffic: `shop` may leave `east` only if enough replicas are ready
where its clients go.
"""

from failover.controller.state.context import Context
from failover.execution.guards.guard_context import ReadinessSnapshot
from failover.execution.runs.address_runs import records_sent_since
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName
from failover.model.policy import Application, Workload
from failover.model.replicas import ReplicaMode
from failover.model.values import replace
from failover.planner.clients.service import Need, follows_names
from failover.planner.databases.beside import restrict_to_region
from failover.planner.fleet_view import published_values
from failover.planner.records.clients import clients_of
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
    needs = {
        one.ref: _need(context, application, one)
        for one in application.workloads
        if not one.has_single_writer(by_volume=one.ref in single)
    }
    last_ready = {
        (cluster, one.ref): state.ready
        for cluster, seen in context.observed.inventories.items()
        for one in application.workloads
        if (state := seen.workload(one.ref)) is not None
    }
    return replace(reading, clients=clients, needs=needs, last_ready=last_ready)


def _need(context: Context, application: Application, workload: Workload) -> Need:
    """Return how many replicas of the workload clients need, and each cluster's count in normal operation (`resting`)."""
    inventories, moves, now = context.observed.inventories, context.history.moves, context.now()
    rows = replicas_by_cluster(moves, application.name, workload, inventories, now)
    read = (
        seen.workload(workload.ref) for rule in workload.placement if (seen := inventories.get(rule.cluster))
    )
    states = [state for state in read if state is not None and state.exists]
    return Need(
        demand=context.demand.demand_of(application.name, workload, inventories, moves, now),
        resting={name: one.resting for name, one in rows.items()},
        follows_names=follows_names(application, workload, states),
        each=workload.mode is ReplicaMode.EACH,
        autoscaled=any(state.autoscaler is not None for state in states),
    )
