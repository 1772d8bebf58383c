"""Puts replacement replicas where DNS sends the clients after a loss.

Each cluster gets what its share of the clients needs. If the policy prefers some clusters, the others get two thirds of that.
"""

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Strategy, TrafficOrder
from failover.model.values import replace
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import replicas_for_shares, service
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import Eligibility, PlacementRequest, candidates
from failover.planner.placement.eligibility import last_resorts
from failover.planner.presence import Presence, presence_in
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.together.groups import published_in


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
    failing = last_resorts(fleet, application)
    return {
        name: count
        for name, count in found.items()
        if name not in failing and presence_in(fleet, application, name) is not Presence.AWAY
    }


def _has_preference(case: PlacementRequest) -> bool:
    """Whether the policy says where replicas should go."""
    rules = {(rule.weight, rule.group, rule.min_replicas) for rule in case.workload.placement}
    return len(rules) > 1 or case.workload.strategy is not Strategy.BALANCE
