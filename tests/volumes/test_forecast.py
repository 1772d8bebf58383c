"""What `survivability` and `validate --live` say about restored volumes before a loss."""

import re
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.decisions.offered_commands import request_of_command
from failover.controller.diagnostics.step_checks import check_steps
from failover.lab.fakes.volumes import Flaw
from failover.model.drills import DrillOutcome
from failover.model.errors import Unavailable
from failover.model.ids import Domain, DomainKind
from failover.model.team_steps import JobStage, JobTemplate, StepJobState, VolumeRecovery
from tests.support.database_fleet import CLUSTERS, NORTH, PERSON, SOUTH, WEST
from tests.team_steps.test_drills import STANDBY, run_drill
from tests.team_steps.test_forecast import shop_in, survivability
from tests.volumes.stage import AFTER_LOSS, JOB_S, VolumeFleet, play, with_volumes
from tests.volumes.test_drills import drilled


def hide_reports(fleet: VolumeFleet) -> None:
    def unanswered(recovery: VolumeRecovery) -> Any:
        raise Unavailable("HTTP 503", target=SOUTH)

    for cluster in fleet.clusters.values():
        cluster.step_jobs.backup_report = unanswered  # type: ignore[method-assign]


def test_the_forecast_has_the_backups_age_and_the_command_that_works() -> None:
    async def story(fleet: VolumeFleet) -> None:
        for cluster in fleet.clusters.values():
            cluster.step_jobs.uninstall(JobTemplate(namespace="shop", name="check"))
        result = await survivability(fleet)
        shop, newest = shop_in(result), fleet.volumes.backups[-1]
        assert shop["answer"] == "person"
        assert re.search(rf"in south-1 from backup {newest.id} of .*, which is \d+ s old", shop["why"])
        assert "step restore-web 1800 s by its timeout" in shop["why"]
        (rto,) = result["rto"]
        assert (rto["least_s"] > 1800, rto["holds"]) == (True, False)
        (command,) = shop["commands"]
        assert command.endswith(
            "evacuate region/north --application shop --accept-loss --override single-writer"
        )
        await fleet.lose(NORTH)
        await fleet.controller.command(PERSON | request_of_command(command))
        await fleet.until_published(SOUTH)

    play(story, with_volumes(rto_s=600.0))


@pytest.mark.parametrize(
    ("trouble", "answer", "why"),
    [
        ("old", "no", "min old, and its rpo is 5m"),
        ("failing", "no", "the repository does not exist"),
        ("unread", "unknown", "503"),
    ],
)
def test_a_missing_or_old_backup_is_no_and_an_unread_report_is_unknown(
    trouble: str, answer: str, why: str
) -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.schedules_run = trouble != "old"
        if trouble == "failing":
            fleet.volumes.flaws |= dict.fromkeys(CLUSTERS, Flaw.WRONG_REPOSITORY)
        if trouble == "unread":
            hide_reports(fleet)
        await fleet.clock.sleep(300 if trouble == "old" else 30)
        shop = shop_in(await survivability(fleet))
        assert (shop["answer"], shop["recovery_s"]) == (answer, None)
        assert why in shop["why"]
        assert all("--accept-loss" in command for command in shop["commands"])

    play(story)


def test_a_proposed_policy_with_another_report_is_unknown() -> None:
    async def story(fleet: VolumeFleet) -> None:
        north = [Domain(kind=DomainKind.REGION, name="north")]
        for recovery, answer in (
            ({"report": "shop/other"}, "unknown"),
            ({"rpo": "10s"}, "no"),
            ({}, "person"),
        ):
            proposed = replace(with_volumes(recovery=recovery), generation="proposed")
            result = await fleet.controller.context.survivability(north, policy=proposed, is_proposed=True)
            assert result.outcomes[0].answer == answer

    play(story)


def test_the_forecast_after_a_return_says_when_old_data_would_be_overwritten() -> None:
    async def story(fleet: VolumeFleet) -> None:
        await fleet.lose(NORTH)
        await fleet.finish("evacuation", **AFTER_LOSS)
        await fleet.revive(NORTH)
        await fleet.clock.sleep(120)
        (outcome,) = (await survivability(fleet))["outcomes"]
        assert outcome["answer"] == "automatic", "nothing depends on the old data"
        assert "--discard" not in shop_in(await survivability(fleet, "region/south"))["commands"][0]
        await fleet.say("cordon", target=f"cluster/{WEST}")
        shop = shop_in(await survivability(fleet, "region/south"))
        assert (shop["answer"], "--discard" in shop["commands"][0]) == ("person", True)
        assert "the old data in north-1" in shop["why"]

    play(story)


@pytest.mark.parametrize("by_drill", [True, False])
def test_a_drill_or_a_move_measures_the_restore_which_counts_once(by_drill: bool) -> None:
    restore_s = 8 * JOB_S

    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.install(restore_s)
        if by_drill:
            outcome, sentence = await run_drill(fleet)
            assert outcome is DrillOutcome.PASSED, sentence
        else:
            await fleet.finish("drain")
            await fleet.finish("failback")
        why = shop_in(await survivability(fleet))["why"]
        total_s, step_s = re.search(
            r"about (\d+) s, with step restore-web (\d+) s as last measured", why
        ).groups()
        assert restore_s <= int(step_s) < int(total_s) < restore_s + 15

    play(story, drilled(STANDBY))


def test_validate_reports_a_missing_or_failing_report_and_warns_of_a_new_or_unread_one() -> None:
    async def story(fleet: VolumeFleet) -> None:
        async def problem() -> tuple[bool, str]:
            (only,) = await check_steps(fleet.policy, SOUTH, fleet.controller.ports.clusters[SOUTH])
            return only.warning, only.sentence.partition(f" in {SOUTH}: ")[2]

        assert await check_steps(fleet.policy, SOUTH, fleet.controller.ports.clusters[SOUTH]) == []
        fleet.schedules_run, reports = False, fleet.clusters[SOUTH].step_jobs.reports
        reports.clear()
        assert await problem() == (False, "CronJob shop/report does not exist")
        reports[fleet.workload.recovery.report] = StepJobState(stage=JobStage.RUNNING)
        assert await problem() == (True, "the newest Job of CronJob shop/report has not ended")
        reports[fleet.workload.recovery.report] = StepJobState(stage=JobStage.FAILED, message="no key")
        assert await problem() == (False, "the newest Job of CronJob shop/report has failed: no key")
        hide_reports(fleet)
        assert (await problem())[0]

    play(story)
