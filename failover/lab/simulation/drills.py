"""The drill of a simulated fleet, and the person who starts it again and again, and sometimes stops it."""

from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING

from failover.model.drills import Drill, How
from failover.model.ids import ApplicationName
from failover.model.policy import Policy

if TYPE_CHECKING:
    from .world import SimulatedWorld

STOPPED_SHARE = 0.05
LONGEST_S = 1200.0


def with_drill(policy: Policy, seed: int) -> Policy:
    """The north has a single writer, so only `shop` can leave it."""
    dice = Random(f"drill/{seed}")  # noqa: S311 - reproducible, not secret
    whole = bool(policy.databases) or dice.random() < 0.5
    regions = ["south", "west", *(["north"] * (not whole or bool(policy.databases)))]
    drill = Drill(
        name="monthly",
        domains=tuple(f"region/{name}" for name in dice.sample(regions, len(regions))),
        how=How.REGION if whole else How.APPLICATION,
        applications=() if whole else (ApplicationName("shop"),),
        databases=tuple(one.name for one in policy.databases if dice.random() < 0.7),
        hold_s=dice.choice((10.0, 30.0, 90.0)),
    )
    return replace(policy, drills=(drill,))


async def keep_drilling(world: "SimulatedWorld", dice: Random, until: float) -> None:
    while world.mono < until:
        if not is_under_way(world):
            await world.command("drill-run", domain=dice.choice(world.policy.drills[0].domains))
        elif dice.random() < STOPPED_SHARE:
            await world.command("drill-stop", reason="not now")
        await world.clock.sleep(dice.uniform(5.0, 20.0))


async def play_one_drill(world: "SimulatedWorld") -> None:
    """In the fleet that has settled."""
    await world.command("drill-run")
    await end_of_drill(world)


async def end_of_drill(world: "SimulatedWorld") -> None:
    ends = world.mono + LONGEST_S
    while is_under_way(world) and world.mono < ends:
        await world.clock.sleep(1.0)


def is_under_way(world: "SimulatedWorld") -> bool:
    process = world.acting
    controller = process.controller if process is not None else None
    return controller is not None and controller.context.journal.drills.under_way is not None
