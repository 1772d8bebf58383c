"""Works out, for `failover survivability`, which replicas would stay unplaced after the loss of each failure domain.

The placement engine solves all losses at once, but does not know groups: sets of workloads that must run in the same clusters.
So each group is restricted to the clusters that already run it. A loss is then planned again as a full evacuation if a group
might need another cluster, or if new nodes in a preferred cluster take priority over free capacity in a fallback cluster. A
`case` is one workload's placement request, and a site is a cluster.
"""

from collections.abc import Mapping, Sequence

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import OnShortage
from failover.model.values import replace, value_type
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import Eligibility, PlacementRequest, demand_key, placement_requests
from failover.planner.placement.adapter import kept_replicas, problem_of
from failover.planner.placement.eligibility import target_refusals
from failover.planner.placement.engine import problem as joint
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.placement.new_nodes import without_later_groups
from failover.planner.together.groups import Group, groups_of
from failover.planner.together.placing import place_together

PRESCALED_CASES_MAX = 20_000
"""Limit on workloads times losses whose pre-scaling is planned. Further losses keep the engine's more cautious figures."""


@value_type
class SimulatedLoss:
    """Holds the result of one simulated loss.

    `capacity_lost` counts lost replicas that need no replacement, because their workload runs a fixed number in each cluster.
    `on_new_nodes` holds the keys of the workloads that need new nodes, if the loss was planned as a full evacuation.
    """

    survival: joint.Survival
    capacity_lost: int = 0
    on_new_nodes: frozenset[str] = frozenset()


def simulate_losses(
    fleet: FleetView,
    cases: Mapping[str, PlacementRequest],
    free: FreeCapacity,
    targets: Eligibility,
    losses: Sequence[joint.SiteGroup],
) -> list[SimulatedLoss]:
    """One result for each loss, in their order."""
    from failover.planner.placement.engine.solve_cache import survivability_cached

    groups = [group for application in fleet.policy.applications for group in groups_of(fleet, application)]
    divided, each = dict(cases), list[PlacementRequest]()
    serving: list[tuple[Group, frozenset[ClusterName]]] = []
    for group in groups:
        whole = group.whole_in(fleet)
        serving.append((group, frozenset(name for name in whole if fleet.credited(name))))
        for ref in group.least:
            key = demand_key(group.application.name, ref)
            divided[key] = group.restrict(cases[key], whole)
            each += [divided.pop(key)] if ref in group.each else []
    problem = problem_of(fleet, list(divided.values()), free, targets, survey=True)
    singles = any(case.single for case in divided.values())
    answers = (
        survivability_cached(problem, losses, losses=singles)
        if divided
        else [_empty_result(one) for one in losses]
    )
    before_new_nodes = {
        rule.cluster
        for case in cases.values()
        if len(without_later_groups(case, free).candidates) < len(case.candidates)
        for rule in case.workload.placement
        if kept_replicas(fleet, case, rule.cluster, survey=True)
    }
    found: dict[frozenset[ClusterName], SimulatedLoss] = {}
    results, plans_left = [], max(1, PRESCALED_CASES_MAX // max(1, len(cases)))
    for answer in answers:
        sites = frozenset(ClusterName(site) for site in answer.domain.sites)
        prescales = sites not in found and answer.crowded_out and plans_left
        if sites not in found and (
            sites & before_new_nodes
            or any(_may_need_new_cluster(fleet, group, whole, sites, answer) for group, whole in serving)
        ):
            found[sites] = _simulate_evacuation(fleet, sites, answer, free)
        elif sites not in found:
            lost = sum(kept_replicas(fleet, case, name, survey=True) for case in each for name in sites)
            found[sites] = SimulatedLoss(survival=answer, capacity_lost=lost)
        if prescales:
            plans_left -= 1
            found[sites] = _with_prescaling(fleet, sites, found[sites], cases, free)
        results.append(replace(found[sites], survival=replace(found[sites].survival, domain=answer.domain)))
    return results


def _empty_result(domain: joint.SiteGroup) -> joint.Survival:
    return joint.Survival(domain=domain, lost=0, replaced=0, unplaced=0, shed=0, tightest="", headroom=1.0)


def _may_need_new_cluster(
    fleet: FleetView,
    group: Group,
    whole: frozenset[ClusterName],
    sites: frozenset[ClusterName],
    answer: joint.Survival,
) -> bool:
    """Whether the group might need another cluster after this loss."""
    if sites.isdisjoint(group.clusters) or sites.isdisjoint(group.running_in(fleet)):
        return False
    short = {key for key, _ in answer.victims} & {
        demand_key(group.application.name, ref) for ref in group.least
    }
    return not whole - sites or bool(short and set(group.clusters) - whole)


def _with_prescaling(
    fleet: FleetView,
    sites: frozenset[ClusterName],
    loss: SimulatedLoss,
    cases: Mapping[str, PlacementRequest],
    free: FreeCapacity,
) -> SimulatedLoss:
    """Counts the small replicas that fit the nodes beside those of higher tiers before anything is shed.

    The run that sheds does not place them. Pre-scaling does, or else the next run.
    """
    answer = loss.survival
    prescaling = replace(fleet, request=replace(fleet.request, run_kind=RunKind.PREPARATION))
    early = _simulate_evacuation(prescaling, sites, answer, free).survival
    missing, lost, left = dict(answer.victims), dict(early.losses), dict(early.victims)
    for key in answer.crowded_out:
        holds = key in left and cases[key].application.on_shortage is OnShortage.HOLD
        if 0 < missing.get(key, 0) <= lost.get(key, 0) and not holds:
            missing[key] = min(missing[key], left.get(key, 0))
    placed = sum(number - missing[key] for key, number in answer.victims)
    survival = replace(
        answer,
        replaced=answer.replaced + placed,
        unplaced=answer.unplaced - placed,
        victims=tuple((key, number) for key, number in missing.items() if number),
    )
    return replace(loss, survival=survival)


def _simulate_evacuation(
    fleet: FleetView, sites: frozenset[ClusterName], answer: joint.Survival, free: FreeCapacity
) -> SimulatedLoss:
    """Replaces the engine's figures with those of a manual evacuation of these clusters, which may move single writers."""
    sources = tuple(sorted(sites))
    request = replace(fleet.request, sources=sources, assume_down=sources, overrides=("single-writer",))
    lost = replace(fleet, request=request, sources=sites, overrides_used=set())
    targets = target_refusals(lost)
    concerned = [one for one in fleet.policy.applications if not sites.isdisjoint(one.clusters)]
    asked, placed = place_together(
        lost, {one.name: placement_requests(lost, one, targets) for one in concerned}, free, targets
    )
    cases = [case for some in asked.values() for case in some]
    missing: dict[str, int] = {}
    for case in cases:
        totals = placed.totals.get(case.key, {})
        added = sum(
            max(0, totals.get(name, 0) - state.wanted) for name, (_, state) in case.candidates.items()
        )
        missing[case.key] = max(0, case.loss.replicas - added)
    unplaced, total = sum(missing.values()), sum(case.loss.replicas for case in cases)
    for row in (row for rows in placed.sheds.values() for row in rows):
        key = demand_key(row.owner, row.workload)
        missing[key] = missing.get(key, 0) + row.before - row.after
    for case, cluster, number in (row for rows in placed.placed_elsewhere.values() for row in rows):
        missing[case.key] -= number - case.candidates[cluster][1].wanted
    survival = replace(
        answer,
        lost=total,
        replaced=total - unplaced,
        unplaced=unplaced,
        shed=sum(missing.values()) - unplaced,
        victims=tuple(sorted((key, number) for key, number in missing.items() if number)),
        losses=tuple(sorted((case.key, case.loss.replicas) for case in cases if case.loss.replicas)),
    )
    return SimulatedLoss(
        survival=survival,
        capacity_lost=sum(case.capacity_lost for case in cases),
        on_new_nodes=frozenset(placed.on_new_nodes),
    )
