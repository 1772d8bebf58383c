"""Automation returns no clients to a region that has missed a release, unless they fail elsewhere."""

from dataclasses import replace
from functools import partial

import pytest

from failover.lab.simulation.fleet import WEB
from failover.lab.virtual import run_virtual
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.planner import plan
from tests.controller.test_early_return import ALL, FULL, SURVIVORS, outage
from tests.outages.shape import CLUSTERS
from tests.planner.fleet import domain, left_out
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


def test_a_person_needs_the_override_to_restore_a_suspended_address() -> None:
    async def story() -> None:
        release(play := OutageStory(outage(25)), ALL, "web:1")
        async with play:
            await miss_a_release(play)
            await play.until(lambda: play.at == 60, by=60)
            leader = play.world.leader()
            assert leader is not None
            ask = partial(plan, leader.context.snapshot(), leader.context.policy)
            request = PlanRequest(
                run_kind=RunKind.FAILBACK, domain=domain("west"), sources=(CLUSTERS["west"],), by_person=True
            )
            assert left_out(ask(request)) == "version"
            forced = ask(replace(request, overrides=("version",)))
            assert (forced.run_kind, forced.overridden) == (RunKind.ADDRESS_RESTORE, ("version",))

    run_virtual(story())


def test_the_next_leader_knows_the_histories() -> None:
    async def story() -> None:
        release(play := OutageStory(outage(25)), ALL, "web:1")
        async with play:
            leader = play.world.leader()
            assert leader is not None
            leader.context.images.note_drill(CLUSTERS["north"], [WEB], "only the leader saw this")
            await leader.persistence.keep_inventories()
            known = leader.context.note_images()
            await play.world.kill(next(one for one in play.world.processes if one.controller is leader))
            await play.until(play.world.leader, by=60)
            successor = play.world.leader()
            assert successor is not None
            await successor.persistence.keep_inventories()
            assert len(known) == len(ALL)
            assert successor.context.note_images() == known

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
