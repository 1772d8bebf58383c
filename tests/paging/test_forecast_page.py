"""The page about a `survives` objective that would be missed. It is a forecast, and belongs to no incident."""

from collections.abc import Awaitable, Callable
from dataclasses import replace

from failover.lab.virtual import run_virtual
from failover.model.ids import DomainKind
from failover.model.schedule import JobKind
from tests.controller.test_calendar import schedule
from tests.controller.test_missed_schedules import at_work, stop
from tests.paging.stories import INCIDENT, PAGER, a_told_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import policy

FORECAST = "promise/broken"


def play(story: Callable[[FakeFleet, Callable[[], None]], Awaitable[None]]) -> None:
    """The story begins with a shortage that has paged, and gets the function that ends it."""

    async def played() -> None:
        fleet = await a_told_fleet(
            applications=(replace(policy().applications[0], survives=DomainKind.REGION),)
        )
        nodes = fleet.clusters["north-1"].nodes

        def set_nodes(count: int = nodes) -> None:
            for world in fleet.clusters.values():
                world.nodes = count

        set_nodes(0)
        calendar = await at_work(fleet, schedule(JobKind.SURVIVABILITY))
        await fleet.until(lambda: events(fleet) == ["firing"], seconds=90, step=2)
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
    async def story(fleet: FakeFleet, _: Callable[[], None]) -> None:
        assert causes(fleet) == []
        assert fleet.controller.conditions.pages.labels() == [("promise", "broken")]
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: INCIDENT in fleet.receivers.pages(PAGER.name), seconds=60, step=1)
        assert causes(fleet) == [["region/north"]]

    play(story)
