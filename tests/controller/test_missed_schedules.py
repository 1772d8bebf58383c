"""Only the leader runs the calendar, and scheduled jobs that were missed are reported as missed."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import timedelta

import pytest

from failover.controller.schedule.calendar import Calendar
from failover.lab.virtual import run_virtual
from failover.model.errors import StoreUnavailable
from failover.model.journal import JobFinished
from failover.model.schedule import JobKind, Schedule
from tests.controller.test_calendar import all_good, calendar_of, schedule
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet
from tests.support.fake_fleet import FakeFleet

OFTEN = schedule(JobKind.REPORT, cron="*/4 * * * *")
FAR = timedelta(minutes=4)


RUNNING: dict[Calendar, asyncio.Task[None]] = {}


async def at_work(
    fleet: FakeFleet, *schedules: Schedule, validate: Callable[[], Awaitable[str]] = all_good
) -> Calendar:
    """The running calendar of the controller that lives now, with these schedules."""
    calendar = calendar_of(fleet.controller, *schedules, validate=validate)
    RUNNING[calendar] = asyncio.ensure_future(calendar.run())
    await fleet.clock.sleep(1)
    return calendar


def stop(calendar: Calendar) -> None:
    RUNNING.pop(calendar).cancel()


async def change(fleet: FakeFleet, *schedules: Schedule) -> None:
    assert fleet.controller is not None
    fleet.controller.context.use_policy(replace(fleet.policy, schedules=schedules))
    await fleet.clock.sleep(1)


async def reborn(fleet: FakeFleet, after: timedelta) -> None:
    """The controller dies; that much later another one acts."""
    await fleet.crash()
    await fleet.clock.sleep(after.total_seconds())
    controller = fleet.boot()
    await fleet.until(lambda: controller.acting, seconds=60)


def results(fleet: FakeFleet) -> list[tuple[str, str]]:
    found = [entry.entry for entry in fleet.disk.journal]
    return [(item.schedule, item.result) for item in found if isinstance(item, JobFinished)]


def test_jobs_missed_without_a_leader_are_unknown_and_reported_once() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        first = await at_work(fleet, OFTEN)
        assert (await first.run_now(OFTEN)).result == "done"
        stop(first)
        await reborn(fleet, after=FAR * 2)
        second = await at_work(fleet, OFTEN)
        (row,) = second.rows()
        assert row["result"] == "unknown (missed)"
        assert re.search(r"due at 2026-01-01 12:04 UTC, .*no controller", row["sentence"])
        assert row["at"] > "2026-01-01T12:08", "noted when somebody was there again"
        assert results(fleet) == [("nightly", "done"), ("nightly", "missed")]
        assert any("schedule nightly: missed: was due at" in line for line in fleet.log.lines)
        stop(second)
        await reborn(fleet, after=timedelta(seconds=10))
        third = await at_work(fleet, OFTEN)
        assert third.rows()[0]["result"] == "unknown (missed)"
        assert results(fleet) == [("nightly", "done"), ("nightly", "missed")], "it is told once"
        stop(third)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    "changed",
    [
        pytest.param(replace(OFTEN, name="new"), id="it is new"),
        pytest.param(replace(OFTEN, cron="1-59/2 * * * *"), id="it had other times"),
        pytest.param(replace(OFTEN, suspended=True), id="it is suspended"),
    ],
)
def test_a_schedule_that_changed_while_no_controller_ran_was_not_missed(changed: Schedule) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        unchanged = replace(OFTEN, name="unchanged")
        stop(await at_work(fleet, OFTEN, unchanged))
        await reborn(fleet, after=FAR)
        stop(await at_work(fleet, changed, unchanged))
        assert results(fleet) == [("unchanged", "missed")]
        await fleet.stop()

    run_virtual(story())


def test_a_standby_does_nothing_and_learns_from_the_journal_when_it_takes_over() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        leader = fleet.controller
        assert leader is not None
        acting = await at_work(fleet, OFTEN)
        fleet.controller = None
        standby = fleet.boot()
        waiting = calendar_of(standby, OFTEN)
        told = len(fleet.log.lines)
        turning = asyncio.ensure_future(waiting.run())
        await fleet.clock.sleep(60)
        assert waiting.rows()[0]["next"] is None, "nothing is scheduled here"
        assert not [line for line in fleet.log.lines[told:] if "schedule" in line]
        await fleet.clock.sleep(120)
        assert (await acting.run_now(OFTEN)).result == "done"  # the leader's run of 12:04
        leader.context.leadership.lease = None
        fleet.disk.gone.add(leader.ports.identity.holder)
        await fleet.until(lambda: standby.acting and waiting.rows()[0]["next"], seconds=60)
        assert waiting.rows()[0]["result"] == "done", "what the old leader did is known"
        assert results(fleet) == [("nightly", "done")]
        standby.context.leadership.lose("somebody else acts")
        await fleet.clock.sleep(1)
        turning.cancel()
        await asyncio.gather(turning, return_exceptions=True)
        stop(acting)
        await fleet.stop()

    run_virtual(story())


def test_an_invalid_schedule_is_reported_and_stops_no_other() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        wrong = [
            replace(OFTEN, name="steps", cron="*/90 * * * *"),
            replace(OFTEN, name="zone", timezone="Europe/Berln"),
            replace(OFTEN, name="never", cron="0 0 31 2 *"),
        ]
        calendar = await at_work(fleet, *wrong, OFTEN)
        rows = {row["name"]: row for row in calendar.rows()}
        assert rows["steps"]["result"] == "unknown (not scheduled)"
        assert "step of 90" in rows["steps"]["sentence"]
        assert "no time zone 'Europe/Berln'" in rows["zone"]["sentence"]
        assert "would never run" in rows["never"]["sentence"]
        assert rows["nightly"]["next"] is not None
        assert sum(" schedule.refused " in line for line in fleet.log.lines) == 3
        await change(fleet, replace(wrong[0], cron="*/30 * * * *"), OFTEN)
        assert calendar.rows()[0]["next"] is not None
        stop(calendar)
        await fleet.stop()

    run_virtual(story())


def test_a_policy_change_forgets_no_run_that_waits_out_its_jitter() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        calendar = await at_work(fleet, replace(OFTEN, jitter_s=200.0))
        due = calendar.rows()[0]["next"]
        assert "2026-01-01T12:04:02" < due < "2026-01-01T12:07:21"
        await fleet.until(lambda: fleet.clock.now().wall.minute == 4, seconds=240)
        await change(fleet, replace(OFTEN, jitter_s=200.0, reason="for another reason"))
        assert (calendar.rows()[0]["next"], results(fleet)) == (due, [])
        await fleet.until(lambda: results(fleet), seconds=200)
        assert calendar.rows()[0]["at"] >= due
        await change(fleet, replace(OFTEN, cron="30 3 * * *"))
        assert calendar.rows()[0]["next"].startswith("2026-01-02T03:30:00")
        await change(fleet, replace(OFTEN, suspended=True))
        assert calendar.rows()[0]["next"] == "suspended"
        await fleet.clock.sleep(FAR.total_seconds())
        assert results(fleet) == [("nightly", "done")]
        stop(calendar)
        await fleet.stop()

    run_virtual(story())


async def broken() -> str:
    raise RuntimeError("the disk is on fire")


async def hangs() -> str:
    await asyncio.Event().wait()
    return ""


@pytest.mark.parametrize(
    ("validate", "result", "sentence"),
    [
        (
            broken,
            "failed",
            "the job of 2026-01-01 12:01 UTC failed unexpectedly: RuntimeError: the disk is on fire",
        ),
        (hangs, "missed", "was due at 2026-01-01 12:02 UTC, and the previous job had not ended"),
    ],
)
def test_a_job_that_breaks_or_hangs_is_journaled(
    validate: Callable[[], Awaitable[str]], result: str, sentence: str
) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        calendar = await at_work(fleet, schedule(JobKind.VALIDATE, cron="* * * * *"), validate=validate)
        await fleet.until(lambda: results(fleet), seconds=130)
        (row,) = calendar.rows()
        assert (row["result"], row["sentence"]) == (f"unknown ({result})", sentence)
        assert results(fleet) == [("nightly", result)]
        stop(calendar)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("cron", "result"), [("*/4 * * * *", "done"), ("10 * * * *", "missed")])
def test_times_that_a_jump_of_the_clock_passes_are_merged_into_the_last(cron: str, result: str) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        calendar = await at_work(fleet, replace(OFTEN, cron=cron))
        fleet.clock.wall_offset += timedelta(hours=2)
        await fleet.clock.sleep(5)
        assert results(fleet) == [("nightly", result)]
        late = "was due at 2026-01-01 13:10 UTC, and this controller was too late to start it"
        assert (calendar.rows()[0]["sentence"] == late) is (result == "missed")
        stop(calendar)
        await fleet.stop()

    run_virtual(story())


def test_survivability_is_computed_soon_after_the_start() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        calendar = await at_work(fleet, schedule(JobKind.SURVIVABILITY))
        await fleet.until(lambda: results(fleet) == [("nightly", "done")], seconds=65)
        assert calendar.rows()[0]["next"].startswith("2026-01-02T03:00:00")
        stop(calendar)
        await fleet.stop()

    run_virtual(story())


def test_a_journal_that_cannot_be_read_is_waited_for() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        assert fleet.controller is not None
        calendar = calendar_of(fleet.controller, OFTEN)
        store, read = fleet.controller.ports.store, fleet.controller.ports.store.get
        troubles = [StoreUnavailable("locked"), StoreUnavailable("locked")]

        async def trouble(key: str) -> object:
            if troubles and key == "calendar":
                raise troubles.pop()
            return await read(key)

        store.get = trouble  # type: ignore[method-assign]
        turning = asyncio.ensure_future(calendar.run())
        await fleet.until(lambda: calendar.rows()[0]["next"], seconds=30)
        assert (
            sum(
                "cannot start, because the journal cannot be read: locked" in line and "condition" not in line
                for line in fleet.log.lines
            )
            == 2
        )
        turning.cancel()
        await asyncio.gather(turning, return_exceptions=True)
        await fleet.stop()

    run_virtual(story())


def test_a_paused_fleet_s_job_is_refused_by_name() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        calendar = await at_work(fleet, OFTEN)
        assert fleet.controller is not None
        await fleet.controller.command({**PERSON, "verb": "pause"})
        finished = await calendar.run_now(OFTEN)
        assert finished.result == "refused"
        assert calendar.rows()[0]["result"] == "unknown (refused)"
        stop(calendar)
        await fleet.stop()

    run_virtual(story())


def test_jitter_ends_before_the_next_start_in_a_short_interval() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        calendar = await at_work(fleet, replace(OFTEN, cron="*/7 * * * *", jitter_s=400.0))
        now = fleet.clock.now().wall.replace(minute=55)
        starts = [calendar._next_due(calendar._jobs[OFTEN.name], None, now) for _ in range(50)]
        assert {one and one.minute for one in starts} == {56, 57, 58, 59}
        stop(calendar)
        await fleet.stop()

    run_virtual(story())
