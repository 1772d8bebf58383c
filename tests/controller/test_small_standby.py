"""One replica in a standby gets no clients, through a move and its failback."""

from dataclasses import replace

import pytest

from failover.lab.virtual import run_virtual
from failover.model.policy import OnShortage
from tests.support.adaptive_fleet import NORTH, SOUTH, adaptive, an_adaptive_fleet
from tests.support.policies import WEB, policy


@pytest.mark.parametrize("lost", [True, False], ids=["a loss", "a drain"])
def test_the_guards_do_not_wait_for_the_standby_s_replica(lost: bool) -> None:
    (shop,) = policy().applications
    (web,) = shop.workloads
    rules = tuple(replace(one, group=int(one.cluster == "west-1")) for one in web.placement)
    fields = {"workloads": (replace(web, placement=rules),), "floor": 100, "on_shortage": OnShortage.HOLD}

    async def story() -> None:
        fleet = await an_adaptive_fleet(adaptive(confirm_s=10, traffic=shop.traffic, **fields))
        for replicas in (0, 1):
            fleet.clusters["west-1"].set_replicas(WEB, replicas, "kubectl")
            await fleet.clock.sleep(60)
            await fleet.ask("start", kind="sync", applications=["shop"])
            await fleet.clock.sleep(60)
            assert fleet.held.answered == (NORTH, SOUTH)
        if lost:
            fleet.kill_cluster("north-1")
        else:
            await fleet.carry_out("drain", "north")
        await fleet.until(lambda: fleet.held.answered == (SOUTH,), seconds=90)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(150)
        await fleet.carry_out("failback", "north", overrides=["not-stable"])
        await fleet.clock.sleep(60)
        assert fleet.held.answered == (NORTH, SOUTH)
        assert [one.workloads[WEB].wanted for one in fleet.clusters.values()] == [6, 6, 1]
        assert not fleet.controller.status()["differences"]

    run_virtual(story())
