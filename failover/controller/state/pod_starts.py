"""Reads from the journal how long each application's replacement replicas and its own steps last took."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime

from failover.execution.drills.fold import DrillRecord
from failover.execution.drills.team_steps import REHEARSAL, drilled_steps
from failover.model.journal import Run, StepState
from failover.model.phase import Phase
from failover.model.plan import RunKind
from failover.model.steps import Step
from failover.model.team_steps import StepResult, TeamStep

MOVES_MAX = 20


def pod_startup_s(drills: Iterable[DrillRecord], runs: Sequence[Run]) -> dict[str, float]:
    """Returns each application's latest measured time. A drill has one time for all its applications, which outlives its runs."""
    measured: dict[str, float] = {}
    for record in drills:
        for span in record.ended.spans if record.ended and record.measured else ():
            if span.phase == Phase.CAPACITY:
                measured |= dict.fromkeys(record.began.moves, round(span.end_s - span.begin_s, 1))
    moves = [
        run for run in runs if run.state.final and run.plan.run_kind in (RunKind.EVACUATION, RunKind.DRAIN)
    ]
    for run in moves[-MOVES_MAX:]:
        measured.update(_capacity_s(run))
    return measured


def step_durations_s(drills: Iterable[DrillRecord], runs: Iterable[Run]) -> dict[tuple[str, str], float]:
    """The seconds of each step's latest successful Job, by application and name. A drill's times outlive its runs.

    A rehearsal does not count, because it skips the step's work. The check of a backup does, as that workload's
    restore.
    """
    reports = [(record.began_at, record.ended.steps) for record in drills if record.ended]
    reports += ((run.opened_at, tuple(drilled_steps([run]))) for run in runs if run.plan.team_steps)
    return {
        (step.application, step.stands_for or step.name): step.seconds
        for _, steps in sorted(reports, key=lambda report: report[0])
        for step in steps
        if step.result == StepResult.SUCCEEDED and step.seconds is not None
        if step.during != REHEARSAL or step.stands_for
    }


def _follows_job(run: Run, step: Step) -> bool:
    return any(isinstance(run.plan.by_id[name], TeamStep) for name in step.needs)


def _capacity_s(run: Run) -> Iterator[tuple[str, float]]:
    """Yields each application's seconds from the first scale-up until all replicas were ready."""
    sent: dict[str, list[datetime]] = {}
    done: dict[str, list[datetime]] = {}
    unfinished = set[str]()
    restoring = {step.application for step in run.plan.team_steps if step.definition.volume_job}
    for step in (
        one for one in run.plan.steps if one.phase is Phase.CAPACITY and not isinstance(one, TeamStep)
    ):
        progress = run.steps[step.id]
        # With restored volumes, the stop comes before the Jobs, whose time is counted apart.
        if progress.intended_at is not None and (
            step.application not in restoring or _follows_job(run, step)
        ):
            sent.setdefault(step.application, []).append(progress.intended_at)
        if progress.state is StepState.DONE:
            done.setdefault(step.application, []).append(progress.since)
        else:
            unfinished.add(step.application)
    for name in sent.keys() - unfinished:
        yield name, round((max(done[name]) - min(sent[name])).total_seconds(), 1)
