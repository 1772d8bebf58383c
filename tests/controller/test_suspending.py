"""Automation suspends a weighted address, and returns it in stages."""

import pytest

from failover.lab.virtual import run_virtual
from failover.model.traffic import StatedLoad
from tests.controller.test_suspended_addresses import with_weights
from tests.support.adaptive_fleet import NORTH, adaptive, an_adaptive_fleet


@pytest.mark.parametrize(
    ("load", "stages"),
    [(StatedLoad(utilisation=0.4), [10, 50, 100]), (StatedLoad(), [100])],
    ids=["the others carry its clients", "the others may be too small"],
)
def test_a_weighted_address_returns_in_stages_if_the_others_carry_its_clients(load, stages) -> None:
    async def story() -> None:
        fleet = await an_adaptive_fleet(adaptive(with_weights(), load=load), weights=(100, 100, 100))
        assert fleet.controller is not None
        del fleet.controller.decider._suspender.due  # this fleet leaves the orders to its test
        await fleet.fail()
        await fleet.until(lambda: NORTH not in fleet.held.answered, seconds=5, step=0.5)
        await fleet.heal()
        seen = [0]
        while seen[-1] != 100:
            await fleet.until(lambda: fleet.held.weight_of(NORTH) != seen[-1], seconds=200, step=1)
            seen.append(fleet.held.weight_of(NORTH))
        assert seen[1:] == stages
        await fleet.until(lambda: not (fleet.suspended or fleet.context.suspension_waits), seconds=10, step=1)
        await fleet.stop()

    run_virtual(story())
