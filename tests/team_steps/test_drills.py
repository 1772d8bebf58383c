"""An application's own steps in drills. The programs that ran, the store and the zone are the witnesses."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.drills import show_drill
from failover.dashboard.pages import drill_page
from failover.model.drills import Drill, DrillMethod, DrillOutcome
from failover.model.ids import ApplicationName
from failover.model.policy import DataProbe, Policy
from failover.model.team_steps import JobTemplate, StepDefinition
from tests.controller.test_drill_evidence import report
from tests.controller.test_drills import end, held_away, records, say
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH
from tests.support.drill_journals import MARKUP
from tests.support.policies import WEB
from tests.team_steps.stage import (
    CANNOT_START,
    FAILS,
    FENCE,
    FOLLOW,
    LEDGER_NAME,
    LOCK,
    PROMOTE,
    UNLOCK,
    StepFleet,
    play,
    step,
    with_steps,
)

REGION = Drill(name="monthly", domains=("region/north",), how=DrillMethod.REGION, hold_s=30.0)
LISTED = replace(
    REGION, how=DrillMethod.APPLICATION, applications=(ApplicationName("shop"), ApplicationName("ledger"))
)
STANDBY = Drill(name="nightly", domains=("region/south",), how=DrillMethod.STANDBY, hold_s=100.0)
REHEARSED = (
    step("warm", "after", rehearse=True),
    step("promote", "promote", rehearse=True, timeout="30s"),
    LOCK,
)


def drilled(drill: Drill, *steps: StepDefinition, **fields: Any) -> Policy:
    return replace(with_steps(*steps, data_probe=DataProbe(path="/healthz"), **fields), drills=(drill,))


async def run_drill(fleet: StepFleet) -> tuple[DrillOutcome, str]:
    assert (answer := await say(fleet, "drill-run"))["outcome"] is None, answer
    return await end(fleet)


def is_home(fleet: StepFleet) -> bool:
    clients = (fleet.published(), fleet.published(LEDGER_NAME))
    return (clients, fleet.wanted(), fleet.writable) == (([NORTH], list(CLUSTERS)), [6, 0, 0], {NORTH})


# -- drills that move clients ------------------------------------------------------------------------------------------


def test_a_drill_runs_the_steps_of_both_moves_and_reports_them(capsys: pytest.CaptureFixture[str]) -> None:
    async def story(fleet: StepFleet) -> None:
        await held_away(fleet)
        assert (fleet.published(), fleet.writable) == ([SOUTH], {SOUTH})
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert is_home(fleet)
        assert fleet.order() == [
            *("fence@north-1", "promote@south-1", "follow@north-1"),
            *("fence@south-1", "promote@north-1", "follow@south-1"),
        ]
        assert {job.environment["FAILOVER_REHEARSAL"] for job in fleet.ran} == {"false"}
        made = await report(fleet)
        assert [f"{row.name}@{row.cluster}" for row in made.steps] == fleet.order()
        assert [row.during for row in made.steps] == ["drain"] * 3 + ["failback"] * 3
        assert all(row.result == "succeeded" and 2 <= (row.seconds or 0) < 10 for row in made.steps)
        capsys.readouterr()
        show_drill(made, render.Format.TABLE)
        assert capsys.readouterr().out.count("succeeded") >= 6

    play(story, drilled(LISTED, FENCE, PROMOTE, FOLLOW))


def test_an_application_with_a_promotion_stays_unless_it_is_listed() -> None:
    async def story(fleet: StepFleet) -> None:
        await held_away(fleet)
        assert fleet.published() == [NORTH]
        assert NORTH not in fleet.published(LEDGER_NAME)
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert not fleet.jobs()
        (untested,) = records(fleet)[-1].not_tested
        assert (untested.application, "promote" in untested.reason) == ("shop", True)

    play(story, drilled(REGION, FENCE, PROMOTE, FOLLOW))


@pytest.mark.parametrize("cluster", [SOUTH, NORTH], ids=["drain", "failback"])
def test_a_missing_template_refuses_the_drill(cluster: str) -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.clusters[cluster].step_jobs.uninstall(JobTemplate(namespace="shop", name="lock"))
        answer = await say(fleet, "drill-run")
        assert answer["outcome"] == "refused"
        assert all(words in answer["sentence"] for words in ("shop/lock", cluster))
        assert not fleet.runs()

    play(story, drilled(REGION, LOCK))


@pytest.mark.parametrize("failing", [LOCK, FENCE], ids=["lock", "fence"])
def test_a_step_that_fails_before_the_promotion_fails_the_drill_which_cleans_up_and_returns(
    failing: StepDefinition,
) -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results[failing.name] = FAILS
        outcome, sentence = await run_drill(fleet)
        assert outcome is DrillOutcome.FAILED
        assert all(words in sentence for words in (f"step {failing.name}", FAILS.cause))
        await fleet.until_idle()
        assert is_home(fleet)
        assert [job.name for job in fleet.ran] == [failing.name, "unlock"]
        assert not fleet.pages()

    play(story, drilled(LISTED, failing, PROMOTE, UNLOCK))


async def follow_the_page(fleet: StepFleet) -> None:
    """Retries each step that waits, and types the first command of the drill's page, until nothing pages."""
    for _ in range(4):
        if waiting := fleet.waiting():
            await fleet.decide("retry", waiting[0][1].name)
        elif page := fleet.conditions().get("drill-away"):
            _, kind, domain, *flags = page.commands[0].split()
            await fleet.begin(kind, domain, applications=flags[1:])
        await fleet.until(
            lambda: fleet.waiting() or all(run.state.final for run in fleet.runs()), seconds=120, step=1
        )
        await fleet.clock.sleep(12)
    assert not fleet.pages()


@pytest.mark.parametrize("name", ["promote", "follow"])
def test_a_drain_that_fails_halfway_returns_the_others_and_pages_with_commands_that_work(name: str) -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results[name] = FAILS
        outcome, sentence = await run_drill(fleet)
        assert (outcome, f"step {name}" in sentence) == (DrillOutcome.FAILED, True)
        await fleet.clock.sleep(5)
        assert (fleet.published(LEDGER_NAME), fleet.ran[-1].name) == (list(CLUSTERS), name)
        assert "drill-away" in fleet.pages()
        del fleet.results[name]
        await follow_the_page(fleet)
        assert is_home(fleet)

    play(story, drilled(LISTED, FENCE, PROMOTE, FOLLOW))


@pytest.mark.parametrize("name", ["promote", "follow"])
@pytest.mark.parametrize("is_aborted", [False, True])
def test_a_step_that_fails_in_the_failback_holds_only_its_application(name: str, *, is_aborted: bool) -> None:
    async def story(fleet: StepFleet) -> None:
        await held_away(fleet)
        await fleet.until(lambda: len(fleet.ran) == 3, seconds=30)
        fleet.results[name] = FAILS
        await fleet.until_waiting(name)
        await fleet.clock.sleep(40)
        ((run, _),) = fleet.waiting()
        assert (run.applications, fleet.published(LEDGER_NAME)) == (("shop",), list(CLUSTERS))
        del fleet.results[name]
        if is_aborted:
            await fleet.say("abort", run=run.id)
            await end(fleet)
        await follow_the_page(fleet)
        outcome, sentence = await end(fleet)
        assert (outcome, f"step {name}" in sentence) == (DrillOutcome.FAILED, True)
        assert is_home(fleet)

    play(story, drilled(LISTED, FENCE, PROMOTE, FOLLOW))


def test_a_stopped_drill_first_runs_the_step_that_its_failback_needs() -> None:
    async def story(fleet: StepFleet) -> None:
        await say(fleet, "drill-run")
        await fleet.until(fleet.jobs, seconds=120, step=0.2)
        await say(fleet, "drill-stop", reason="enough")
        assert (await end(fleet))[0] is DrillOutcome.STOPPED
        assert (fleet.published(), fleet.order()) == ([NORTH], ["flush@north-1"])

    flush = step("flush", "after", site="source", ifLost="later", during=["drain"])
    play(story, drilled(replace(LISTED, applications=LISTED.applications[:1]), flush))


def test_a_drill_that_is_stopped_during_a_promotion_finishes_it_before_it_returns() -> None:
    async def story(fleet: StepFleet) -> None:
        await say(fleet, "drill-run")
        await fleet.until(fleet.jobs, seconds=120, step=0.5)
        await say(fleet, "drill-stop", reason="enough")
        assert (await end(fleet))[0] is DrillOutcome.STOPPED
        assert is_home(fleet)
        assert [job.name for job in fleet.ran] == ["fence", "promote", "follow"] * 2

    play(story, drilled(LISTED, FENCE, PROMOTE, FOLLOW))


ASKS = step("announce", "before", confirm="Has support been told?", during=["drain"])


def test_a_persons_drill_waits_for_the_answer_to_a_question() -> None:
    async def story(fleet: StepFleet) -> None:
        await say(fleet, "drill-run")
        await fleet.until_waiting("announce")
        await fleet.clock.sleep(60)
        assert fleet.published() == [NORTH]
        await fleet.decide("confirm", "announce")
        await fleet.until_published(SOUTH)
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert [row.result for row in (await report(fleet)).steps] == ["confirmed"]

    play(story, drilled(REGION, ASKS))


def test_a_scheduled_drill_leaves_out_an_application_that_would_ask() -> None:
    async def story(fleet: StepFleet) -> None:
        assert fleet.controller is not None
        calendar = asyncio.ensure_future(fleet.controller.calendar.run())
        await fleet.until(lambda: records(fleet), seconds=70, step=1)
        calendar.cancel()
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert records(fleet)[0].began.moves == ("ledger",)

    play(story, drilled(replace(REGION, cron="1 * * * *"), ASKS))


def test_a_plan_drill_accepts_a_question_but_no_missing_template() -> None:
    async def story(fleet: StepFleet) -> None:
        answer = await say(fleet, "drill-run")
        assert (answer["outcome"], "asks a person" in answer["sentence"]) == ("passed", True), answer
        fleet.clusters[SOUTH].step_jobs.uninstall(JobTemplate(namespace="shop", name="promote"))
        answer = await say(fleet, "drill-run")
        assert (answer["outcome"], "shop/promote" in answer["sentence"]) == ("failed", True), answer
        assert not fleet.jobs()

    play(story, drilled(replace(REGION, how=DrillMethod.PLAN), PROMOTE))


# -- standby drills ----------------------------------------------------------------------------------------------------


def test_a_standby_drill_rehearses_the_marked_steps_and_promotes_nothing() -> None:
    async def story(fleet: StepFleet) -> None:
        outcome, sentence = await run_drill(fleet)
        assert outcome is DrillOutcome.PASSED, sentence
        assert fleet.order() == ["promote@south-1", "warm@south-1"]
        assert {job.environment["FAILOVER_REHEARSAL"] for job in fleet.ran} == {"true"}
        assert (fleet.published(), fleet.wanted(), fleet.conditions()) == ([NORTH], [6, 0, 0], {})
        assert [(row.name, row.result) for row in (await report(fleet)).steps] == [
            ("promote", "succeeded"),
            ("warm", "succeeded"),
            ("lock", "not rehearsed"),
        ]
        assert fleet.controller is not None
        assert not fleet.controller.context.step_facts().measured_s, "the forecast keeps the timeouts"

        fleet.ran.clear()
        await fleet.fail_over()
        assert fleet.order() == ["lock@south-1", "promote@south-1", "warm@south-1"]
        assert {job.environment["FAILOVER_REHEARSAL"] for job in fleet.ran} == {"false"}

    play(story, drilled(STANDBY, *REHEARSED))


@pytest.mark.parametrize("fault", ["fails", "hangs", "missing", "deleted"])
def test_a_failed_rehearsal_fails_the_drill_and_pages_nobody(fault: str) -> None:
    async def story(fleet: StepFleet) -> None:
        if fault == "missing":
            fleet.clusters[SOUTH].step_jobs.uninstall(JobTemplate(namespace="shop", name="promote"))
        fleet.results["promote"] = FAILS if fault == "fails" else CANNOT_START
        await say(fleet, "drill-run")
        if fault == "deleted":
            await fleet.until(lambda: fleet.ran, seconds=30)
            fleet.clusters[SOUTH].step_jobs.delete(fleet.jobs()[0])
        await fleet.until(lambda: records(fleet)[-1].ended or fleet.pages(), seconds=300, step=2)
        assert not fleet.pages()
        outcome, sentence = await end(fleet)
        cause = {"fails": FAILS.cause, "hangs": CANNOT_START.cause, "missing": "shop/promote"}.get(
            fault, "not seen"
        )
        assert outcome is DrillOutcome.FAILED
        assert all(words in sentence for words in ("step promote", cause)), sentence
        await fleet.clock.sleep(30)
        assert (fleet.published(), fleet.wanted(), fleet.pages()) == ([NORTH], [6, 0, 0], set())
        assert fleet.conditions().keys() <= {"drill-failed", "step-unready"}

    play(story, drilled(STANDBY, *REHEARSED))


def test_a_programs_message_stays_text_in_the_report(capsys: pytest.CaptureFixture[str]) -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["warm"] = replace(FAILS, message=MARKUP)
        await run_drill(fleet)
        made = await report(fleet)
        capsys.readouterr()
        show_drill(made, render.Format.TABLE)
        screen, section = capsys.readouterr().out, drill_page(made).split('id="steps"')[1]
        assert ("<script>alert" in screen, "\x1b" in screen) == (True, False)
        assert ("&lt;script&gt;alert" in section, "<script>alert" in section) == (True, False)

    play(story, drilled(STANDBY, *REHEARSED))


def test_a_rehearsal_survives_a_new_leader_with_one_job_for_each_step() -> None:
    async def story(fleet: StepFleet) -> None:
        await say(fleet, "drill-run")
        await fleet.until(fleet.jobs, seconds=60, step=0.2)
        await fleet.restart_controller()
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert len(fleet.jobs()) == 2

    play(story, drilled(STANDBY, *REHEARSED))


def test_a_real_loss_does_not_wait_for_a_rehearsal_or_take_it_for_the_promotion() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["promote"] = CANNOT_START
        await say(fleet, "drill-run")
        await fleet.until(lambda: fleet.ran, seconds=60, step=0.5)
        del fleet.results["promote"]
        fleet.kill(NORTH)
        await fleet.until_waiting("promote", seconds=90)
        await fleet.decide("confirm", "promote")
        await fleet.until_published(SOUTH)
        assert [job.environment["FAILOVER_REHEARSAL"] for job in fleet.ran] == ["true", "false"]
        assert (await end(fleet))[0] is DrillOutcome.STOPPED
        assert fleet.replicas(WEB)[SOUTH] == (6, 6)

    play(story, drilled(STANDBY, step("promote", "promote", rehearse=True, timeout="20m")))


def test_a_standby_whose_replicas_run_already_still_rehearses() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.clusters[SOUTH].add(fleet.policy.applications[0].workloads[0].ref, 1)
        await fleet.clock.sleep(30)
        outcome, sentence = await run_drill(fleet)
        assert outcome is DrillOutcome.PASSED, sentence
        assert (fleet.order(), fleet.wanted()) == (["promote@south-1", "warm@south-1"], [6, 1, 0])

    play(story, drilled(STANDBY, *REHEARSED))
