"""Rebuilds from the history of runs how many replicas each workload normally has in each cluster, so that a failback can restore
them.

If an evacuation scales `shop` in `west` from 4 to 6, the record has the baseline 4 (`resting`) and failover's own count 6
(`set_to`). The latest plan sets the baseline, and each scaling step records the count that it wrote. A run's kind and outcome
do not matter. A write has "landed" if the cluster applied it.
"""

from collections.abc import Collection, Iterable, Iterator
from datetime import datetime

from failover.execution.runs.fold import may_have_applied
from failover.execution.runs.older_plans import baselines_in_older_plan
from failover.execution.runs.reservations import changed_applications
from failover.model.baseline_records import (
    OUTSIDE,
    BaselineRecord,
    BaselineRecordMap,
    BaselineReplicas,
    FormerLimits,
)
from failover.model.changes import EffectResult, ScaleChange
from failover.model.ids import ApplicationName, ClusterName, RunId
from failover.model.journal import Run, StepProgress, StepState
from failover.model.plan import RunKind
from failover.model.policy import WorkloadRef
from failover.model.replica_owner import CACHE_LAG_MAX, LastWrite, Owner, SeenNumber, owner_of
from failover.model.steps import Phase, ProveGoneStep, ScaleField, ScaleStep
from failover.model.values import replace

BaselineRecords = dict[WorkloadRef, dict[ClusterName, BaselineRecord]]
BaselineEvent = tuple[datetime, Run, ScaleStep | None]
"""The time at which a run opened, or at which one of its steps sent its write."""


def fold_baselines(runs: Iterable[Run], before: BaselineRecordMap) -> BaselineRecordMap:
    """Applies the runs' plans and scaling steps, in order of time, to the records that earlier runs left (`before`)."""
    found: BaselineRecords = {ref: dict(some) for ref, some in before.items()}
    events = (event for one in runs for event in _events(one))
    for _, run, step in sorted(events, key=lambda event: event[0]):
        if step is None:
            _apply_plan(found, run)
        elif (known := found.get(step.workload, {}).get(step.cluster)) is not None:
            found[step.workload][step.cluster] = _after_scale_step(known, run, step)
    return found


def active_baselines(
    records: BaselineRecordMap, moved: Collection[ApplicationName], open_runs: Collection[RunId]
) -> BaselineRecordMap:
    """The records still needed. Drops an application once all its workloads are back at baseline. `moved`: applications that await
    failback.
    """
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


def _events(run: Run) -> Iterator[BaselineEvent]:
    """Yields the run's opening, and each scaling write that may have been applied. Yields nothing if the run ended without doing
    anything.
    """
    steps = run.steps.values()
    if (
        run.state.final
        and steps
        and not any(one.state is StepState.DONE or may_have_applied(one) for one in steps)
    ):
        return
    yield run.opened_at, run, None
    for step in run.plan.scales:
        progress = run.steps[step.id]
        if (
            may_have_applied(progress)
            or _landed_unnoticed(run, step)
            or _may_have_landed(step, progress)
            or _lost_write_race(run, step)
        ):
            # Each write names the version that it replaces, so writes land in the order of sending. Answers may come much later.
            yield progress.intended_at or progress.since, run, step


def _may_have_landed(step: ScaleStep, progress: StepProgress) -> bool:
    """Whether a scaling write may have been applied but treated as lost, because it was read back from a stale cache."""
    retried = progress.attempts > 1 or progress.result is EffectResult.UNAVAILABLE
    return step.field is ScaleField.REPLICAS and progress.intent is not None and retried


def _lost_write_race(run: Run, step: ScaleStep) -> bool:
    """Whether another manager's write collided with a step that adds replicas, and left nothing for the step to add."""
    progress = run.steps[step.id]
    adds = step.field is ScaleField.REPLICAS and step.after > step.before
    lost = run.plan.run_kind.answers_loss and step.cluster in run.plan.sources
    return adds and not lost and progress.state is StepState.DONE and progress.result is EffectResult.CONFLICT


def _landed_unnoticed(run: Run, step: ScaleStep) -> bool:
    """Whether a step sent a change that concerns an autoscaler, and later found its count already in place.

    A stale read may have hidden that a new minimum was applied. KEDA may start or stop the replicas before failover's request
    does, once the step has ended or begun KEDA's pause.
    """
    progress = run.steps[step.id]
    if progress.intended_at is None or progress.state is not StepState.DONE:
        return False
    return step.field is ScaleField.AUTOSCALER_MIN or (
        0 in (step.before, step.after)
        and any(row.autoscaled and row.workload == step.workload for row in run.plan.resting or ())
    )


def _apply_plan(found: BaselineRecords, run: Run) -> None:
    """Replaces each workload's records with the plan's rows. Keeps the records of clusters that left the placement, or that an
    older plan omits.
    """
    rows, changed, new = run.plan.resting, changed_applications(run.plan), BaselineRecords()
    for row in baselines_in_older_plan(run, found) if rows is None else rows:
        if row.application in changed:
            known = found.get(row.workload, {})
            if row.workload not in new:
                new[row.workload] = {
                    name: one for name, one in known.items() if rows is None or _has_left_placement(one)
                }
            new[row.workload][row.cluster] = _after_plan_row(known.get(row.cluster), row, run)
    found |= new


def _has_left_placement(record: BaselineRecord) -> bool:
    """Whether the cluster's share went to other clusters. If the cluster returns, its replicas are not part of the total."""
    return record.resting.placement == OUTSIDE and not record.resting.replicas


def _after_plan_row(known: BaselineRecord | None, row: BaselineReplicas, run: Run) -> BaselineRecord:
    """The record after a plan's row. A count that the plan observed replaces the count that failover last set."""
    if known is None:
        return BaselineRecord(
            resting=row, run=run.id, set_to=row.replicas if row.found is None else row.found
        )
    if row.found is None:
        return replace(known, resting=row, run=run.id, awaits_answer=False)
    return BaselineRecord(
        resting=row,
        run=run.id,
        set_to=row.found,
        replicas_write=_overwritten(known.replicas_write, run.opened_at),
        minimum_write=_overwritten(known.minimum_write, run.opened_at),
    )


def _overwritten(write: LastWrite | None, at: datetime) -> LastWrite | None:
    """The write without its count. Its resourceVersions are kept only while a cache may lag, since they mislead after an etcd
    restore.
    """
    if write is None:
        return None
    if at - write.at > CACHE_LAG_MAX:
        return LastWrite(at=write.at, unanswered=write.unanswered)
    return replace(write, number=None)


def _after_scale_step(known: BaselineRecord, run: Run, step: ScaleStep) -> BaselineRecord:
    """The record after a scaling step, including any count that the step found a person had set since planning."""
    progress = run.steps[step.id]
    landed = (progress.result is not None and progress.result.landed) or _landed_unnoticed(run, step)
    seen = _count_read_by(step, progress)
    change = _with_minimum if step.field is ScaleField.AUTOSCALER_MIN else _with_replicas
    known = change(known, run, step, seen, landed=landed)
    return replace(
        known, since=known.since or progress.since, awaits_answer=may_have_applied(progress) and not landed
    )


def _count_read_by(step: ScaleStep, progress: StepProgress) -> SeenNumber:
    """The number that the step read just before it sent its own."""
    sent = progress.intent.change if progress.intent is not None else None
    if not isinstance(sent, ScaleChange):
        return SeenNumber(number=step.before)
    return SeenNumber(
        number=sent.before, managers=sent.managers, version=sent.resource_version, at=progress.intended_at
    )


def last_write(step: ScaleStep, progress: StepProgress) -> LastWrite:
    """The write of a step that has landed."""
    return LastWrite(
        at=progress.since,
        number=step.after,
        version=progress.scaled_version,
        version_before=_count_read_by(step, progress).version,
    )


def _unconfirmed_write(
    earlier: LastWrite | None, step: ScaleStep, progress: StepProgress, owner: Owner
) -> LastWrite:
    """Records a write that may or may not have landed. `owner` says who set the count that the write would replace."""
    write = replace(last_write(step, progress), number=None, unanswered=(step.after,))
    if earlier is None:
        return write
    numbers = tuple(dict.fromkeys((*earlier.unanswered, step.after)))
    if owner is Owner.STALE:
        return replace(earlier, unanswered=numbers)
    return replace(write, number=earlier.number if owner is Owner.OURS else None, unanswered=numbers)


def _with_replicas(
    known: BaselineRecord, run: Run, step: ScaleStep, seen: SeenNumber, *, landed: bool
) -> BaselineRecord:
    """Updates the record after a step that sets replicas. A count that a person set meanwhile usually becomes the baseline."""
    progress, earlier = run.steps[step.id], known.replicas_write
    away = step.cluster in run.plan.sources
    owner = owner_of(seen, known.set_to, earlier, baseline=known.resting.replicas, away=away)
    # A write that collides with ours, and goes a part of the same way, does not say how many replicas the cluster should keep.
    on_the_way = progress.collided and step.before < seen.number <= step.after
    # The single writer is leaving this cluster for its original one, whatever number it had here.
    writer_leaves = (
        run.plan.run_kind is RunKind.FAILBACK and step.phase is Phase.CAPACITY and step.after < step.before
    )
    if (
        owner is Owner.PERSON
        and seen.number
        and not (known.resting.autoscaled or on_the_way or writer_leaves)
    ):
        unedited = known.resting.unedited and replace(known.resting.unedited, replicas=seen.number)
        chosen = replace(known.resting, replicas=seen.number, unedited=unedited)
        known = replace(known, resting=chosen, set_to=seen.number)
    if not landed:
        known = replace(known, set_to=step.after) if _lost_write_race(run, step) else known
        return replace(known, replicas_write=_unconfirmed_write(earlier, step, progress, owner))
    write = replace(last_write(step, progress), unanswered=(0,) * _is_unseen_stop(run, step))
    return replace(known, set_to=step.after, replicas_write=write)


def _is_unseen_stop(run: Run, step: ScaleStep) -> bool:
    """Whether the step stopped a single writer, and no read has confirmed that.

    A later plan may find the old count in a stale cache. The 0 has no field manager, and would pass for a person's once it shows.
    """
    return (step.after, step.phase) == (0, Phase.CAPACITY) and any(
        isinstance(one, ProveGoneStep)
        and (one.cluster, one.workload) == (step.cluster, step.workload)
        and run.steps[one.id].state is not StepState.DONE
        for one in run.plan.steps
    )


def _with_minimum(
    known: BaselineRecord, run: Run, step: ScaleStep, seen: SeenNumber, *, landed: bool
) -> BaselineRecord:
    """Updates the record after a step that sets an autoscaler's minimum, and remembers the original limits."""
    progress, former, earlier = run.steps[step.id], known.limits, known.minimum_write
    owner = owner_of(seen, known.expected_minimum, earlier)
    if former is None or owner is Owner.PERSON:
        written = earlier.number if earlier is not None and owner is Owner.STALE else None
        minimum = seen.number if written is None else written
        former = FormerLimits(minimum=minimum, minimum_set=minimum)
    limits = _limits_after_step(former, step)
    return replace(
        known,
        resting=replace(known.resting, autoscaled=True),
        limits=limits if landed else limits or known.limits,
        minimum_write=last_write(step, progress)
        if landed
        else _unconfirmed_write(earlier, step, progress, owner),
    )


def _limits_after_step(former: FormerLimits, step: ScaleStep) -> FormerLimits | None:
    """The autoscaler's original and raised limits after a step; None once the original limits are restored."""
    if step.after <= former.minimum:
        return None
    if step.autoscaler_max is not None:
        first = step.autoscaler_max_before if former.maximum is None else former.maximum
        former = replace(former, maximum=first, maximum_set=step.autoscaler_max)
    return replace(former, minimum_set=step.after)
