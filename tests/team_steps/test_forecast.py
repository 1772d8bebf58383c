"""What `survivability`, `status` and `validate --live` say about an application's own steps before a move."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.diagnostics.step_checks import check_steps
from failover.controller.state.step_templates import (
    ANSWER_TIMEOUT_S,
    CHECK_EVERY_S,
    CHECKS_AT_ONCE,
    RECHECK_S,
)
from failover.model.errors import Unavailable
from failover.model.ids import ApplicationName, ClusterName, DomainKind
from failover.model.team_steps import JobTemplate
from tests.support.database_fleet import NORTH, SOUTH
from tests.team_steps.stage import FENCE, FOLLOW, LOCK, PROMOTE, UNLOCK, StepFleet, play, step, with_steps

LOCK_TEMPLATE = JobTemplate(namespace="shop", name="lock")


def shop_in(result: dict[str, Any]) -> dict[str, Any]:
    (outcome,) = result["outcomes"]
    return next(forecast for forecast in outcome["forecast"] if forecast["application"] == "shop")


async def survivability(fleet: StepFleet, domain: str = "region/north") -> dict[str, Any]:
    assert fleet.controller is not None
    return await fleet.controller.command({"actor": "ada@desk", "verb": "survivability", "domains": [domain]})


def hide_templates(fleet: StepFleet, cluster: ClusterName) -> None:
    """The cluster answers everything but the questions about templates."""

    def unanswered(template: JobTemplate) -> str:
        raise Unavailable("HTTP 503", target=cluster)

    fleet.clusters[cluster].step_jobs.obstacle = unanswered  # type: ignore[method-assign]


@pytest.mark.parametrize("lacks", ["CronJob shop/lock", "create jobs.batch"])
def test_a_target_without_the_template_or_the_permission_misses_the_objective(lacks: str) -> None:
    async def story(fleet: StepFleet) -> None:
        assert (await survivability(fleet))["holds"]
        jobs = fleet.clusters[SOUTH].step_jobs
        if "CronJob" in lacks:
            jobs.uninstall(LOCK_TEMPLATE)
        else:
            jobs.forbidden = True
        result = await survivability(fleet)
        shop = shop_in(result)
        assert (shop["answer"], shop["recovery_s"], result["holds"]) == ("no", None, False)
        assert all(word in shop["why"] for word in ("step lock", SOUTH, lacks))
        assert [row["application"] for row in result["broken"]] == ["shop"]
        assert not fleet.jobs()

    play(story, with_steps(LOCK, survives=DomainKind.REGION))


def test_a_template_that_cannot_be_read_is_unknown_and_a_known_obstacle_stays() -> None:
    async def story(fleet: StepFleet) -> None:
        hide_templates(fleet, SOUTH)
        result = await survivability(fleet)
        assert (shop_in(result)["answer"], result["holds"], result["broken"]) == ("unknown", False, [])
        assert "503" in shop_in(result)["why"]
        states = {row["objective"]: row["state"] for row in result["objective_results"]}
        assert states == {"survives": "unknown", "rto": "unknown"}

        del fleet.clusters[SOUTH].step_jobs.obstacle
        fleet.clusters[SOUTH].step_jobs.uninstall(LOCK_TEMPLATE)
        assert shop_in(await survivability(fleet))["answer"] == "no"
        hide_templates(fleet, SOUTH)
        assert shop_in(await survivability(fleet))["answer"] == "no"

    play(story, with_steps(LOCK, survives=DomainKind.REGION, rto_s=3600.0))


def test_a_cluster_that_hangs_delays_the_forecast_only_once() -> None:
    async def never_answers(application: ApplicationName, template: JobTemplate) -> str:
        return await asyncio.Future[str]()

    async def story(fleet: StepFleet) -> None:
        assert fleet.controller is not None
        fleet.controller.ports.clusters[SOUTH].step_obstacle = never_answers  # type: ignore[method-assign]
        began = fleet.clock.now().mono
        assert shop_in(await survivability(fleet))["answer"] == "unknown"
        assert fleet.clock.now().mono - began < 2 * ANSWER_TIMEOUT_S

    play(story, with_steps(*(step(f"part-{number}", "before") for number in range(3 * CHECKS_AT_ONCE))))


def test_a_step_that_the_failover_can_do_without_changes_no_answer() -> None:
    optional = step("announce", "before", onFailure="continue")
    planned = step("wait", "before", during=["drain"])

    async def story(fleet: StepFleet) -> None:
        for cluster in fleet.clusters.values():
            cluster.step_jobs.forbidden = True
        shop = shop_in(await survivability(fleet))
        assert shop["answer"] == "automatic"
        assert [name in shop["why"] for name in ("announce", "wait", "follow")] == [True, False, False]

    play(story, with_steps(optional, planned, FOLLOW))


def test_a_promotion_needs_a_person_and_the_forecast_has_the_command_that_ends_the_wait() -> None:
    async def story(fleet: StepFleet) -> None:
        result = await survivability(fleet)
        shop = shop_in(result)
        assert (shop["answer"], shop["recovery_s"], result["broken"]) == ("person", None, [])
        (command,) = shop["commands"]
        _, _, decision, _, name, *_ = command.split()
        fleet.kill(NORTH)
        await fleet.until_waiting(name)
        await fleet.decide(decision, name)
        await fleet.until_published(SOUTH)

    play(story, with_steps(FENCE, PROMOTE, FOLLOW, survives=DomainKind.REGION))


def test_the_recovery_adds_timeouts_until_the_steps_have_been_measured() -> None:
    steps = (
        step("lock", "before", timeout="100s"),
        step("promote", "promote", timeout="200s", acceptTwoPrimaries=True),
        UNLOCK,  # clients do not wait for it
    )
    without_steps = []

    async def baseline(fleet: StepFleet) -> None:
        without_steps.append(shop_in(await survivability(fleet))["recovery_s"])

    async def story(fleet: StepFleet) -> None:
        result = await survivability(fleet)
        (rto,) = result["rto"]
        assert shop_in(result)["recovery_s"] == rto["needed_s"] == pytest.approx(without_steps[0] + 300)
        assert not result["holds"]

        for cluster in fleet.clusters.values():
            cluster.step_jobs.install(LOCK_TEMPLATE, seconds=40)
        for kind in ("drain", "failback"):
            await fleet.finish(await fleet.begin(kind))
            await fleet.until_idle()
        await fleet.restart_controller()
        result = await survivability(fleet)
        (rto,) = result["rto"]
        assert shop_in(result)["recovery_s"] == rto["needed_s"]
        assert 42 <= rto["needed_s"] - without_steps[0] - rto["pods_s"] <= 50
        assert result["holds"]

    play(baseline, with_steps())
    play(story, with_steps(*steps, rto_s=200.0))


def test_status_reports_a_deleted_template_without_being_asked_until_it_is_back() -> None:
    async def story(fleet: StepFleet) -> None:
        assert not fleet.conditions()
        fleet.clusters[SOUTH].step_jobs.uninstall(LOCK_TEMPLATE)
        await fleet.until(lambda: "step-unready" in fleet.conditions(), seconds=CHECK_EVERY_S + 60, step=5)
        assert str(LOCK_TEMPLATE) in fleet.conditions()["step-unready"].sentence
        assert not fleet.pages()
        fleet.clusters[SOUTH].step_jobs.install(LOCK_TEMPLATE)
        await fleet.until(lambda: not fleet.conditions(), seconds=RECHECK_S + 45, step=5)

    play(story, with_steps(LOCK))


def test_a_new_leader_raises_no_alarm_about_templates_that_it_has_yet_to_read() -> None:
    async def story(fleet: StepFleet) -> None:
        await fleet.restart_controller()
        assert not fleet.conditions()
        assert not [line for line in fleet.log.lines if "may not be met" in line]

    play(story, with_steps(LOCK, survives=DomainKind.REGION))


def test_a_proposed_policy_cannot_look_into_other_namespaces() -> None:
    async def story(fleet: StepFleet) -> None:
        assert fleet.controller is not None
        foreign = replace(LOCK, name="peek", job=JobTemplate(namespace="vault", name="backup"))
        checks = await fleet.controller.context.step_templates.under(with_steps(LOCK, foreign), fleet.policy)
        assert {
            (template.namespace, bool(check.obstacle), bool(check.unread))
            for (_, _, template), check in checks.items()
        } == {("shop", True, False), ("vault", False, True)}

    play(story, with_steps())


def test_the_live_check_names_missing_unread_and_unsuspended_templates() -> None:
    async def story(fleet: StepFleet) -> None:
        async def problems() -> list[tuple[bool, str]]:
            assert fleet.controller is not None
            checked = await check_steps(fleet.policy, SOUTH, fleet.controller.ports.clusters[SOUTH])
            return [(problem.warning, problem.sentence) for problem in checked]

        assert await problems() == []
        jobs = fleet.clusters[SOUTH].step_jobs
        jobs.install(LOCK_TEMPLATE, suspended=False)
        ((is_warning, sentence),) = await problems()
        assert is_warning
        assert all(words in sentence for words in ("shop/lock", "suspend: true"))

        for name in ("lock", "follow"):
            jobs.uninstall(replace(LOCK_TEMPLATE, name=name))
        lock, follow = await problems()
        assert (lock[0], follow[0]) == (False, True), "no failover to this cluster needs a source's step"
        assert "shop/lock" in lock[1]
        assert "shop/follow" in follow[1]

        hide_templates(fleet, SOUTH)
        is_warning, sentence = (await problems())[0]
        assert not is_warning
        assert "unknown" in sentence

    play(story, with_steps(LOCK, FOLLOW))
