"""Computes how well one workload serves its clients, from the DNS records, the ready replicas and the demand.

The demand is the number of replicas that clients need at their usual load. If `shop` needs 12 and DNS sends half of its clients
to `west`, then `west` needs 6. `estimate.py` says what happens with fewer. The `floor` is the percentage of the demand that must
be ready in total. `resting` and `at_rest` refer to the baseline, the state in normal operation.

The result is independent of any plan. The planner, `status` and a run's check before each removal all call `service`.
"""

from collections.abc import Collection, Mapping
from dataclasses import field
from fractions import Fraction
from math import ceil

from failover.model.ids import ClusterName
from failover.model.inventory import WaitCause, WorkloadState
from failover.model.policy import Application, Workload
from failover.model.ratios import product, quotient, sum_of
from failover.model.traffic import StatedLoad
from failover.model.values import replace, value_type
from failover.planner.clients.estimate import Shares, Supply, estimate
from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.replica_load import ASSUMED_LOAD, ReplicaLoad
from failover.planner.records.clients import Clients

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
    load: ReplicaLoad = ASSUMED_LOAD
    usual: Mapping[ClusterName, int] = field(default_factory=dict)
    """The replicas that carried each cluster's clients when the fleet was last in order."""
    placed: Mapping[ClusterName, int] = field(default_factory=dict)
    """The replicas that have a node, ready or not."""
    may_follow_names: bool = False
    """`follows_names` holds, unless a mesh or another way in connects the clusters."""

    @property
    def without_mesh(self) -> Need:
        """For a planned change, which must not count on a mesh that nobody has stated."""
        return replace(self, follows_names=True) if self.may_follow_names else self


@value_type
class Service:
    """How well one workload serves its clients (not a Kubernetes Service).

    `demand`: the replicas that the floor is a percentage of. `shares`: each cluster's share of the clients.
    """

    supply: Supply
    demand: int
    shares: Shares = field(default_factory=dict)
    divisions: Collection[Shares] = ()
    """The ways in which DNS may really divide the clients. Empty if it does not decide which replicas serve them."""

    @property
    def ready(self) -> Ready:
        """The replicas that clients reach."""
        return self.supply.ready

    @property
    def capacity(self) -> int:
        return sum(self.ready.values())

    def keeps(self, floor: int) -> bool:
        return keeps_floor(ready=self.capacity, demand=self.demand, floor=floor)

    @property
    def needed(self) -> dict[ClusterName, Fraction]:
        """The replicas that serve each cluster's share of the clients at their usual load."""
        shares = self.shares if self.divisions else {}
        return {name: product(share, self.supply.demand) for name, share in shares.items()}

    @property
    def peak_shares(self) -> dict[ClusterName, Fraction]:
        """The largest share of the clients that each cluster may get."""
        shares = self.shares if self.divisions else {}
        return {name: max(division[name] for division in self.divisions) for name in shares}

    @property
    def needed_at_peak(self) -> dict[ClusterName, Fraction]:
        """Like `needed`, for the `peak_shares`."""
        return {name: product(share, self.supply.demand) for name, share in self.peak_shares.items()}

    @property
    def least(self) -> dict[ClusterName, int]:
        """The fewest replicas that carry the clients whom each cluster may get, with a margin if they collapse."""
        supply = (
            replace(self.supply, load=self.supply.load.cautious)
            if self.supply.load.collapses
            else self.supply
        )
        return {name: ceil(supply.replicas_to_carry(name, share)) for name, share in self.peak_shares.items()}

    @property
    def served(self) -> Fraction:
        """The share of the clients that the ready replicas carry."""
        return self._served_by(self.supply)

    def served_at(self, load: ReplicaLoad) -> Fraction:
        """Like `served`, if every replica has this load, whatever its cluster has carried before."""
        return self._served_by(replace(self.supply, load=load, proven={}))

    def _served_by(self, supply: Supply) -> Fraction:
        supply = replace(supply, ready=dict.fromkeys(self.shares, 0) | dict(self.ready))
        # Pooled replicas serve like those of a single cluster.
        return 1 - estimate(self.divisions or [{ClusterName(""): Fraction(1)}], [supply], {}).failing

    def starved(self, before: Service | None = None) -> dict[ClusterName, int]:
        """Return the clusters with too few replicas for their clients, each with the minimum that it needs.

        With `before`, a cluster is listed only if it gets worse. A cluster that had no clients need not serve its new ones
        better than they were served before.
        """
        short, needed = {}, self.needed_at_peak
        needed_before = before.needed_at_peak if before is not None else {}
        for name, least in self.least.items():
            if self.ready.get(name, 0) >= least:
                continue
            if before is not None and needed_before.get(name):
                least = min(least, ceil(needed[name] * before.ready.get(name, 0) / needed_before[name]))
            elif before is not None and needed_before:
                least = min(least, max(1, ceil(self.supply.load.utilisation * needed[name] * before.served)))
            if self.ready.get(name, 0) < least:
                short[name] = least
        return short


def service(clients: Clients, need: Need, ready: Ready, *, floor: int) -> Service:
    """Compute how well a workload serves its clients with the current DNS records. `ready`: the replicas in the clusters that
    serve.
    """
    return service_at(clients, need, ready, clients.shares(need.resting), floor=floor)


def service_at(clients: Clients, need: Need, ready: Ready, shares: Shares, *, floor: int) -> Service:
    """Like `service`, for the traffic `shares` that DNS will have after a change."""
    if not (need.follows_names and clients.known):
        return Service(supply=_pool(need, need.demand, ready), demand=need.demand)
    at_rest, listed = clients.baseline_shares(need.resting), clients.listed
    reached = {name: count for name, count in ready.items() if name in shares}
    if need.each:
        demand = min(need.demand, max(need.resting.values(), default=0) * len(reached))
        return Service(supply=_pool(need, demand, reached), demand=demand, shares=shares)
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
    if not rest:
        return Service(supply=_pool(need, demand, reached), demand=demand, shares=shares)
    supply = Supply(
        demand=Fraction(rest), load=need.load, ready=reached, proven=proven_replicas(need, at_rest)
    )
    return Service(supply=supply, demand=demand, shares=shares, divisions=clients.divisions(shares, at_rest))


def _pool(need: Need, demand: int, ready: Ready) -> Supply:
    return Supply(demand=Fraction(demand), load=need.load, ready=ready, pooled=True)


def proven_replicas(need: Need, baseline_shares: Shares) -> dict[ClusterName, Fraction]:
    """`Supply.proven`. If 2 replicas carry half of the clients in normal operation, 4 carry all, whatever the demand.

    A baseline below the usual replicas has proved nothing yet: somebody may have scaled the cluster down too far. An
    autoscaler has measured that it may.
    """
    usual = {} if need.autoscaled else need.usual
    return {
        name: quotient(max(need.resting[name], usual.get(name, 0)), share)
        for name, share in baseline_shares.items()
        if share
    }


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


def placed_replicas(states: Mapping[ClusterName, WorkloadState]) -> dict[ClusterName, int]:
    unplaced = (WaitCause.NO_NODE, WaitCause.QUOTA)
    return {
        cluster: state.wanted - sum(row.replicas for row in state.waiting or () if row.cause in unplaced)
        for cluster, state in states.items()
    }


def follows_names(
    application: Application, workload: Workload, states: Collection[WorkloadState], *, in_doubt: bool = False
) -> bool:
    """Whether a workload serves only the clients that come to its own cluster.

    A single writer serves all. So may a workload that no Service selects, or one of several that a mesh connects. A
    policy that states its `load` asks for the load of each cluster, so it is not given the benefit of that doubt.
    `in_doubt`: the answer if nothing tells whether such a connection exists.
    """
    many = [one for one in application.workloads if not one.has_single_writer(by_volume=False)]
    if all(one.ref != workload.ref for one in many):
        return False
    if not workload.writers_said and any(state.single_writer for state in states):
        return False
    known = [state.selected for state in states if state.selected is not None]
    selected = any(known) or not known or (in_doubt and len(application.workloads) == 1)
    if workload.released is not None:  # the Service of the only workload need not be among the manifests
        selected = workload.released.selected or len(application.workloads) == 1
    listed = {one for name in application.dns for one in name.clusters}
    beside = listed <= {rule.cluster for rule in workload.placement}
    stays_local = in_doubt or application.together or application.load != StatedLoad()
    return selected and (len(many) == 1 or (stays_local and beside))
