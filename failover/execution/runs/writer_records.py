"""Rebuilds from the journal which cluster holds each database's primary ("writer"), and how it got there.

For example, an evacuation of `east` promotes the standby in `west`. The record then has `west` as `writer`, and `east` both in
`deposed` (replaced primaries that have not rejoined as standbys) and in `homes` (where a failback returns the primary).
"""

from datetime import datetime

from failover.execution.runs.demoted_writers import is_undo
from failover.model.changes import DatabaseChange
from failover.model.database_steps import (
    AwaitedMemberState,
    DatabaseAction,
    DatabaseStep,
    PromotionMethod,
    WaitDatabaseStep,
)
from failover.model.ids import ClusterName, DatabaseName
from failover.model.journal import IntentRecorded, MemberRejoined, Run, StepDone
from failover.model.plan import RunKind
from failover.model.replication import DeposedWriter, WriterRecord
from failover.model.values import replace

WriterRecords = dict[DatabaseName, WriterRecord]


def note_step(records: WriterRecords, run: Run, event: IntentRecorded | StepDone, at: datetime) -> None:
    """Updates `records` for a database step's journal entry.

    A change counts as soon as it is announced (its intent): even without an answer it may have been applied, and no other
    member may then be chosen.
    """
    step = run.plan.by_id.get(event.step if isinstance(event, StepDone) else event.intent.step)
    if not isinstance(step, DatabaseStep | WaitDatabaseStep):
        return
    record = records.get(step.database, WriterRecord(database=step.database))
    if isinstance(step, WaitDatabaseStep):
        record = _after_wait(record, step, event) if isinstance(event, StepDone) else record
    elif step.action is DatabaseAction.DEMOTE:
        record = replace(record, demoted=step.cluster, handover=None, pending=False, at=at)
    elif step.action is DatabaseAction.PROMOTE and record.run != run.id:
        sent = event.intent.change if isinstance(event, IntentRecorded) else None
        record = _after_promotion(record, run, step, sent if isinstance(sent, DatabaseChange) else None, at)
    records[step.database] = record


def note_rejoined(records: WriterRecords, event: MemberRejoined) -> None:
    if event.database in records:
        records[event.database] = _without_deposed(records[event.database], event.cluster)


def _without_deposed(record: WriterRecord, cluster: ClusterName) -> WriterRecord:
    return replace(record, deposed=tuple(one for one in record.deposed if one.cluster != cluster))


def _after_wait(record: WriterRecord, step: WaitDatabaseStep, event: StepDone) -> WriterRecord:
    if step.until is AwaitedMemberState.DEMOTED:
        return replace(record, handover=event.handover)
    if step.until is AwaitedMemberState.STEADY:
        return replace(record, pending=False, demoted=None, handover=None)
    return _without_deposed(record, step.cluster) if step.until is AwaitedMemberState.FOLLOWS else record


def _after_promotion(
    record: WriterRecord, run: Run, step: DatabaseStep, sent: DatabaseChange | None, at: datetime
) -> WriterRecord:
    record = _without_deposed(record, step.cluster)
    fork, safe_until = (sent.position, sent.safe_until) if sent is not None else (None, None)
    deposed = tuple(
        DeposedWriter(cluster=name, at=at, fork=fork, safe_until=safe_until)
        for name in step.deposes
        if record.deposal(name) is None
    )
    moves = step.other not in (None, step.cluster) or (
        step.way is not PromotionMethod.RESTORED and not record.pending
    )
    return replace(
        record,
        writer=step.cluster,
        at=at,
        run=run.id,
        promotions=record.promotions + moves,
        pending=True,
        lossy=step.way.lossy,
        homes=_failback_destinations(record.homes, run, step),
        deposed=(*record.deposed, *deposed),
        forked=next((one for one in deposed if one.cluster == step.other), record.forked),
    )


def _failback_destinations(
    homes: tuple[ClusterName, ...], run: Run, step: DatabaseStep
) -> tuple[ClusterName, ...]:
    """The failback destinations after a promotion. A person's switchover clears them. A failback removes its own and all later
    ones.
    """
    if run.plan.run_kind is RunKind.SWITCH and not is_undo(step):
        return ()
    if step.cluster in homes:
        return homes[: homes.index(step.cluster)]
    left = step.other is not None and step.other in run.plan.sources and step.other not in homes
    return (*homes, step.other) if left and step.other is not None else homes
