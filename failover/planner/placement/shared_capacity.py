"""Checks a placement where workloads share few nodes or a quota, and says how many replicas really fit.

The engine knows how many replicas of each workload fit alone, and the sum of a cluster's free resources. Together, workloads
with rules about nodes may still get more than their nodes hold, or their quota allows.
"""

from collections.abc import Mapping, Sequence

from failover.model.ids import ClusterName
from failover.model.scheduling import ANYWHERE
from failover.model.values import replace
from failover.planner.moves.losses import PlacementRequest, replica_requests
from failover.planner.placement.engine.problem import EngineProblem, SiteRule
from failover.planner.placement.free_capacity import FreeCapacity

Fits = dict[tuple[str, str], int]
"""Replicas in all, by the key of a workload and the name of a cluster."""


def find_overcommitted(
    cases: Sequence[PlacementRequest],
    placed: Mapping[str, Mapping[str, int]],
    free: FreeCapacity,
    making_capacity: frozenset[str],
) -> Fits:
    """Returns the count that fits, for each placement that does not fit in full. `placed`: replicas by cluster, by the case's key.

    `making_capacity`: clusters that shed replicas. These are not checked, because the nodes that will be freed are unknown.
    """
    limited = {
        cluster
        for case in cases
        for cluster, (_, state) in case.candidates.items()
        if state.scheduling != ANYWHERE and cluster not in making_capacity
    }
    savepoint = free.savepoint()
    found: Fits = {}
    for case in sorted(cases, key=_placement_order) if limited else ():
        for name, replicas in sorted(placed.get(case.key, {}).items()):
            cluster = ClusterName(name)
            if cluster not in limited or cluster not in case.candidates:
                continue
            _, state = case.candidates[cluster]
            requests, rules = replica_requests(case.workload, state), state.scheduling
            fits = min(replicas - state.wanted, free.places(cluster, requests, rules))
            if fits > 0:
                free.take(cluster, requests, fits, rules)
            if fits < replicas - state.wanted:
                found[case.key, name] = state.wanted + max(0, fits)
    free.rollback(savepoint)
    return found


def _placement_order(case: PlacementRequest) -> tuple[int, bool, str]:
    """Sorts by tier, and within a tier puts workloads restricted to certain nodes first."""
    anywhere = all(
        state.scheduling.pool is None and state.scheduling.nodes is None
        for _, state in case.candidates.values()
    )
    return case.application.tier, anywhere, case.key


def with_maximums(problem: EngineProblem, fits: Fits) -> EngineProblem:
    """The problem with these maximums."""
    keys = {key for key, _ in fits}
    return replace(
        problem,
        demands=tuple(
            replace(
                demand,
                rules=replace(
                    demand.rules,
                    choices=tuple(_with_maximum(choice, demand.key, fits) for choice in demand.rules.choices),
                ),
            )
            if demand.key in keys
            else demand
            for demand in problem.demands
        ),
    )


def _with_maximum(choice: SiteRule, key: str, fits: Fits) -> SiteRule:
    most = fits.get((key, choice.sites[0]))
    if most is None:
        return choice
    return replace(choice, maximum=most, aided=most if choice.aided is None else min(most, choice.aided))
