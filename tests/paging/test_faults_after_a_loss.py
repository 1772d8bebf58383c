"""Applications fail for their own reasons soon after a region's loss, while its incident is still open."""

from dataclasses import replace

from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.journal import RunState
from failover.model.policy import Mode
from tests.controller.test_drains_and_failbacks import start
from tests.paging.stories import INCIDENT, PAGER, many_applications
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import FAST


def break_everywhere(fleet: FakeFleet, application: str) -> None:
    fleet.paths.answers |= {(application, cluster): Answer.SERVER_ERROR for cluster in fleet.clusters}


def open_pages(fleet: FakeFleet) -> set[str]:
    latest = {one.message.key.split("/", 2)[2]: one.message.event for one in fleet.receivers.received}
    return {key for key, event in latest.items() if event == "firing"}


async def a_fleet_that_has_lost_north() -> FakeFleet:
    fleet = await many_applications(2, Mode.AUTO, replace(FAST, stable_s=300.0))
    fleet.kill_cluster("north-1")
    await fleet.until(lambda: fleet.receivers.pages(PAGER.name) == [INCIDENT], seconds=60, step=1)
    await fleet.clock.sleep(60)
    return fleet


def test_the_page_of_a_repaired_application_resolves_while_another_still_fails() -> None:
    async def story() -> None:
        fleet = await a_fleet_that_has_lost_north()
        for application in ("app-0", "app-1"):
            break_everywhere(fleet, application)
            await fleet.until(
                lambda name=application: f"clients-fail/{name}" in open_pages(fleet), seconds=180, step=2
            )
        for cluster in fleet.clusters:
            del fleet.paths.answers["app-0", cluster]
        await fleet.until(lambda: "clients-fail/app-0" not in open_pages(fleet), seconds=600, step=5)
        assert "clients-fail/app-1" in open_pages(fleet)
        await fleet.stop()

    run_virtual(story())


def test_a_fault_just_after_the_failback_is_a_new_incident() -> None:
    async def story() -> None:
        fleet = await a_fleet_that_has_lost_north()
        controller = fleet.controller
        assert controller is not None
        fleet.revive_cluster("north-1")
        await fleet.until(
            lambda: all(row["serves"] for row in controller.status()["clusters"]), seconds=60, step=1
        )
        run = await start(fleet, "failback", overrides=["not-stable", "not-healthy"])
        await fleet.until(lambda: controller.context.runs[run].state is RunState.DONE, seconds=200)
        break_everywhere(fleet, "app-0")
        broken_at = fleet.clock.now().wall
        await fleet.until(lambda: "clients-fail/app-0" in open_pages(fleet), seconds=180, step=2)
        assert fleet.receivers.received[-1].message.since >= broken_at.replace(microsecond=0)
        await fleet.stop()

    run_virtual(story())
