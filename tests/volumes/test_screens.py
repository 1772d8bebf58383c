"""What people see of workloads with `volumes: restored`: pages, `status`, metrics, plans, reports and the live page."""

import re
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from failover.cli import clock, render
from failover.cli.views.plan import show_plan
from failover.cli.views.report import write_report
from failover.cli.views.steps import write_steps
from failover.controller.decisions.offered_commands import request_of_command
from failover.dashboard.pages import offline_report, overview_page
from failover.dashboard.run_view import run_view
from failover.execution.runs.outcome import outcome_of
from failover.execution.runs.report import report
from failover.lab.fakes.volumes import Flaw
from failover.model.codec import to_plain
from failover.model.journal import Run, RunState
from failover.model.observation import Outcome
from failover.model.team_steps import JobStage, StepJobState
from failover.model.telemetry import FIGURES, TelemetryEvent
from failover.model.user import Role, User
from failover.status.conditions import conditions_of
from failover.status.suggested_commands import suggest_commands
from failover.status.times import seconds_of
from failover.telemetry.state_gauges import StateGauges
from tests.cli.test_status_screen import screen
from tests.paging.stories import INCIDENT, PAGER
from tests.support.database_fleet import CLUSTERS, NORTH, PERSON, SOUTH, WEST
from tests.team_steps.test_screens import entries_of, messages, open_pages, printed, status_of, status_text
from tests.volumes.stage import AFTER_LOSS, VolumeFleet, play, with_volumes

EVACUATE = "failover evacuate region/north --application shop --accept-loss --override single-writer"
RPO_S = 300


@pytest.fixture(autouse=True)
def _own_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    """Screens follow the virtual clock, and the next test gets the real one back."""
    monkeypatch.setattr(clock, "_ahead_s", 0.0)


def play_with_pager(story: Callable[[VolumeFleet], Awaitable[None]], **recovery: Any) -> None:
    play(story, replace(with_volumes(recovery=recovery), notifiers=(PAGER,)))


def first_offer(fleet: VolumeFleet) -> str:
    return re.search(r"^ +(failover .*)$", status_text(fleet), re.MULTILINE)[1]


async def type_first_offer(fleet: VolumeFleet) -> Run:
    answer = await fleet.controller.command(PERSON | request_of_command(first_offer(fleet)))
    await fleet.until_idle()
    return next(run for run in fleet.runs() if run.id == answer["run"])


async def warnings_within(fleet: VolumeFleet, seconds: int) -> list[bool]:
    """Whether `backup-late` warns, every 10 seconds."""
    seen = []
    for _ in range(seconds // 10):
        await fleet.clock.sleep(10)
        seen.append("backup-late" in fleet.conditions())
    return seen


async def report_text(fleet: VolumeFleet, run: Run) -> str:
    made = to_plain(report(run, await entries_of(fleet, run)))
    return printed(lambda: write_report(made))


def test_a_loss_the_return_and_the_failback_need_only_the_commands_that_status_offers() -> None:
    async def story(fleet: VolumeFleet) -> None:
        await fleet.lose(NORTH)
        newest = fleet.volumes.backups[-1]
        assert not any(await warnings_within(fleet, RPO_S + 100)), "the outage's page covers the backups"
        assert fleet.receivers.pages("pager") == [INCIDENT]
        assert open_pages(fleet) == {"incident/north"}, "it stays open while shop is unserved"
        page = next(messages(fleet, "incident"))
        assert page.commands == (EVACUATE,) == (first_offer(fleet),)
        for text in (" ".join(page.details), status_text(fleet)):
            assert re.search(rf"after {newest.began_at:%H:%M:%S} UTC \(\d+ (s|min) ago\) would be lost", text)
            assert "confirms that the old writer in north-1 has stopped" in text
        assert not status_of(fleet).get("refused_commands")

        run = await type_first_offer(fleet)
        assert fleet.published() == [SOUTH]
        assert re.search(
            rf"with backup {newest.id} of .* are lost \(at most \d+ min\)", await report_text(fleet, run)
        )

        await fleet.revive(NORTH)
        assert not any(await warnings_within(fleet, RPO_S + 60))
        assert NORTH in fleet.running()
        assert fleet.conditions() == {}
        assert "in north-1 have old data, and get no clients" in status_text(fleet)
        assert re.search(r"north-1 +old data", status_text(fleet))
        command = first_offer(fleet)
        assert command == "failover failback region/north --discard"
        responder = User(name="ada", role=Role.RESPONDER, token_sha256=())
        (offer,) = suggest_commands(status_of(fleet), [command], clock.now(), responder)
        assert offer.unless == "for the role admin"
        assert (await type_first_offer(fleet)).state is RunState.DONE
        assert fleet.published() == fleet.running() == [NORTH]
        assert status_text(fleet).startswith("OK: all 3 clusters")

    play_with_pager(story)


def test_automations_refusal_does_not_call_the_failover_blocked_before_the_loss_is_confirmed() -> None:
    async def story(fleet: VolumeFleet) -> None:
        await fleet.lose(NORTH)
        status = status_of(fleet)
        assert [refusal["application"] for refusal in status["refusals"]] == ["shop"]
        status["clusters"][0]["confirmed"] = False
        codes = {condition.code for condition in conditions_of(status, clock.now())}
        assert codes & {"refused", "not-moved", "restore-waits"} == {"restore-waits"}

    play_with_pager(story)


def test_the_offer_names_the_oldest_point_that_a_standby_might_restore() -> None:
    async def story(fleet: VolumeFleet) -> None:
        older = fleet.volumes.backups[-1]
        fleet.schedules_run = False
        await fleet.clock.sleep(20)
        fleet.volumes.back_up(NORTH)
        await fleet.clock.sleep(10)
        fleet.volumes.report(SOUTH)
        await fleet.lose(NORTH)
        shown = status_text(fleet)
        assert f"after {older.began_at:%H:%M:%S} UTC" in shown
        assert f"south-1 or west-1 would restore backup {older.id} or a later one" in shown

    play_with_pager(story)


def test_the_override_hint_of_a_failback_onto_old_data_has_discard() -> None:
    async def story(fleet: VolumeFleet) -> None:
        await fleet.lose(NORTH)
        await fleet.finish("evacuation", **AFTER_LOSS)
        await fleet.revive(NORTH)
        command = (await fleet.ask("plan", "failback", "region/north"))["override_command"]
        assert command == "failover failback region/north --discard --override not-stable"
        await fleet.controller.command(PERSON | request_of_command(command))
        await fleet.until_idle()
        assert fleet.published() == fleet.running() == [NORTH]

    policy = with_volumes()
    play(
        story,
        replace(policy, fleet=replace(policy.fleet, timing=replace(policy.fleet.timing, stable_s=600.0))),
    )


def test_the_notice_of_a_restart_ends_with_the_successful_retry() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.flaws[SOUTH] = Flaw.RESTORES_NOTHING
        await fleet.finish("drain")
        assert "run.widened" in fleet.conditions()
        del fleet.volumes.flaws[SOUTH]
        assert (await fleet.finish("drain")).state is RunState.DONE
        assert "run.widened" not in fleet.conditions()

    play(story)


def test_a_source_that_can_still_back_up_is_offered_a_move_without_a_loss() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.paths.data[NORTH] = Outcome.REFUSED
        await fleet.clock.sleep(60)
        assert first_offer(fleet) == EVACUATE.replace(" --accept-loss", "")
        assert "loses nothing" in status_text(fleet)
        await type_first_offer(fleet)
        assert fleet.published() == [SOUTH]
        assert fleet.lacking_in(SOUTH) == []

    play_with_pager(story)


def test_discard_is_offered_only_if_the_only_target_has_old_data() -> None:
    async def story(fleet: VolumeFleet) -> None:
        await fleet.lose(NORTH)
        await fleet.finish("evacuation", **AFTER_LOSS)
        await fleet.revive(NORTH)
        await fleet.clock.sleep(120)
        await fleet.lose(SOUTH)
        assert "--discard" not in status_text(fleet)
        await fleet.say("cordon", target=f"cluster/{WEST}")
        assert "--accept-loss --discard" in first_offer(fleet)
        await type_first_offer(fleet)
        assert fleet.published() == [NORTH]

    play_with_pager(story)


def test_without_a_backup_no_move_is_offered() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.flaws |= dict.fromkeys(CLUSTERS, Flaw.WRONG_REPOSITORY)
        await fleet.clock.sleep(40)
        await fleet.lose(NORTH)
        assert "Failover is BLOCKED" in status_text(fleet)
        assert fleet.receivers.pages("pager") == [INCIDENT]
        page = next(messages(fleet, "incident"))
        assert page.commands == ("failover runbook volumes",)
        for text in (" ".join(page.details), status_text(fleet)):
            assert re.search(r"No usable backup .* the repository does not exist", text)
            assert "failover evacuate" not in text

    play_with_pager(story)


@pytest.mark.parametrize("is_lost", [True, False])
def test_a_failed_restore_gives_its_cause_and_the_command_to_repeat(is_lost: bool) -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.flaws[SOUTH] = Flaw.RESTORES_NOTHING
        if is_lost:
            await fleet.lose(NORTH)
        run = await (type_first_offer(fleet) if is_lost else fleet.finish("drain"))
        command = EVACUATE if is_lost else "failover drain region/north --application shop"
        outcome = outcome_of(run.plan, run)
        assert request_of_command(outcome.next_command) == request_of_command(command)
        assert first_offer(fleet) == command
        steps = printed(lambda: write_steps(status_of(fleet)["steps"], with_commands=True))
        assert "kubectl --context south-1 logs job/restore-web-" in steps
        for text in (status_text(fleet), steps, outcome.summary, await report_text(fleet, run)):
            assert "is empty" in text
            assert "failover step" not in text
            assert "cannot be placed" not in text
        assert "its current data is still in north-1" in await report_text(fleet, run)
        fleet.volumes.flaws.clear()
        await type_first_offer(fleet)
        assert fleet.published() == [SOUTH]
        assert "is empty" not in status_text(fleet)

    play_with_pager(story)


def test_a_drains_plan_and_report_state_the_downtime() -> None:
    async def story(fleet: VolumeFleet) -> None:
        answer = await fleet.ask("plan", "drain", "region/north", applications=["shop"])
        plan = printed(lambda: show_plan(answer, render.Format.TABLE))
        assert "loses no write, but is down" in plan
        assert "1. backup-web in north-1 backs up the volumes of deployment/shop/web" in plan
        assert "2. restore-web in south-1 replaces the volumes" in plan
        run = await fleet.finish("drain")
        expected = rf"with backup {fleet.volumes.backups[2].id} of .*; no write was lost; downtime \d+ s"
        assert re.search(expected, await report_text(fleet, run))
        assert re.search(expected, offline_report(run_view(run, await entries_of(fleet, run))))

    play(story)


def test_the_table_the_live_page_and_the_metrics_show_each_recovery_point() -> None:
    async def story(fleet: VolumeFleet) -> None:
        newest, markup = fleet.volumes.backups[-1], "<b>no\x1b[2J key</b>"
        fleet.schedules_run = False
        failed = StepJobState(stage=JobStage.FAILED, cause="exit code 1", message=markup)
        fleet.clusters[WEST].step_jobs.reports[fleet.workload.recovery.report] = failed
        await fleet.clock.sleep(20)
        status = status_of(fleet)
        (row,) = status["restored_volumes"]
        assert [(place["role"], place["backup"]) for place in row["clusters"]] == [
            ("writer", None),
            ("standby", newest.id),
            ("standby", None),
        ]
        point = rf"{newest.began_at:%H:%M:%S} UTC \(\d+ s ago\)"
        for text in (status_text(fleet), status_text(fleet, wide=True)):
            assert re.search(rf"deployment/shop/web +south-1 +standby +{point} +5m", text)
            assert re.search(r"west-1 +standby +no backup +5m +the newest Job .* <b>no", text)
            assert "\x1b" not in text
        page = overview_page(status, None, seconds_of(status["at"])).html
        assert re.search(point, page)
        assert "&lt;b&gt;no" in page
        assert "<b>no" not in page

        registry = CollectorRegistry()
        figures = fleet.controller.conditions.figures
        StateGauges(registry).emit(
            TelemetryEvent(name=FIGURES, at=newest.began_at, sentence="", fields=figures)
        )
        labels = {"application": "shop", "workload": "deployment/shop/web"}
        assert registry.get_sample_value("failover_volume_rpo_seconds", labels) == RPO_S
        points = [
            registry.get_sample_value(
                "failover_volume_safe_until_timestamp_seconds", labels | {"cluster": name}
            )
            for name in CLUSTERS
        ]
        assert points == [None, int(newest.began_at.timestamp()), None]

        for rows in range(16, 25):
            assert len(screen(status, columns=80, rows=rows)) < rows
        del status["restored_volumes"]  # as from an older controller
        assert "SAFE UNTIL" not in "\n".join(screen(status, wide=True))
        assert "Volumes" not in overview_page(status, None, seconds_of(status["at"])).html

    play(story)


@pytest.mark.parametrize(
    ("trouble", "why"),
    [
        ("stopped", "older than the rpo of 5m"),
        ("failing", "the repository does not exist"),
        ("missing", "CronJob shop/report does not exist"),
        ("empty", "lists no backup"),
    ],
)
def test_late_backups_warn_once_until_they_arrive_again(trouble: str, why: str) -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.schedules_run = False
        if trouble == "missing":
            fleet.clusters[SOUTH].step_jobs.reports.clear()
        elif trouble != "stopped":
            fleet.volumes.flaws |= {SOUTH: Flaw.WRONG_REPOSITORY} if trouble == "failing" else {}
            fleet.volumes.backups.clear()
            fleet.volumes.report(SOUTH)
        seen = await warnings_within(fleet, RPO_S + 60 if trouble == "stopped" else 100)
        assert seen == sorted(seen)
        assert (seen[0], seen[-1]) == (False, True)
        late = fleet.conditions()["backup-late"]
        assert why in late.sentence
        assert (late.runbook, fleet.pages()) == ("volumes", set())
        await fleet.restart_controller()
        assert all(await warnings_within(fleet, 30)), "a new leader goes on with the warning"
        fleet.schedules_run = True
        fleet.volumes.flaws.clear()
        seen = await warnings_within(fleet, 150)
        assert seen == sorted(seen, reverse=True)
        assert not seen[-1]

    play(story)


def test_backups_that_are_late_in_each_round_do_not_flap() -> None:
    async def story(fleet: VolumeFleet) -> None:
        seen = await warnings_within(fleet, 400)
        assert seen == sorted(seen)
        assert seen[-1]

    play_with_pager(story, rpo="1m")


def test_an_unreadable_standby_and_a_new_report_do_not_warn() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.schedules_run = False
        fleet.volumes.back_up(NORTH)
        fleet.clusters[WEST].faults.down = True
        fleet.clusters[SOUTH].step_jobs.reports[fleet.workload.recovery.report] = StepJobState(
            stage=JobStage.RUNNING
        )
        assert not any(await warnings_within(fleet, RPO_S - 10))
        assert "The backups of deployment/shop/web are awaited" in status_text(fleet, wide=True)
        assert re.search(r"west-1 +standby +unknown", status_text(fleet))
        await fleet.clock.sleep(90)
        assert "west-1" not in fleet.conditions()["backup-late"].sentence

    play(story)


def test_the_first_rpo_after_a_move_does_not_warn() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.schedules_run = False
        await fleet.finish("drain")
        assert not any(await warnings_within(fleet, RPO_S - 40))
        assert (await warnings_within(fleet, 100))[-1]

    play(story)
