"""Divides a replica total by the placement rules, ignoring capacity.

The result is the new baseline when a deploy or a placement edit happens while a move awaits failback.
"""

import heapq
from collections.abc import Iterable, Mapping
from functools import lru_cache

from failover.model.codec import digest
from failover.model.ids import ClusterName
from failover.model.policy import PlacementRule, Strategy, Workload


@lru_cache(maxsize=4096)
def _digest(*parts: object) -> str:
    return digest(parts)[:8]


def placement_digest(workload: Workload) -> str:
    """Returns a digest that changes with every policy edit that affects how the workload's replicas are divided."""
    return _digest(
        tuple(sorted(workload.placement, key=lambda rule: rule.cluster)),
        workload.spread,
        workload.strategy,
        workload.standby,
    )


def divide_replicas(
    total: int, workload: Workload, former: Mapping[ClusterName, int], least: Mapping[ClusterName, int]
) -> dict[ClusterName, int]:
    """Divides `total` among the clusters: minimums, then standby replicas, then by group and weight. Each cluster keeps its
    `least`.

    Prices, free capacity and spreads are ignored. A workload placed by those keeps its `former` proportions.
    """
    rules = sorted(workload.placement, key=lambda rule: (rule.group, -rule.weight, rule.cluster))
    found = {rule.cluster: least.get(rule.cluster, 0) for rule in rules}
    later = [rule for rule in rules if rule.weight and rule.group > rules[0].group]
    for rule, number in (
        *((rule, rule.min_replicas) for rule in rules),
        *((rule, workload.standby) for rule in later[:1]),
    ):
        found[rule.cluster] += max(0, min(number - found[rule.cluster], total - sum(found.values())))
    by_weight = workload.strategy is Strategy.BALANCE and not workload.spread
    if not by_weight and any(former.get(rule.cluster) for rule in rules):
        rules = [
            PlacementRule(
                cluster=rule.cluster, weight=former.get(rule.cluster, 0), max_replicas=rule.max_replicas
            )
            for rule in rules
        ]
    found = fill_by_weight(total, rules, found)
    kept = {name: former.get(name, 0) for name in found}
    rounded = all(
        abs(kept[name] - count) <= 1 and bool(kept[name]) == bool(count) for name, count in found.items()
    )
    limits = all(
        rule.min_replicas <= kept[rule.cluster] <= (rule.max_replicas or total) for rule in workload.placement
    )
    return (
        kept
        if rounded and limits and sum(kept.values()) == total and _is_rounding(kept, rules, total)
        else found
    )


def _is_rounding(counts: Mapping[ClusterName, int], rules: Iterable[PlacementRule], total: int) -> bool:
    """Whether each count is its exact share, rounded up or down. The deploy that made them may have broken a tie otherwise."""
    weights = {rule.cluster: rule.weight for rule in rules if counts[rule.cluster]}
    whole = sum(weights.values())
    return all(abs(counts[name] * whole - total * weight) < whole for name, weight in weights.items())


def fill_by_weight(
    total: int, rules: Iterable[PlacementRule], start: Mapping[ClusterName, int]
) -> dict[ClusterName, int]:
    """Adds replicas up to the total, one by one where a cluster is furthest below its weight. Maximums hold."""
    found = dict(start)

    def turn(rule: PlacementRule) -> tuple[int, float, ClusterName]:
        return rule.group, (found.get(rule.cluster, 0) + 0.5) / rule.weight, rule.cluster

    by_name = {rule.cluster: rule for rule in rules if rule.weight}
    turns, missing = sorted(map(turn, by_name.values())), total - sum(found.values())
    while turns and missing > 0:
        rule = by_name[heapq.heappop(turns)[2]]
        if rule.max_replicas is None or found.get(rule.cluster, 0) < rule.max_replicas:
            found[rule.cluster], missing = found.get(rule.cluster, 0) + 1, missing - 1
            heapq.heappush(turns, turn(rule))
    return found
