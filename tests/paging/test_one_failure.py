"""One failure has one start and one page, whatever shows it and whoever leads."""

from dataclasses import replace
from typing import Any

import pytest

from failover.model.checks import Answer
from failover.model.observation import Outcome
from failover.status.service_texts import failure_text
from failover.status.times import seconds_of
from tests.controller.test_checks import SHOP, answer_everywhere, paged_policy, pages
from tests.controller.test_traffic import fail_in, measured_policy
from tests.support.database_fleet import NORTH, DatabaseFleet, play

ONE_PAGE = [("clients-fail/shop", "firing")]


def failure(fleet: DatabaseFleet) -> Any:
    return fleet.controller.status()["applications"][0]["clusters"][0].get("failure", {})


@pytest.mark.parametrize("after_s", [15, 75])
@pytest.mark.parametrize("interruption", ["verdict", "restart"])
def test_the_start_and_the_page_outlive_an_interruption(interruption: str, after_s: int) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(10)
        fleet.paths.answers[SHOP, NORTH] = Answer.SERVER_ERROR
        await fleet.until(lambda: failure(fleet), seconds=30, step=1)
        since = seconds_of(failure(fleet)["since"])
        await fleet.clock.sleep(after_s)
        if interruption == "verdict":
            fleet.paths.data[NORTH] = Outcome.REFUSED
            await fleet.until(lambda: failure(fleet)["evidence"] == "quorum", seconds=30, step=1)
            await fleet.clock.sleep(22)
            assert failure(fleet)["cause"] == "cluster-down"
            fleet.paths.data.clear()
        else:
            await fleet.crash()
            await fleet.start()
        await fleet.until(lambda: pages(fleet), seconds=35, step=1)
        await fleet.clock.sleep(80)
        assert (pages(fleet), failure(fleet)["cause"]) == (ONE_PAGE, "server-error")
        assert seconds_of(failure(fleet)["since"]) == pytest.approx(since, abs=0.01)

    policy = paged_policy()
    play(
        story,
        replace(policy, fleet=replace(policy.fleet, timing=replace(policy.fleet.timing, confirm_s=60.0))),
    )


def test_a_page_whose_cause_is_long_over_gives_way_to_the_failure_that_remains() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.data[NORTH] = Outcome.REFUSED
        await fleet.until(lambda: pages(fleet), seconds=90, step=1)
        ((first, _),) = pages(fleet)
        fleet.paths.answers[SHOP, NORTH] = Answer.SERVER_ERROR
        fleet.paths.data.clear()
        await fleet.clock.sleep(110)
        assert pages(fleet) == [(first, "firing")]
        await fleet.until(lambda: (first, "resolved") in pages(fleet), seconds=250, step=1)
        assert pages(fleet) == [(first, "firing"), *ONE_PAGE, (first, "resolved")]

    policy = paged_policy()
    play(
        story,
        replace(policy, fleet=replace(policy.fleet, timing=replace(policy.fleet.timing, confirm_s=120.0))),
    )


def test_an_application_that_fails_everywhere_pages_once_with_the_cause() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(10)
        answer_everywhere(fleet, Answer.SERVER_ERROR)
        await fleet.clock.sleep(100)
        assert pages(fleet) == ONE_PAGE
        page = fleet.receivers.received[0].message
        assert page.title.startswith("shop fails in every cluster")
        assert (page.title.count("HTTP 50"), str(page.details).count("HTTP 50")) == (1, 1)

    play(story, paged_policy())


def test_late_figures_of_prometheus_name_the_region_within_two_minutes() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fail_in(fleet)
        await fleet.clock.sleep(45)
        fail_in(fleet, NORTH)
        await fleet.until(lambda: pages(fleet), seconds=75, step=1)
        assert "north-1 (region north)" in str(fleet.receivers.received[0].message)
        assert failure_text(failure(fleet)).startswith("cause: traffic; 30 % of requests fail; since 20")

    play(story, measured_policy())
