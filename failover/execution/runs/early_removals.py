"""Finds the DNS changes of a failover that a suspension had already made, so that its report shows when clients really moved."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from failover.execution.runs.fold import fold
from failover.model.ids import RunId, StepId
from failover.model.journal import EffectRecorded, JournalEntry, Run, StepState
from failover.model.records import RecordSet
from failover.model.steps import ChangeRecordsStep
from failover.model.values import value_type


@value_type
class EarlyRemoval:
    """The change that the suspension `run` made in a record set. `served_at` is None unless it was read back."""

    run: RunId
    after: RecordSet
    accepted_at: datetime
    served_at: datetime | None


def early_removals(
    run: Run, accepted: Mapping[StepId, datetime], others: Sequence[JournalEntry]
) -> dict[StepId, list[EarlyRemoval]]:
    """The DNS steps whose addresses were all in place before the step was `accepted`. `others`: entries of the runs around it."""
    made = _address_changes(others) if run.plan.run_kind.answers_loss else {}
    found = {}
    for step in run.plan.steps if made else ():
        if not isinstance(step, ChangeRecordsStep) or step.id not in accepted:
            continue
        same = []
        for change in step.changes:
            earlier = [
                one
                for one in made.get((step.zone, *change.after.key), ())
                if one.accepted_at <= accepted[step.id]
            ]
            if earlier and set(earlier[-1].after.answered) == set(change.after.answered):
                same.append(earlier[-1])
        if same and len(same) == len(step.changes):
            found[step.id] = same
    return found


def _address_changes(entries: Sequence[JournalEntry]) -> dict[tuple[str, ...], list[EarlyRemoval]]:
    """Every accepted change of a suspension or a restore, by zone, name and type, oldest first."""
    runs, found = fold(entries), dict[tuple[str, ...], list[EarlyRemoval]]()
    for entry in entries:
        run, event = runs.get(RunId(entry.run)), entry.entry
        if not (run and run.plan.addresses and isinstance(event, EffectRecorded) and event.result.landed):
            continue
        step, progress = run.plan.by_id[event.step], run.steps[event.step]
        if isinstance(step, ChangeRecordsStep):
            served_at = progress.since if progress.state is StepState.DONE else None
            for change in step.changes:
                found.setdefault((step.zone, *change.after.key), []).append(
                    EarlyRemoval(run=run.id, after=change.after, accepted_at=entry.at, served_at=served_at)
                )
    return found
