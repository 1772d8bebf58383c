"""Computes how well a workload serves its clients, from the DNS records, the ready replicas and the demand.

The demand is the number of replicas that clients need. If `shop` needs 12 and DNS sends half of its clients to `west`, then
`west` needs 6, and counts as serving them all with two thirds of that, 4. The `floor` is the percentage of the demand that must
be ready in total. `resting` and `at_rest` refer to the baseline, the state in normal operation.

The result is independent of any plan. The planner, `status` and a run's check before each removal all call `service`.
"""

from collections.abc import Collection, Mapping
from fractions import Fraction
from math import ceil

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, Workload
from failover.model.ratios import product, quotient, sum_of
from failover.model.values import replace, value_type
from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.ready_threshold import MIN_READY_SHARE
from failover.planner.records.clients import Clients, Shares

Ready = Mapping[ClusterName, int]


@value_type
class Need:
    """The demand and the baseline replicas of one workload.

    `follows_names`: only replicas in clusters that DNS points to serve clients. `each`: every cluster runs the same number.
    """

    demand: int
    resting: Mapping[ClusterName, int]
    follows_names: bool
    each: bool = False
    autoscaled: bool = False
    drained: Collection[ClusterName] = ()
    """Clusters whose clients and replicas both move to the others. Their replicas stay part of the demand."""


@value_type
class Service:
    """How well one workload serves its clients (not a Kubernetes Service).

    `ready`: the replicas that clients reach. `demand`: the replicas that the floor is a percentage of. `shares`: each cluster's
    share of the clients.
    """

    ready: Ready
    demand: int
    shares: Shares
    needed: Mapping[ClusterName, Fraction]
    """The replicas that each cluster's share of the clients needs."""
    least: Mapping[ClusterName, int]
    """The minimum for each cluster: two thirds of `needed`, or a smaller share if its baseline has a smaller one."""

    @property
    def capacity(self) -> int:
        return sum(self.ready.values())

    def keeps(self, floor: int) -> bool:
        return keeps_floor(ready=self.capacity, demand=self.demand, floor=floor)

    @property
    def served(self) -> Fraction:
        """The share of clients that are served. A cluster serves all its clients once it has two thirds of its `needed` replicas."""
        return self._served_with(MIN_READY_SHARE)

    @property
    def served_without_headroom(self) -> Fraction:
        """Like `served`, if a replica carries no more than its usual load."""
        return self._served_with(Fraction(1))

    def _served_with(self, enough: Fraction) -> Fraction:
        if not self.needed:
            return min(Fraction(1), self.capacity / (enough * self.demand)) if self.demand else Fraction(1)
        return sum(
            (
                share * min(Fraction(1), self.ready.get(name, 0) / (enough * self.needed[name]))
                for name, share in self.shares.items()
                if share
            ),
            Fraction(),
        )

    def starved(self, before: "Service | None" = None) -> dict[ClusterName, int]:
        """Return the clusters with too few replicas for their clients, each with the minimum that it needs.

        With `before`, a cluster is listed only if it gets worse. A cluster that had no clients need not serve its new ones
        better than they were served before.
        """
        found = {}
        for name, least in self.least.items():
            if self.ready.get(name, 0) >= least:
                continue
            if before is not None and before.needed.get(name):
                least = min(least, ceil(self.needed[name] * before.ready.get(name, 0) / before.needed[name]))
            elif before is not None and before.needed:
                least = min(least, max(1, ceil(MIN_READY_SHARE * self.needed[name] * before.served)))
            if self.ready.get(name, 0) < least:
                found[name] = least
        return found


def service(clients: Clients, need: Need, ready: Ready, *, floor: int) -> Service:
    """Compute how well a workload serves its clients with the current DNS records. `ready`: the replicas in the clusters that
    serve.
    """
    return service_at(clients, need, ready, clients.shares(need.resting), floor=floor)


def service_at(clients: Clients, need: Need, ready: Ready, shares: Shares, *, floor: int) -> Service:
    """Like `service`, for the traffic `shares` that DNS will have after a change."""
    if not (need.follows_names and clients.known):
        return Service(ready=ready, demand=need.demand, shares={}, needed={}, least={})
    at_rest, listed = clients.baseline_shares(need.resting), clients.listed
    reached = {name: count for name, count in ready.items() if name in shares}
    if need.each:
        demand = min(need.demand, max(need.resting.values(), default=0) * len(reached))
        return Service(ready=reached, demand=demand, shares=shares, needed={}, least={})
    # A cluster that the policy no longer lists keeps its clients until it has left the names.
    with_clients = {*at_rest, *need.drained, *(name for name in shares if name not in listed)}
    idle = {name: count for name, count in need.resting.items() if name not in with_clients}
    # A reserve had no clients. Those of a cluster that the policy has taken out of the names are still there, but the floor
    # cannot ask for more replicas than the other clusters ever ran.
    demand = need.demand - sum(count for name, count in idle.items() if name in listed)
    rest = max(
        need.demand - sum(idle.values()), min(need.demand, sum(need.resting.get(name, 0) for name in at_rest))
    )
    demand = min(max(demand, rest), rest * 100 // max(1, floor))
    needed = {name: product(share, rest) for name, share in shares.items()} if rest else {}
    least = {
        name: min(
            ceil(product(count, MIN_READY_SHARE)), ceil(_as_at_baseline(count, need, name, at_rest, rest))
        )
        for name, count in needed.items()
    }
    return Service(ready=reached, demand=demand, shares=shares, needed=needed, least=least)


def replicas_for_shares(clients: Clients, need: Need) -> dict[ClusterName, int]:
    """The replicas, rounded down, with which each cluster serves its share of the clients as well as in normal operation."""
    needed = service(clients, need, {}, floor=100).needed
    at_rest, total = clients.baseline_shares(need.resting), ceil(sum_of(needed.values()))
    return {
        name: min(int(count), int(_as_at_baseline(count, need, name, at_rest, total)))
        for name, count in needed.items()
        if count
    }


def need_during_drain(clients: Clients, need: Need, sources: Collection[ClusterName]) -> Need:
    """Return the `Need` during a drain of `sources`. A source that the policy no longer lists may still have clients, which move
    too.
    """
    return replace(need, drained=(clients.shares(need.resting).keys() & set(sources)) - clients.listed)


def _as_at_baseline(
    needed: Fraction, need: Need, cluster: ClusterName, shares: Shares, demand: int
) -> Fraction:
    """Scale `needed` by the cluster's baseline replicas over the replicas that its baseline share of clients needs."""
    if share := shares.get(cluster):
        return quotient(product(needed, need.resting[cluster]), product(share, demand))
    return needed


def follows_names(application: Application, workload: Workload, states: Collection[WorkloadState]) -> bool:
    """Whether a workload serves only the clients that come to its own cluster.

    A single writer serves all. So may a workload that no Service selects, or one of several that a mesh connects.
    """
    many = [one for one in application.workloads if not one.has_single_writer(by_volume=False)]
    if all(one.ref != workload.ref for one in many):
        return False
    if not workload.writers_said and any(state.single_writer for state in states):
        return False
    known = [state.selected for state in states if state.selected is not None]
    selected = any(known) or not known
    if workload.released is not None:  # the Service of the only workload need not be among the manifests
        selected = workload.released.selected or len(application.workloads) == 1
    listed = {one for name in application.dns for one in name.clusters}
    beside = listed <= {rule.cluster for rule in workload.placement}
    return selected and (len(many) == 1 or (application.together and beside))
