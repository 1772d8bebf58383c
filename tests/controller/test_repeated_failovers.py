"""Failovers in a row, while autoscalers still run the replicas of the last one. The clusters are the witnesses."""

from datetime import timedelta

import pytest

from failover.controller.state.demand_ceilings import SETTLING
from failover.lab.simulation.autoscalers import MANAGER
from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.inventory import Autoscaler
from failover.model.journal import RunState
from tests.controller.test_drains_and_failbacks import move
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import SLOW_PROBES, WEB

NORTH = ClusterName("north-1")


async def autoscaled_fleet() -> FakeFleet:
    """Three clusters with six replicas each. Their autoscalers never remove one by themselves."""
    fleet = await a_healthy_fleet(timing=SLOW_PROBES)
    for cluster in fleet.clusters.values():
        cluster.workloads[WEB].autoscaler = Autoscaler(
            name="web", min_replicas=2, max_replicas=40, resource_version="1"
        )
    await fleet.clock.sleep(30)
    return fleet


def replicas_outside_north(fleet: FakeFleet) -> int:
    return sum(wanted for name, (wanted, _) in fleet.replicas(WEB).items() if name != NORTH)


async def drain_and_fail_back(fleet: FakeFleet) -> int:
    """Returns the replicas that carried all clients meanwhile."""
    assert (await move(fleet, "drain")).state is RunState.DONE
    carrying = replicas_outside_north(fleet)
    assert (await move(fleet, "failback")).state is RunState.DONE
    return carrying


@pytest.mark.parametrize("new_leader", [False, True])
def test_replicas_that_an_autoscaler_has_yet_to_remove_are_no_demand(new_leader: bool) -> None:
    async def story() -> None:
        fleet, carrying = await autoscaled_fleet(), []
        for _ in range(3):
            carrying.append(await drain_and_fail_back(fleet))
            if new_leader:
                await fleet.crash()
                controller = fleet.boot()
                await fleet.until(lambda new=controller: new.acting, seconds=120, step=1)
                await fleet.clock.sleep(90)
        assert carrying == [18, 18, 18]
        await fleet.stop()

    run_virtual(story())


def test_a_loss_soon_after_a_failback_asks_for_no_more_however_long_it_lasts() -> None:
    async def story() -> None:
        fleet = await autoscaled_fleet()
        await drain_and_fail_back(fleet)
        fleet.kill_cluster(NORTH)
        await fleet.clock.sleep((SETTLING + timedelta(minutes=3)).total_seconds())
        assert replicas_outside_north(fleet) == 18
        assert fleet.controller is not None
        assert [demand.replicas for demand in fleet.controller.context.snapshot().demands] == [18]
        await fleet.stop()

    run_virtual(story())


def test_load_that_has_grown_counts_once_the_autoscalers_have_settled() -> None:
    async def story() -> None:
        fleet = await autoscaled_fleet()
        await drain_and_fail_back(fleet)
        for cluster in fleet.clusters.values():
            cluster.set_replicas(WEB, 10, MANAGER)
        await fleet.clock.sleep(SETTLING.total_seconds() + 30)
        assert await drain_and_fail_back(fleet) == 30
        await fleet.stop()

    run_virtual(story())
