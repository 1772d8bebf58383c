"""Six kinds of incident in virtual time. Each sends one page that fits a phone, and a later fault sends its own."""

import re
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.decisions.offered_commands import request_of_command
from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.notifier import Message
from failover.model.policy import Mode, OnShortage
from failover.model.timing import Timing
from failover.status.causes import IncidentCause, causes_of
from failover.status.conditions import conditions_of
from failover.status.headline import headline_of
from failover.status.times import seconds_of
from tests.controller.test_region_loss_in_virtual_time import PERSON
from tests.paging.stories import INCIDENT, PAGER, a_told_fleet
from tests.support import database_fleet
from tests.support.database_fleet import NORTH, SOUTH, DatabaseFleet, database_policy
from tests.support.fake_fleet import FakeFleet
from tests.support.outage_stories import OutageStory
from tests.support.policies import FAST, NAME, policy

WEST = "west-1"
EVACUATE_ALPHA = "failover evacuate provider/alpha --override regions-at-once"
TIMINGS = pytest.mark.parametrize("timing", [FAST, Timing()], ids=["fast", "default"])


def play(story: Callable[[FakeFleet], Awaitable[None]], timing: Timing = FAST, **shop: Any) -> None:
    async def played() -> None:
        application = replace(policy().applications[0], **{"on_shortage": OnShortage.PARTIAL, **shop})
        fleet = await a_told_fleet(timing=timing, applications=(application,))
        await story(fleet)
        await fleet.stop()

    run_virtual(played())


def pages(fleet: FakeFleet) -> list[Message]:
    return [received.message for received in fleet.receivers.received if received.notified]


def only_page(fleet: FakeFleet) -> Message:
    assert len(pages(fleet)) == 1, pages(fleet)
    page = pages(fleet)[0]
    sentences = [sentence for detail in page.details for sentence in re.split(r"(?<=\.) ", detail)]
    assert len(page.title) <= 100, page
    assert max(len(sentence.split()) for sentence in sentences) <= 30, page
    assert sum(len(sentence.split()) for sentence in sentences) <= 110, page
    assert "(rule `" not in str(page.details), page
    return page


def screen(fleet: FakeFleet) -> tuple[str, list[IncidentCause]]:
    status = fleet.controller.conditions.fresh_status()
    conditions = conditions_of(status, seconds_of(status["at"]))
    return headline_of(status, conditions)[1], causes_of(status, conditions)


async def carry_out(fleet: FakeFleet, command: str) -> None:
    request = request_of_command(command)
    answer = await fleet.controller.command({**PERSON, **request})
    run = request.get("run") or answer["run"]
    await fleet.until(lambda: fleet.controller.context.runs[run].state.final, seconds=400, step=1)


async def lose_alpha(fleet: FakeFleet) -> None:
    fleet.kill_cluster(NORTH)
    await fleet.clock.sleep(1)
    fleet.kill_cluster(SOUTH)
    await fleet.clock.sleep(150)


@TIMINGS
def test_a_lost_provider_is_one_cause_and_one_page_with_one_command(timing: Timing) -> None:
    async def story(fleet: FakeFleet) -> None:
        await lose_alpha(fleet)
        page, (cause,) = only_page(fleet), screen(fleet)[1]
        assert (page.title, page.commands) == ("Provider alpha (north, south) is DOWN", (EVACUATE_ALPHA,))
        assert (cause.command, cause.regions) == (EVACUATE_ALPHA, ("north", "south"))
        assert [one.code for one in cause.conditions].count("not-moved") == 1
        await carry_out(fleet, *page.commands)
        assert fleet.addresses("example-test", NAME) == ("198.51.100.31",)
        await fleet.crash()
        fleet.boot()
        await fleet.clock.sleep(150)
        assert pages(fleet) == [page]

    play(story, timing)


def test_a_region_of_a_lost_provider_pages_when_it_is_lost_again() -> None:
    async def story(fleet: FakeFleet) -> None:
        await lose_alpha(fleet)
        await carry_out(fleet, EVACUATE_ALPHA)
        region = ({"north", "south"} - {only_page(fleet).subject.removeprefix("region/")}).pop()
        fleet.revive_cluster(f"{region}-1")
        await fleet.clock.sleep(60)
        assert len(pages(fleet)) == 1
        fleet.kill_cluster(f"{region}-1")
        await fleet.until(
            lambda: f"incident/{region}" in fleet.receivers.pages(PAGER.name), seconds=60, step=1
        )

    play(story)


@pytest.mark.parametrize("earlier", ["north", "west"])
def test_a_provider_that_fails_just_after_a_failback_is_one_new_incident(earlier: str) -> None:
    async def story(fleet: FakeFleet) -> None:
        fleet.kill_cluster(f"{earlier}-1")
        await fleet.clock.sleep(60)
        fleet.revive_cluster(f"{earlier}-1")
        await fleet.until(
            lambda: all(row["serves"] for row in fleet.controller.status()["clusters"]), seconds=60, step=1
        )
        await carry_out(
            fleet, f"failover failback region/{earlier} --override not-stable --override not-healthy"
        )
        (before,) = fleet.controller.conditions.fresh_status()["incidents"]
        await fleet.clock.sleep(2)
        fleet.kill_cluster(NORTH)
        fleet.kill_cluster(SOUTH)
        await fleet.until(lambda: len(pages(fleet)) == 2, seconds=60, step=1)
        await carry_out(fleet, EVACUATE_ALPHA)
        old, new = fleet.controller.conditions.fresh_status()["incidents"]
        assert (bool(old["ended_at"]), old["runs"], old["clients"]) == (
            True,
            before["runs"],
            before["clients"],
        )
        assert {cause["key"] for cause in new["causes"]} >= {"region/north", "region/south"}
        assert [page.title for page in pages(fleet)[1:]] == ["Provider alpha (north, south) is DOWN"]

    play(story)


def test_the_last_region_pages_after_a_lost_provider() -> None:
    async def story(fleet: FakeFleet) -> None:
        await lose_alpha(fleet)
        await carry_out(fleet, EVACUATE_ALPHA)
        await fleet.clock.sleep(30)
        fleet.paths.answers["shop", WEST] = Answer.SERVER_ERROR
        await fleet.until(lambda: len(pages(fleet)) == 2, seconds=120, step=1)
        assert "shop fails in west-1" in pages(fleet)[1].title

    play(story)


def test_stalled_replication_and_then_a_lost_writer_page_once() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(SOUTH).cut = True
        await fleet.until(lambda: "copy-behind" in fleet.conditions(), seconds=200, step=1)
        fleet.kill(NORTH)
        await fleet.clock.sleep(150)
        (command,) = only_page(fleet).commands
        assert command.startswith("failover database promote orders --to south-1 --accept-loss")

    database_fleet.play(story, replace(database_policy(), notifiers=(PAGER,)))


def test_errors_in_one_cluster_page_once() -> None:
    async def story() -> None:
        async with OutageStory({"kind": "pods", "in": ["south"], "share": 0.3}, adaptive=False) as outage:
            await outage.holds(lambda: True, until=240)
            (page,) = (
                one.message
                for one in outage.world.receivers.received
                if one.notified and one.notifier == "pager"
            )
            assert page.commands[0].startswith("failover drain cluster/south-a1")

    run_virtual(story())


@TIMINGS
def test_a_broken_path_is_one_cause_one_incident_and_one_page(timing: Timing) -> None:
    async def story(fleet: FakeFleet) -> None:
        fleet.paths.dark |= {(vantage, NORTH) for vantage in ("control", "elsewhere", "v-west")}
        await fleet.clock.sleep(150)
        page, (cause,) = only_page(fleet), screen(fleet)[1]
        assert {"path-problem", "lone-dissenter"} <= {one.code for one in cause.conditions}
        assert len(fleet.controller.status()["incidents"]) == 1
        assert cause.command == "failover probe"
        assert "repair the other vantages' network path" in cause.doing
        assert page.title.startswith("Vantages disagree")
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: len(pages(fleet)) == 2, seconds=120, step=1)

    play(story, timing)


@TIMINGS
def test_a_loss_in_mode_approve_pages_once_with_the_approval(timing: Timing) -> None:
    async def story(fleet: FakeFleet) -> None:
        fleet.kill_cluster(NORTH)
        await fleet.clock.sleep(120)
        (command,) = only_page(fleet).commands
        assert command.startswith("failover approve ")
        assert screen(fleet)[0].endswith("Failover waits for your decision.")
        await fleet.crash()
        fleet.boot()
        await fleet.clock.sleep(120)
        await carry_out(fleet, command)
        await fleet.clock.sleep(60)
        assert fleet.receivers.pages(PAGER.name) == [INCIDENT]

    play(story, timing, mode=Mode.APPROVE)


def refuse_new_pods(fleet: FakeFleet, obstacle: str) -> None:
    for cluster in (fleet.clusters[SOUTH], fleet.clusters[WEST]):
        if obstacle == "quota":
            cluster.limits.append(6)
        elif obstacle == "selector":
            cluster.faults.no_node = True
        else:
            cluster.node_size = replace(cluster.node_size, pods=2)
            cluster.nodes = 3


@pytest.mark.parametrize(
    ("obstacle", "fact"),
    [
        ("quota", "6 replicas cannot start in south-1, west-1: exceeded quota"),
        ("selector", "6 replicas cannot start in south-1, west-1: Unschedulable"),
        ("full", "6 replicas cannot be placed: no cluster is known to have capacity"),
    ],
)
def test_missing_replacements_are_in_the_cause_the_page_and_the_record(obstacle: str, fact: str) -> None:
    async def story(fleet: FakeFleet) -> None:
        refuse_new_pods(fleet, obstacle)
        await fleet.clock.sleep(40)
        fleet.kill_cluster(NORTH)
        await fleet.clock.sleep(300)
        headline, (cause,) = screen(fleet)
        assert (cause.summary, cause.runbook) == (f"region north is DOWN; {fact}", "not-enough-room")
        assert "BLOCKED" not in headline
        assert fleet.controller.status()["incidents"][0]["causes"][0]["summary"] == cause.summary
        # A page that went out before the first pod failed could not know. The shortage then asks for a person.
        assert [fact in page.title for page in pages(fleet)] in ([True], [False, True]), pages(fleet)
        assert pages(fleet)[-1].commands == ("failover runbook not-enough-room",)
        paged = len(pages(fleet))
        fleet.paths.answers |= {("shop", cluster): Answer.SERVER_ERROR for cluster in (SOUTH, WEST)}
        await fleet.until(lambda: len(pages(fleet)) > paged, seconds=120, step=1)

    play(story)


def test_a_bad_release_pages_after_a_loss_that_a_person_has_failed_over() -> None:
    async def story(fleet: FakeFleet) -> None:
        fleet.kill_cluster(NORTH)
        await fleet.clock.sleep(30)
        await carry_out(fleet, *only_page(fleet).commands)
        await fleet.clock.sleep(90)
        fleet.paths.answers |= {("shop", cluster): Answer.SERVER_ERROR for cluster in (SOUTH, WEST)}
        await fleet.clock.sleep(150)
        assert fleet.receivers.pages(PAGER.name) == [INCIDENT, "clients-fail/shop"]

    play(story, mode=Mode.RECOMMEND)
