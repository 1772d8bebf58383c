"""A large fleet's offered commands are tried in a worker, so the status does not wait for their plans."""

import asyncio
from collections.abc import Callable
from typing import Any

from failover.controller.clock import InlineCompute
from failover.controller.decisions.offer_checks import OfferChecks
from failover.lab.virtual import run_virtual
from failover.status.condition import Condition
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet


class SlowCompute(InlineCompute):
    async def run(self, function: Callable[..., Any], *arguments: Any, can_wait: bool = False) -> Any:
        assert can_wait
        await asyncio.sleep(3)
        return function(*arguments)


def test_the_refusal_is_in_a_later_status() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        controller = fleet.controller
        assert controller is not None
        command = "failover drain provider/alpha"
        offered = [Condition.of("defect", "", sentence="something", commands=(command,))]

        assert list(OfferChecks(controller.context).refused(controller.status(), offered)) == [command]
        controller.ports.compute, checks = SlowCompute(), OfferChecks(controller.context)
        assert checks.refused(controller.status(), offered) == {}
        await fleet.until(
            lambda: command in checks.refused(controller.status(), offered), seconds=30, step=1.0
        )
        await fleet.stop()

    run_virtual(story())
