"""Finds workloads that run next to protected ones, but are missing from the policy (`unlisted`).

For example, a new Deployment `worker` in the namespace of `shop` would not be moved in an outage. To notice it, the namespaces
of protected workloads are listed now and then. No plan depends on these lists, so they are read apart from the inventories, and
a list that fails raises no warning.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice

from failover.controller.ports import Ports
from failover.model.errors import TargetError, Throttled, Unavailable
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.policy import Policy, WorkloadRef
from failover.model.workload_kinds import ROLLOUT
from failover.planner.desired.policy_updates import Unlisted, unlisted_workloads

EVERY_S = 60.0
ROUND_S, LISTS_PER_ROUND = 10.0, 20
"""A cluster gets at most two lists a second. With 1,000 namespaces, each is listed about every nine minutes."""
COMMAND_S, RECENT_S, COMMAND_WORKERS = 10.0, 2.0, 4
"""A command lists for at most `COMMAND_S`, with this many requests at once in each cluster. It skips lists that are recent."""
NEVER = float("-inf")

ListKey = tuple[ClusterName, str, str]
"""Cluster, kind and namespace."""
Groups = dict[ListKey, list[WorkloadRef]]


class WorkloadLists:
    """Holds the latest workload names by cluster, kind and namespace. `reads` tells whether a cluster can be read now."""

    def __init__(
        self,
        ports: Ports,
        reads: Callable[[ClusterName], bool],
        inventories: Callable[[], Mapping[ClusterName, ClusterInventory]],
    ) -> None:
        self._ports, self._reads, self._inventories = ports, reads, inventories
        self._names: dict[ListKey, frozenset[str]] = {}
        self._asked_at: dict[ListKey, float] = {}
        self._unlisted: tuple[Policy, object, list[Unlisted]] | None = None

    async def watch(self, policy: Policy, cluster: ClusterName) -> None:
        """Keeps the lists of one cluster current, until it is cancelled."""
        groups = _groups(policy, cluster)
        for key in [one for one in self._asked_at if one[0] == cluster and one not in groups]:
            self._keep(key, None)
            del self._asked_at[key]
        while groups:
            await self._ports.clock.sleep(ROUND_S)
            if self._reads(cluster):
                await self._list(groups, islice(self._due(groups, EVERY_S), LISTS_PER_ROUND))

    async def refresh(self, policy: Policy, namespaces: Collection[str]) -> list[ListKey]:
        """Lists these namespaces now, as far as time allows. Returns the lists that are unknown."""
        wanted, workers = list[ListKey](), []
        for cluster in policy.fleet.region_of:
            groups = {key: refs for key, refs in _groups(policy, cluster).items() if key[2] in namespaces}
            wanted += groups
            if self._reads(cluster):
                due = self._due(groups, RECENT_S)
                workers += [self._list(groups, due) for _ in range(COMMAND_WORKERS)]
        with suppress(TimeoutError):
            async with asyncio.timeout(COMMAND_S):
                await asyncio.gather(*workers)
        return [key for key in wanted if key not in self._names or not self._reads(key[0])]

    def unlisted(self, policy: Policy) -> list[Unlisted]:
        """The unlisted workloads of the clusters that can be read. They are computed again only after a change."""
        clusters = {name: seen.listings for name, seen in self._inventories().items() if self._reads(name)}
        if self._unlisted is None or self._unlisted[0] is not policy or self._unlisted[1] != clusters:
            listings = {key: names for key, names in self._names.items() if key[0] in clusters}
            listings |= {
                (name, one.object_kind, one.namespace): one.names
                for name, some in clusters.items()
                for one in some
                if not one.error
            }
            self._unlisted = (policy, clusters, unlisted_workloads(policy, listings))
        return self._unlisted[2]

    def _due(self, keys: Iterable[ListKey], age_s: float) -> Iterator[ListKey]:
        """The lists that are at least this old, the oldest first."""
        before = self._ports.clock.now().mono - age_s
        asked = sorted((self._asked_at.get(key, NEVER), key) for key in keys)
        return (key for at, key in asked if at <= before)

    async def _list(self, groups: Groups, keys: Iterator[ListKey]) -> None:
        """Lists one after the other, and stops when the API server is in trouble."""
        for key in keys:
            if (cluster := self._ports.clusters.get(key[0])) is None:
                return
            self._asked_at[key] = self._ports.clock.now().mono
            try:
                rollouts = [one for one in groups.get((key[0], ROLLOUT, key[2]), ()) if one.is_rollout]
                self._keep(key, await cluster.sibling_workloads(groups[key][0], rollouts))
            except Unavailable, Throttled:
                return
            except TargetError:
                self._keep(key, None)

    def _keep(self, key: ListKey, names: frozenset[str] | None) -> None:
        """Stores the workload names of one list, or forgets them if `names` is None (unknown)."""
        if self._names.get(key) != names:
            self._unlisted = None
        if names is None:
            self._names.pop(key, None)
        else:
            self._names[key] = names


def _groups(policy: Policy, cluster: ClusterName) -> Groups:
    """The policy's workloads in a cluster, by kind and namespace. The role that `join` writes may list exactly these."""
    groups: Groups = {}
    for application in policy.applications:
        for ref in application.workloads_at(cluster):
            groups.setdefault((cluster, ref.object_kind, ref.namespace), []).append(ref)
    for ref in (ref for one in policy.applications for ref in one.entries_at(cluster) if not ref.name):
        groups.pop((cluster, ref.object_kind, ref.namespace), None)  # the inventory has a selector's list
    return groups
