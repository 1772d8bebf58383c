"""The page about a `survives` objective that would be missed. It is a forecast, and belongs to no incident."""

from collections.abc import Awaitable, Callable
from dataclasses import replace

import pytest

from failover.controller.schedule.calendar import REPEAT_S
from failover.controller.schedule.jobs import check_survivability
from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.ids import DomainKind
from failover.model.schedule import JobKind
from failover.paging.forecast_pages import RECHECKED_WITHIN_S
from tests.controller.test_calendar import schedule
from tests.controller.test_drains_and_failbacks import start
from tests.controller.test_missed_schedules import at_work, stop
from tests.paging.stories import INCIDENT, PAGER, a_told_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import policy

FORECAST = "promise/broken"


def play(story: Callable[[FakeFleet, Callable[..., None]], Awaitable[None]], *, short: bool = True) -> None:
    """The story gets a function that sets the clusters' nodes. `short`: it begins with a shortage that has paged."""

    async def played() -> None:
        fleet = await a_told_fleet(
            applications=(replace(policy().applications[0], survives=DomainKind.REGION),)
        )
        nodes = fleet.clusters["north-1"].nodes

        def set_nodes(count: int = nodes) -> None:
            for world in fleet.clusters.values():
                world.nodes = count

        set_nodes(0 if short else nodes)
        calendar = await at_work(fleet, schedule(JobKind.SURVIVABILITY))
        await fleet.until(lambda: events(fleet) == ["firing"] * short, seconds=90, step=2)
        await story(fleet, set_nodes)
        stop(calendar)
        await fleet.stop()

    run_virtual(played())


def events(fleet: FakeFleet) -> list[str]:
    messages = (received.message for received in fleet.receivers.received)
    return [message.event.value for message in messages if message.key.endswith(FORECAST)]


def causes(fleet: FakeFleet) -> list[list[str]]:
    incidents = fleet.controller.conditions.fresh_status()["incidents"]
    return [[cause["key"] for cause in incident["causes"]] for incident in incidents]


def test_a_forecast_is_no_incident_and_no_cause_of_the_next_outage() -> None:
    async def story(fleet: FakeFleet, _: Callable[..., None]) -> None:
        assert causes(fleet) == []
        assert fleet.controller.conditions.pages.labels() == [("promise", "broken")]
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: INCIDENT in fleet.receivers.pages(PAGER.name), seconds=60, step=1)
        assert causes(fleet) == [["region/north"]]

    play(story)


async def fail_back_north(fleet: FakeFleet) -> None:
    """Returns when the incident has ended."""
    controller = fleet.controller
    fleet.revive_cluster("north-1")
    await fleet.until(
        lambda: all(row["serves"] for row in controller.status()["clusters"]), seconds=60, step=1
    )
    await start(fleet, "failback", overrides=["not-stable", "not-healthy"])
    await fleet.until(
        lambda: all(row["ended_at"] for row in controller.conditions.incidents.rows()), seconds=200, step=2
    )


def test_the_page_outlasts_an_outage_and_resolves_once() -> None:
    async def story(fleet: FakeFleet, set_nodes: Callable[..., None]) -> None:
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(100)
        set_nodes()
        await fleet.clock.sleep(60)
        await fail_back_north(fleet)
        assert events(fleet) == ["firing"]
        await fleet.until(lambda: len(events(fleet)) > 1, seconds=RECHECKED_WITHIN_S, step=5)
        assert events(fleet) == ["firing", "resolved"]
        assert not fleet.controller.context.survives[1].broken

    assert RECHECKED_WITHIN_S > REPEAT_S
    play(story)


@pytest.mark.parametrize("repaired", [True, False])
def test_only_a_forecast_from_after_the_incident_pages(repaired: bool) -> None:
    async def story(fleet: FakeFleet, set_nodes: Callable[..., None]) -> None:
        context, incidents = fleet.controller.context, fleet.controller.conditions.incidents
        set_nodes(0)
        fleet.paths.answers |= {("shop", cluster): Answer.SERVER_ERROR for cluster in fleet.clusters}
        await fleet.until(incidents.rows, seconds=40, step=1)
        fleet.paths.answers.clear()
        await fleet.until(lambda: incidents.rows()[0]["quiet_since"], seconds=60, step=1)
        await fleet.clock.sleep(45)
        await check_survivability(context)
        assert context.survives[1].broken
        if repaired:
            set_nodes()
        await fleet.until(lambda: incidents.rows()[0]["ended_at"], seconds=120, step=1)
        await fleet.clock.sleep(10)
        assert events(fleet) == []
        await check_survivability(context)
        await fleet.clock.sleep(10)
        assert events(fleet) == ([] if repaired else ["firing"])

    play(story, short=False)
