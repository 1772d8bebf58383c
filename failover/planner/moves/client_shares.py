"""Puts replacement replicas where DNS sends the clients after a loss.

Each cluster gets what its share of the clients needs. If the policy prefers some clusters, the others get the fewest replicas
that carry their share.
"""

from collections.abc import Collection, Iterator, Mapping
from math import ceil, inf

from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import WorkloadState
from failover.model.plan import RunKind
from failover.model.policy import PlacementRule, Strategy, TrafficOrder
from failover.model.values import replace, value_type
from failover.planner.clients.failing_checks import failing_by_own_fault
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import Need, replicas_for_shares, service, service_at
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import (
    Eligibility,
    PlacementRequest,
    candidates,
    replica_requests,
)
from failover.planner.placement.adapter import JointPlacement
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.presence import Presence, presence_in
from failover.planner.records.clients import Clients
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.together.groups import published_in

RequestsByApplication = dict[ApplicationName, tuple[PlacementRequest, ...]]


def replicas_for_peaks(
    clients: Clients,
    need: Need,
    leaving: Collection[ClusterName] = (),
    returning: Collection[ClusterName] = (),
) -> dict[ClusterName, int]:
    """The replicas for the most clients that each cluster may get after a move. Empty if DNS fixes the shares.

    Under latency or geographic records, any one neighbour may get all clients of an absent cluster. For example, three
    clusters run 12 replicas each, at a cautious utilisation of 5/6. If one leaves, each of the others may get 2/3 of the
    clients, and needs 2/3 * 36 * 5/6 = 20 replicas. That adds 16 replicas, although only 12 were lost.
    """
    staying = {name: share for name, share in clients.shares(need.resting).items() if name not in leaving}
    staying |= {
        name: share for name, share in clients.baseline_shares(need.resting).items() if name in returning
    }
    cautious = replace(need, load=replace(need.load, utilisation=need.load.cautious_utilisation))
    after = service_at(clients, cautious, {}, staying, floor=100)
    return after.least if len(after.divisions) > 1 else {}


def with_replicas_for_peaks(
    fleet: FleetView,
    requests: RequestsByApplication,
    placed: JointPlacement,
    parts: Mapping[ApplicationName, ApplicationSteps],
    free: FreeCapacity,
    targets: Eligibility,
) -> tuple[RequestsByApplication, JointPlacement]:
    """Raises each cluster to its `replicas_for_peaks`, tier by tier.

    These replicas may never be needed. So they get only the capacity that all lost replicas have left, and nothing is shed
    for them.
    """
    cases = {case.key: case for own in requests.values() for case in own}
    # Where replicas are shed, or shed ones start again, no capacity is left.
    full = {row.cluster for rows in placed.sheds.values() for row in rows}
    full |= {name for rows in placed.placed_elsewhere.values() for _, name, _ in rows}
    shortfalls: list[_Shortfall] = []
    for case in sorted(cases.values(), key=lambda case: case.application.tier):
        if peaks := _peaks_after(fleet, case, parts[case.application.name]):
            open_peaks = {name: peak for name, peak in peaks.items() if name not in full}
            shortfalls += _shortfalls(fleet, case, open_peaks, placed, free, targets)
    if not shortfalls:
        return requests, placed

    savepoint, totals = free.savepoint(), dict(placed.totals)
    for case in cases.values():
        for name, (_, state) in case.candidates.items():
            _take(free, case, name, state, totals.get(case.key, {}).get(name, 0) - state.wanted)
    for short in shortfalls:
        case, name = cases[short.key], short.rule.cluster
        if added := _take(free, case, name, short.state, short.missing, short.headroom):
            totals[case.key] = {**totals.get(case.key, {}), name: short.planned + added}
            cases[case.key] = replace(
                case,
                candidates={name: (short.rule, short.state), **case.candidates},
                for_peaks={**case.for_peaks, name: added},
            )
    free.rollback(savepoint)
    requests = {name: tuple(cases[case.key] for case in own) for name, own in requests.items()}
    return requests, replace(placed, totals=totals)


@value_type
class _Shortfall:
    """A workload that is `planned` below its peak in one cluster. `headroom`: the places that plans leave unused there."""

    key: str
    rule: PlacementRule
    state: WorkloadState
    planned: int
    missing: int
    headroom: int


def _shortfalls(
    fleet: FleetView,
    case: PlacementRequest,
    peaks: Mapping[ClusterName, int],
    placed: JointPlacement,
    free: FreeCapacity,
    targets: Eligibility,
) -> Iterator[_Shortfall]:
    closed = _scaled_clusters(fleet, case).union(case.stuck, case.without_traffic)
    for name, (rule, state) in candidates(fleet, case.application, case.workload, targets, {}).items():
        planned = max(state.wanted, placed.totals.get(case.key, {}).get(name, 0))
        goal = min(peaks.get(name, 0), inf if rule.max_replicas is None else rule.max_replicas)
        # A cluster without replicas may lack the application's other workloads too.
        if name not in closed and rule.weight and 0 < planned < goal:
            places = free.places(name, replica_requests(case.workload, state), state.scheduling)
            yield _Shortfall(
                key=case.key,
                rule=rule,
                state=state,
                planned=planned,
                missing=int(goal) - planned,
                headroom=ceil(places * fleet.policy.fleet.headroom_percent / 100),
            )


def _peaks_after(fleet: FleetView, case: PlacementRequest, part: ApplicationSteps) -> dict[ClusterName, int]:
    """The `replicas_for_peaks` after the part's DNS changes. A part that was refused for too few replicas has none yet."""
    application, plan = case.application, part.plan
    if case.single or not application.dns:
        return {}
    clients = clients_in(fleet, application)
    if not clients.by_location:
        return {}
    clients = clients.after(zip(plan.record_zones, plan.records, strict=True))
    need = need_of(fleet, application, case.workload, case.loss.demand)
    return replicas_for_peaks(clients, need, fleet.sources)


def _take(
    free: FreeCapacity,
    case: PlacementRequest,
    cluster: ClusterName,
    state: WorkloadState,
    replicas: int,
    headroom: int = 0,
) -> int:
    """Reserves capacity for as many of these replicas as fit, and returns that number."""
    requests = replica_requests(case.workload, state)
    fits = max(0, min(replicas, free.places(cluster, requests, state.scheduling) - headroom))
    free.take(cluster, requests, fits, state.scheduling)
    return fits


def with_client_minimums(
    fleet: FleetView, case: PlacementRequest, part: ApplicationSteps
) -> PlacementRequest:
    """The request with minimums, if the first placement (`part`) gives a cluster too few replicas for its clients."""
    least = dict(part.starved.get(case.workload.ref, {}))
    if fleet.unplanned and case.loss.replicas:
        wanted, after = _for_shares(fleet, case, part), _planned(case, part)
        if any(after.get(name, 0) < wanted[name] for name in wanted.keys() & case.candidates.keys()):
            raised = least | {name: max(count, least.get(name, 0)) for name, count in wanted.items()}
            missing = sum(
                max(0, raised.get(name, 0) - state.wanted) for name, (_, state) in case.candidates.items()
            )
            least = raised if missing <= case.loss.replicas or not least else least
    return case.with_minimums(least)


def with_misplaced_replicas(
    fleet: FleetView, case: PlacementRequest, part: ApplicationSteps, targets: Eligibility
) -> PlacementRequest:
    """The request to start replacements again, if earlier ones went elsewhere while a cluster with clients could take none.

    A plan that moves clients does so only for a standby that it adds to DNS, such as one that was started while the zone
    could not be read.
    """
    suspends = (
        fleet.request.run_kind is RunKind.PREPARATION and case.application.traffic is TrafficOrder.ADAPTIVE
    )
    if not fleet.unplanned or case.loss.replicas or case.stuck:
        return case
    moves_clients = bool(part.plan.records) and not suspends
    joining = _joining_undersized(fleet, case, part) if moves_clients else {}
    if moves_clients and not joining:
        return case
    wanted, after = _for_shares(fleet, case, part), _planned(case, part)
    short = {name: count for name, count in (joining or wanted).items() if after.get(name, count) < count}
    if not short or (need := need_of(fleet, case.application, case.workload, case.loss.demand)).autoscaled:
        return case
    misplaced = sum(
        max(0, count - max(wanted[name], need.resting.get(name, count)))
        for name, count in after.items()
        if name in wanted and fleet.carries(name)
    )
    tried = _scaled_clusters(fleet, case) - joining.keys()
    found = candidates(fleet, case.application, case.workload, targets, {})
    again = replace(
        case, candidates={name: one for name, one in found.items() if name in short.keys() - tried}
    ).with_minimums(short)
    missing = sum(again.candidates[name][0].min_replicas - after[name] for name in again.for_clients)
    replicas = min(missing, misplaced)
    return replace(again, loss=replace(case.loss, replicas=replicas)) if replicas > 0 else case


def _joining_undersized(
    fleet: FleetView, case: PlacementRequest, part: ApplicationSteps
) -> dict[ClusterName, int]:
    """The standbys that the part adds to DNS with too few replicas, each with the fewest that carry its clients."""
    if not (starved := part.starved.get(case.workload.ref, {})):
        return {}
    application, plan = case.application, part.plan
    clients = clients_in(fleet, application).after(zip(plan.record_zones, plan.records, strict=True))
    need = need_of(fleet, application, case.workload, case.loss.demand)
    least = service(clients, need, {}, floor=application.floor).least
    joining = starved.keys() - published_in(fleet, application)
    return {name: count for name, count in least.items() if name in joining and not need.resting.get(name)}


def _scaled_clusters(fleet: FleetView, case: PlacementRequest) -> set[ClusterName]:
    """The clusters that earlier runs for this loss have scaled. Replicas that could not start there are not tried again."""
    parts = (part for move in fleet.displacements() for part in move.plan.applications)
    rows = (row for part in parts for row in part.placements if row.workload == case.workload.ref)
    return {row.cluster for row in rows if row.after != row.before}


def _planned(case: PlacementRequest, part: ApplicationSteps) -> dict[ClusterName, int]:
    return {row.cluster: row.after for row in part.plan.placements if row.workload == case.workload.ref}


def _for_shares(fleet: FleetView, case: PlacementRequest, part: ApplicationSteps) -> dict[ClusterName, int]:
    """The replicas that each cluster's clients need after the part's DNS changes; empty while a source keeps clients."""
    application, plan = case.application, part.plan
    if case.single or not application.dns or plan.left_out is not None:
        return {}
    clients = clients_in(fleet, application).after(zip(plan.record_zones, plan.records, strict=True))
    need = need_of(fleet, application, case.workload, case.loss.demand)
    found = (
        service(clients, need, {}, floor=application.floor).least
        if _has_preference(case)
        else replicas_for_shares(clients, need)
    )
    if not fleet.sources.isdisjoint(found):
        return {}
    failing = failing_by_own_fault(fleet, application)
    return {
        name: count
        for name, count in found.items()
        if name not in failing and presence_in(fleet, application, name) is not Presence.AWAY
    }


def _has_preference(case: PlacementRequest) -> bool:
    """Whether the policy says where replicas should go."""
    rules = {(rule.weight, rule.group, rule.min_replicas) for rule in case.workload.placement}
    return len(rules) > 1 or case.workload.strategy is not Strategy.BALANCE
