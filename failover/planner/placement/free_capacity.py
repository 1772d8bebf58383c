"""Tracks free node capacity while a plan is made, so that two workloads never count on the same capacity.

The planner asks `places` how many more replicas fit in a cluster, and reserves them with `take`. Both work node by node, and
respect scheduling rules and quotas. `assumed` capacity belongs to nodes that a cluster would create on demand (`assumedFree` in
the policy).
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from fractions import Fraction
from functools import partial

from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory, NodeState, Resources
from failover.model.resources import first_fit, minus, replicas_that_fit, total
from failover.model.scheduling import ANYWHERE, Scheduling

Size = tuple[Resources, Scheduling]


@dataclass(slots=True, kw_only=True)
class _ClusterNodes:
    """One cluster's nodes in the order of their names, and how many replicas of each kind they still hold.

    `usable`: the nodes that take any workload at all. `quotas`: the share of each quota that this plan uses.
    `assumed`: free resources of nodes that the cluster would create; None if it creates none.
    """

    states: list[NodeState]
    nodes: list[Resources]
    usable: list[int]
    assumed: Resources | None = None
    open_to: dict[frozenset[str] | int | None, list[int]] = field(default_factory=dict)
    places: dict[Size, int] = field(default_factory=dict)
    places_at_most: dict[Size, int] = field(default_factory=dict)
    quotas: dict[str, Fraction] = field(default_factory=dict)

    def admitting_nodes(self, rules: Scheduling) -> list[int]:
        """The nodes on which such replicas may run."""
        pool = rules.pool if rules.nodes is None else rules.nodes
        if pool not in self.open_to:
            self.open_to[pool] = [at for at, node in enumerate(self.states) if node.admits(rules)]
        return self.open_to[pool]

    def restore(self, nodes: list[Resources], quotas: dict[str, Fraction], assumed: Resources | None) -> None:
        """Resets the free resources and quota use to these saved values."""
        self.nodes, self.quotas, self.assumed, self.places = nodes, quotas, assumed, {}

    def allowed(self, rules: Scheduling) -> int | None:
        """Replicas that quotas still allow; None without a quota."""
        left = [int((1 - self.quotas.get(one.name, 0)) * one.replicas) for one in rules.quotas]
        return min(left, default=None)


class FreeCapacity:
    """The free capacity of each cluster. `savepoint` and `rollback` release the capacity of an application that is left out of the
    plan.
    """

    def __init__(
        self,
        inventories: Mapping[ClusterName, ClusterInventory],
        assumed: Mapping[ClusterName, Resources] | None = None,
    ) -> None:
        """`assumed`: free capacity to count on beside the nodes that exist, as if on one more node that admits every pod."""
        self._inventories = inventories
        self._assumed = assumed or {}
        self._capacities: dict[ClusterName, _ClusterNodes] = {}
        self._taken: list[Callable[[], None]] = []
        """Each undoes one `take`."""
        self._counts_assumed = True

    def grows(self, cluster: ClusterName) -> bool:
        """Whether the cluster adds nodes for unschedulable pods."""
        return self._counts_assumed and cluster in self._assumed

    @contextmanager
    def existing_nodes_only(self) -> Iterator[None]:
        """Leaves out the nodes that clusters would create."""
        self._counts_assumed = False
        try:
            yield
        finally:
            self._counts_assumed = True

    def _new_nodes(self, capacity: _ClusterNodes) -> list[Resources]:
        return [capacity.assumed] if capacity.assumed is not None and self._counts_assumed else []

    def places(self, cluster: ClusterName, requests: Resources, rules: Scheduling = ANYWHERE) -> int:
        """How many more replicas with these requests fit there now; 0 if the cluster is unknown."""
        capacity = self._nodes_of(cluster)
        size = (requests, rules)
        if size not in capacity.places:
            capacity.places[size] = _count_fitting(
                [capacity.nodes[at] for at in capacity.admitting_nodes(rules)], requests, rules
            )
        new = sum(replicas_that_fit(node, requests) for node in self._new_nodes(capacity))
        return _capped(capacity.places[size] + new, capacity.allowed(rules))

    def places_at_most(self, cluster: ClusterName, requests: Resources, rules: Scheduling = ANYWHERE) -> int:
        """How many replicas with these requests would fit on its nodes if these were empty."""
        capacity = self._nodes_of(cluster)
        size = (requests, rules)
        if size not in capacity.places_at_most:
            empty = [capacity.states[at].most for at in capacity.admitting_nodes(rules)]
            capacity.places_at_most[size] = _count_fitting(empty, requests, rules)
        new = sum(replicas_that_fit(node, requests) for node in self._new_nodes(capacity))
        return _capped(capacity.places_at_most[size] + new, capacity.allowed(rules))

    def take(
        self, cluster: ClusterName, requests: Resources, replicas: int, rules: Scheduling = ANYWHERE
    ) -> int:
        """Reserves capacity for `replicas`, on existing nodes first. Returns how many need new nodes.

        Raises ValueError if they do not fit: ask `places` first.
        """
        capacity = self._nodes_of(cluster)
        places = self.places(cluster, requests, rules)
        if places < replicas:
            raise ValueError(f"{cluster} has no free capacity for {replicas - places} of {replicas} replicas")
        if not replicas:
            return 0
        existing = min(replicas, capacity.places[requests, rules])
        left = {(requests, rules): capacity.places[requests, rules] - existing}
        nodes, quotas = [*capacity.nodes], dict(capacity.quotas)
        self._taken.append(partial(capacity.restore, nodes, quotas, capacity.assumed))
        if capacity.assumed is not None:
            capacity.assumed = minus(capacity.assumed, requests, replicas - existing)
        open_to = capacity.admitting_nodes(rules)
        fits = first_fit([nodes[at] for at in open_to], requests, existing, apart=rules.apart is not None)
        for place, number in fits:
            at = open_to[place]
            capacity.nodes[at] = minus(nodes[at], requests, number)
        for quota in rules.quotas:
            capacity.quotas[quota.name] = quotas.get(quota.name, 0) + Fraction(replicas, quota.replicas)
        capacity.places = left
        return replicas - existing

    def total(self, cluster: ClusterName) -> Resources:
        """Free resources there, summed over all nodes."""
        capacity = self._nodes_of(cluster)
        return total([capacity.nodes[at] for at in capacity.usable] + self._new_nodes(capacity))

    def largest(self, cluster: ClusterName) -> Resources:
        """For each resource, the most that is free on any one node."""
        capacity = self._nodes_of(cluster)
        return _largest([capacity.nodes[at] for at in capacity.usable] + self._new_nodes(capacity))

    def largest_node(self, cluster: ClusterName) -> Resources:
        """For each resource, the most that any one node has when empty."""
        capacity = self._nodes_of(cluster)
        return _largest([capacity.states[at].most for at in capacity.usable] + self._new_nodes(capacity))

    def savepoint(self) -> int:
        """A point to which `rollback` can return."""
        return len(self._taken)

    def rollback(self, savepoint: int) -> None:
        """Undo everything taken since `savepoint`."""
        while len(self._taken) > savepoint:
            self._taken.pop()()

    def _nodes_of(self, cluster: ClusterName) -> _ClusterNodes:
        capacity = self._capacities.get(cluster)
        if capacity is None:
            inventory = self._inventories.get(cluster)
            nodes = sorted(inventory.nodes, key=lambda node: node.name) if inventory else []
            capacity = self._capacities[cluster] = _ClusterNodes(
                states=nodes,
                nodes=[node.free for node in nodes],
                usable=[at for at, node in enumerate(nodes) if not node.reserved or node.pools],
                assumed=self._assumed.get(cluster) if inventory is not None else None,
            )
        return capacity


def _count_fitting(nodes: Sequence[Resources], requests: Resources, rules: Scheduling) -> int:
    """Replicas that fit on these nodes."""
    if rules.apart is None:
        return _capped(sum(replicas_that_fit(node, requests) for node in nodes), rules.at_most)
    return _capped(
        min(rules.apart, sum(replicas_that_fit(node, requests) > 0 for node in nodes)), rules.at_most
    )


def _capped(places: int, allowed: int | None) -> int:
    return places if allowed is None else max(0, min(places, allowed))


def _largest(nodes: list[Resources]) -> Resources:
    most: dict[str, int] = {}
    for node in nodes:
        for name, amount in node.amounts():
            most[name] = max(most.get(name, 0), amount)
    return Resources.of(most)
