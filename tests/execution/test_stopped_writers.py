"""A single writer that a run stopped starts again where it ran, if it cannot start where the plan says."""

import pytest

from failover.execution.runs.fold import fold
from failover.execution.runs.reservations import busy_applications
from failover.execution.runs.step_gate import BlockedStep, StepClearance, is_writer_restart, may_go
from failover.execution.runs.step_machine import CloseRun, next_actions
from failover.execution.runs.stopped_writers import with_restarts
from failover.model.changes import EffectResult
from failover.model.ids import ClusterName, RunId
from failover.model.journal import (
    AbortRequested,
    EffectRecorded,
    Entry,
    IntentRecorded,
    Run,
    RunOpened,
    RunState,
    RunWidened,
    StepDone,
    StepFailed,
)
from failover.model.reasons import Refusal
from failover.model.steps import ProveGoneStep, ScaleStep
from tests.execution.test_crash_properties import DATABASE, STORIES, shell, world_of
from tests.execution.worlds import NORTH, SHOP, WALL, journal

_, DRAIN, _ = STORIES["drain"]
STOP, START = (step for step in DRAIN.steps if isinstance(step, ScaleStep) and step.workload == DATABASE)
GONE = next(step for step in DRAIN.steps if isinstance(step, ProveGoneStep))
TARGET = START.cluster
LOST = Refusal(code="target-lost", sentence="it no longer answers")


def sent(step: ScaleStep) -> IntentRecorded:
    life = shell("drain", world_of(STORIES["drain"][0]), [])
    return IntentRecorded(intent=life.compose(fold(journal([OPENED]))[RunId("run-1")], step))


def effect(step: ScaleStep, result: EffectResult = EffectResult.APPLIED) -> tuple[Entry, Entry]:
    intent = sent(step)
    return intent, EffectRecorded(intent=intent.intent.id, step=step.id, result=result)


OPENED = RunOpened(plan=DRAIN, actor="ada@desk")
STOPPED = (*effect(STOP), StepDone(step=STOP.id))


def run_after(*entries: Entry) -> Run:
    """A drain of the north that has stopped its writer."""
    before = [StepDone(step=need) for need in STOP.needs]
    written = journal([OPENED, *before, *STOPPED, *entries])
    return fold(written)[RunId("run-1")]


def gives_way(*lost: ClusterName) -> AbortRequested:
    return AbortRequested(
        actor="automation", reason="a loss", gives_way_to="evacuation of region/west", lost=lost
    )


def test_a_writer_whose_target_is_lost_starts_again_at_its_source() -> None:
    run = run_after(StepDone(step=GONE.id), gives_way(TARGET))
    assert busy_applications(run) == (SHOP,), "it still brings the writer to a safe point"
    assert may_go(run, WALL)[START.id].may is StepClearance.FAIL
    assert with_restarts(run) is None, "not before it is certain that it starts nowhere else"
    failed = run_after(StepDone(step=GONE.id), gives_way(TARGET), StepFailed(step=START.id, refusal=LOST))
    plan = with_restarts(failed)
    assert plan is not None
    again = plan.steps[-1]
    assert isinstance(again, ScaleStep)
    assert (again.cluster, again.workload, again.after) == (NORTH, DATABASE, STOP.before)
    rows = {row.cluster: row.after for row in plan.applications[0].placements if row.workload == DATABASE}
    assert rows[NORTH] == 1
    assert rows[TARGET] == 0
    widened = fold(
        journal(
            [
                OPENED,
                *STOPPED,
                gives_way(TARGET),
                StepFailed(step=START.id, refusal=LOST),
                RunWidened(plan=plan, reason="again"),
            ]
        )
    )[RunId("run-1")]
    assert may_go(widened, WALL)[again.id].may is StepClearance.GO
    assert with_restarts(widened) is None, "once"


def test_a_run_that_nobody_aborted_starts_its_writer_again_too() -> None:
    run = run_after(StepFailed(step=START.id, refusal=Refusal(code="target-silent", sentence="no answer")))
    plan = with_restarts(run)
    assert plan is not None
    assert is_writer_restart(plan.steps[-1])


@pytest.mark.parametrize("result", [EffectResult.APPLIED, EffectResult.UNKNOWN])
def test_a_writer_that_may_run_elsewhere_is_not_started_again(result: EffectResult) -> None:
    run = run_after(*effect(START, result), StepFailed(step=START.id, refusal=LOST))
    assert with_restarts(run) is None


def test_a_run_that_gives_way_and_has_changed_nothing_is_closed_at_once() -> None:
    run = fold(journal([OPENED, gives_way(TARGET)]))[RunId("run-1")]
    assert busy_applications(run) == ()
    (close,) = next_actions(run, WALL).actions
    assert isinstance(close, CloseRun)
    assert close.state is RunState.ABORTED
    assert "a loss" in close.sentence


def test_a_run_that_gives_way_waits_less_than_a_minute_for_guards() -> None:
    blocked = {
        START.id: BlockedStep(
            refusal=Refusal(code="capacity-floor", sentence="too few replicas"), blocked_s=60.0
        )
    }
    assert may_go(run_after(StepDone(step=GONE.id)), WALL, blocked)[START.id].may is StepClearance.WAIT
    assert (
        may_go(run_after(StepDone(step=GONE.id), gives_way()), WALL, blocked)[START.id].may
        is StepClearance.FAIL
    )
