"""Decides which actions a run takes next, and when it is over. This module is pure: the controller carries the actions out.

Each change is announced in the journal (its "intent") before it is sent, and its result (its "effect") is journaled afterwards.
A crash may fall in between, so a step with an intent and no known effect is read back first (invariants I17, I19).
"""

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import TypeAlias

from failover.execution.runs.open_connections import waits_given_up
from failover.execution.runs.outcome import changes_made, changing_steps, failure_sentences, outcome_of
from failover.execution.runs.step_gate import (
    NONE_BLOCKED,
    Blocked,
    StepClearance,
    is_stopping,
    may_go,
    steps_awaiting_person,
)
from failover.model.journal import AUTOMATION, AbortRequested, Run, RunState, StepState
from failover.model.plan import RunKind
from failover.model.reasons import Refusal
from failover.model.steps import ChangeRecordsStep, ChangeStep, ConditionStep, Step, WaitStep
from failover.model.time import exponential_backoff_s
from failover.model.values import value_type

BACK_OFF_FIRST_S = 0.25
BACK_OFF_MAX_S = 15.0


@value_type
class Attempt:
    """Make the step's change: read the cluster or zone, check the safety rules, journal the intent, send, journal the effect."""

    step: ChangeStep


@value_type
class ReadBack:
    """Read the cluster or zone to find out whether a change with an unknown result was applied."""

    step: ChangeStep


@value_type
class Observe:
    """Check whether what the step waits for has happened."""

    step: ConditionStep | ChangeRecordsStep | WaitStep


@value_type
class FinishWait:
    """A wait for a given time is over."""

    step: WaitStep


@value_type
class FailStep:
    """The step cannot be done, for this reason."""

    step: Step
    refusal: Refusal


@value_type
class CloseRun:
    """The run is over."""

    state: RunState
    sentence: str


Action: TypeAlias = Attempt | ReadBack | Observe | FinishWait | FailStep | CloseRun


@value_type
class Agenda:
    """The actions that are possible now, and the time to ask again if nothing else happens (None: no such time)."""

    actions: tuple[Action, ...]
    wake_at: datetime | None = None


def next_actions(
    run: Run, now: datetime, blocked: Blocked = NONE_BLOCKED, busy: Collection[str] = ()
) -> Agenda:
    """Lists the actions that are possible now, in plan order. There are none for a run that is over, halted or unapproved.

    The steps of the `busy` workers (see `worker_of`) are left out until those workers are free.
    """
    if run.state is not RunState.RUNNING:
        return Agenda(actions=())
    steps = run.plan.by_id
    actions: list[Action] = []
    later: list[datetime] = []
    for step_id, answer in may_go(run, now, blocked, busy).items():
        step = steps[step_id]
        if answer.may is StepClearance.FAIL and answer.reason is not None:
            actions.append(FailStep(step=step, refusal=answer.reason))
        elif answer.until is not None:
            later.append(answer.until)
        else:
            actions.append(_action(step, run.steps[step_id].state))
    if not actions and not later and not busy:
        close = _close(run, stopping=is_stopping(run))
        return Agenda(actions=(close,)) if close is not None else Agenda(actions=())
    return Agenda(actions=tuple(actions), wake_at=min(later, default=None))


def _action(step: Step, state: StepState) -> Action:
    """The next action of a step that may go."""
    if isinstance(step, WaitStep):
        return Observe(step=step) if step.watched_cluster else FinishWait(step=step)
    if isinstance(step, ConditionStep):
        return Observe(step=step)
    if state is StepState.EFFECTED and isinstance(step, ChangeRecordsStep):
        return Observe(step=step)
    return ReadBack(step=step) if state is StepState.INTENDED else Attempt(step=step)


def back_off(attempts: int, retry_after_s: float | None) -> timedelta:
    """The pause before the next attempt: doubles up to a limit, and is no shorter than the target asked for (up to 5 minutes)."""
    seconds = exponential_backoff_s(attempts, BACK_OFF_FIRST_S, BACK_OFF_MAX_S)
    return timedelta(seconds=max(seconds, min(retry_after_s or 0.0, 300.0)))


def _close(run: Run, *, stopping: bool) -> CloseRun | None:
    """The end of the run, or None while steps are still to come."""
    states = [run.steps[step.id].state for step in run.plan.steps]
    changing = changing_steps(run)
    changed = sum(1 for step in changing if run.steps[step.id].state is StepState.DONE)
    failed = states.count(StepState.FAILED)
    complete = run.plan.run_kind is RunKind.PREPARATION and states.count(StepState.DONE) == len(states)
    if stopping and run.abort is not None and not complete:
        return CloseRun(
            state=RunState.ABORTED, sentence=_describe_abort(run, run.abort, changed, len(changing))
        )
    if states.count(StepState.DONE) + failed < len(states) or steps_awaiting_person(run):
        return None
    if not failed:
        left = outcome_of(run.plan, run).summary
        made = changes_made(run)
        sentence = f"{made}; still missing: {left}" if left else made
        return CloseRun(state=RunState.DONE, sentence=sentence)
    causes = "; ".join(describe_failed_steps(run))
    sentence = f"{changes_made(run)}; {causes}"
    return CloseRun(state=_failed_state(run), sentence=sentence)


def _describe_abort(run: Run, abort: AbortRequested, done: int, planned: int) -> str:
    """Why the run has stopped, and what it has changed."""
    if run.plan.run_kind is RunKind.PREPARATION and abort.actor == AUTOMATION:
        return f"adding replicas ahead of a failover was stopped: {abort.reason}; {done} of {planned} changes were done"
    by = f"{abort.actor}: {abort.reason}" if abort.reason else abort.actor
    dns = "including DNS changes" if run.dns_landed else "DNS was not changed"
    return f"aborted by {by}; {done} of {planned} changes were done and are kept, {dns}"


def _failed_state(run: Run) -> RunState:
    """FAILED if nothing was changed, otherwise PARTIAL. Sparing open connections is no failure."""
    if waits_given_up(run):
        return RunState.PARTIAL
    changed = any(
        item.attempts and item.result is not None and item.result.landed for item in run.steps.values()
    )
    unknown = any(
        item.refusal is not None and item.refusal.code == "outcome-unknown" for item in run.steps.values()
    )
    return RunState.PARTIAL if changed or unknown else RunState.FAILED


def describe_failed_steps(run: Run, *, at_most: int = 5) -> tuple[str, ...]:
    """Each error once, with its steps. Steps that failed only because they needed another one are left out."""
    causes = list(failure_sentences(run).values())
    more = len(causes) - at_most
    return (*causes[:at_most], f"and {more} more") if more > 0 else tuple(causes)
