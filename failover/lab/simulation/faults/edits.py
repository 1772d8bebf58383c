"""Simulates deliberate changes by operators at random times: policy edits, scaling by hand, `failover sync`, and Ctrl-C.

The simulation injects them like faults, although nothing breaks. `world.unnamed` and `world.unplaced` list the (application,
cluster) pairs that an edit has removed from a DNS name or from a placement.
"""

import asyncio

from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.faults.clusters import random_cluster
from failover.lab.simulation.fleet import BATCH, MAIN_WORKLOADS
from failover.lab.simulation.manifest_folder import SHOP
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ApplicationName, ClusterName

from .people import send_command
from .policies import distribute_policy
from .registry import NoEffect, fault


@fault("name-edited", "edits", longest_s=150, drawn=False)
async def name_edited(world: SimulatedWorld) -> Undo:
    """A policy edit removes a cluster from a DNS name.

    Half of the time the edit is reverted.
    """
    undo = await _remove_random_cluster(
        world, world.unnamed, world.random.choice(world.policy.applications).name
    )
    return undo if world.random.random() < 0.5 else lambda: None


@fault("placement-edited", "edits", longest_s=150, drawn=False)
async def placement_edited(world: SimulatedWorld) -> Undo:
    """A policy edit removes a cluster from the placement and DNS name of `shop`.

    Operators later notice the mistake and revert it.
    """
    return await _remove_random_cluster(world, world.unplaced, SHOP)


async def _remove_random_cluster(
    world: SimulatedWorld, edits: list[tuple[ApplicationName, ClusterName]], application: ApplicationName
) -> Undo:
    if world.unnamed or world.unplaced:
        raise NoEffect
    edit = (application, random_cluster(world))
    edits.append(edit)
    world.ever_edited.add(edit)
    await distribute_policy(world)
    if world.random.random() < 0.5:
        send_command(world, "start", kind="sync", applications=[application], reason="the policy has changed")

    def undo() -> None:
        edits.remove(edit)
        world.background_tasks.append(asyncio.ensure_future(distribute_policy(world)))

    return undo


@fault("scaled-by-hand", "edits", drawn=False)
def scaled_by_hand(world: SimulatedWorld) -> None:
    """Somebody adds a replica with kubectl, in a cluster with free capacity."""
    cluster = world.clusters[random_cluster(world)]
    ref = world.random.choice(sorted(MAIN_WORKLOADS.values(), key=str))
    crowded = BATCH in cluster.workloads
    if (
        crowded
        or world.is_dead(cluster.name)
        or ref not in cluster.workloads
        or not cluster.workloads[ref].wanted
    ):
        raise NoEffect
    cluster.set_replicas(ref, cluster.workloads[ref].wanted + 1, "kubectl")


@fault("sync-by-hand", "edits", drawn=False)
def sync_by_hand(world: SimulatedWorld) -> None:
    send_command(world, "start", kind="sync", reason="to be sure")


@fault("ctrl-c", "edits", drawn=False)
def ctrl_c(world: SimulatedWorld) -> None:
    """Somebody starts a drain, a failback or a deploy, and interrupts it."""
    kind = world.random.choice(("drain", "drain", "failback", *(("deploy",) * 2 if world.folder else ())))
    after_s, request = (
        world.random.uniform(0.2, 12.0),
        {"domain": f"region/{world.random.choice(world.regions)}"},
    )
    if world.folder is not None and kind == "deploy":
        world.folder.version += 1

    async def interrupted() -> None:
        about = {"applications": [SHOP]} if kind == "deploy" else request
        if run := (await world.command("start", kind=kind, reason="a second thought follows", **about)).get(
            "run"
        ):
            await world.clock.sleep(after_s)
            await world.command("abort", run=run, reason="Ctrl-C")

    world.background_tasks.append(asyncio.ensure_future(interrupted()))
