"""An inventory that was read before the controller's own change, and arrives after it, does not hide that change."""

import asyncio
from typing import Any

import pytest

from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory
from tests.controller.test_preparation import MINUTE, a_fleet, runs
from tests.support.policies import WEB

NORTH, SOUTH = ClusterName("north-1"), ClusterName("south-1")


def test_the_planner_still_sees_the_replicas_that_were_added_during_a_read(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def story() -> None:
        fleet = await a_fleet()
        assert fleet.controller is not None
        context, may_arrive = fleet.controller.context, asyncio.Event()
        south = context.ports.clusters[SOUTH]
        read = south.inventory

        async def read_with_late_answer(*arguments: Any, **options: Any) -> ClusterInventory:
            monkeypatch.undo()
            inventory = await read(*arguments, **options)
            await may_arrive.wait()
            return inventory

        monkeypatch.setattr(south, "inventory", read_with_late_answer)
        reading = asyncio.create_task(context.observed.read_cluster(context.policy, SOUTH))
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: any(run.state.final for run in runs(fleet)), seconds=MINUTE)
        may_arrive.set()
        late = await reading
        assert late is not None
        assert [state.wanted for state in late.workloads] == [6]
        assert context.observed.requested_replicas(SOUTH, WEB) == fleet.replicas(WEB)[SOUTH][0] == 9
        await fleet.stop()

    run_virtual(story())
