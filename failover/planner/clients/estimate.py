"""The estimate: predicts each cluster's load, and the share of requests that fail. Planners, guards and screens all ask it."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import field
from fractions import Fraction
from math import inf

from failover.model.ids import ClusterName
from failover.model.policy import WorkloadRef
from failover.model.values import value_type
from failover.planner.clients.replica_load import ReplicaLoad

Shares = Mapping[ClusterName, Fraction]
NOTHING = Fraction()


@value_type
class Supply:
    """One workload's replicas.

    `demand`: the replicas that serve all clients at their usual load. `ready`: a cluster without an entry is unknown.
    `proven`: for each cluster, the replicas with which it would carry all clients, judging by those that carry its usual share.
    `pooled`: a replica serves the clients of any cluster, as through a mesh.
    """

    demand: Fraction
    load: ReplicaLoad
    ready: Mapping[ClusterName, int]
    proven: Mapping[ClusterName, Fraction] = field(default_factory=dict)
    pooled: bool = False
    ref: WorkloadRef | None = None

    def replicas_to_carry(self, cluster: ClusterName, share: Fraction) -> Fraction:
        """The replicas that this share of the clients would load to their limit."""
        for_all = self.load.utilisation * self.demand
        return share * min(for_all, self.proven.get(cluster, for_all))

    def load_in(self, cluster: ClusterName, share: Fraction) -> Fraction | float | None:
        """The cluster's load as a part of its capacity: infinite without a ready replica, and None if unknown."""
        if self.pooled:
            needed, ready = self.load.utilisation * self.demand, sum(self.ready.values())
        elif cluster in self.ready:
            needed, ready = self.replicas_to_carry(cluster, share), self.ready[cluster]
        else:
            return None
        return needed / ready if ready else inf if needed else NOTHING


@value_type
class ClusterEstimate:
    """`load`: that of the `busiest` workload, where 1 is all that its replicas carry; None if no replica count is known."""

    clients: Fraction
    failing: Fraction
    load: Fraction | float | None = None
    busiest: Supply | None = None

    @property
    def overloaded(self) -> bool:
        return self.load is not None and self.load > 1

    @property
    def collapses(self) -> bool:
        return self.overloaded and self.busiest is not None and bool(self.busiest.load.collapses)


@value_type
class Estimate:
    """Each cluster with the most clients that it may get, and the share of all requests that fail at worst."""

    clusters: Mapping[ClusterName, ClusterEstimate]
    failing: Fraction


def estimate(
    divisions: Iterable[Shares], supplies: Sequence[Supply], errors: Mapping[ClusterName, Fraction]
) -> Estimate:
    """Predicts what clients get. `divisions`: the ways in which DNS may divide them. `errors`: the share of each cluster's
    requests that fail whatever its load.

    All clients keep `demand` replicas busy at their usual `utilisation`. So a cluster with a `share` of the clients has

        load = share * demand * utilisation / ready

    Up to a load of 1 it carries every request. Above, it carries 1 / load of them, or none if its replicas collapse. Its own
    errors hit the requests that it carries:

        failing = 1 - carried * (1 - errors)

    The application's failing share is the mean over its clients, in the worst division.

    For example, three clusters run 4 replicas each at 80 %, and one is dead: a third of the requests fail. Without its address
    each of the others has a load of 1/2 * 12 * 0.8 / 4 = 1.2, and fails 1 - 1/1.2 = 17 %. So the move helps. If the replicas
    collapse it fails everything, and has to wait for a fifth replica in each cluster, which lowers the load to 0.96.
    """
    clusters: dict[ClusterName, ClusterEstimate] = {}
    worst = NOTHING
    for shares in divisions:
        failing = NOTHING
        for name, share in shares.items():
            cluster = _estimate_cluster(name, share, supplies, errors.get(name, NOTHING))
            failing += share * cluster.failing
            if name not in clusters or share > clusters[name].clients:
                clusters[name] = cluster
        worst = max(worst, failing)
    return Estimate(clusters=clusters, failing=worst)


def _estimate_cluster(
    name: ClusterName, share: Fraction, supplies: Sequence[Supply], errors: Fraction
) -> ClusterEstimate:
    highest: Fraction | float | None = None
    busiest = None
    for supply in supplies:
        load = supply.load_in(name, share)
        if load is not None and (highest is None or load > highest):
            highest, busiest = load, supply
    if highest is None or busiest is None or highest <= 1:
        carried = Fraction(1)
    elif highest == inf or busiest.load.collapses:
        carried = NOTHING
    else:
        carried = 1 / Fraction(highest)
    return ClusterEstimate(clients=share, failing=1 - carried * (1 - errors), load=highest, busiest=busiest)


def divisions_by_location(shares: Shares, usual: Shares) -> Collection[Shares]:
    """The divisions of clients who go to the nearest cluster in DNS. Any one neighbour may get all of the absent clusters'.

    For example, without the third of three equal clusters they are 2/3 and 1/3, or 1/3 and 2/3.
    """
    absent = sum((share for cluster, share in usual.items() if cluster not in shares), NOTHING)
    if not absent:
        return (shares,)
    own = {cluster: usual.get(cluster, NOTHING) for cluster in shares}
    return [own | {neighbour: own[neighbour] + absent} for neighbour in own]
