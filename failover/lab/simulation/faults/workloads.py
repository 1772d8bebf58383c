"""Simulated faults of workloads and nodes: pods that do not start, missing capacity, and other tools that change replicas."""

import asyncio
from collections.abc import Collection

from failover.lab.simulation import trace
from failover.lab.simulation.behaviour import PLAIN_BEHAVIOUR
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.fleet import API, WEB
from failover.lab.simulation.simulated_targets import RESTORED, SimCluster
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ClusterName
from failover.model.journal import RunOpened
from failover.model.plan import RunKind

from .clusters import lose_nodes, random_cluster
from .registry import combine_undos, fault, undo_by_cancelling


@fault("pods-never-ready", "workloads", longest_s=60)
def pods_never_ready(world: SimulatedWorld) -> Undo:
    """New pods do not become ready until the fault ends. Ready pods stay ready."""
    cluster = world.clusters[random_cluster(world)]
    for ref in cluster.workloads:
        cluster.settle(ref)  # pods that were due become ready before the fault begins
    return world.attribute_overrides.set(cluster.faults, "never_ready", True)


@fault("pods-slow", "workloads")
def pods_slow(world: SimulatedWorld) -> Undo:
    cluster, longer_s = (
        world.clusters[random_cluster(world)],
        world.behaviour.start_s - PLAIN_BEHAVIOUR.start_s,
    )
    return world.attribute_overrides.set(cluster, "ready_s", longer_s + world.random.uniform(5, 20))


@fault("less-capacity-than-told", "workloads", longest_s=120)
def less_capacity(world: SimulatedWorld) -> Undo:
    """Nodes report free capacity, but new pods do not start, because another resource has run out."""
    undos = []
    for name in world.random.sample(list(world.clusters), world.random.randint(1, 2)):
        cluster = world.clusters[name]
        limit = sum(cluster.settle(ref).placed for ref in cluster.workloads) + world.random.randint(0, 1)
        undos.append(limit_replicas(cluster, limit))
    return combine_undos(*undos)


def limit_replicas(cluster: SimCluster, limit: int) -> Undo:
    cluster.limits.append(limit)

    def undo() -> None:
        if limit in cluster.limits:
            cluster.limits.remove(limit)
            cluster.schedule_pods()

    return undo


def fill_cluster(cluster: SimCluster) -> Undo:
    """The cluster has capacity for the pods that it runs now, and for no other."""
    return limit_replicas(cluster, sum(cluster.settle(ref).placed for ref in cluster.workloads))


@fault("survivors-lose-nodes", "workloads", longest_s=120)
def survivors_lose_nodes(world: SimulatedWorld) -> Undo:
    """Healthy clusters lose nodes, at once or during the next move away from another cluster."""
    order = world.random.sample(list(world.clusters), len(world.clusters))
    survivors, nodes = world.random.randint(1, 3), world.random.randint(1, 2)
    waits, after_s = world.random.random() < 0.6, world.random.uniform(0.0, 5.0)
    undos: list[Undo] = []
    ended: list[bool] = []

    def strike(sources: Collection[ClusterName] = ()) -> None:
        if ended or undos:
            return
        struck = [name for name in order if name not in sources and world.serves(name)][:survivors]
        world.log(f"the simulation takes down {nodes} nodes in each of the clusters {', '.join(struck)}")
        undos.extend(lose_nodes(world.clusters[name], nodes) for name in struck)

    def watch(event: trace.Event) -> None:
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunOpened):
            plan = event.entry.entry.plan
            if plan.run_kind is not RunKind.FAILBACK:
                asyncio.get_running_loop().call_later(after_s, strike, plan.sources)

    def undo() -> None:
        ended.append(True)
        world.watchers.remove(watch)
        combine_undos(*undos)()

    world.watchers.append(watch)
    if not waits:
        strike()
    return undo


@fault("replicas-taken-back", "workloads", longest_s=20)
def replicas_taken_back(world: SimulatedWorld) -> Undo:
    """For a while, a GitOps tool resets the replicas to the numbers in its repository."""
    name = random_cluster(world)
    task = asyncio.ensure_future(restore_replicas(world, name))
    return undo_by_cancelling(task)


async def restore_replicas(world: SimulatedWorld, name: ClusterName) -> None:
    cluster = world.clusters[name]
    wanted = {ref: item.wanted for ref, item in cluster.workloads.items()}
    while True:
        await world.clock.sleep(3.0)
        for ref, count in wanted.items():
            if ref in cluster.workloads and cluster.workloads[ref].wanted != count:
                cluster.set_replicas(ref, count, "argocd", whole_object=True)


@fault("object-deleted", "workloads")
def object_deleted(world: SimulatedWorld) -> Undo:
    cluster = world.clusters[random_cluster(world)]
    ref = world.random.choice((WEB, API))
    if ref in cluster.workloads:
        cluster.remember(ref)
    cluster.note_external_change()
    kept, nodes = cluster.workloads.pop(ref, None), cluster.nodes
    world.deleted.add((str(cluster.name), ref))

    def undo() -> None:
        if kept is not None and ref not in cluster.workloads:
            kept.version += 10
            if cluster.nodes > nodes:  # its pods stop waiting for lost nodes, like those of other workloads
                kept.starting.clear()
            cluster.workloads[ref] = kept
            cluster.schedule_pods()
            cluster.scaled_by.append((world.mono, ref, kept.wanted, RESTORED))

    return undo
