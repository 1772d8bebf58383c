"""Keeps a new division of replicas from overloading a cluster: placement weights do not know where DNS sends the clients."""

from collections.abc import Mapping
from fractions import Fraction

from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.sizing import PROVEN_LOAD, Purpose, replicas_needed, usual_load
from failover.planner.clients.usual_demand import proven_demand
from failover.planner.fleet_view import FleetView

Counts = Mapping[ClusterName, int]


def usual_minimums(
    fleet: FleetView, application: Application, workload: Workload, baseline: Counts
) -> Counts:
    """The fewest replicas that carry each cluster's usual clients, if some cluster's baseline has fallen below its usual replicas.

    A lower total in the manifests says that there are fewer clients.
    """
    usual = fleet.snapshot.usual.get((application.name, workload.ref), {})
    if not any(0 < baseline.get(name, 0) < count for name, count in usual.items()):
        return {}
    clients = clients_in(fleet, application)
    need = need_of(fleet, application, workload, resting=baseline).without_mesh
    if need.autoscaled or need.each or not (need.follows_names and clients.known):
        return {}
    # Under latency records, shares are inferred from replica counts. Scaling a cluster by hand moves no client.
    usual_counts = {name: usual.get(name, count) if count else 0 for name, count in baseline.items()}
    shares = clients.baseline_shares(usual_counts)
    demands = [proven_demand(usual, shares, load) for load in (usual_load(application), PROVEN_LOAD)]
    if workload.released is not None and workload.released.replicas is not None:
        demands = [min(demand, Fraction(workload.released.replicas)) for demand in demands]
    demand, proven = demands
    # A standby that was started by hand may get clients in a failback, so it keeps its few replicas.
    minimums = {name: count for name, count in baseline.items() if name in clients.listed - usual.keys()}
    for name, share in shares.items():
        needed = replicas_needed(application, share * demand, Purpose.PLANNED, proven=share * proven)
        minimums[name] = min(usual.get(name) or minimums.get(name, 0), needed)
    return within_maximums(workload, minimums)


def within_maximums(workload: Workload, counts: Counts) -> dict[ClusterName, int]:
    """The counts of the placement's clusters, each at most its `max`."""
    return {
        rule.cluster: count if rule.max_replicas is None else min(count, rule.max_replicas)
        for rule in workload.placement
        if (count := counts.get(rule.cluster))
    }


def raise_to_minimums(
    workload: Workload, counts: Counts, least: Counts, *, moves: int
) -> dict[ClusterName, int]:
    """Moves up to `moves` replicas to the clusters below their `least`, from those furthest above theirs.

    No cluster is opened, emptied, or taken below the placement's `min`.
    """
    found = dict(counts)
    kept = {
        rule.cluster: max(1, rule.min_replicas, least.get(rule.cluster, 0))
        for rule in workload.placement
        if counts.get(rule.cluster)
    }
    for _ in range(moves):
        short = [name for name in kept if found[name] < least.get(name, 0)]
        spare = [name for name in kept if found[name] > kept[name]]
        if not (short and spare):
            break
        found[min(short, key=lambda name: found[name] / least[name])] += 1
        found[max(spare, key=lambda name: found[name] - kept[name])] -= 1
    return found
