"""Simulated network faults that disturb monitoring while the clusters keep serving clients.

A "path" leads from a vantage to a cluster and carries probes, or from a vantage to the controllers and carries reports of the
probe results. An "installed" controller runs inside a cluster and is itself a vantage.
"""

import asyncio

from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.world import SimulatedWorld

from .clusters import clusters_in
from .registry import combine_undos, fault, undo_by_cancelling
from .vantages import random_vantage, reporting_vantage


def cut_paths(world: SimulatedWorld, vantages: list[str], region: str) -> Undo:
    """All probes from these vantages to the region's clusters time out, although the clusters may serve."""
    return combine_undos(
        *(
            world.paths.put(("dark", name, cluster))
            for name in vantages
            for cluster in clusters_in(world, region)
        )
    )


def random_vantages(world: SimulatedWorld, count: int) -> list[str]:
    return world.random.sample(list(world.vantages), count)


@fault("path-of-one-vantage", "path", longest_s=120)
def path_of_one_vantage(world: SimulatedWorld) -> Undo:
    return cut_paths(world, random_vantages(world, 1), world.random.choice(world.regions))


@fault("path-of-two-vantages", "path", longest_s=90)
def path_of_two_vantages(world: SimulatedWorld) -> Undo:
    return cut_paths(world, random_vantages(world, 2), world.random.choice(world.regions))


@fault("path-of-the-controller", "path", longest_s=90)
def path_of_the_controller(world: SimulatedWorld) -> Undo:
    """The controller is a vantage too: it cannot reach one region."""
    return cut_paths(world, [world.own_vantage.name], world.random.choice(world.regions))


@fault("vantages-at-fault-with-a-region", "path", longest_s=90)
def vantages_at_fault_with_a_region(world: SimulatedWorld) -> Undo:
    """A quorum of the vantages outside a region, or all of them, cannot probe it because of their own credentials, resolver
    or load. That says nothing about the region.
    """
    region = world.random.choice(world.regions)
    outside = [entry.name for entry in world.policy.fleet.vantages if entry.region != region]
    names = world.random.sample(outside, world.random.choice((world.policy.fleet.quorum, len(outside))))
    return combine_undos(
        *(
            world.paths.put(("local", name, cluster))
            for name in names
            for cluster in clusters_in(world, region)
        )
    )


@fault("path-flapping", "path", longest_s=90)
def path_flapping(world: SimulatedWorld) -> Undo:
    """One vantage loses a region and reaches it again, several times."""
    names, region = random_vantages(world, 1), world.random.choice(world.regions)
    task = asyncio.ensure_future(cut_paths_repeatedly(world, names, region))
    return undo_by_cancelling(task)


async def cut_paths_repeatedly(world: SimulatedWorld, names: list[str], region: str) -> None:
    while True:
        undo = cut_paths(world, names, region)
        try:
            await world.clock.sleep(world.random.uniform(5, 40))
        finally:
            undo()
        await world.clock.sleep(world.random.uniform(5, 20))


@fault("path-one-way", "path", longest_s=90)
def path_one_way(world: SimulatedWorld) -> Undo:
    """The vantage can probe, but its reports never arrive. An installed controller loses etcd."""
    return random_vantage(world).faults.put("mute")


@fault("reports-late", "path", longest_s=90)
def reports_late(world: SimulatedWorld) -> Undo:
    """The reports of one vantage arrive up to six seconds late."""
    state = random_vantage(world)
    return state.faults.put("late", world.random.uniform(0.5, 6.0))


@fault("reports-doubled", "path", longest_s=90)
def reports_doubled(world: SimulatedWorld) -> Undo:
    """Each report of one vantage arrives twice."""
    return reporting_vantage(world).faults.put("double")


@fault("reports-reordered", "path", longest_s=90)
def reports_reordered(world: SimulatedWorld) -> Undo:
    """The reports of one vantage arrive in another order than they were sent."""
    state = reporting_vantage(world)
    return state.faults.put("reorder", 5.0)


@fault("own-network-gone", "correlated", longest_s=90)
def own_network_gone(world: SimulatedWorld) -> Undo:
    """All controllers, including new ones, lose their network. Vantages and clients are not affected."""
    return world.paths.put("own-network")
