"""What `FailoverNoActingController` reads while three controllers restart in turn."""

from pathlib import Path

from failover.lab.virtual import run_virtual
from failover.model.timing import Timing
from tests.simulation.replicated.world import ThreeControllers, as_installed
from tests.support.policies import REGIONS, policy


def test_a_rolling_upgrade_shows_neither_a_gap_nor_a_sign_of_an_outage(tmp_path: Path) -> None:
    async def story() -> None:
        world = ThreeControllers(1, tmp_path, as_installed(policy(timing=Timing())))

        async def watch(seconds: int) -> None:
            for _ in range(seconds):
                await world.clock.sleep(1)
                for controller, _ in world.running.values():
                    seen = controller.conditions
                    assert controller.election.knows_leader()
                    assert not seen.pages.open
                    assert not any(code == "not-judged" and region for code, region in seen.conditions)

        waiting = list(REGIONS)
        for region in waiting:
            world.start(region)
        await world.clock.sleep(45)
        while waiting:
            waiting.remove(region := max(waiting, key=world.acting().count))
            await world.end(region, cleanly=True)
            await watch(20)
            world.start(region)
            await world.clock.sleep(2)
            await watch(2)
        await watch(20)
        for region in list(world.running):
            await world.end(region, cleanly=True)
        await world.stop()

    run_virtual(story())
