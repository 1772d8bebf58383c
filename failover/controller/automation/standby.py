"""Moves an adaptive application from its only active cluster to a standby, as soon as the checks show that the standby does better.

Pre-scaling starts the standby, and stops it again if no move follows. Only a person takes the move back.
"""

from collections.abc import Collection, Iterator
from fractions import Fraction

from failover.controller.automation.failing_places import FailingPlaces
from failover.controller.automation.outages import Outage
from failover.controller.decisions.addresses import fleet_as_sent
from failover.controller.state.context import Context
from failover.execution.guards.standby_rules import worse_than_standby
from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, OnShortage
from failover.model.service import ServiceReader
from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.needs import outlook_of
from failover.planner.fleet_view import published_values
from failover.planner.records.clients import clients_of
from failover.planner.target.cluster_replicas import replicas_by_cluster


def standby_moves(context: Context, places: FailingPlaces, known: Collection[Outage]) -> Iterator[Outage]:
    """Yields a steering for each application whose standby is better, unless a `known` outage covers it."""
    outliers = [
        (name, cluster)
        for name, values in places.adaptive_values().items()
        for cluster, value in values.items()
        if value.failure_for(ServiceReader.SUSPENSION)
        and value.has_clients
        and cluster in context.policy.fleet.region_of
        if not any(cluster in one.sources and one.applications in ((), (name,)) for one in known)
    ]
    if not outliers:
        return
    situation, fleet = context.guard_context(), context.policy.fleet
    for name, cluster in outliers:
        failure = worse_than_standby(name, cluster, situation)
        application = context.policy.application(name)
        if (
            failure is not None
            and has_one_active_cluster(context, application)
            and _standby_carries(context, application, cluster)
        ):
            seen = failure.seen_since(situation.now.mono - fleet.timing.evidence_max_age_s)
            yield Outage(
                region=fleet.region_of[cluster],
                run_kind=RunKind.STEERING,
                sources=(cluster,),
                applications=(name,),
                failing_percent=min(90, int(failure.percent) // 10 * 10) or 1,
                quiet=len(seen) < fleet.quorum,
            )


def _standby_carries(context: Context, application: Application, active: ClusterName) -> bool:
    """Whether some other cluster will carry all clients once its pods have started. No less will do, since the move is for good.

    With `onShortage: hold`, its `floor` must be ready now.
    """
    outlook = outlook_of(fleet_as_sent(context), application)
    floor = application.floor if application.on_shortage is OnShortage.HOLD else 0
    for standby in set(application.clusters) - {active}:
        needs = {ref: need for ref, need in outlook.needs.items() if standby in need.placed}
        placed = {(standby, ref): need.placed[standby] for ref, need in needs.items()}
        predicted = outlook.with_shares({standby: Fraction(1)}, placed).clusters[standby]
        has_floor = all(
            keeps_floor(ready=outlook.ready.get((standby, ref), 0), demand=need.demand, floor=floor)
            for ref, need in needs.items()
            if not need.each
        )
        if has_floor and predicted.failing < 1 and not predicted.overloaded:
            return True
    return False


def has_one_active_cluster(context: Context, application: Application) -> bool:
    """Whether all clients go to one cluster in normal operation."""
    record_sets = {
        (name.zone, *held.key): held
        for name in application.dns
        if (zone := context.observed.zones.get(name.zone))
        if (held := zone.find(absolute_name(name.name), name.record_type))
    }
    values = published_values(context.policy.fleet.clusters)
    active = clients_of(application, record_sets, values, application.clusters).normally_published
    rows = (
        replicas_by_cluster(
            context.history.moves, application.name, one, context.observed.inventories, context.now()
        )
        for one in application.workloads
    )
    running = {name for row in rows for name, one in row.items() if one.resting}
    return len(active & running if application.workloads else active) < 2
