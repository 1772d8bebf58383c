"""An incident has one start, one clock and one end. The shipped controller runs in virtual time."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from failover.controller.status.incident_log import INCIDENTS_KEY
from failover.model.checks import Answer
from failover.model.observation import Outcome
from failover.model.policy import Policy
from failover.model.records import RecordSet, RecordType
from failover.status.times import seconds_of
from tests.controller.test_checks import SHOP, paged_policy
from tests.support.database_fleet import NORTH, SOUTH, WEST, DatabaseFleet, play
from tests.support.policies import NAME


def status(fleet: DatabaseFleet) -> Any:
    return fleet.controller.conditions.fresh_status()


def incident(fleet: DatabaseFleet) -> Any:
    """The only incident so far, or {}."""
    (only,) = status(fleet)["incidents"] or [{}]
    return only


def age_s(fleet: DatabaseFleet) -> float:
    return seconds_of(status(fleet)["at"]) - seconds_of(incident(fleet)["began_at"])


def is_paging(fleet: DatabaseFleet) -> bool:
    return any(one.severity == "page" for one in fleet.controller.conditions.conditions.values())


async def fail_in_north(fleet: DatabaseFleet) -> Any:
    await fleet.clock.sleep(10)
    fleet.paths.answers[SHOP, NORTH] = Answer.SERVER_ERROR
    await fleet.until(lambda: incident(fleet), seconds=30, step=1)
    return incident(fleet)


def slow_to_confirm() -> Policy:
    policy = paged_policy()
    return replace(policy, fleet=replace(policy.fleet, timing=replace(policy.fleet.timing, confirm_s=120.0)))


def test_the_clock_goes_on_when_the_failure_changes_its_cluster_and_its_cause() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        first = await fail_in_north(fleet)
        fleet.paths.answers.clear()
        fleet.paths.data[SOUTH] = Outcome.REFUSED
        await fleet.until(lambda: age_s(fleet) > 40, seconds=41, step=2)
        assert not is_paging(fleet)
        fleet.paths.data.clear()
        fleet.paths.data[WEST] = Outcome.REFUSED
        await fleet.until(lambda: incident(fleet)["lasting"], seconds=23, step=1)
        assert is_paging(fleet)
        assert incident(fleet)["began_at"] == first["began_at"] == status(fleet)["outage_series_since"]
        assert incident(fleet)["regions"] == ["north", "south", "west"]

    play(story, slow_to_confirm())


def test_leaders_that_die_before_they_see_the_failure_pass_its_clock_on() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        first = await fail_in_north(fleet)
        for _ in range(3):
            await fleet.clock.sleep(1)
            await fleet.crash()
            await fleet.clock.sleep(45)
            fleet.boot()
            await fleet.until(lambda: fleet.controller.acting, seconds=30)
        await fleet.until(lambda: incident(fleet)["hurts"], seconds=40, step=1)
        last = incident(fleet)
        assert (last["id"], last["began_at"], last["lasting"]) == (first["id"], first["began_at"], True)
        assert is_paging(fleet)

    play(story, paged_policy())


def test_a_failure_that_has_ended_without_a_leader_is_not_dated_to_the_takeover() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fail_in_north(fleet)
        await fleet.clock.sleep(2)
        died = seconds_of(status(fleet)["at"])
        await fleet.crash()
        fleet.paths.answers.clear()
        await fleet.clock.sleep(90)
        await fleet.start()
        await fleet.until(lambda: incident(fleet)["ended_at"], seconds=90, step=3)
        assert seconds_of(incident(fleet)["failed_until"]) == pytest.approx(died, abs=5)
        assert not fleet.log.pages

    play(story, paged_policy())


@pytest.mark.parametrize("jump_s", [3600, -3600])
def test_a_jump_of_the_wall_clock_changes_no_duration(jump_s: int) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        first, before_s = await fail_in_north(fleet), age_s(fleet)
        fleet.clock.wall_offset += timedelta(seconds=jump_s)
        await fleet.clock.sleep(5)
        assert age_s(fleet) == pytest.approx(before_s + 5, abs=0.1)
        assert (incident(fleet)["id"], incident(fleet)["lasting"]) == (first["id"], False)
        assert seconds_of(incident(fleet)["began_at"]) - seconds_of(first["began_at"]) == pytest.approx(
            jump_s
        )

    play(story, paged_policy())


def test_a_relapse_continues_the_incident_and_doubles_the_wait_for_its_end() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fail_in_north(fleet)
        fleet.paths.answers.clear()
        await fleet.until(lambda: incident(fleet)["quiet_since"], seconds=40, step=2)
        await fleet.clock.sleep(25)
        fleet.paths.answers[SHOP, NORTH] = Answer.SERVER_ERROR
        await fleet.until(lambda: incident(fleet)["hurts"], seconds=30, step=2)
        fleet.paths.answers.clear()
        await fleet.until(lambda: incident(fleet)["ended_at"], seconds=170, step=4)
        ended = incident(fleet)
        assert seconds_of(ended["ended_at"]) - seconds_of(ended["failed_until"]) >= 120
        assert ended["clients"] == [
            {"application": SHOP, "since": ended["began_at"], "until": ended["failed_until"]}
        ]

    play(story, paged_policy())


def test_clients_fail_until_the_old_ttl_has_passed() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        zone, (north,) = fleet.policy.zones[0].name, fleet.policy.fleet.cluster(NORTH).ipv4
        values = fleet.addresses(zone, NAME)
        fleet.zones[zone].set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=90, values=values))
        await fleet.clock.sleep(30)
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: north not in fleet.addresses(zone, NAME), seconds=60, step=1)
        await fleet.clock.sleep(20)
        await fleet.crash()
        fleet.boot()
        await fleet.clock.sleep(65)
        assert status(fleet)["applications"][0]["service"] == "failing"
        assert (incident(fleet)["moved"], incident(fleet)["lasting"]) == (True, False)
        await fleet.until(
            lambda: status(fleet)["applications"][0]["service"] == "serving", seconds=10, step=1
        )
        assert (incident(fleet)["quiet_since"], bool(incident(fleet)["runs"])) == (None, True)
        assert "ago" not in incident(fleet)["causes"][0]["summary"]

    play(story, paged_policy())


def test_a_damaged_document_keeps_no_controller_from_leading() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.crash()
        fleet.disk.documents[INCIDENTS_KEY] = (1, '{"incidents": 3}')
        await fleet.start()
        first = await fail_in_north(fleet)
        await fleet.until(lambda: first["id"] in fleet.disk.documents[INCIDENTS_KEY][1], seconds=2)
        assert any("incidents are unreadable" in line for line in fleet.log.lines)

    play(story, paged_policy())


@pytest.mark.parametrize("share", [0.1, 0.5])
def test_steady_errors_are_one_incident_that_does_not_end(share: float) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(10)
        fleet.paths.application_errors[SHOP, NORTH] = share
        await fleet.until(lambda: incident(fleet), seconds=200, step=5)
        await fleet.until(lambda: is_paging(fleet), seconds=60, step=1)
        await fleet.clock.sleep(200)
        await fleet.crash()
        await fleet.start()
        await fleet.clock.sleep(320)
        assert incident(fleet)["ended_at"] is None

    play(story, paged_policy())
