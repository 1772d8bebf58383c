"""Decides which clusters get an application's clients when its traffic leaves a failed or drained cluster.

The replicas are placed first: each `Move` says where one workload runs afterwards. DNS then gains only clusters that can serve
the application. The result is a `Traffic`, which holds the DNS record changes.
"""

from collections.abc import Collection
from fractions import Fraction

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.model.values import replace
from failover.planner.clients.move_rules import MoveRules
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.replica_load import ReplicaLoad
from failover.planner.clients.served_shares import CLEARLY_WORSE
from failover.planner.clients.service import service, service_at
from failover.planner.desired.weak_standbys import weak_standbys
from failover.planner.fleet_view import FleetView
from failover.planner.moves.empty_starts import closed_to_clients
from failover.planner.moves.losses import Eligibility, PlacementRequest, idle_after_suspension
from failover.planner.placement.eligibility import (
    application_down_refusal,
    closed_to_drain,
    drained_since_loss,
    failing_while_away,
    is_only_api_unreachable,
    last_resorts,
)
from failover.planner.placement.result import Move
from failover.planner.records.moved_records import Traffic, plan_traffic
from failover.planner.records.record_weights import standby_clusters
from failover.planner.together.groups import published_in

WITHOUT_HEADROOM = ReplicaLoad(utilisation=Fraction(1))


def moved_traffic(
    fleet: FleetView,
    application: Application,
    rules: MoveRules,
    cases: tuple[PlacementRequest, ...],
    moves: tuple[Move, ...],
    targets: Eligibility,
) -> Traffic:
    """Return the DNS changes that match these `moves` of the application's workloads.

    `cases` are the requests from which the moves were placed. `targets` maps each cluster to the reason why it may take no
    replicas, or to None.
    """
    carried: dict[ClusterName, list[bool]] = {}
    for move in moves:
        if move.single and not move.bound and any(not other.single for other in moves):
            continue
        if not any(placement.after for placement in move.placements):
            continue
        for placement in move.placements:
            carried.setdefault(placement.cluster, []).append(placement.after > 0)

    incomplete = {row.cluster for move in moves if move.least for row in move.placements if not row.after}
    incomplete.update(cluster for case in cases if case.least for cluster in case.without_traffic)
    incomplete.update(idle_after_suspension(fleet, application, targets), closed_to_drain(fleet, application))
    incomplete.update(failing_while_away(fleet, application), drained_since_loss(fleet, application))
    incomplete.update(closed_to_clients(fleet, application))

    def takes_traffic(cluster: ClusterName) -> bool:
        refusal = targets.get(cluster)
        if cluster in incomplete or application_down_refusal(fleet, application, cluster):
            return False
        if not any(carried.get(cluster, ())) and _holds_no_replica(fleet, application, cluster):
            return False  # whatever answers there, it is not the application
        if refusal is not None:
            # An address needs no API server: the application itself shows that it runs there.
            answers = fleet.serves(cluster) and fleet.application_serves(application.name, cluster)
            return fleet.unplanned and is_only_api_unreachable(refusal) and answers
        if not application.entries or fleet.application_serves(application.name, cluster):
            return True
        rows = carried.get(cluster, [])
        return bool(rows) and all(rows)

    added = frozenset(addition.cluster for move in moves for addition in move.additions)

    def carry(clusters: Collection[ClusterName]) -> bool:
        return bool(clusters) and all(
            _meet_floor(fleet, application, rules, move, clusters) for move in moves if not move.single
        )

    if clients_in(fleet, application).standbys:
        serving = set(filter(takes_traffic, carried)) - fleet.sources
        weak = _weak_after(fleet, application, moves, serving) - added
        incomplete.update(weak if weak and carry(serving - weak) else ())
    traffic = plan_traffic(fleet, application, added, takes_traffic, carry)
    if standbys := _standbys_for_overload(fleet, application, rules, moves, traffic):
        relieved = plan_traffic(
            fleet, application, added, takes_traffic, lambda names: carry(names) and bool(standbys & {*names})
        )
        traffic = relieved if _serves_more(fleet, application, rules, moves, relieved, traffic) else traffic
    if not (returning := _republished_clusters(fleet, application, traffic) - added):
        return traffic
    for suffice in (
        carry,
        bool,
    ):  # with and without standby records, which would inherit the absent clusters' weight
        without = plan_traffic(
            fleet,
            application,
            added,
            lambda cluster: cluster not in returning and takes_traffic(cluster),
            suffice,
        )
        traffic = without if _serves_more(fleet, application, rules, moves, without, traffic) else traffic
    return traffic


def _weak_after(
    fleet: FleetView, application: Application, moves: tuple[Move, ...], serving: Collection[ClusterName]
) -> set[ClusterName]:
    """The standbys that stay too small for a share of the clients."""
    planned = {(row.cluster, row.workload): row.after for move in moves for row in move.placements}
    return {
        name for move in moves for name in weak_standbys(fleet, application, move.workload, serving, planned)
    }


def _standbys_for_overload(
    fleet: FleetView, application: Application, rules: MoveRules, moves: tuple[Move, ...], traffic: Traffic
) -> frozenset[ClusterName]:
    """The standby clusters that could take clients, if these DNS changes overload a cluster; otherwise none.

    The floor counts only the total. One cluster may still be too small for its share, such as one at its `max`.
    """
    standbys = standby_clusters(fleet, application) - fleet.sources
    if not (standbys and traffic.changes):
        return frozenset()
    clients = clients_in(fleet, application).after(traffic.changes)
    for move in (move for move in moves if not move.single):
        need = need_of(fleet, application, move.workload, move.loss.demand)
        if service(clients, need, dict(move.credited), floor=rules.floor).served < 1:
            return standbys.difference(last_resorts(fleet, application))
    return frozenset()


def _republished_clusters(
    fleet: FleetView, application: Application, traffic: Traffic
) -> frozenset[ClusterName]:
    """Return the clusters that await failback, but that the response to another loss would put back into DNS."""
    away = {name for name, of in fleet.snapshot.away if of == application.name} - fleet.sources
    if not (away and fleet.unplanned and traffic.changes):
        return frozenset()
    return (published_in(fleet, application, traffic.changes) - published_in(fleet, application)) & away


def _serves_more(
    fleet: FleetView,
    application: Application,
    rules: MoveRules,
    moves: tuple[Move, ...],
    one: Traffic,
    other: Traffic,
) -> bool:
    """Whether the DNS changes `one` serve clearly more clients than `other`, without being blocked by `onShortage: hold`.

    For example, `other` puts a cluster back into DNS with 80 % of the traffic and a third of the replicas, and `one` leaves it
    out. If both serve all clients, `one` wins if it needs no headroom for that, with the replicas that are ready now.
    """
    if one.refusal is not None or one.held_back != other.held_back:
        return False
    clients, floor = clients_in(fleet, application), rules.floor
    gains = []
    for move in (move for move in moves if not move.single):
        need = need_of(fleet, application, move.workload, move.loss.demand)
        first, second = (
            service(clients.after(traffic.changes), need, dict(move.credited), floor=floor)
            for traffic in (one, other)
        )
        if rules.holds and not first.keeps(floor):
            return False
        ready_now = service(clients.after(one.changes), need, _ready_now(fleet, move), floor=floor)
        if second.served_at(need.load) == ready_now.served_at(WITHOUT_HEADROOM) == 1:
            gains.append(1 - second.served_at(WITHOUT_HEADROOM))
        else:
            gains.append(first.served_at(need.load) - second.served_at(need.load))
    return bool(gains) and min(gains) >= 0 and max(gains) >= CLEARLY_WORSE


def _ready_now(fleet: FleetView, move: Move) -> dict[ClusterName, int]:
    """The replicas that are ready and stay. Unlike `Move.ready`, they include pre-scaled ones."""
    return {
        cluster: min(planned, state.ready)
        for cluster, planned in move.credited
        if (state := fleet.state(cluster, move.workload.ref)) is not None
    }


def _meet_floor(
    fleet: FleetView,
    application: Application,
    rules: MoveRules,
    move: Move,
    clusters: Collection[ClusterName],
) -> bool:
    """Whether these clusters alone reach the floor, the required percentage of the needed replicas, after the move."""
    need = replace(need_of(fleet, application, move.workload, move.loss.demand), follows_names=True)
    after = {row.cluster: row.after for row in move.placements if row.cluster in clusters}
    shares = dict.fromkeys(clusters, Fraction(1, len(clusters)))
    return service_at(clients_in(fleet, application), need, after, shares, floor=rules.floor).keeps(
        rules.floor
    )


def _holds_no_replica(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether the last inventory, however old, shows all the application's workloads in the cluster as absent or at 0 replicas."""
    refs = [one.ref for one in application.workloads if fleet.was_inspected(cluster, one.ref)]
    unread = any(fleet.unread(cluster, one.ref) for one in application.workloads)
    return (
        bool(refs)
        and not unread
        and not any(state.wanted for ref in refs if (state := fleet.state(cluster, ref)) is not None)
    )
