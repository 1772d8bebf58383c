"""A world in virtual time, for tests of what single faults do to it."""

import re
from collections import Counter
from collections.abc import Awaitable, Callable

from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.faults import FAULTS
from failover.lab.simulation.fleet import API, SHAPES, WEB
from failover.lab.simulation.sweep import Sweep
from failover.lab.simulation.world import SimulatedWorld
from failover.lab.virtual import run_virtual
from failover.model.observation import Outcome, Signal


def in_a_world(
    story: Callable[[SimulatedWorld], Awaitable[None]], shape: str = "whole", seed: int = 1
) -> None:
    async def told() -> None:
        await story(SimulatedWorld(seed, SHAPES[shape]))

    run_virtual(told())


def begin(world: SimulatedWorld, kind: str, dice: int = 1) -> Undo:
    world.random.seed(dice)
    undo = FAULTS[kind].begin(world)
    assert callable(undo)
    return undo


def gaps_of(sweep: Sweep) -> list[str]:
    """The facts of each coverage gap, such as `run steering: 119 of 120`."""
    return [re.sub(r" occurred .*(: \d+ of \d+).*", r"\1", gap) for gap in sweep.below_the_mark()]


def ready(world: SimulatedWorld) -> dict[str, int]:
    return {str(name): world.ready(name, WEB) + world.ready(name, API) for name in world.clusters}


def outcomes(world: SimulatedWorld, signal: Signal, cluster: str, probes: int = 40) -> Counter[Outcome]:
    """Send so many probes to the cluster now, and count their outcomes."""
    process = world.processes[0] if world.processes else world.boot()
    assert process.controller is not None
    definition = next(
        item
        for item in process.controller.definitions
        if (item.signal, item.subject.cluster, item.subject.application) == (signal, cluster, None)
    )
    return Counter(world.run_probe("elsewhere", definition)[0] for _ in range(probes))
