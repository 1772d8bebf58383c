"""An application's own steps in drills. The programs that ran, the store and the zone are the witnesses."""

from dataclasses import replace
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.drills import show_drill
from failover.model.drills import Drill, DrillMethod, DrillOutcome
from failover.model.ids import ApplicationName
from failover.model.policy import DataProbe, Policy
from failover.model.team_steps import JobTemplate, StepDefinition
from tests.controller.test_drill_evidence import report
from tests.controller.test_drills import end, held_away, records, say
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH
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


# -- drills that move clients ----------------------------------------------------------------------------------------------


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
        (untested,) = records(fleet)[-1].began.not_tested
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


def test_a_step_that_fails_before_the_move_fails_the_drill_which_cleans_up_and_returns() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["lock"] = FAILS
        outcome, sentence = await run_drill(fleet)
        assert outcome is DrillOutcome.FAILED
        assert all(words in sentence for words in ("step lock", FAILS.cause))
        await fleet.until_idle()
        assert is_home(fleet)
        assert fleet.order() == ["lock@south-1", "unlock@south-1"]
        assert not fleet.pages()

    play(story, drilled(REGION, LOCK, UNLOCK))


@pytest.mark.parametrize("name", ["promote", "follow"])
@pytest.mark.parametrize("during", ["drain", "failback"])
def test_a_half_changed_primary_pages_and_the_offered_commands_repair_it(name: str, during: str) -> None:
    async def story(fleet: StepFleet) -> None:
        if during == "failback":
            await held_away(fleet)
        fleet.results[name] = FAILS
        outcome, sentence = await (end(fleet) if during == "failback" else run_drill(fleet))
        assert (outcome, f"step {name}" in sentence) == (DrillOutcome.FAILED, True)
        assert fleet.published(LEDGER_NAME) == list(CLUSTERS), "the other application returns"
        assert fleet.order()[-1].startswith(name), "nothing is promoted after the failure"
        await fleet.clock.sleep(30)
        assert "drill-away" in fleet.pages()

        del fleet.results[name]
        for _ in range(4):
            for _, waiting in fleet.waiting():
                await fleet.decide("retry", waiting.name)
            await fleet.until_idle()
            if page := fleet.conditions().get("drill-away"):
                _, kind, domain, *_ = page.commands[0].split()
                print(page.commands)
                await fleet.begin(kind, domain)
                await fleet.clock.sleep(30)
        assert is_home(fleet)
        assert not fleet.pages()

    play(story, drilled(LISTED, FENCE, PROMOTE, FOLLOW))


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
        await fleet.until(lambda: records(fleet), seconds=700, step=5)
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert records(fleet)[0].began.moves == ("ledger",)

    play(story, drilled(replace(REGION, cron="*/10 * * * *"), ASKS))


# -- standby drills --------------------------------------------------------------------------------------------------------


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

        fleet.ran.clear()
        await fleet.fail_over()
        assert fleet.order() == ["lock@south-1", "promote@south-1", "warm@south-1"]
        assert {job.environment["FAILOVER_REHEARSAL"] for job in fleet.ran} == {"false"}

    play(story, drilled(STANDBY, *REHEARSED))


@pytest.mark.parametrize("fault", ["fails", "hangs", "missing"])
def test_a_failed_rehearsal_fails_the_drill_and_pages_nobody(fault: str) -> None:
    async def story(fleet: StepFleet) -> None:
        if fault == "missing":
            fleet.clusters[SOUTH].step_jobs.uninstall(JobTemplate(namespace="shop", name="promote"))
        fleet.results["promote"] = FAILS if fault == "fails" else CANNOT_START
        await say(fleet, "drill-run")
        while records(fleet)[-1].ended is None:
            assert not fleet.pages()
            await fleet.clock.sleep(2)
        outcome, sentence = await end(fleet)
        cause = {"fails": FAILS.cause, "hangs": CANNOT_START.cause, "missing": "shop/promote"}[fault]
        assert outcome is DrillOutcome.FAILED
        assert all(words in sentence for words in ("step promote", cause)), sentence
        await fleet.clock.sleep(30)
        assert (fleet.published(), fleet.wanted(), fleet.pages()) == ([NORTH], [6, 0, 0], set())
        assert fleet.conditions().keys() <= {"drill-failed", "step-unready"}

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
        assert fleet.wanted()[:2] == [6, 6] or fleet.wanted()[0] == 6

    play(story, drilled(STANDBY, step("promote", "promote", rehearse=True, timeout="20m")))


def test_a_standby_whose_replicas_run_already_still_rehearses() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.clusters[SOUTH].add(fleet.policy.applications[0].workloads[0].ref, 1)
        await fleet.clock.sleep(30)
        outcome, sentence = await run_drill(fleet)
        assert outcome is DrillOutcome.PASSED, sentence
        assert (fleet.order(), fleet.wanted()) == (["promote@south-1", "warm@south-1"], [6, 1, 0])

    play(story, drilled(STANDBY, *REHEARSED))
