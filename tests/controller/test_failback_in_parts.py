"""An evacuated provider can fail back one region at a time."""

import pytest

from failover.lab.virtual import run_virtual
from tests.support.adaptive_fleet import ALL, SOUTH, WEST, adaptive, an_adaptive_fleet
from tests.support.policies import WEB, policy


@pytest.mark.parametrize("last", ["region/north", "provider/alpha"])
@pytest.mark.parametrize("relapses", [False, True])
def test_the_last_region_s_failback_ends_the_provider_s_evacuation(last: str, relapses: bool) -> None:
    async def story() -> None:
        fleet = await an_adaptive_fleet(adaptive(confirm_s=10, traffic=policy().applications[0].traffic))

        async def carry_out(kind: str, domain: str, *overrides: str) -> None:
            answer = await fleet.ask("start", kind=kind, domain=domain, overrides=list(overrides))
            assert (await fleet.ended(answer["run"])).state == "done"
            await fleet.clock.sleep(30)

        async def bring_back(cluster: str, domain: str) -> None:
            fleet.revive_cluster(cluster)
            await fleet.clock.sleep(150)
            await carry_out("failback", domain, "not-stable", "held-down")

        def awaited() -> list[str]:
            return [name for move in fleet.controller.status().get("moves", ()) for name in move["clusters"]]

        await fleet.ask("pause", reason="a person moves the clients")
        for name in ("north-1", "south-1"):
            fleet.kill_cluster(name)
        await fleet.clock.sleep(90)
        await carry_out("evacuation", "provider/alpha", "regions-at-once")
        await bring_back("south-1", "region/south")
        if relapses:
            fleet.kill_cluster("south-1")
            await fleet.clock.sleep(90)
            await carry_out("evacuation", "region/south", "regions-at-once")
            assert (fleet.held.answered, fleet.context.observed.ready_at("west-1", WEB)) == ((WEST,), 18)
            await bring_back("south-1", "region/south")
        assert (fleet.held.answered, awaited()) == ((SOUTH, WEST), ["north-1"])
        assert fleet.controller.status()["applications"][0]["ready"] >= 18
        await bring_back("north-1", last)
        assert (fleet.held.answered, awaited()) == (ALL, [])
        assert [one.workloads[WEB].wanted for one in fleet.clusters.values()] == [6, 6, 6]
        assert not fleet.context.history.evacuated_regions

    run_virtual(story())
