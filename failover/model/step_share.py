"""Computes how many of a workload's replicas one step of a plan may add or remove (invariant I12).

The policy's `sharePerStep` sets the limit: with a share of 0.25 and 12 replicas across all clusters, a step may move 3.
"""

from collections.abc import Iterable
from fractions import Fraction
from functools import lru_cache

from failover.model.ids import ClusterName
from failover.model.plan import ApplicationPlan
from failover.model.policy import WorkloadRef


def running_replicas(parts: Iterable[ApplicationPlan], workload: WorkloadRef) -> int:
    """Return the workload's fleet-wide replicas before the plan, or after the plan if none run yet.

    `parts` are the plan's sections, one per application. If the workload only gives up capacity for another application (is
    `shed`) or gets it back, the count covers just the affected clusters.
    """
    parts = tuple(parts)
    rows = [row for part in parts for row in part.placements if row.workload == workload]
    shed: dict[ClusterName, int] = {}
    for part in parts:
        for item in part.sheds:
            if item.workload == workload:
                shed[item.cluster] = max(shed.get(item.cluster, 0), item.before, item.after)
    return sum(row.before for row in rows) or sum(row.after for row in rows) or sum(shed.values())


def movable_replicas(replicas: int, share: float) -> int:
    """Return this share of the replicas, rounded down, but at least 1 so that small workloads can still be scaled."""
    exact = _exact_fraction(share)
    return max(1, replicas * exact.numerator // exact.denominator)


@lru_cache(maxsize=16)
def _exact_fraction(share: float) -> Fraction:
    """Return the policy's decimal share as an exact fraction. With floats, 0.29 of 100 replicas would be less than 29."""
    return Fraction(str(share))
