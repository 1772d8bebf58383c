"""Drills of an application with restored volumes."""

import re
from dataclasses import replace
from typing import Any

import pytest

from failover.lab.fakes.volumes import Flaw
from failover.model.drills import Drill, DrillOutcome
from failover.model.policy import DataProbe, Policy
from tests.controller.test_drill_evidence import report
from tests.controller.test_drills import say
from tests.support.database_fleet import NORTH, SOUTH
from tests.team_steps.test_drills import REGION, STANDBY, run_drill
from tests.volumes.stage import AFTER_LOSS, JOB_S, VolumeFleet, play, with_volumes


def drilled(drill: Drill, **recovery: Any) -> Policy:
    return replace(with_volumes(recovery=recovery, data_probe=DataProbe(path="/healthz")), drills=(drill,))


def test_a_standby_drill_restores_to_scratch_volumes_sees_them_go_and_measures_the_restore() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.records[SOUTH].add(-1)
        outcome, sentence = await run_drill(fleet)
        assert outcome is DrillOutcome.PASSED, sentence
        jobs = fleet.clusters[SOUTH].step_jobs
        (check,) = jobs.created
        assert (check.template.name, check.uses_scratch_volumes) == ("check", True)
        assert jobs.scratch_claims("shop", check.name) == ()
        assert (fleet.running(), fleet.published(), fleet.volumes.records[SOUTH]) == ([NORTH], [NORTH], {-1})
        ended = await report(fleet)
        assert ended.result == "passed for the backups of 1 application"
        (row,) = ended.steps
        assert f"restored backup {dict(check.environment)['FAILOVER_BACKUP']} " in row.note
        plan = await fleet.ask("plan", "drain", "region/north")
        (seconds,) = re.findall(r"a restore last took (\d+)", str(plan["plan"]["applications"]))
        assert JOB_S <= int(seconds) <= JOB_S + 1

    play(story, drilled(STANDBY))


@pytest.mark.parametrize(
    ("flaw", "cause"), [(Flaw.RESTORES_NOTHING, "is empty"), (Flaw.WRONG_REPOSITORY, "no backup to restore")]
)
def test_a_backup_that_cannot_be_restored_fails_the_drill(flaw: Flaw, cause: str) -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.flaws[SOUTH] = flaw
        await fleet.clock.sleep(30)
        await say(fleet, "drill-run")
        await fleet.clock.sleep(200)
        ended = await report(fleet)
        assert ended.outcome == DrillOutcome.FAILED
        assert cause in ended.verdict
        assert fleet.running() == [NORTH]

    play(story, drilled(STANDBY))


def test_without_a_check_a_standby_drill_proves_nothing() -> None:
    async def story(fleet: VolumeFleet) -> None:
        answer = await say(fleet, "drill-run")
        assert answer["outcome"] != DrillOutcome.PASSED
        assert "without a `recovery.check`" in answer["sentence"]
        assert fleet.steps_run() == []

    play(story, drilled(STANDBY, check=None))


def test_a_drill_of_the_region_leaves_the_application_running() -> None:
    async def story(fleet: VolumeFleet) -> None:
        outcome, sentence = await run_drill(fleet)
        assert outcome is DrillOutcome.PASSED, sentence
        assert (fleet.steps_run(), {write.cluster for write in fleet.writes}) == ([], {NORTH})

    play(story, drilled(REGION))


@pytest.mark.parametrize(
    ("rpo", "verdict"), [("5m", "all objectives were met"), ("1m", "objective missed: rpo of")]
)
def test_a_report_counts_a_loss_once_and_holds_its_backup_to_the_rpo(rpo: str, verdict: str) -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.schedules_run = False
        await fleet.clock.sleep(40)
        await fleet.lose(NORTH)
        await fleet.finish("evacuation", **AFTER_LOSS)
        incidents = fleet.controller.context.journal
        await fleet.until(lambda: len(incidents.drills.incidents) == 2, seconds=900, step=10)
        assert ("promise-missed" in fleet.conditions()) is (rpo == "1m")
        await say(fleet, "drill-run")
        (loss,) = (event for event in (await report(fleet)).year if event.outcome == "incident")
        assert loss.sentence.startswith(verdict)

    play(story, drilled(STANDBY, rpo=rpo))
