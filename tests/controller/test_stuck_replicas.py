"""Added replicas that cannot start: the run ends, others do their work elsewhere, and `status` quotes the reason."""

from dataclasses import replace

import pytest

from failover.lab.virtual import run_virtual
from failover.model.journal import RunState
from failover.model.policy import OnShortage
from failover.status.waiting import waiting_notes
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

NORTH, SOUTH, WEST = "north-1", "south-1", "west-1"


async def lost_north(fault: str) -> FakeFleet:
    """North is lost, and what south gets cannot start."""
    shop = replace(policy().applications[0], on_shortage=OnShortage.PARTIAL)
    fleet = await a_healthy_fleet(applications=(shop,), timing=SLOW_PROBES)
    if fault == "quota":
        fleet.clusters[SOUTH].limits.append(6)
    else:
        fleet.clusters[SOUTH].faults.never_ready = True
    fleet.kill_cluster(NORTH)
    await fleet.until(lambda: fleet.replicas(WEB)[SOUTH] == (9, 6), seconds=60)
    return fleet


@pytest.mark.parametrize(("fault", "seconds"), [("quota", 45), ("pull", 130)])
def test_what_cannot_start_moves_on_once(fault: str, seconds: float) -> None:
    async def story() -> None:
        fleet = await lost_north(fault)
        await fleet.until(lambda: fleet.replicas(WEB)[WEST] == (12, 12), seconds=seconds)
        await fleet.until(lambda: fleet.replicas(WEB)[SOUTH] == (6, 6), seconds=5)
        await fleet.until(lambda: runs(fleet)[-1].state is RunState.DONE, seconds=5)
        assert "cannot start (south-1: " in runs(fleet)[0].sentence
        assert len(fleet.addresses("example-test", NAME)) == 2
        await fleet.clock.sleep(600)
        assert len(runs(fleet)) == 2, "and not again"
        assert fleet.replicas(WEB)[WEST] == (12, 12)
        await fleet.stop()

    run_virtual(story())


def test_what_has_nowhere_else_to_go_stays_and_the_status_says_why() -> None:
    async def story() -> None:
        fleet = await lost_north("quota")
        west = fleet.clusters[WEST]
        west.limits.append(9)
        await fleet.until(lambda: runs(fleet)[0].state is RunState.PARTIAL, seconds=45)
        await fleet.clock.sleep(120)
        assert fleet.replicas(WEB)[SOUTH] == (9, 6), "it may start yet"
        assert all(run.state.final for run in runs(fleet)), "and nothing waits for it"
        assert fleet.controller is not None
        (note, *_) = waiting_notes(fleet.controller.status()["applications"])
        assert "replicas cannot start in south-1" in note
        assert "exceeded quota" in note
        west.limits.clear()
        west.schedule_pods()
        await fleet.until(lambda: fleet.replicas(WEB)[WEST] == (12, 12), seconds=5)
        await fleet.until(lambda: fleet.replicas(WEB)[SOUTH] == (6, 6), seconds=60)
        await fleet.stop()

    run_virtual(story())
