"""Reads from the journal how long each application's replacement replicas last took to become ready."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime

from failover.execution.drills.fold import DrillRecord
from failover.model.journal import Run, StepState
from failover.model.phase import Phase
from failover.model.plan import RunKind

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


def _capacity_s(run: Run) -> Iterator[tuple[str, float]]:
    """Yields each application's seconds from the first scale-up until all replicas were ready."""
    sent: dict[str, list[datetime]] = {}
    done: dict[str, list[datetime]] = {}
    unfinished = set[str]()
    for step in (one for one in run.plan.steps if one.phase is Phase.CAPACITY):
        progress = run.steps[step.id]
        if progress.intended_at is not None:
            sent.setdefault(step.application, []).append(progress.intended_at)
        if progress.state is StepState.DONE:
            done.setdefault(step.application, []).append(progress.since)
        else:
            unfinished.add(step.application)
    for name in sent.keys() - unfinished:
        yield name, round((max(done[name]) - min(sent[name])).total_seconds(), 1)
