"""Building the status changes no decision."""

import pytest

from failover.controller.app import Controller
from failover.controller.status.condition_watch import ConditionWatch
from failover.controller.storage.persistence import StatePersistence
from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.virtual import run_virtual
from failover.model.journal import RunOpened
from failover.model.plan import RunKind
from tests.outages.shape import parse_shape
from tests.outages.world import OutageWorld

FAULTS = [
    {"kind": "pods-lost", "in": ["west"], "share": 0.5},
    {"kind": "pods", "in": ["south"], "from": 60, "until": 120},
]


async def plans_of_an_outage() -> list:
    world = OutageWorld(parse_shape("two faults", {"fleet": {"ttl": 30}, "faults": FAULTS}), seed=1)
    world.boot()
    world.start_vantages()
    await wait_until_healthy(world)
    await world.clock.sleep(30)
    for second in range(240):
        world.play_second(second)
        await world.clock.sleep(1)
    await world.end()
    return [(line.at, line.entry.plan) for line in world.disk.journal if isinstance(line.entry, RunOpened)]


def plans_with(builds: int) -> list:
    """The plans if the controllers build the status this often in each tick, and at no other time."""
    tick = Controller.tick

    async def tick_and_build(controller: Controller) -> None:
        await tick(controller)
        for _ in range(builds if controller.acting else 0):
            controller.status()

    async def write_no_status(_: StatePersistence) -> None:
        pass

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Controller, "tick", tick_and_build)
        patch.setattr(ConditionWatch, "check", lambda _: None)
        patch.setattr(StatePersistence, "_write_status", write_no_status)
        return run_virtual(plans_of_an_outage())


def test_the_plans_are_the_same_if_the_status_is_built_never_once_or_twice_in_a_tick() -> None:
    never = plans_with(0)
    assert {RunKind.PREPARATION, RunKind.ADDRESS_SUSPENSION} <= {plan.run_kind for _, plan in never}
    assert plans_with(1) == never
    assert plans_with(2) == never
