"""Watches workloads that still run in a cluster which was removed from their placement.

For example, the policy no longer places `shop` in `east`, but its pods there keep running. The regular read of `east` (its
inventory) now omits them, so they are read here. Workloads that `failover` deploys from manifests are not covered.
"""

from failover.model.errors import TargetError, Throttled, Unavailable
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.policy import Policy, WorkloadRef
from failover.model.ports import Cluster

EVERY_S = 10.0


class FormerClusters:
    """Tracks the clusters that left a placement. Their workloads are stored with the inventory."""

    def __init__(self) -> None:
        self._left: dict[ClusterName, set[WorkloadRef]] = {}
        self._due: dict[ClusterName, float] = {}

    @property
    def running(self) -> frozenset[tuple[ClusterName, WorkloadRef]]:
        """The (cluster, workload) pairs that had replicas at the last read."""
        return frozenset((name, ref) for name, refs in self._left.items() for ref in refs)

    def running_in(self, name: ClusterName) -> tuple[WorkloadRef, ...]:
        return tuple(sorted(self._left.get(name, ()), key=str))

    def restore(self, name: ClusterName, refs: tuple[WorkloadRef, ...]) -> None:
        self._left.setdefault(name, set()).update(refs)

    def note(self, policy: Policy, before: ClusterInventory | None, seen: ClusterInventory) -> None:
        """Finds the workloads that the last inventory showed with replicas, and that the policy no longer places there."""
        dropped = {
            one.ref
            for one in (before.workloads if before else ())
            if one.wanted and seen.workload(one.ref) is None
        }
        if known := dropped | self._left.pop(seen.cluster, set()):
            self._left[seen.cluster] = {
                one.ref
                for application in policy.applications
                for one in application.workloads
                if one.ref in known and one.released is None
                if all(rule.cluster != seen.cluster for rule in one.placement)
            }

    async def read(self, name: ClusterName, cluster: Cluster, mono: float) -> None:
        """Rereads the workloads, and forgets those that have stopped or that failover may no longer read."""
        refs = self.running_in(name)
        if refs and mono >= self._due.get(name, mono):
            self._due[name] = mono + EVERY_S
            try:
                self._left[name] = {one.ref for one in await cluster.read_workloads(refs) if one.wanted}
            except Unavailable, Throttled:
                return
            except TargetError:
                self._left.pop(name, None)
