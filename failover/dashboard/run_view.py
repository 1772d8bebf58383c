"""One run as its page shows it: the report, the plan, and a bar for each phase."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from failover.controller.status.run_rows import run_row
from failover.execution.runs.phase_names import PHASES
from failover.execution.runs.report import RunReport, report
from failover.model.journal import JournalEntry, Run, RunState
from failover.model.plan import Plan
from failover.model.steps import ChangeRecordsStep, Phase
from failover.status.document import RunRow

BAR_MIN = 0.6
"""Percent of the width: a phase of milliseconds stays visible."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Bar:
    """One phase in a timeline. `state`: `done`, `runs` or `later`. `start`, `width`: percent of the run's duration."""

    name: str
    about: str
    state: str
    start: float
    width: float
    word: str


@dataclass(frozen=True, slots=True, kw_only=True)
class RunView:
    """The data for one run's page. `head`: the sequence number and hash of the run's last journal entry, for an audit."""

    report: RunReport
    plan: Plan
    row: RunRow
    head: str

    def bars(self, now: datetime | None = None) -> list[Bar]:
        """The phases that this run has, on one axis of time. `now`: up to when an unfinished run is known to have run."""
        made = self.report
        first = min(at for at in (made.failed_at, made.verdict_at, made.opened_at) if at is not None)
        opened_s = (made.opened_at - first).total_seconds()
        total_s = max(
            ((made.closed_at or now or made.timeline[-1][0]) - first).total_seconds(), opened_s, 0.001
        )
        names = any(isinstance(step, ChangeRecordsStep) for step in self.plan.steps)
        planned = {
            "capacity_s": Phase.CAPACITY in self.plan.by_phase,
            "dns_change_s": names,
            "dns_effective_s": names,
        }
        starts = {"detect_s": 0.0, "decide_s": made.phases.detect_s or 0.0, "approval_s": opened_s}
        under_way, found = made.state == RunState.RUNNING and now is not None, []
        for key, about in PHASES.items():
            seconds, start_s = (
                getattr(made.phases, key),
                starts.get(key, opened_s + (made.phases.approval_s or 0.0)),
            )
            if seconds == 0 and key in ("dns_change_s", "dns_effective_s") and made.suspended_before_s:
                when = f"{made.suspended_before_s:.1f} s " if key == "dns_change_s" else ""
                state, word = "done", f"{when}earlier, by a suspension"
                start_s = max(0.0, opened_s - made.suspended_before_s)
            elif seconds is not None and key in planned and made.phases.approval_s is not None:
                seconds = max(0.0, seconds - made.phases.approval_s)
                state, word = "done", f"{seconds:.1f} s after approval"
            elif seconds is not None:
                state, word = "done", f"{seconds:.1f} s"
            elif not planned.get(key):
                continue
            elif under_way:
                state, word, seconds, under_way = "runs", "under way", total_s - start_s, False
            else:
                state, word, seconds = "later", "not reached" if made.closed_at else "not yet", 0.0
            width = min(100.0, max(BAR_MIN, 100 * seconds / total_s))
            start = min(100 * start_s / total_s, 100 - width)
            name = key.removesuffix("_s").replace("_", "-")
            found.append(
                Bar(
                    name=name,
                    about=about,
                    state=state,
                    start=round(start, 1),
                    width=round(width, 1),
                    word=word,
                )
            )
        return found


def run_view(run: Run, entries: Sequence[JournalEntry], others: Sequence[JournalEntry] = ()) -> RunView:
    """Builds a run's view. `entries`, `others`: as for `report`."""
    head = f"{entries[-1].sequence}:{entries[-1].hash}"
    return RunView(report=report(run, entries, others), plan=run.plan, row=run_row(run), head=head)
