"""Limits shedding to the replicas without which the borrower's clients would fail.

The borrower is the application with `onShortage: shed`. It takes free capacity for its whole demand, and other
applications' capacity only up to its `ShedLimit`.

For example, three full clusters run 4 replicas of `shop` each, at a utilisation of 75 %, and one is lost. Each of the
others gets half of the clients, who need 1/2 * 12 * 0.75 = 4.5 replicas. So the limit is 5. If a tenth of the
requests are then measured to fail there, the load was underestimated: 5 replicas carry nine tenths, so all need
5 / 0.9 = 5.6, and the limit is 6. It never exceeds what the usual load takes, which is 1/2 * 12 = 6.
"""

from collections.abc import Sequence
from datetime import timedelta
from fractions import Fraction
from math import ceil

from failover.model.checks import RECENT_FAILURE_S
from failover.model.ids import ClusterName
from failover.model.plan import ApplicationPlan
from failover.model.policy import Application, WorkloadRef
from failover.model.values import replace
from failover.planner.clients.estimate import Shares
from failover.planner.clients.needs import clients_in, need_of, outlook_of
from failover.planner.clients.outlook import Outlook
from failover.planner.clients.replica_load import AFTER_OVERLOAD, ReplicaLoad
from failover.planner.clients.service import Need, service_at
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import PlacementRequest, ShedLimit

LIMITED = (
    "other applications are scaled down only for the replicas without which clients would fail; "
    "more follow if clients are measured to fail"
)


def with_shed_limits(
    fleet: FleetView,
    application: Application,
    cases: Sequence[PlacementRequest],
    unlimited: ApplicationPlan,
) -> tuple[PlacementRequest, ...]:
    """The requests with their limits. `unlimited` sheds for the whole demand, and shows where DNS would send clients.

    The estimate cannot tell what an application needs whose clients do not come through DNS, so that one has no limit.
    While a zone cannot be read, no client can be moved either, and only the total of the replicas has to carry them.
    """
    clients = clients_in(fleet, application).after(
        zip(unlimited.record_zones, unlimited.records, strict=True)
    )
    outlook = replace(outlook_of(fleet, application), clients=clients)
    # A source whose zone cannot be changed now will still lose its clients.
    shares = outlook.without(fleet.sources)
    is_zone_unread = not clients.known and any(name.zone not in fleet.zones for name in application.dns)
    if not is_zone_unread and not (clients.known and shares):
        return tuple(cases)
    present = _present_shares(fleet, application)
    overloaded = {
        cluster: present[cluster]
        for cluster in outlook.overloaded()
        if present.get(cluster, 0) > outlook.usual_shares.get(cluster, 0)
        and _still_fails(fleet, application, cluster)
    }
    served = set[ClusterName]() if overloaded else _seen_to_serve(fleet, application, shares)
    notes, limited = [LIMITED] if unlimited.sheds else [], []
    for case in cases:
        # A cluster serves nobody without its single writer, or without its count of a `replicas: each` workload.
        if case.single or case.each:
            limited.append(case)
            continue
        need = need_of(fleet, application, case.workload, case.loss.demand)
        if overloaded:
            need = replace(need, load=_load_shown_by(outlook, overloaded, case.workload.ref, need))
        elif need.load.collapses:
            # Collapsed replicas may fail the cluster's probe too, and then no later plan could add any there.
            need = replace(need, load=replace(need.load, utilisation=need.load.cautious_utilisation))
        staying = clients.staying_in_fleet(need.resting)
        arriving = {name: share * staying for name, share in shares.items()}
        service = service_at(clients, need, {}, arriving, floor=application.floor)
        if service.supply.pooled:
            is_served = bool(served) and served >= _staying(fleet, application, shares)
            total = 0 if is_served else ceil(need.load.utilisation * service.supply.demand)
            limit = ShedLimit(total=max(total, case.loss.kept + _lacking_to_be_whole(case, shares)))
        else:
            needed = {name: 0 if name in served else count for name, count in service.least.items()}
            limit = ShedLimit(by_cluster={name: max(count, case.least) for name, count in needed.items()})
        limited.append(replace(case, shed_limit=limit, notes=(*case.notes, *notes)))
    return tuple(limited)


def _staying(fleet: FleetView, application: Application, shares: Shares) -> set[ClusterName]:
    """The clusters that get clients after the plan. While the zone cannot be read, any that it may name."""
    listed = {cluster for name in application.dns for cluster in name.clusters}
    return set(shares) or listed - fleet.sources


def _present_shares(fleet: FleetView, application: Application) -> Shares:
    """Where clients go before the plan. The plan's view shows its suspended sources as published."""
    suspensions = [
        fleet.snapshot.suspensions[application.name, name] for name in fleet.suspended(application)
    ]
    outlook = outlook_of(fleet, application)
    outlook = replace(outlook, clients=outlook.clients.observed)
    return outlook.without([suspension.cluster for suspension in suspensions if not suspension.percent])


def _still_fails(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether requests have failed since the replicas of the latest move became ready there."""
    snapshot = fleet.snapshot
    for move in snapshot.displacements:
        has_added = any(
            (step.application, step.cluster) == (application.name, cluster) and step.after > step.before
            for step in move.plan.scales
        )
        if has_added and (snapshot.now.wall - move.finished_at).total_seconds() <= RECENT_FAILURE_S:
            return False
    failures = snapshot.services[application.name, cluster].failures
    return any(failure.recent for failure in failures if failure.share)


def _load_shown_by(outlook: Outlook, overloaded: Shares, ref: WorkloadRef, need: Need) -> ReplicaLoad:
    """Solves the estimate for the utilisation. The ready replicas are at their limit with the requests that pass:

    utilisation = ready / (demand * share * (1 - failing))

    A collapse does not show how much was too much, so it counts as the highest utilisation.
    """
    carried = need.demand * sum(share * (1 - outlook.errors[name]) for name, share in overloaded.items())
    if need.load.collapses or not need.follows_names or not carried:
        return AFTER_OVERLOAD
    ready = sum(outlook.ready.get((name, ref), 0) for name in overloaded)
    utilisation = max(need.load.utilisation, ready / Fraction(carried))
    return replace(AFTER_OVERLOAD, utilisation=min(Fraction(1), utilisation))


def _lacking_to_be_whole(case: PlacementRequest, shares: Shares) -> int:
    """The replicas without which clusters that get clients would run only a part of the application."""
    running = (state.wanted for name, (_, state) in case.candidates.items() if name in shares)
    return sum(max(0, case.least - count) for count in running)


def _seen_to_serve(fleet: FleetView, application: Application, shares: Shares) -> set[ClusterName]:
    """The clusters that have these shares already, and have passed a check since the last moved client arrived."""
    snapshot, name = fleet.snapshot, application.name
    suspended = [snapshot.suspensions[name, cluster] for cluster in fleet.suspended(application)]
    moved_at = [suspension.changed_at for suspension in suspended]
    for move in snapshot.displacements:
        for source in move.plan.sources if name in move.moved else ():
            # If the move took over a suspension, the clients had left with that.
            earlier = snapshot.suspensions.get((name, source))
            moved_at.append(earlier.since if earlier and earlier.run == move.run else move.finished_at)
    if not moved_at or _present_shares(fleet, application) != shares:
        return set()
    arrived_at = max(moved_at) + timedelta(seconds=longest_ttl_s(fleet, application))
    served = set()
    for cluster in _staying(fleet, application, shares):
        passed_mono = snapshot.served_mono.get((name, cluster))
        if passed_mono is not None and snapshot.now.wall_of(passed_mono) >= arrived_at:
            served.add(cluster)
    return served


def longest_ttl_s(fleet: FleetView, application: Application) -> int:
    """How long resolvers may keep an answer for the application's DNS names."""
    names = clients_in(fleet, application).names
    return max((max(held.ttl, name.ttl) for name, held in names.items()), default=0)
