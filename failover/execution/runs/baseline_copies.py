"""Decides which baseline replica counts are backed up in each cluster, and how these copies are used after the journal is
restored.

A baseline (`resting`) is the count that a failback returns to. If an evacuation scales `shop` in `west` from 4 to 6, the
journal records the 4. A journal restored from an older backup lacks that record, so each cluster holds a copy.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

from failover.model.baseline_records import BaselineRecord, BaselineRecordMap, BaselineReplicas
from failover.model.baselines import COPY_BYTES_MAX, BaselineCopy, ClusterBaseline, WorkloadBaselines
from failover.model.codec import canonical_json
from failover.model.ids import ClusterName, RunId, StepId
from failover.model.journal import BaselinesRecovered, Run, StepProgress, StepState
from failover.model.policy import Policy, WorkloadRef
from failover.model.replica_owner import LastWrite
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type


@value_type
class RecoveredBaseline:
    """Notes that a workload's baselines were recovered from the copy written at `written_at`.

    `open_runs` lists the runs that were unfinished at the recovery, each with its steps that had already scaled this workload.
    The copy includes those changes.
    """

    workload: WorkloadRef
    written_at: datetime
    open_runs: tuple[tuple[RunId, tuple[StepId, ...]], ...] = ()


def baselines_of(records: Mapping[ClusterName, BaselineRecord]) -> WorkloadBaselines:
    """Converts one workload's baseline records to the form that is saved in a cluster."""
    last = records[max(records)]
    clusters = {
        name: ClusterBaseline(
            replicas=one.resting.replicas,
            set_to=one.set_to,
            placement=one.resting.placement,
            waived=one.resting.waived,
            derived=one.resting.derived,
            autoscaled=one.resting.autoscaled,
            unread=one.resting.unread,
            missing=one.resting.missing,
            unedited=one.resting.unedited,
            limits=one.limits,
        )
        for name, one in records.items()
    }
    return WorkloadBaselines(
        application=last.resting.application, workload=last.resting.workload, run=last.run, clusters=clusters
    )


def records_in(baselines: WorkloadBaselines, written_at: datetime) -> dict[ClusterName, BaselineRecord]:
    """The inverse of `baselines_of`. An inventory from before `written_at` may not show the changes that the copy includes."""
    return {
        name: BaselineRecord(
            resting=BaselineReplicas(
                application=baselines.application,
                workload=baselines.workload,
                cluster=name,
                replicas=one.replicas,
                placement=one.placement,
                waived=one.waived,
                derived=one.derived,
                autoscaled=one.autoscaled,
                unread=one.unread,
                missing=one.missing,
                unedited=one.unedited,
            ),
            run=baselines.run,
            set_to=one.set_to,
            limits=one.limits,
            recovered=True,
            since=written_at if one.limits or one.set_to not in _initial_counts(one) else None,
            replicas_write=LastWrite(at=written_at),
            minimum_write=LastWrite(at=written_at, number=one.limits.minimum_set) if one.limits else None,
        )
        for name, one in baselines.clusters.items()
    }


def _initial_counts(row: ClusterBaseline) -> tuple[int, ...]:
    """Returns the values that `set_to` can have before failover's first write: the baseline, or also 0 if the cluster was never
    read.
    """
    return (row.replicas, 0) if row.unread else (row.replicas,)


def wanted_copies(
    records: BaselineRecordMap, policy: Policy, bytes_max: int = COPY_BYTES_MAX
) -> dict[ClusterName, tuple[tuple[WorkloadBaselines, ...], int]]:
    """Returns, for each cluster, the baselines to save there and the number of workloads that do not fit into `bytes_max`.

    Higher-priority applications come first. A cluster learns only about workloads that the policy places there.
    """
    kept: dict[ClusterName, list[WorkloadBaselines]] = {one.name: [] for one in policy.fleet.clusters}
    used, left_out = dict.fromkeys(kept, 0), dict.fromkeys(kept, 0)
    for application in sorted(policy.applications, key=lambda one: one.tier) if records else ():
        for workload in (one for one in application.workloads if records.get(one.ref)):
            baselines = baselines_of(records[workload.ref])
            size = len(canonical_json(baselines).encode()) + 1
            for name in (rule.cluster for rule in workload.placement if rule.cluster in kept):
                if used[name] + size > bytes_max:
                    left_out[name] += 1
                else:
                    used[name] += size
                    kept[name].append(baselines)
    return {name: (tuple(listed), left_out[name]) for name, listed in kept.items()}


def recovery_entry(
    cluster: ClusterName,
    copy: BaselineCopy,
    policy: Policy,
    runs: Iterable[Run],
    recovered: Iterable[RecoveredBaseline],
) -> BaselinesRecovered | None:
    """Builds the journal entry that restores baselines from a cluster's copy; None if the journal is newer for every workload.

    A workload is skipped if a run or another copy has recorded it since this copy was written. If the copy shows that a
    workload was at its baseline, but has no counts for it, the journal drops its records, unless an unfinished run may still
    change it.
    """
    recording = {
        (row.workload, run.opened_at, run.state.final) for run in runs for row in run.plan.resting or ()
    }
    newer = {ref for ref, opened_at, _ in recording if opened_at > copy.written_at}
    newer |= {one.workload for one in recovered if one.written_at >= copy.written_at}
    changing = {ref for ref, _, ended in recording if not ended}
    listed = {
        (one.application, one.workload): one for one in (*copy.settled, *copy.workloads) if one.clusters
    }
    taken, at_baseline = [], []
    for application in policy.applications:
        for ref in (one for one in application.workloads_at(cluster) if one not in newer):
            if (found := listed.get((application.name, ref))) is not None:
                taken.append(replace(found, workload=ref))  # the policy says how to scale a custom kind
            elif not copy.left_out and ref not in changing:
                at_baseline.append(ref)
    if not taken and not at_baseline:
        return None
    source = f"the backup copy that was saved in cluster {cluster} at {copy.written_at:%Y-%m-%d %H:%M:%S} UTC"
    return BaselinesRecovered(
        cluster=cluster,
        written_at=copy.written_at,
        workloads=tuple(taken),
        at_baseline=tuple(at_baseline),
        sentence="the baseline (normal) replica counts of "
        f"{join_abbreviated(str(one.workload) for one in taken)} were recovered "
        f"from {source}"
        if taken
        else f"the replica counts of {join_abbreviated(map(str, at_baseline))} were at "
        f"their normal baseline, according to {source}",
    )


def with_recovered(records: BaselineRecordMap, event: BaselinesRecovered) -> BaselineRecordMap:
    """The records with the recovered baselines applied."""
    kept = {ref: rows for ref, rows in records.items() if ref not in event.at_baseline}
    return kept | {one.workload: records_in(one, event.written_at) for one in event.workloads}


def recovered_by(event: BaselinesRecovered, open_runs: Sequence[Run]) -> list[RecoveredBaseline]:
    """One recovery record for each workload in the journal entry."""

    def changed(run: Run, ref: WorkloadRef) -> tuple[StepId, ...]:
        steps = (step.id for step in run.plan.scales if step.workload == ref)
        return tuple(one for one in steps if run.steps[one].state in (StepState.EFFECTED, StepState.DONE))

    return [
        RecoveredBaseline(
            workload=ref,
            written_at=event.written_at,
            open_runs=tuple((run.id, changed(run, ref)) for run in open_runs),
        )
        for ref in (*(one.workload for one in event.workloads), *event.at_baseline)
    ]


def after_recovery(run: Run, recovered: Iterable[RecoveredBaseline]) -> Run:
    """Prepares a run for `fold_baselines` by removing the baselines and scaling changes that a recovered copy already covers."""
    replaced = {one.workload: steps for one in recovered for name, steps in one.open_runs if name == run.id}
    if not replaced or run.plan.resting is None:
        return run
    rows = tuple(row for row in run.plan.resting if row.workload not in replaced)
    unsent = {step: StepProgress(since=run.opened_at) for steps in replaced.values() for step in steps}
    return replace(run, plan=replace(run.plan, resting=rows), steps=run.steps | unsent)
