"""Tracks free node capacity (`room`) while a plan is made, so that two workloads never count on the same capacity."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from fractions import Fraction
from functools import partial

from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory, NodeState, Resources
from failover.model.resources import first_fit, minus, places_on, total
from failover.model.scheduling import ANYWHERE, Scheduling

Size = tuple[Resources, Scheduling]


@dataclass(slots=True, kw_only=True)
class _Room:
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

    def admitting(self, rules: Scheduling) -> list[int]:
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
        self._rooms: dict[ClusterName, _Room] = {}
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

    def _new_nodes(self, room: _Room) -> list[Resources]:
        return [room.assumed] if room.assumed is not None and self._counts_assumed else []

    def places(self, cluster: ClusterName, requests: Resources, rules: Scheduling = ANYWHERE) -> int:
        """How many more replicas with these requests fit there now; 0 if the cluster is unknown."""
        room = self._room(cluster)
        size = (requests, rules)
        if size not in room.places:
            room.places[size] = _count([room.nodes[at] for at in room.admitting(rules)], requests, rules)
        new = sum(places_on(node, requests) for node in self._new_nodes(room))
        return _least(room.places[size] + new, room.allowed(rules))

    def places_at_most(self, cluster: ClusterName, requests: Resources, rules: Scheduling = ANYWHERE) -> int:
        """How many replicas with these requests would fit on its nodes if these were empty."""
        room = self._room(cluster)
        size = (requests, rules)
        if size not in room.places_at_most:
            empty = [room.states[at].most for at in room.admitting(rules)]
            room.places_at_most[size] = _count(empty, requests, rules)
        new = sum(places_on(node, requests) for node in self._new_nodes(room))
        return _least(room.places_at_most[size] + new, room.allowed(rules))

    def take(
        self, cluster: ClusterName, requests: Resources, replicas: int, rules: Scheduling = ANYWHERE
    ) -> int:
        """Reserves capacity for `replicas`, on existing nodes first. Returns how many need new nodes.

        Raises ValueError if they do not fit: ask `places` first.
        """
        room = self._room(cluster)
        places = self.places(cluster, requests, rules)
        if places < replicas:
            raise ValueError(f"{cluster} has no free capacity for {replicas - places} of {replicas} replicas")
        if not replicas:
            return 0
        existing = min(replicas, room.places[requests, rules])
        left = {(requests, rules): room.places[requests, rules] - existing}
        nodes, quotas = [*room.nodes], dict(room.quotas)
        self._taken.append(partial(room.restore, nodes, quotas, room.assumed))
        if room.assumed is not None:
            room.assumed = minus(room.assumed, requests, replicas - existing)
        open_to = room.admitting(rules)
        fits = first_fit([nodes[at] for at in open_to], requests, existing, apart=rules.apart is not None)
        for place, number in fits:
            at = open_to[place]
            room.nodes[at] = minus(nodes[at], requests, number)
        for quota in rules.quotas:
            room.quotas[quota.name] = quotas.get(quota.name, 0) + Fraction(replicas, quota.replicas)
        room.places = left
        return replicas - existing

    def total(self, cluster: ClusterName) -> Resources:
        """Free resources there, summed over all nodes."""
        room = self._room(cluster)
        return total([room.nodes[at] for at in room.usable] + self._new_nodes(room))

    def largest(self, cluster: ClusterName) -> Resources:
        """For each resource, the most that is free on any one node."""
        room = self._room(cluster)
        return _largest([room.nodes[at] for at in room.usable] + self._new_nodes(room))

    def largest_node(self, cluster: ClusterName) -> Resources:
        """For each resource, the most that any one node has when empty."""
        room = self._room(cluster)
        return _largest([room.states[at].most for at in room.usable] + self._new_nodes(room))

    def savepoint(self) -> int:
        """A point to which `rollback` can return."""
        return len(self._taken)

    def rollback(self, savepoint: int) -> None:
        """Undo everything taken since `savepoint`."""
        while len(self._taken) > savepoint:
            self._taken.pop()()

    def _room(self, cluster: ClusterName) -> _Room:
        room = self._rooms.get(cluster)
        if room is None:
            inventory = self._inventories.get(cluster)
            nodes = sorted(inventory.nodes, key=lambda node: node.name) if inventory else []
            room = self._rooms[cluster] = _Room(
                states=nodes,
                nodes=[node.free for node in nodes],
                usable=[at for at, node in enumerate(nodes) if not node.reserved or node.pools],
                assumed=self._assumed.get(cluster) if inventory is not None else None,
            )
        return room


def _count(nodes: Sequence[Resources], requests: Resources, rules: Scheduling) -> int:
    """Replicas that fit on these nodes."""
    if rules.apart is None:
        return _least(sum(places_on(node, requests) for node in nodes), rules.at_most)
    return _least(min(rules.apart, sum(places_on(node, requests) > 0 for node in nodes)), rules.at_most)


def _least(places: int, allowed: int | None) -> int:
    return places if allowed is None else max(0, min(places, allowed))


def _largest(nodes: list[Resources]) -> Resources:
    most: dict[str, int] = {}
    for node in nodes:
        for name, amount in node.amounts():
            most[name] = max(most.get(name, 0), amount)
    return Resources.of(most)
