"""Decides a drill's next action from its journal entries, its runs and the fleet's state, so that a new leader decides the same.

A drill drains a domain, measures the recovery, keeps traffic away for its "hold" time, and fails back. A drill has "turned"
(`DrillTurned`) if it is cut short and fails back early, for example because too many requests fail.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TypeAlias

from failover.execution.drills.fold import DrillRecord
from failover.execution.drills.team_steps import must_finish, step_failure, step_question
from failover.execution.guards.admission import SCHEDULE_PREFIX
from failover.execution.runs.outcome import is_short_only_of_stops, outcome_of
from failover.execution.runs.step_gate import is_superseded
from failover.model.drills import DrillOutcome, DrillTurned
from failover.model.journal import Run, RunState
from failover.model.values import value_type

FAILBACKS_MAX = 3
MEASUREMENT_WAIT_S = 120.0
"""How long a drill waits for resolvers after its drain, even if its hold is shorter."""


@value_type
class DrillSituation:
    """The controller's current observations of a drill and the fleet.

    `runs` are the drill's drain and then its failbacks. `away` is true while something awaits failback, and `measurable` once
    every application's recovery time is known.

    Each string is a message, or empty if it does not apply:
    * `failing`: too many requests fail.
    * `unhealthy`: a cluster is unhealthy.
    * `barred`: failback is not allowed.
    * `first`: another run has priority.
    * `left`: the failback did not undo all changes of the drain.
    * `unfinished`: a move with steps is neither made nor undone. `away` and `left` omit its application.
    """

    now: datetime
    runs: tuple[Run, ...]
    away: bool
    paused: bool = False
    measurable: bool = False
    failing: str = ""
    unhealthy: str = ""
    barred: str = ""
    first: str = ""
    left: str = ""
    unfinished: str = ""


@dataclass(frozen=True, slots=True)
class KeepWaiting:
    doing: str


@dataclass(frozen=True, slots=True)
class AbortDrillRun:
    run: Run


@dataclass(frozen=True, slots=True)
class MeasureDrill:
    pass


@dataclass(frozen=True, slots=True)
class StartDrillFailback:
    pass


@dataclass(frozen=True, slots=True)
class EndDrill:
    """End the drill. `stranded`: a message if it has not failed back, otherwise ""."""

    stranded: str = ""


DrillAction: TypeAlias = (
    KeepWaiting | AbortDrillRun | MeasureDrill | StartDrillFailback | EndDrill | DrillTurned
)


def next_drill_action(record: DrillRecord, sight: DrillSituation) -> DrillAction:
    if record.turned is None and (turn := _early_stop(record, sight)) is not None:
        return turn
    if not sight.runs:
        return EndDrill()
    drain, last = sight.runs[0], sight.runs[-1]
    if sight.paused and (sight.away or sight.left or not last.state.final):
        return KeepWaiting(
            f"the drill is paused until you run `failover resume`{'; then it fails back' * bool(record.turned)}"
        )
    if not last.state.final:
        if last is drain and record.turned is not None and last.abort is None and not must_finish(drain):
            return AbortDrillRun(drain)
        return KeepWaiting(step_question(last) or f"run {last.id} is {last.state}")
    if (
        last is drain
        and record.turned is None
        and (holding := _action_during_hold(record, drain, sight)) is not None
    ):
        return holding
    # Such a failback has brought the clients home. Another one would wait for the same connections.
    if not (sight.away or sight.left) or (last is not drain and is_short_only_of_stops(last)):
        return EndDrill(sight.unfinished)
    if why := sight.barred or _reason_to_give_up(sight.runs[1:]):
        stranded = f"{record.began.domain} still awaits failback, because {why}" if sight.away else sight.left
        return EndDrill("; ".join(filter(None, (stranded, sight.unfinished))))
    return KeepWaiting(sight.first) if sight.first else StartDrillFailback()


def _early_stop(record: DrillRecord, sight: DrillSituation) -> DrillTurned | None:
    def turned(outcome: DrillOutcome, reason: str) -> DrillTurned:
        return DrillTurned(id=record.id, outcome=outcome, reason=reason)

    if not sight.runs:
        return turned(DrillOutcome.STOPPED, "the controller stopped before the drill's drain began")
    drain, homeward = sight.runs[0], len(sight.runs) > 1
    where = "during the failback, " * homeward
    if failure := next(filter(None, map(step_failure, sight.runs)), ""):
        return turned(DrillOutcome.FAILED, where + failure)
    # A scheduled drill leaves out the steps that always ask. A source that stops answering may still cause a question.
    if record.began.actor.startswith(SCHEDULE_PREFIX) and (question := step_question(drain)):
        return turned(DrillOutcome.STOPPED, f"a scheduled drill waits for no answer, but {question}")
    if sight.failing:
        return turned(DrillOutcome.FAILED if homeward else DrillOutcome.STOPPED, where + sight.failing)
    if drain.abort is not None:
        why = f": {drain.abort.reason}" * bool(drain.abort.reason)
        return turned(DrillOutcome.STOPPED, f"{drain.abort.actor} aborted the drill's drain{why}")
    if sight.unhealthy and not homeward:
        return turned(DrillOutcome.STOPPED, sight.unhealthy)
    if not drain.state.final or homeward:
        return None
    outcome = outcome_of(drain.plan, drain)
    if outcome.state is not RunState.DONE and not is_short_only_of_stops(drain):
        return turned(
            DrillOutcome.FAILED,
            f"the drill's drain ended in state {outcome.state}: {outcome.summary or drain.sentence}",
        )
    return (
        None
        if sight.away or sight.unfinished
        else turned(
            DrillOutcome.STOPPED, "a failback that was not part of the drill has already returned the traffic"
        )
    )


def _action_during_hold(record: DrillRecord, drain: Run, sight: DrillSituation) -> DrillAction | None:
    assert drain.closed_at is not None
    held_s, hold_s = (sight.now - drain.closed_at).total_seconds(), record.began.drill.hold_s
    if record.measured is None:
        due = sight.measurable or held_s >= max(hold_s, MEASUREMENT_WAIT_S)
        return (
            MeasureDrill()
            if due
            else KeepWaiting("waiting until the requests of every vantage are served by other clusters")
        )
    until = drain.closed_at + timedelta(seconds=hold_s)
    return (
        KeepWaiting(f"keeping traffic away from {record.began.domain} until {until:%H:%M:%S} UTC")
        if held_s < hold_s
        else None
    )


def _reason_to_give_up(failbacks: tuple[Run, ...]) -> str:
    """Why the drill stops trying to fail back, or "": a person aborted a failback, or too many failed. A failback that yielded to
    an outage does not count.
    """
    tried = [one for one in failbacks if not is_superseded(one)]
    if tried and tried[-1].abort is not None:
        return f"{tried[-1].abort.actor} aborted the drill's failback"
    if len(tried) < FAILBACKS_MAX:
        return ""
    return (
        f"{len(tried)} failback attempts did not succeed: "
        f"{outcome_of(tried[-1].plan, tried[-1]).summary or tried[-1].sentence}"
    )
