"""May a step go now: go, wait or fail, and why. By what was journaled, and by what blocked its last attempt."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from failover.execution.runs.fold import apply
from failover.execution.runs.step_gate import (
    BLOCKED_TIMEOUT_S,
    FENCE_NOT_RAISED,
    REFUSAL_GAP_MAX_S,
    SILENCE_MAX_S,
    TARGET_ERROR,
    BlockedStep,
    could_go_since,
    may_go,
    retry_order,
    wait_began,
)
from failover.execution.runs.step_machine import Agenda, FailStep, describe_failed_steps, next_actions
from failover.model.changes import EffectResult
from failover.model.ids import IntentId, StepId
from failover.model.journal import (
    AbortRequested,
    EffectRecorded,
    Entry,
    IntentRecorded,
    Run,
    RunHalted,
    RunOpened,
    RunResumed,
    RunState,
    StepDone,
    StepFailed,
)
from failover.model.reasons import Refusal
from failover.model.step_names import step_name
from failover.model.steps import ChangeRecordsStep, Phase, ScaleStep, Step, WaitReadyStep, worker_of
from tests.execution.test_crash_properties import STORIES, shell, world_of
from tests.execution.worlds import WALL, evacuation, journal

PLAN = evacuation()
SOUTH_SCALE, WEST_SCALE = (step for step in PLAN.steps if isinstance(step, ScaleStep))
READY = next(step for step in PLAN.steps if isinstance(step, WaitReadyStep))
PAUSED = Refusal(code="paused", sentence="paused by ada")


def run_with(*timed: tuple[float, Entry], plan: Any = PLAN) -> Run:
    """A run with these journal entries, each with its second after the opening."""
    run = None
    for seconds, entry in [(0.0, RunOpened(plan=plan, actor="automation")), *timed]:
        (line,) = journal([entry], start=WALL + timedelta(seconds=seconds))
        run = apply(run, line)
    assert run is not None
    return run


def at(run: Run, seconds: float) -> Agenda:
    return next_actions(run, WALL + timedelta(seconds=seconds))


def failing(agenda: Agenda) -> dict[str, str]:
    return {item.step.id: item.refusal.code for item in agenda.actions if isinstance(item, FailStep)}


def intended(step: Step) -> IntentRecorded:
    seen, _, _ = STORIES["evacuation"]
    life = shell("evacuation", world_of(seen), [])
    run = run_with()
    assert isinstance(step, ScaleStep | ChangeRecordsStep)
    return IntentRecorded(intent=life.compose(run, step))


def refused(code: str, *seconds: float, before: BlockedStep | None = None) -> BlockedStep:
    """A step that was refused with this code at these seconds."""
    blocked = before or BlockedStep()
    for at_mono in seconds:
        blocked = blocked.again(Refusal(code=code, sentence=f"{code} says no"), at_mono)
    return blocked


OFTEN = tuple(float(second) for second in range(0, int(BLOCKED_TIMEOUT_S) + 1, 10))
LATER = BLOCKED_TIMEOUT_S + 10
BACK_OFF = EffectRecorded(
    intent=IntentId("i"),
    step=SOUTH_SCALE.id,
    result=EffectResult.CONFLICT,
    detail="409",
    not_before=WALL + timedelta(seconds=9),
)


@pytest.mark.parametrize(
    ("journaled", "blocked", "answer", "code"),
    [
        ([], None, "go", None),
        ([], refused("capacity-floor", 0), "wait", "capacity-floor"),
        ([], refused("capacity-floor", *OFTEN), "wait", "capacity-floor"),
        ([], refused("capacity-floor", *OFTEN, LATER), "fail", "capacity-floor"),
        ([], refused("control-plane", 0, 1000), "wait", "control-plane"),
        ([], refused("velocity", *OFTEN, LATER), "go", None),
        ([], refused("velocity", 1, before=refused("capacity-floor", 0)), "go", None),
        ([], refused(TARGET_ERROR, *OFTEN, LATER), "wait", TARGET_ERROR),
        ([], refused("single-writer", 0), "fail", "single-writer"),
        ([(1.0, BACK_OFF)], None, "wait", "back-off"),
        ([(1.0, StepFailed(step=WEST_SCALE.id, refusal=PAUSED))], None, "go", None),
        ([(1.0, StepDone(step=SOUTH_SCALE.id))], None, "absent", None),
        ([(1.0, RunHalted(refusal=PAUSED))], None, "absent", None),
        ([(1.0, AbortRequested(actor="ada@desk"))], None, "absent", None),
    ],
)
def test_go_wait_or_fail(
    journaled: list[tuple[float, Entry]], blocked: BlockedStep | None, answer: str, code: str | None
) -> None:
    known = {} if blocked is None else {SOUTH_SCALE.id: blocked}
    found = may_go(run_with(*journaled), WALL + timedelta(seconds=2), known).get(SOUTH_SCALE.id)
    assert (found.may if found else "absent") == answer
    assert (found.reason.code if found and found.reason else None) == code


def test_a_step_waits_for_the_steps_that_it_needs_and_fails_with_them() -> None:
    assert READY.id not in may_go(run_with(), WALL)
    run = run_with((1.0, StepFailed(step=WEST_SCALE.id, refusal=PAUSED)))
    reason = may_go(run, WALL)[READY.id].reason
    assert reason is not None
    assert reason.code == "needed-step-failed"


def test_time_in_which_no_guard_was_asked_hardly_counts_as_blocked() -> None:
    assert refused("capacity-floor", 0, 1000).blocked_s == REFUSAL_GAP_MAX_S


def test_blocked_removals_are_retried_last_and_replacements_in_plan_order() -> None:
    removals = [replace(SOUTH_SCALE, id=StepId(name), phase=Phase.RELEASE) for name in ("a", "b", "c")]
    blocked = {StepId("b"): refused("capacity-floor", 0), StepId("a"): refused("capacity-floor", 1)}
    assert [step.id for step in retry_order(removals, blocked)] == ["c", "b", "a"]
    additions = [replace(step, phase=Phase.CAPACITY) for step in removals]
    assert retry_order(additions, blocked) == additions


def test_a_cluster_that_never_answers_does_not_hold_up_the_others_for_ever() -> None:
    run = run_with()
    assert failing(at(run, SILENCE_MAX_S)) == {}
    assert failing(at(run, SILENCE_MAX_S + 1)) == {
        SOUTH_SCALE.id: "target-silent",
        WEST_SCALE.id: "target-silent",
    }


def test_a_step_whose_fence_was_never_raised_fails_with_that_reason() -> None:
    refusal = Refusal(code=FENCE_NOT_RAISED, sentence="south-1 is UNKNOWN")
    blocked = {SOUTH_SCALE.id: BlockedStep().again(refusal, 0)}
    assert may_go(run_with(), WALL + timedelta(seconds=SILENCE_MAX_S), blocked)[SOUTH_SCALE.id].may == "wait"
    answers = may_go(run_with(), WALL + timedelta(seconds=SILENCE_MAX_S + 1), blocked)
    assert [one.reason.sentence for one in answers.values() if one.reason] == [
        "given up after 601 s: south-1 is UNKNOWN",
        "no answer from cluster/west-1 for 601 s",
    ]


def test_a_zone_says_itself_how_long_a_run_waits_for_it() -> None:
    patient = [
        replace(step, needs=(), patience_s=30.0) if isinstance(step, ChangeRecordsStep) else step
        for step in PLAN.steps
    ]
    run = run_with(plan=replace(PLAN, steps=tuple(patient)))
    zones = {step.id for step in patient if isinstance(step, ChangeRecordsStep)}
    assert failing(at(run, 30)) == {}
    assert failing(at(run, 31)) == dict.fromkeys(zones, "target-silent")
    sentences = [item.refusal.sentence for item in at(run, 31).actions if isinstance(item, FailStep)]
    assert all("`failover dns repair" in sentence for sentence in sentences)


def test_a_target_that_moves_on_is_not_silent_however_long_the_queue_before_it() -> None:
    """Velocity may keep a step waiting for long: its cluster answers all the while."""
    _, plan, _ = STORIES["evacuation"]
    south = [
        step for step in plan.steps if isinstance(step, ScaleStep) and step.cluster == SOUTH_SCALE.cluster
    ]
    assert len(south) == 2
    late = SILENCE_MAX_S + 30
    applied = EffectRecorded(intent=IntentId("i"), step=south[0].id, result=EffectResult.APPLIED)
    run = run_with((late - 20, applied), (late - 20, StepDone(step=south[0].id)), plan=plan)
    assert south[1].id not in failing(at(run, late)), "its cluster answered twenty seconds ago"
    assert len(failing(at(run, late))) == 2, "the other cluster's steps: nothing ever came of it"


def test_what_cannot_be_read_back_ends_as_unknown_and_the_run_as_partial() -> None:
    intent = intended(SOUTH_SCALE)
    lost = EffectRecorded(intent=intent.intent.id, step=SOUTH_SCALE.id, result=EffectResult.UNKNOWN)
    run = run_with((1, intent), (2, lost), (3, StepDone(step=WEST_SCALE.id)))
    assert failing(at(run, 2 + SILENCE_MAX_S)) == {}
    agenda = at(run, 3 + SILENCE_MAX_S)
    assert failing(agenda) == {SOUTH_SCALE.id: "outcome-unknown"}
    action = next(item for item in agenda.actions if isinstance(item, FailStep))
    assert "unknown whether the change was applied: cluster/south-1" in action.refusal.sentence
    entries = [StepFailed(step=SOUTH_SCALE.id, refusal=action.refusal)]
    rest = Refusal(code="needed-step-failed", sentence="a step that it needs could not be done")
    entries += [
        StepFailed(step=step.id, refusal=rest) for step in PLAN.steps if step not in (SOUTH_SCALE, WEST_SCALE)
    ]
    over = run_with(
        (1, intent), (2, lost), (3, StepDone(step=WEST_SCALE.id)), *((610.0, item) for item in entries)
    )
    (close,) = at(over, 620).actions
    assert close.state is RunState.PARTIAL  # type: ignore[union-attr]
    assert describe_failed_steps(over) == (f"{step_name(SOUTH_SCALE)} failed: {action.refusal.sentence}",), (
        "causes, not what merely followed"
    )


def test_an_hour_of_pause_counts_against_nobody() -> None:
    halt, resume = RunHalted(refusal=PAUSED), RunResumed(actor="ada")
    run = run_with((1, halt), (3600, resume))
    assert failing(at(run, 3601)) == {}
    scaled = [(2.0 + i, StepDone(step=step.id)) for i, step in enumerate((SOUTH_SCALE, WEST_SCALE))]
    waiting = run_with(*scaled, (5, halt), (3600, resume))
    assert wait_began(waiting, READY) == WALL + timedelta(seconds=3600)
    assert wait_began(run_with(*scaled), READY) == WALL + timedelta(seconds=3)


def test_patience_is_counted_from_when_a_step_could_go() -> None:
    """Not from the opening of the run: a step may be the last one of many, after a long wait, or after a halt."""

    def since(run: Run, step: Step) -> float:
        return (could_go_since(run, step) - WALL).total_seconds()

    assert since(run_with(), SOUTH_SCALE) == 0
    scaled = [(200.0 + i, StepDone(step=step.id)) for i, step in enumerate((SOUTH_SCALE, WEST_SCALE))]
    assert since(run_with(*scaled), READY) == 201
    halted = run_with((10, RunHalted(refusal=PAUSED)), (3600, RunResumed(actor="ada")))
    assert since(halted, SOUTH_SCALE) == 3600
    intent = intended(SOUTH_SCALE)
    refused = EffectRecorded(intent=intent.intent.id, step=SOUTH_SCALE.id, result=EffectResult.CONFLICT)
    assert since(run_with((1, intent), (90, refused)), SOUTH_SCALE) == 90


def test_causes_are_listed_up_to_a_few() -> None:
    refusal = Refusal(code="target-rejects", sentence="no")
    run = run_with(*((1.0, StepFailed(step=step.id, refusal=refusal)) for step in PLAN.steps))
    assert describe_failed_steps(run) == (
        f"{step_name(PLAN.steps[0])} and {len(PLAN.steps) - 1} more steps failed: no",
    )
    own = {step.id: Refusal(code="target-rejects", sentence=f"no {at}") for at, step in enumerate(PLAN.steps)}
    run = run_with(*((1.0, StepFailed(step=step, refusal=one)) for step, one in own.items()))
    assert len(describe_failed_steps(run)) == len(PLAN.steps)
    assert describe_failed_steps(run, at_most=1) == (
        f"{step_name(PLAN.steps[0])} failed: no 0",
        f"and {len(PLAN.steps) - 1} more",
    )


def test_automations_abort_after_a_record_change_is_not_carried_out_a_persons_is() -> None:
    records = next(step for step in PLAN.steps if isinstance(step, ChangeRecordsStep))
    begun = [(1.0, StepDone(step=step.id)) for step in PLAN.steps if step.id in records.needs]
    applied = EffectRecorded(intent=IntentId("i"), step=records.id, result=EffectResult.APPLIED)
    run = run_with(*begun, (2, applied), (3, StepDone(step=records.id)))
    assert run.dns_landed
    left = [step.id for step in PLAN.steps if run.steps[step.id].state.value == "pending"]
    assert left, "something is still to do"
    (line,) = journal([AbortRequested(actor="automation")], start=WALL + timedelta(seconds=4))
    finishing = apply(run, line)
    assert finishing is not None
    assert {item.step.id for item in at(finishing, 5).actions} <= set(left)  # type: ignore[union-attr]
    (line,) = journal([AbortRequested(actor="ada@desk", reason="stop")], start=WALL + timedelta(seconds=4))
    stopping = apply(run, line)
    assert stopping is not None
    (close,) = at(stopping, 5).actions
    assert close.state is RunState.ABORTED  # type: ignore[union-attr]
    assert "kept, including DNS" in close.sentence  # type: ignore[union-attr]


def test_steps_of_a_busy_worker_come_later() -> None:
    run = run_with()
    asked = may_go(run, WALL)
    busy = {worker_of(run.plan.by_id[name]) for name in asked}
    assert busy
    assert may_go(run, WALL, busy=busy) == {}
    assert next_actions(run, WALL, busy=busy).actions == (), "and the run is not over"
    one = min(busy)
    assert set(may_go(run, WALL, busy={one})) == {
        name for name in asked if worker_of(run.plan.by_id[name]) != one
    }
