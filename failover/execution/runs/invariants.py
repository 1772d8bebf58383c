"""Audits a run's journal entries for broken safety invariants, such as a change that was applied twice. Used by run reports and
tests.

Each change must be announced in the journal (an "intent") before its result (an "effect"), and a leader's number ("epoch") must
never decrease. The invariants checked are I2, I10, I13, I15, I16, I18, I19, I22, I23 and I30 of docs/development/invariants.md.
"""

from collections.abc import Iterable, Iterator

from failover.execution.runs.fold import apply
from failover.model.changes import EffectResult, Intent, ObjectChange, RecordsChange, ScaleChange
from failover.model.ids import IntentId
from failover.model.journal import (
    EffectRecorded,
    IntentRecorded,
    JournalEntry,
    Run,
    RunClosed,
    RunState,
    StepDone,
    StepState,
)
from failover.model.steps import ChangeRecordsStep


def violations(entries: Iterable[JournalEntry]) -> tuple[str, ...]:
    """One sentence for each broken invariant of a run; `entries` are the run's own, in order."""
    checker = _RunInvariantChecker()
    return tuple(sentence for entry in entries for sentence in checker.check(entry))


class _RunInvariantChecker:
    """Walks through a run's entries and knows the run as it was before each of them."""

    def __init__(self) -> None:
        self._run: Run | None = None
        self._epoch = 0
        self._intents: dict[IntentId, Intent] = {}
        self._landed: set[IntentId] = set()
        self._closed = False

    def check(self, entry: JournalEntry) -> Iterator[str]:
        event, run = entry.entry, self._run
        if entry.epoch < self._epoch:
            yield (
                f"I22: a former leader wrote after a newer leader: journal entry {entry.sequence} has leader "
                f"epoch {entry.epoch}, but an earlier entry has epoch {self._epoch}"
            )
        self._epoch = max(self._epoch, int(entry.epoch))
        if isinstance(event, IntentRecorded):
            yield from self._check_intent(event.intent, entry, run)
        elif isinstance(event, EffectRecorded):
            yield from self._check_effect(event)
        elif isinstance(event, StepDone):
            yield from _check_dns_verified(event, run)
        elif isinstance(event, RunClosed):
            yield from self._check_close(event, run)
        self._run = apply(run, entry)

    def _check_intent(self, intent: Intent, entry: JournalEntry, run: Run | None) -> Iterator[str]:
        if intent.id in self._intents:
            yield f"I30: change {intent.id} was written twice to the journal"
        self._intents[intent.id] = intent
        if intent.epoch != entry.epoch:
            yield (
                f"I22: change {intent.id} and its journal entry name different leaders: the change has "
                f"epoch {intent.epoch}, but the entry has epoch {entry.epoch}"
            )
        if not intent.evidence:
            yield f"I2: change {intent.id} has no recorded justification: it cites neither a probe result nor an operator's request"
        if self._closed:
            yield f"I16: change {intent.id} was journaled after the run was closed"
        change = intent.change
        if isinstance(change, ScaleChange):
            if not change.resource_version:
                yield f"I18: change {intent.id} has no precondition (resourceVersion)"
        elif isinstance(change, ObjectChange):
            if bool(change.uid) != bool(change.resource_version):
                yield f"I18: change {intent.id} has an incomplete precondition (UID and resourceVersion)"
        elif isinstance(change, RecordsChange):
            for item in change.change.changes:
                if not item.after.values:
                    yield f"I13: change {intent.id} empties the DNS record set {item.after.name}"
        yield from _check_order(intent, run)

    def _check_effect(self, event: EffectRecorded) -> Iterator[str]:
        if event.result is EffectResult.UNCHANGED:
            return
        if event.intent not in self._intents:
            yield f"I16: the journal has a result for change {event.intent}, but no earlier entry that announces the change"
        if event.result is EffectResult.APPLIED:
            if event.intent in self._landed:
                yield f"I30: change {event.intent} was applied twice"
            self._landed.add(event.intent)

    def _check_close(self, event: RunClosed, run: Run | None) -> Iterator[str]:
        self._closed = True
        if run is None or event.state is not RunState.DONE:
            return
        for step, progress in run.steps.items():
            if progress.state is not StepState.DONE:
                yield f"I19: the run was closed as done while step {step} was {progress.state}"


def _check_order(intent: Intent, run: Run | None) -> Iterator[str]:
    if run is None:
        yield f"I16: change {intent.id} belongs to no run"
        return
    if run.state is not RunState.RUNNING:
        yield (
            f"I23: change {intent.id} was journaled while the run was {run.state}, but "
            "a run may make changes only while it is running"
        )
    step = next((item for item in run.plan.steps if item.id == intent.step), None)
    if step is not None and run.steps[step.id].state is StepState.INTENDED:
        yield f"I19: change {intent.id} was journaled while the outcome of the previous attempt was still unknown"
    for needed in step.needs if step is not None else ():
        if run.steps[needed].state is not StepState.DONE:
            yield f"I10: change {intent.id} was journaled before its prerequisite step {needed} was done"


def _check_dns_verified(event: StepDone, run: Run | None) -> Iterator[str]:
    """I15: a record change is done only when every server that answers serves it, and at least one does."""
    step = next((item for item in run.plan.steps if item.id == event.step), None) if run is not None else None
    if isinstance(step, ChangeRecordsStep) and (
        event.verification is None or not event.verification.effective
    ):
        yield f"I15: step {event.step} was recorded as done before the name servers were seen to serve its DNS change"
