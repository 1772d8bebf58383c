"""How many of a workload's replicas one scale step may move: the policy's `sharePerStep` (I12)."""

from collections.abc import Iterable
from fractions import Fraction
from functools import lru_cache

from failover.model.ids import ClusterName
from failover.model.plan import ApplicationPlan
from failover.model.policy import WorkloadRef


def running(parts: Iterable[ApplicationPlan], workload: WorkloadRef) -> int:
    """Replicas of the workload that the fleet runs before the plan, or after it where it runs none yet.

    Of a workload that is only shed or restored, the plan knows the clusters concerned alone.
    """
    parts = tuple(parts)
    rows = [row for part in parts for row in part.placements if row.workload == workload]
    shed: dict[ClusterName, int] = {}
    for part in parts:
        for item in part.sheds:
            if item.workload == workload:
                shed[item.cluster] = max(shed.get(item.cluster, 0), item.before, item.after)
    return sum(row.before for row in rows) or sum(row.after for row in rows) or sum(shed.values())


def movable(replicas: int, share: float) -> int:
    """The share of these replicas, rounded down, but at least 1: a small share must not pin small workloads."""
    exact = _as_written(share)
    return max(1, replicas * exact.numerator // exact.denominator)


@lru_cache(maxsize=16)
def _as_written(share: float) -> Fraction:
    """The decimal number of the policy: as a float, 0.29 of 100 replicas is less than 29."""
    return Fraction(str(share))
