"""Status and pages stay true when an outage heals early, a cluster is unread, a standby starts, or automation is paused."""

from dataclasses import replace
from typing import Any

from failover.controller.status.run_rows import run_row
from failover.execution.guards.rules import refuse
from failover.lab.simulation.fleet import PAGER, WEB
from failover.lab.virtual import run_virtual
from failover.model.journal import RunState, StepState
from failover.status.condition import Condition, Rank
from failover.status.conditions import conditions_of
from failover.status.times import seconds_of
from tests.controller.test_standby_move import ERRORS, with_one_active
from tests.outages.shape import CLUSTERS
from tests.paging.test_suspensions import WEST, Outage, play
from tests.support.outage_stories import OutageStory


def by_code(status: Any) -> dict[str, Condition]:
    return {one.code: one for one in conditions_of(status, seconds_of(status["at"]))}


def test_a_failed_suspension_offers_no_evacuation_and_warns_only_while_it_matters() -> None:
    async def story(outage: Outage) -> None:
        healthy = outage.leader.status()
        await outage.until(lambda: outage.row().get("state") == "suspended", 60)
        (run,) = (one for one in outage.leader.context.runs.values() if one.plan.run_kind.about_addresses)
        refusal = refuse("no-evidence", "the checks do not justify a suspension")
        steps = {key: replace(one, state=StepState.FAILED, refusal=refusal) for key, one in run.steps.items()}
        failed = {
            "runs": [run_row(replace(run, state=RunState.FAILED, steps=steps, closed_at=run.opened_at))]
        }
        assert by_code(outage.leader.status() | failed)["run-partial"].commands == ()
        assert "run-partial" not in by_code(healthy | failed)

    play(story, {"kind": "pods"})


def test_unread_replicas_are_unknown() -> None:
    async def story() -> None:
        async with OutageStory(
            {"kind": "api-server", "in": ["south", "west"]}, {**ERRORS, "from": 45}
        ) as outage:
            told = f"it is unknown how many replicas of {WEB} can serve in {CLUSTERS['south']}, {WEST}"
            await outage.until(lambda: outage.at > 55 and told in outage.world.status_text(), by=150)

    run_virtual(story())


def test_a_starting_standby_is_no_outage_and_explains_the_wait() -> None:
    async def story() -> None:
        async with with_one_active(OutageStory(ERRORS)) as outage:
            await outage.until(lambda: outage.wanted[1] == 12, by=60)
            await outage.holds(lambda: outage.ready[1] == 0, until=outage.at + 20)
            leader = outage.world.leader()
            assert leader is not None
            found = by_code(leader.status())
            assert (
                f"standby: {CLUSTERS['south']} has 0 of 12 replicas ready." in found["clients-fail"].sentence
            )
            status = leader.status()
            losses = [one for one in conditions_of(status, seconds_of(status["at"])) if one.code == "loss"]
            assert {one.rank for one in losses} == {Rank.NONE}

    run_virtual(story())


def test_a_pause_withdraws_the_time_of_the_return() -> None:
    async def story(outage: Outage) -> None:
        await outage.until(lambda: outage.row().get("returns_at"), 90)
        await outage.world.command("pause", reason="maintenance")
        assert (outage.row()["returns_at"], outage.row()["rules"]) == (None, ["paused"])
        assert "It cannot return yet: automation is paused." in outage.world.status_text()
        await outage.world.command("resume")
        assert outage.row()["returns_at"]

    play(story, {"kind": "pods", "until": 20})


def test_a_suspended_cluster_that_answers_is_not_said_to_serve_clients() -> None:
    async def story(outage: Outage) -> None:
        await outage.until(lambda: "west" not in outage.in_dns(), 60)
        status = outage.leader.status()
        next(one for one in status["clusters"] if one["name"] == WEST).update(verdict="UNKNOWN", reached=True)
        assert by_code(status)["loss-unseen"].sentence.startswith(f"Probes reach {WEST}, but")

    play(story, {"kind": "pods"})


def test_a_cut_that_heals_before_its_confirmation_pages_nobody() -> None:
    async def story() -> None:
        kinds = ("ingress", "api-server", "controller-cut-off", "etcd-cut-off")
        cut = ({"kind": kind, "in": ["north"], "until": 43} for kind in kinds)
        async with OutageStory(*cut, adaptive=False) as outage:
            received = outage.world.receivers.received
            await outage.holds(lambda: all(one.notifier != PAGER for one in received), until=75)

    run_virtual(story())
