"""Reads from the simulated fleet's actual state where DNS sends clients, and whether they are served there.

`witness.py` records these values for the "judge", the rules that check a simulation from the clients' point of view. Nothing
here changes the fleet, so observing a simulation does not alter its log.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from math import ceil

from failover.lab.fakes.zone import Version
from failover.lab.simulation.fleet import APEX, MAIN_WORKLOADS, ZONE
from failover.lab.simulation.true_state import TrueState
from failover.model.ids import ClusterName
from failover.model.observation import Outcome, Signal
from failover.model.policy import WorkloadRef
from failover.model.records import RecordSet

from .record import FOREIGN, NO_ADDRESS, JudgedFleet, ServedPlace, WorkloadCounts


def shares_by_cluster(world: TrueState, found: RecordSet | None) -> dict[str, float]:
    if found is None or not found.values:
        return {NO_ADDRESS: 1.0}
    weights = found.weights or (1,) * len(found.values)
    shares: dict[str, float] = {}
    for address, weight in zip(found.values, weights, strict=True):
        name = world.cluster_at(address) or FOREIGN
        shares[name] = shares.get(name, 0.0) + weight / sum(weights)
    return shares


def served_versions(world: TrueState) -> list[Version]:
    """The content of the zone at each name server that answers."""
    zone = world.zones[ZONE]
    return [zone.seen_by(server) for server in zone.servers if server.answers]


def shares_of(world: TrueState, application: str, versions: Sequence[Version]) -> dict[str, float]:
    """Return each cluster's share of an application's clients, averaged over name servers that hold these versions of the zone.

    The DNS provider's own health checks are taken into account.
    """
    zone, key = world.zones[ZONE], (f"{application}.{APEX}", "A")
    if not versions:
        return {NO_ADDRESS: 1.0}
    if all(one is versions[0] for one in versions):
        return shares_by_cluster(world, zone.answers(versions[0], zone.is_healthy).get(key))
    total: Counter[str] = Counter()
    for one in versions:
        total.update(shares_of(world, application, [one]))
    return {name: share / len(versions) for name, share in total.items()}


def usual_shares(world: TrueState, application: str) -> dict[str, float]:
    """Each cluster's share of the clients while nothing has failed or moved."""
    steered = world.steered
    if steered is None or steered.application != application:
        homes = [name for name in world.clusters if world.initial_replicas(name, MAIN_WORKLOADS[application])]
        return dict.fromkeys(homes, 1 / len(homes))
    as_owned = replace(world.zones[ZONE].current.routed[steered.name], records=steered.records)
    return shares_by_cluster(world, steered.answers(as_owned))


def demand_of(world: TrueState, application: str) -> float:
    """Return how many replicas are needed to serve all clients: the fleet's initial count, regardless of how many run now.

    If another tool sets the DNS weights (`steer: true`), it may send a cluster more traffic than its baseline replicas can
    handle. The demand is then lowered until that cluster copes.
    """
    ref, steered = MAIN_WORKLOADS[application], world.steered
    first: dict[str, int] = {name: world.initial_replicas(name, ref) for name in world.clusters}
    if steered is None or steered.application != application:
        return sum(first.values())
    shares = {name: share for name, share in usual_shares(world, application).items() if first.get(name)}
    carried = (world.behaviour.headroom * first[name] / share for name, share in shares.items() if share)
    return min([sum(first[name] for name in shares), *carried])


def takeover_of(world: TrueState, ref: WorkloadRef) -> dict[str, int]:
    """The further replicas that each cluster may run, for the clients of a cluster that people have taken out of the DNS name."""
    for application, left in world.unnamed:
        main = MAIN_WORKLOADS[application]
        shares = shares_of(world, application, [world.zones[ZONE].current])
        if left not in shares and (ref == main or {ref, main} <= set(world.parts)):
            idle = max(world.wanted(left, ref), world.initial_replicas(left, ref))
            others = sorted(shares.keys() & world.clusters.keys())
            # A standby that stands in for that cluster has no replicas of its own for its share.
            return {
                name: ceil(idle / len(others)) if world.initial_replicas(name, ref) else idle
                for name in others
            }
    return {}


def ready_of(world: TrueState, name: ClusterName, ref: WorkloadRef) -> int:
    cluster = world.clusters[name]
    workload = cluster.workloads.get(ref)
    if workload is None:
        return 0
    due = (
        0 if cluster.faults.never_ready else sum(count for at, count in workload.starting if at <= world.mono)
    )
    return min(workload.wanted, workload.ready + due)


def is_up(world: TrueState, name: ClusterName, application: str) -> bool:
    """Whether requests reach the application in this cluster, whatever its replicas."""
    return (
        not world.is_dead(name) and world._outcome_of_path(name, application, Signal.DATA_PLANE) is Outcome.OK
    )


def answered_share(world: TrueState, name: ClusterName, application: str) -> float:
    """The share of the application's requests that succeed in this cluster, given enough replicas."""
    return 1.0 - world.failing_share(name, application) if is_up(world, name, application) else 0.0


def awaits_redeploy(world: TrueState) -> bool:
    """Whether a workload that a fault has deleted is still missing, or has none of its replicas ready yet."""
    return any(
        (workload := world.clusters[ClusterName(name)].workloads.get(ref)) is None
        or (workload.wanted and not ready_of(world, ClusterName(name), ref))
        for name, ref in world.deleted
    )


def carried_by(world: TrueState, replicas: int, demand: float) -> float:
    """The share of all clients that these replicas carry. With a headroom of 1.5, 4 of 12 needed replicas carry half."""
    return world.behaviour.headroom * replicas / demand if demand else float(bool(replicas))


def endpoints_of(world: TrueState, application: str, demand: float) -> dict[str, ServedPlace]:
    """For each cluster: whether the application answers there, its capacity, and whether it reaches a database writer."""
    ref, found = MAIN_WORKLOADS[application], dict[str, ServedPlace]()
    parts = world.parts if ref in world.parts else ()
    writing = _clusters_that_write(world, application)
    for name in world.clusters:
        ready = ready_of(world, name, ref) if all(ready_of(world, name, part) for part in parts) else 0
        carries = carried_by(world, ready, demand) * world.strains[application].useful_share(name)
        found[name] = ServedPlace(answered_share(world, name, application), carries, name in writing)
    return found


def _clusters_that_write(world: TrueState, application: str) -> set[ClusterName]:
    """The clusters from which the application's writes reach a writer.

    They follow the writer's DNS name, if it has one. An application `beside` the database works only in the writer's region.
    """
    database = world.database
    entry = next(one for one in world.full_policy.applications if one.name == application)
    if database is None or not entry.databases:
        return set(world.clusters)
    writers, policy = [name for name in database.writers() if not world.is_dead(name)], database.database
    if policy.dns is not None:
        published = world.zones[ZONE].current.record_sets
        records = (policy.dns.leading_to(policy.member(name)) for name in writers)
        if not any(one.key in published and published[one.key].values == one.values for one in records):
            return set()
    regions = {world.region_of(name) for name in writers} if entry.beside or not writers else world.regions
    return {name for name in world.clusters if world.region_of(name) in regions}


def fleet_of(world: TrueState) -> JudgedFleet:
    """The replicas of every workload and the clusters in every DNS name, as they are now."""
    replicas: dict[str, dict[str, WorkloadCounts]] = {}
    for name, cluster in world.clusters.items():
        for ref, one in cluster.workloads.items():
            limits = (one.autoscaler.min_replicas, one.autoscaler.max_replicas) if one.autoscaler else None
            replicas.setdefault(ref.name, {})[name] = WorkloadCounts(one.wanted, limits)
    current = [world.zones[ZONE].current]
    published = {
        application: frozenset(shares_of(world, application, current)) - {FOREIGN, NO_ADDRESS}
        for application in MAIN_WORKLOADS
    }
    return JudgedFleet(replicas=replicas, published=published)
