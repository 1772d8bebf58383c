"""Derives the controller's state, such as runs and managed objects, by applying (folding) journal entries in order."""

from bisect import bisect_right
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import accumulate

from failover.execution.drills.fold import DrillHistory
from failover.execution.guards.owned_names import newly_managed_names
from failover.execution.journal.receipts import Receipts
from failover.execution.journal.run_history import Folded, RunHistory
from failover.execution.journal.step_ledgers import runs_needed
from failover.execution.journal.suspended import shift_suspensions, suspensions_after
from failover.execution.journal.volume_records import runs_with_volume_moves
from failover.execution.runs.displaced import failbacks_to_some
from failover.execution.runs.fold import apply, as_draft, freeze_draft, shift_run_times
from failover.execution.runs.object_ledger import ObjectLedger
from failover.execution.runs.writer_records import WriterRecords, note_rejoined, note_step
from failover.model.drills import DRILLS
from failover.model.dropped_names import RELEASE_VERB, without_released
from failover.model.ids import RunId
from failover.model.journal import (
    BaselinesRecovered,
    ClockJumped,
    EffectRecorded,
    IntentRecorded,
    JobFinished,
    JournalEntry,
    LeaderChanged,
    MemberRejoined,
    PersonSaid,
    Run,
    RunClosed,
    RunOpened,
    StepDone,
    StepFailed,
)
from failover.model.plan import RunKind
from failover.model.records import OwnedName
from failover.model.suspensions import Suspensions

MARKS_KEPT = 10_000
RUNS_KEPT = 200
STEPS_KEPT, LARGE_RUNS_KEPT = 5000, 20
"""Limits for large runs: keep as many as fit into `STEPS_KEPT` steps in total, but at least `LARGE_RUNS_KEPT` runs."""


@dataclass(slots=True, kw_only=True)
class JournalState:
    """The state after all journal entries up to the one with the number `head` and the hash `hash`.

    `folded` keeps the baseline replica counts from old runs. `receipts` holds the answers to remote commands, and `writers`
    what the journal says about each database's primary.
    """

    head: int = 0
    hash: str = ""
    origin: str = ""
    """The hash of the first entry. It is never disclosed, so knowing it proves access to this journal."""
    epoch: int = 0
    """The highest epoch of any entry."""
    marks: dict[int, str] = field(default_factory=dict)
    """The mark of each of the latest entries, by its sequence number."""
    clock: tuple[str, datetime | None] = ("", None)
    """Boot id and origin of the clock as last journaled."""
    runs: dict[RunId, Run] = field(default_factory=dict)
    folded: Folded = field(default_factory=Folded)
    owned: frozenset[OwnedName] = frozenset()
    """DNS names that failover has written, except those that a person has since told it to stop managing."""
    ledger: ObjectLedger = field(default_factory=ObjectLedger)
    """Kubernetes objects that failover created or adopted."""
    receipts: Receipts = field(default_factory=Receipts)
    jobs: dict[str, JournalEntry] = field(default_factory=dict)
    """The last result of each schedule."""
    writers: WriterRecords = field(default_factory=dict)
    drills: DrillHistory = field(default_factory=DrillHistory)
    suspensions: Suspensions = field(default_factory=dict)

    def apply(self, entries: Iterable[JournalEntry]) -> bool:
        """Applies the entries that are new. Returns whether a deploy has begun or ended."""
        changed: set[RunId] = set()
        deploys = False
        for entry in entries:
            if entry.sequence <= self.head:
                continue
            self._note(entry)
            if entry.run and (run := self._apply_to_run(entry)) is not None:
                changed.add(run.id)
                deploys |= run.plan.run_kind is RunKind.DEPLOY and isinstance(
                    entry.entry, RunOpened | RunClosed
                )
        for name in changed:
            self.runs[name] = freeze_draft(self.runs[name])
        return deploys

    def _note(self, entry: JournalEntry) -> None:
        """Applies the effects of an entry that do not belong to one run."""
        event = entry.entry
        self.head, self.hash, self.epoch = entry.sequence, entry.hash, max(self.epoch, int(entry.epoch))
        if entry.sequence == 1:
            self.origin = entry.hash
        self.marks[entry.sequence] = entry.mark
        self.marks.pop(entry.sequence - MARKS_KEPT, None)
        self.receipts.note(event, entry.at)
        self.ledger.note_unanswered(event)
        if isinstance(event, JobFinished):
            self.jobs[event.schedule] = entry
        if entry.run == DRILLS:
            self.drills = self.drills.after(entry)
        if isinstance(event, BaselinesRecovered):
            self.folded = self.folded.recovering(event, self.runs)
        if isinstance(event, MemberRejoined):
            note_rejoined(self.writers, event)
        if isinstance(event, PersonSaid) and event.verb == RELEASE_VERB:
            self.owned = without_released(self.owned, event.target)
        if isinstance(event, ClockJumped | LeaderChanged):
            self.clock = (event.boot_id, event.origin)
        if isinstance(event, ClockJumped):
            by = timedelta(seconds=event.by_s)
            self.runs = {name: shift_run_times(run, by) for name, run in self.runs.items()}
            self.suspensions = shift_suspensions(self.suspensions, by)

    def _apply_to_run(self, entry: JournalEntry) -> Run | None:
        before, event = self.runs.get(RunId(entry.run)), entry.entry
        if (run := apply(before and as_draft(before), entry)) is None:
            return None
        self.runs[run.id] = run
        self.suspensions = suspensions_after(self.suspensions, run, event, entry.at)
        if isinstance(event, IntentRecorded | StepDone):
            note_step(self.writers, run, event, entry.at)
        if isinstance(event, EffectRecorded):
            self.ledger.note(run, event)
            if not self.owned >= (written := newly_managed_names(run, event)):
                self.owned |= written
        elif isinstance(event, StepDone):
            self.ledger.note_done(run, event)
        elif isinstance(event, StepFailed):
            self.ledger.note_failed(run, event)
        return run

    def forget_old_runs(self, history_of_runs: Callable[[], RunHistory]) -> None:
        """Drops old runs. Keeps the latest runs, those awaiting failback, and the deploys that determine versions."""
        closed = [run for run in self.runs.values() if run.state.final]
        fitting = bisect_right(list(accumulate(len(run.plan.steps) for run in reversed(closed))), STEPS_KEPT)
        oldest = closed[: max(0, len(closed) - min(RUNS_KEPT, max(fitting, LARGE_RUNS_KEPT)))]
        if not oldest:
            return
        history = history_of_runs()
        needed = {item.run for item in history.displacements} | {run for _, run, _ in history.proofs.values()}
        needed |= runs_needed(history.step_ledgers, history.runs)
        needed |= {run.id for run in runs_with_volume_moves(history.runs)}
        needed |= {run.id for runs in history.preparations.values() for run in runs}
        needed |= {run.id for run in oldest if any(undone in needed for undone, _ in run.plan.reverts)}
        moves = (self.runs[item.run] for item in history.displacements)
        needed |= {run.id for move in moves for run in failbacks_to_some(move, oldest)}
        # Without its last restore, an older run would seem to have written an application's names last.
        kept = {name for run in oldest if run.id in needed and run.dns_landed for name in run.applications}
        latest = {name: run for run in closed if kept and run.dns_landed for name in run.applications}
        needed |= {latest[name].id for name, _ in self.suspensions if name in kept}
        for run in oldest:
            if run.id not in needed:
                del self.runs[run.id]
        self.folded = self.folded.after(oldest, self.runs)
