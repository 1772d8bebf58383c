"""Three written runbooks, retold as policies. Each test checks what must hold, by the Jobs, the stores and DNS."""

import pytest

from failover.model.databases import Driver
from failover.model.errors import Refused
from failover.model.journal import RunState
from failover.model.policy import TrafficOrder
from failover.model.team_steps import StepResult
from tests.support.database_fleet import NORTH, ORDERS, SOUTH
from tests.team_steps.stage import (
    CANNOT_START,
    FAILS,
    FENCE,
    LEDGER_NAME,
    LOCK,
    PROMOTE,
    UNLOCK,
    StepFleet,
    play,
    step,
    with_steps,
)

CHAT = (
    step("scheduler-off", "before", site="source", ifLost="later"),
    FENCE,
    PROMOTE,
    step("scheduler-on", "promote"),
    step("follow", "after", site="source", ifLost="later", discardsData=True),
)


def test_a_chat_service_with_a_search_index() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=120, step=1)
        assert fleet.order() == []
        await fleet.ask("start", "switch", ORDERS, cluster=SOUTH, accept_loss=True)
        await fleet.until_waiting("promote")
        await fleet.until(lambda: fleet.named_writer() == SOUTH, seconds=60, step=1)
        assert fleet.published() == [NORTH], "the database does not wait for a step, and the clients do"
        await fleet.decide("confirm", "promote")
        await fleet.until_published(SOUTH)
        await fleet.until_idle()
        assert fleet.order() == ["promote@south-1", "scheduler-on@south-1"], "nothing waited for the north"
        assert all(job.published == [NORTH] for job in fleet.ran)

        await fleet.restart_controller()
        await fleet.ask("start", "evacuation", "region/north", applications=["shop"])
        await fleet.revive(NORTH)
        await fleet.until_waiting("follow")
        assert fleet.order()[2:] == ["scheduler-off@north-1", "fence@north-1"]
        await fleet.carry_out("rejoin", ORDERS, cluster=NORTH, accept_loss=True)
        await fleet.clock.sleep(30)
        with pytest.raises(Refused, match="before its step follow"):
            await fleet.begin("failback")
        await fleet.restart_controller()
        await fleet.decide("confirm", "follow")
        await fleet.until_idle()
        with pytest.raises(Refused, match="waits for no decision"):
            await fleet.decide("confirm", "follow")

        del fleet.ran[:4]
        await fleet.begin("failback")
        await fleet.until_waiting("follow")
        await fleet.clock.sleep(10)
        run = (await fleet.decide("confirm", "follow"))["run"]
        assert (await fleet.finish(run)).state is RunState.DONE
        assert fleet.order() == [
            "follow@north-1",
            "scheduler-off@south-1",
            "fence@south-1",
            "promote@north-1",
            "scheduler-on@north-1",
            "follow@south-1",
        ]
        assert all(job.cluster not in job.published for job in fleet.ran if job.name == "follow")
        assert (fleet.published(), fleet.writable, fleet.named_writer()) == ([NORTH], {NORTH}, NORTH)

    play(
        story, with_steps(*CHAT, beside=True, database={"driver": Driver.PATRONI}, traffic=TrafficOrder.FIRST)
    )


WEBSITE = (
    LOCK,
    step("fence", "before", site="source"),
    step("catch-up", "before"),
    step("promote", "after"),
    step("start-jobs", "after"),
    UNLOCK,
)


def test_a_planned_move_of_a_large_website() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["catch-up"] = FAILS
        run_id = await fleet.begin("drain")
        run, failed = await fleet.until_waiting("catch-up")
        assert "exit code 1: the mirror is 40 s behind" in run.steps[failed.id].refusal.sentence
        await fleet.clock.sleep(90)
        assert fleet.order() == ["lock@south-1", "fence@north-1", "catch-up@south-1", "unlock@south-1"]
        assert fleet.ran[-1].environment["FAILOVER_OUTCOME"] == "failed"
        assert (fleet.published(), fleet.wanted()) == ([NORTH], [6, 0, 0])

        del fleet.results["catch-up"], fleet.ran[:]
        await fleet.decide("retry", "catch-up")
        await fleet.until(lambda: len(fleet.writable) > 1 or "unlock@south-1" in fleet.order(), seconds=300)
        run = await fleet.finish(run_id)
        assert [job.name for job in fleet.ran] == [definition.name for definition in WEBSITE]
        assert [job.published for job in fleet.ran] == [[NORTH]] * 3 + [[SOUTH]] * 3
        assert fleet.ran[-1].environment["FAILOVER_OUTCOME"] == "moved"
        assert (run.state, fleet.writable, fleet.wanted()) == (RunState.DONE, {SOUTH}, [0, 6, 0])
        for planned in run.plan.team_steps:
            progress = run.steps[planned.id]
            assert progress.team_result is StepResult.SUCCEEDED
            assert 2 <= (progress.since - progress.intended_at).total_seconds() < 4

    play(story, with_steps(*WEBSITE))


BROKER = (
    step("record-lag", "before", during=["failover"]),
    step("decide", "before", during=["failover"], confirm="Accept the mirror's lag?"),
    PROMOTE,
    step("restart-consumers", "after"),
    step("test-message", "after"),
    step("delete-link", "after"),
)


def test_a_short_fault_promotes_no_broker() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.kill(NORTH)
        await fleet.clock.sleep(20)
        await fleet.revive(NORTH)
        await fleet.until_idle()
        assert "promote@south-1" not in fleet.order()
        assert (fleet.published(), fleet.writable, fleet.waiting()) == ([NORTH], {NORTH}, [])

    play(story, with_steps(*BROKER))


@pytest.mark.parametrize("decision", ["retry", "confirm"])
def test_a_message_broker_with_a_mirror(decision: str) -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["promote"] = CANNOT_START
        fleet.kill(NORTH)
        await fleet.until_waiting("decide")
        await fleet.clock.sleep(120)
        assert NORTH not in fleet.published(LEDGER_NAME), "other applications fail over meanwhile"
        assert (fleet.order(), fleet.published()) == (["record-lag@south-1"], [NORTH])
        await fleet.decide("confirm", "decide")
        run, failed = await fleet.until_waiting("promote")
        assert "image cannot be pulled" in run.steps[failed.id].refusal.sentence
        assert fleet.published() == [NORTH]

        del fleet.results["promote"]
        await fleet.decide(decision, "promote")
        assert (await fleet.finish(run.id)).state is RunState.DONE
        promotions = ["promote"] * (2 if decision == "retry" else 1)
        assert [job.name for job in fleet.ran][1:] == [
            *promotions,
            "restart-consumers",
            "test-message",
            "delete-link",
        ]
        assert fleet.published() == [SOUTH]

    play(story, with_steps(*BROKER))
