"""Automation returns no clients to a region that has missed a release, unless they fail elsewhere."""

import pytest

from failover.lab.simulation.fleet import WEB
from failover.lab.virtual import run_virtual
from failover.model.plan import RunKind
from tests.controller.test_early_return import ALL, FULL, SURVIVORS, outage
from tests.outages.shape import CLUSTERS
from tests.support.outage_stories import OutageStory


def release(play: OutageStory, regions: set[str], image: str) -> None:
    for region in regions:
        play.world.clusters[CLUSTERS[region]].workloads[WEB].images = (("web", image),)


async def miss_a_release(play: OutageStory) -> None:
    await play.until(lambda: play.in_dns == SURVIVORS, by=200)
    release(play, SURVIVORS, "web:2")


@pytest.mark.parametrize(("seconds", "evacuated"), [(25, False), (55, True)])
def test_the_return_waits_for_the_release(seconds: int, evacuated: bool) -> None:
    async def story() -> None:
        release(play := OutageStory(outage(seconds)), ALL, "web:1")
        async with play:
            await miss_a_release(play)
            await play.holds(lambda: play.in_dns == SURVIVORS, until=seconds + 100)
            assert bool(play.runs(RunKind.EVACUATION)) == evacuated
            assert "web:1" in play.world.status_text()
            release(play, ALL, "web:2")
            await play.until(lambda: play.in_dns == ALL, by=play.at + 60)

    run_virtual(story())


def test_failing_clients_get_the_old_release() -> None:
    async def story() -> None:
        release(play := OutageStory(outage(200), FULL, headroom=1.1), ALL, "web:1")
        async with play:
            await miss_a_release(play)
            await play.until(lambda: play.in_dns == ALL, by=220)
            (back,) = play.runs(RunKind.FAILBACK)
            assert any("web:1" in one for one in back.plan.applications[0].notes)

    run_virtual(story())
