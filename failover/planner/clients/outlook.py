"""Asks the estimate about one application: what its clients get now, and what they would get after a change."""

from collections.abc import Collection, Mapping
from dataclasses import field
from fractions import Fraction
from math import ceil, inf

from failover.model.ids import ClusterName
from failover.model.policy import WorkloadRef
from failover.model.service import ServiceHealth
from failover.model.suspensions import Suspension
from failover.model.text import counted
from failover.model.time import Now
from failover.model.values import replace, value_type
from failover.model.verdict import Judgement, VerdictKind
from failover.planner.clients.estimate import ClusterEstimate, Estimate, Shares, Supply, estimate
from failover.planner.clients.replica_load import AFTER_OVERLOAD, LoadSource, ReplicaLoad
from failover.planner.clients.service import Need, service
from failover.planner.records.clients import Clients

ReplicaCounts = Mapping[tuple[ClusterName, WorkloadRef], int]
"""Ready replicas. A missing entry is unknown."""

ROUNDING = Fraction(11, 10)
"""Shares of clients and of replicas differ this much because replicas come whole."""
DURING_OVERLOAD = replace(AFTER_OVERLOAD, utilisation=1 / ROUNDING)
"""Overloaded replicas are taken to recover at about their usual load."""


@value_type
class Outlook:
    """The present facts about one application. `needs`: of its workloads, except single writers.

    `errors`: the share of each cluster's requests that were measured to fail. `own_faults`: the failing clusters whose errors
    no overload explains.
    """

    clients: Clients
    needs: Mapping[WorkloadRef, Need]
    ready: ReplicaCounts
    errors: Mapping[ClusterName, Fraction] = field(default_factory=dict)
    own_faults: Collection[ClusterName] = ()

    def measured(
        self,
        health: Mapping[ClusterName, ServiceHealth],
        judgement: Judgement,
        suspensions: Collection[Suspension],
        now: Now,
    ) -> Outlook:
        """The outlook with these measurements. `suspensions`: the application's latest.

        A fault is a cluster's own if its API server is down too, or if it began before another cluster's clients came.
        """
        errors = {cluster: place.measured_share for cluster, place in health.items() if place.measured_share}
        own_faults = set()
        for cluster in errors:
            verdict = judgement.of_cluster(cluster)
            # Earlier errors do not explain a collapse.
            deaths = [failure.since_mono for failure in health[cluster].failures if failure.dead]
            began = next(filter(None, deaths), None) or health[cluster].since_mono or now.mono
            moves = [move.since for move in suspensions if move.cluster not in self.shares]
            came_first = bool(moves) and now.wall_of(began) < min(moves)
            if came_first or (verdict is not None and verdict.kind is VerdictKind.DOWN):
                own_faults.add(cluster)
        return replace(self, errors=errors, own_faults=own_faults)

    @property
    def baseline(self) -> dict[ClusterName, int]:
        """The baseline replicas of all workloads together. A cluster that was never read counts as having some."""
        return {
            cluster: sum(need.resting.get(cluster, 1) for need in self.needs.values()) if self.needs else 1
            for cluster in self.clients.clusters
        }

    @property
    def shares(self) -> Shares:
        return self.clients.shares(self.baseline)

    @property
    def usual_shares(self) -> Shares:
        return self.clients.baseline_shares(self.baseline)

    @property
    def cautious(self) -> Outlook:
        """The same facts, if a load that was not measured is as high as it may be."""
        return replace(
            self, needs={ref: replace(need, load=need.load.cautious) for ref, need in self.needs.items()}
        )

    def now(self) -> Estimate:
        return self.with_shares(self.shares)

    def with_shares(self, shares: Shares, ready: ReplicaCounts | None = None) -> Estimate:
        """The estimate if DNS gave these shares. `ready`: the replicas by then, if not those of now.

        A measured overload outweighs every other source of the load. Its errors are not the cluster's own: they end with it.
        """
        ready = self.ready if ready is None else ready
        if not (overloaded := self.overloaded()):
            return self._estimate(shares, ready, self.errors, None)
        errors = {cluster: share for cluster, share in self.errors.items() if cluster not in overloaded}
        return self._estimate(shares, self._with_crashed(ready, overloaded), errors, DURING_OVERLOAD)

    def without(self, leaving: Collection[ClusterName]) -> Shares:
        """The shares once these clusters have left DNS."""
        return _scaled_to_one(
            {cluster: share for cluster, share in self.shares.items() if cluster not in leaving}
        )

    def with_returned(self, percents: Mapping[ClusterName, int]) -> Shares:
        """The shares once these clusters are back in DNS, each with this part of its usual weight."""
        usual = self.usual_shares
        weights = {cluster: usual.get(cluster, share) for cluster, share in self.shares.items()}
        for cluster, percent in percents.items():
            weights[cluster] = usual.get(cluster, Fraction()) * percent / 100
        return _scaled_to_one(weights)

    def has_extra_clients(self, cluster: ClusterName) -> bool:
        """Whether the cluster has taken over clients of another."""
        return self.shares.get(cluster, 0) > ROUNDING * self.usual_shares.get(cluster, 0)

    def overloaded(self) -> frozenset[ClusterName]:
        """The clusters that were measured to fail under other clusters' clients, without the replicas for them.

        A failure is the cluster's own if another one is sure to bear as much for each replica, and shows no trouble.
        For a cluster that fails every request, it is enough that the other one still answers.
        """
        shares, usual = self.shares, self.usual_shares
        suspects = [
            cluster
            for cluster in shares
            if self.errors.get(cluster) and cluster not in self.own_faults and self.has_extra_clients(cluster)
        ]
        if not suspects:
            return frozenset()
        ready = self._with_crashed(self.ready, suspects)
        # At a utilisation of 1, a load is the multiple of the usual one.
        multiples = {
            cluster: predicted.load
            for cluster, predicted in self._estimate(shares, ready, {}, AFTER_OVERLOAD).clusters.items()
            if predicted.load is not None and predicted.load != inf
        }
        untroubled = [multiple for cluster, multiple in multiples.items() if not self.errors.get(cluster)]
        is_certain = len(self.clients.divisions(shares, usual)) == 1
        answering = [multiple for cluster, multiple in multiples.items() if self.errors.get(cluster, 0) < 1]
        overloaded = set()
        for cluster in suspects:
            is_dead = self.errors[cluster] >= 1
            borne = max(answering if is_dead else untroubled, default=0) if is_certain else 0
            if multiples.get(cluster, 0) > max(ROUNDING, borne):
                overloaded.add(cluster)
        return frozenset(overloaded)

    def _with_crashed(self, ready: ReplicaCounts, clusters: Collection[ClusterName]) -> ReplicaCounts:
        """A collapse costs pods their readiness. Those of the baseline that still have a node return when it ends."""
        counts = dict(ready)
        for cluster, ref in ready:
            if cluster in clusters and (need := self.needs.get(ref)) and need.load.collapses is not False:
                crashed = min(need.resting.get(cluster, 0), need.placed.get(cluster, 0))
                counts[cluster, ref] = max(ready[cluster, ref], crashed)
        return counts

    def supplies(self, shares: Shares, ready: ReplicaCounts) -> list[Supply]:
        """The workloads that limit what a cluster carries. They are the first of these groups that the application has:

        1. Those that serve the clients of their own cluster, and whose lost replicas are replaced.
        2. Those that run the same number in each cluster, if the policy states their load. Nothing adds to them, so no client
           should wait for that on a guess.
        3. All others, as pools: any of them may be the one that answers clients. One that runs nowhere is not.
        """
        divided, each, pools = list[Supply](), list[Supply](), list[Supply]()
        gone = self.usual_shares.keys() - shares.keys()
        for ref, need in self.needs.items():
            counts = {cluster: count for (cluster, workload), count in ready.items() if workload == ref}
            supply = replace(service(self.clients, need, {}, floor=100).supply, ref=ref, ready=counts)
            if not supply.pooled:
                divided.append(supply)
            elif need.each:
                if need.follows_names and need.load.source in (LoadSource.POLICY, LoadSource.REQUESTS):
                    each.append(replace(supply, demand=Fraction(need.demand), pooled=False))
            elif any(count for cluster, count in counts.items() if self.errors.get(cluster) != 1):
                staying = {
                    cluster: count
                    for cluster, count in counts.items()
                    if cluster not in gone and self.errors.get(cluster) != 1
                }
                pools.append(replace(supply, ready=staying))
        return divided or each or pools

    def _estimate(
        self,
        shares: Shares,
        ready: ReplicaCounts,
        errors: Mapping[ClusterName, Fraction],
        load: ReplicaLoad | None,
    ) -> Estimate:
        supplies = [replace(supply, load=load or supply.load) for supply in self.supplies(shares, ready)]
        return estimate(self.clients.divisions(shares, self.usual_shares), supplies, errors)


def describe_shortage(cluster: ClusterName, predicted: ClusterEstimate) -> str:
    """Says what an overloaded cluster lacks."""
    supply = predicted.busiest
    assert supply is not None
    if supply.pooled:
        needed, ready = supply.load.utilisation * supply.demand, sum(supply.ready.values())
        return f"the clusters in DNS need {counted(ceil(needed), 'ready replica')} of {supply.ref}, and have {ready}"
    needed = supply.replicas_to_carry(cluster, predicted.clients)
    return (
        f"{cluster} needs {counted(ceil(needed), 'ready replica')} of {supply.ref} for "
        f"{float(predicted.clients):.0%} of the clients, and has {supply.ready[cluster]}"
    )


def _scaled_to_one(weights: Shares) -> Shares:
    total = sum(weights.values())
    return {cluster: weight / total for cluster, weight in weights.items() if weight}
