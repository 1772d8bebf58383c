"""Folds runs into the records of resting replicas: the last plan's record stands, and each change of replicas notes its number.

The kind of a run and its end make no difference.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime

from failover.execution.runs.fold import touched
from failover.execution.runs.older_plans import resting_in_older_plan
from failover.execution.runs.reservations import changed_applications
from failover.model.changes import ScaleChange
from failover.model.ids import ApplicationName, ClusterName, RunId
from failover.model.journal import Run, StepState
from failover.model.policy import WorkloadRef
from failover.model.resting import OUTSIDE, FormerLimits, RestingRecord, RestingRecords, RestingReplicas
from failover.model.steps import ScaleField, ScaleStep

Records = dict[WorkloadRef, dict[ClusterName, RestingRecord]]
Event = tuple[bool, datetime, Run, ScaleStep | None]
"""Whether its result is still awaited, its time, and the step of a run; no step for the opening."""


def fold_resting(runs: Iterable[Run], before: RestingRecords) -> RestingRecords:
    """The records after these runs. `before`: after all earlier ones."""
    found: Records = {ref: dict(some) for ref, some in before.items()}
    events = (event for one in runs for event in _events(one))
    for *_, run, step in sorted(events, key=lambda event: event[:2]):
        if step is None:
            _record(found, run)
        elif (known := found.get(step.workload, {}).get(step.cluster)) is not None:
            found[step.workload][step.cluster] = _changed(known, run, step)
    return found


def in_force(
    records: RestingRecords, moved: Collection[ApplicationName], open_runs: Collection[RunId]
) -> RestingRecords:
    """Forgets the applications that are back at rest, with all their workloads at once. `moved`: those with an open move."""
    placed = {
        ref: [one for one in some.values() if one.resting.placement != OUTSIDE]
        for ref, some in records.items()
    }
    not_at_rest = {
        one.resting.application
        for some in placed.values()
        for one in some
        if not one.at_rest or one.resting.application in moved or one.run in open_runs
    }
    return {
        ref: records[ref]
        for ref, some in placed.items()
        if any(one.resting.application in not_at_rest for one in some)
    }


def _events(run: Run) -> Iterator[Event]:
    """A run that ended before it began records nothing."""
    steps = run.steps.values()
    if run.state.final and steps and not any(one.state is StepState.DONE or touched(one) for one in steps):
        return
    yield False, run.opened_at, run, None
    for step in run.plan.scales:
        if touched(progress := run.steps[step.id]) or _landed_unnoticed(run, step):
            # A late read-back may find the minimum that a later run has set. The limits follow the order of sending.
            sent_at = progress.intended_at if step.field is ScaleField.AUTOSCALER_MIN else None
            yield progress.state is StepState.INTENDED, sent_at or progress.since, run, step


def _landed_unnoticed(run: Run, step: ScaleStep) -> bool:
    """Whether a step sent a change that concerns an autoscaler, and found its number there later.

    A stale reading may have hidden that a minimum had landed. KEDA may start or stop the replicas before our request does, once
    the step has ended or begun its pause.
    """
    progress = run.steps[step.id]
    if progress.intended_at is None or progress.state is not StepState.DONE:
        return False
    return step.field is ScaleField.AUTOSCALER_MIN or (
        0 in (step.before, step.after)
        and any(row.autoscaled and row.workload == step.workload for row in run.plan.resting or ())
    )


def _record(found: Records, run: Run) -> None:
    """The rows of a workload replace its records, except of clusters that have left the placement. Older plans name only some of its clusters."""
    rows, changed, new = run.plan.resting, changed_applications(run.plan), Records()
    for row in resting_in_older_plan(run, found) if rows is None else rows:
        if row.application in changed:
            known = found.get(row.workload, {})
            if row.workload not in new:
                new[row.workload] = {
                    name: one for name, one in known.items() if rows is None or _has_left(one)
                }
            new[row.workload][row.cluster] = _recorded(known.get(row.cluster), row, run.id)
    found |= new


def _has_left(record: RestingRecord) -> bool:
    """Whether its share has gone to the other clusters. Should it return, its replicas are not part of the total."""
    return record.resting.placement == OUTSIDE and not record.resting.replicas


def _recorded(known: RestingRecord | None, row: RestingReplicas, run: RunId) -> RestingRecord:
    vanished = 0
    if known is not None and not (row.replicas or row.derived):
        vanished = known.vanished or (known.resting.replicas if row.found == 0 and known.set_to else 0)
    if known is None or row.found is not None:
        return RestingRecord(
            resting=row,
            run=run,
            set_to=row.replicas if row.found is None else row.found,
            replaced=known.set_to if known is not None and known.changed_at is not None else None,
            replaced_limits=known.limits if known is not None else None,
            vanished=vanished,
        )
    return replace(known, resting=row, run=run, unsure=(), vanished=vanished)


def _changed(known: RestingRecord, run: Run, step: ScaleStep) -> RestingRecord:
    """A change reads the number that it replaces, and so finds what a person has set since the plan was made."""
    progress = run.steps[step.id]
    sent = progress.intent.change if progress.intent is not None else None
    before = sent.before if isinstance(sent, ScaleChange) else step.before
    landed = (progress.result is not None and progress.result.landed) or _landed_unnoticed(run, step)
    # A change that was under way while another landed has read a number from before that one.
    overtaken = bool(known.changed_at and progress.intended_at and progress.intended_at < known.changed_at)
    known = replace(known, changed_at=progress.since, since=known.since or progress.since)
    if step.field is ScaleField.AUTOSCALER_MIN:
        known, limits = (
            replace(known, resting=replace(known.resting, autoscaled=True), replaced_limits=None),
            _limits(known, step, before),
        )
        if landed:
            return replace(known, limits=limits, unsure=())
        return replace(known, limits=limits or known.limits, unsure=(before, step.after))
    if (
        isinstance(sent, ScaleChange)
        and before
        and not overtaken
        and not known.resting.autoscaled
        and before not in (known.set_to, known.replaced, *known.unsure)
        and (before, step.after) != (step.before, known.set_to)  # a superseded run has sent the same change
        and not _has_sent(run, step, before)
    ):
        known = replace(known, resting=replace(known.resting, replicas=before), set_to=before)
    return (
        replace(known, set_to=step.after, unsure=())
        if landed
        else replace(known, unsure=(before, step.after))
    )


def _has_sent(run: Run, step: ScaleStep, number: int) -> bool:
    """Whether another step of the run has sent this number there. It may have met the same change of an earlier run."""
    return any(
        (one.cluster, one.workload, one.after) == (step.cluster, step.workload, number)
        and run.steps[one.id].intent is not None
        for one in run.plan.scales
    )


def _limits(known: RestingRecord, step: ScaleStep, before: int) -> FormerLimits | None:
    """None once the former limits are back."""
    former = known.limits or known.replaced_limits
    if former is None or before not in (former.minimum_set, *known.unsure):
        former = FormerLimits(minimum=before, minimum_set=before)
    if step.after <= former.minimum:
        return None
    if step.autoscaler_max is not None:
        first = step.autoscaler_max_before if former.maximum is None else former.maximum
        former = replace(former, maximum=first, maximum_set=step.autoscaler_max)
    return replace(former, minimum_set=step.after)
