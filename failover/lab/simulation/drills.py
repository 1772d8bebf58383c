"""Simulates an operator who runs drills: rehearsals that move traffic out of a region and back.

The operator either runs one drill, or starts one after another and sometimes stops one early.
"""

from random import Random

from .world import SimulatedWorld

STOPPED_SHARE = 0.05
LONGEST_S = 1200.0


async def keep_drilling(world: SimulatedWorld, dice: Random, until: float) -> None:
    while world.mono < until:
        if not is_under_way(world):
            await world.command("drill-run", domain=dice.choice(world.policy.drills[0].domains))
        elif dice.random() < STOPPED_SHARE:
            await world.command("drill-stop", reason="not now")
        await world.clock.sleep(dice.uniform(5.0, 20.0))


async def play_one_drill(world: SimulatedWorld) -> None:
    """Run one drill to its end, after the fleet has settled."""
    await world.command("drill-run")
    await end_of_drill(world)


async def end_of_drill(world: SimulatedWorld) -> None:
    ends = world.mono + LONGEST_S
    while is_under_way(world) and world.mono < ends:
        await world.clock.sleep(1.0)


def is_under_way(world: SimulatedWorld) -> bool:
    process = world.acting
    controller = process.controller if process is not None else None
    return controller is not None and controller.context.journal.drills.under_way is not None
