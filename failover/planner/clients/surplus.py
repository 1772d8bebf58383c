"""Removes the replicas that a workload has too many, for a failback, a `sync`, a deploy and the end of pre-scaling.

The invariant: no cluster falls below its `least`, even if some of the surplus then stays.
"""

import heapq
from collections.abc import Mapping, Sequence
from datetime import timedelta
from math import inf

from failover.model.ids import ClusterName
from failover.model.policy import Application, WorkloadRef
from failover.planner.fleet_view import FleetView

Counts = Mapping[ClusterName, int]

SURGE_MAY_LAST = timedelta(hours=1)


def without_surplus(
    counts: Counts,
    surplus: int,
    *,
    clusters: Sequence[ClusterName],
    least: Counts,
    weights: Mapping[ClusterName, float],
    groups: Counts | None = None,
) -> dict[ClusterName, int]:
    """The counts after up to `surplus` replicas have left these `clusters`.

    Each replica leaves the last of the placement's `groups`, and there the cluster with the most replicas for its
    weight.
    Among equals, the first of `clusters` loses it. For example, 6 and 6 replicas with weights of 2 and 1 lose three: 6
    and 3.
    """
    remaining = dict(counts)

    def turn(position: int) -> tuple[int, float, int]:
        cluster = clusters[position]
        fullness = remaining[cluster] / weights[cluster] if weights.get(cluster) else inf
        return -(groups or {}).get(cluster, 0), -fullness, position

    turns = sorted(map(turn, range(len(clusters))))
    while turns and surplus > 0:
        position = heapq.heappop(turns)[2]
        cluster = clusters[position]
        if remaining[cluster] > least.get(cluster, 0):
            remaining[cluster] -= 1
            surplus -= 1
            heapq.heappush(turns, turn(position))
    return remaining


def highest_of(*bounds: Counts) -> dict[ClusterName, int]:
    """For each cluster, the highest of its bounds."""
    highest: dict[ClusterName, int] = {}
    for bound in bounds:
        for cluster, count in bound.items():
            highest[cluster] = max(count, highest.get(cluster, 0))
    return highest


def risen_replicas(
    fleet: FleetView, application: Application, ref: WorkloadRef, counts: Counts, baseline: Counts
) -> dict[ClusterName, int]:
    """Those of the `counts` that only watched steps may lower, because a rise has lately ended errors."""
    snapshot, name = fleet.snapshot, application.name
    failed = (snapshot.failed_counts.get((name, cluster, ref)) for cluster in counts)
    if not any(count and snapshot.now.wall - count.at < SURGE_MAY_LAST for count in failed):
        return {}
    # A standby loses its clients in the failback, so it has nothing to watch.
    return {
        cluster: count
        for cluster, count in counts.items()
        if (name, cluster) in snapshot.risen and baseline.get(cluster)
    }
