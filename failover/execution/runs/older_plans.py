"""Derives baseline replica counts from a journaled plan that an older version of failover wrote.

A baseline (`resting`) is a workload's normal count in a cluster, which a failback restores. Current plans list the baselines.
Older plans have only steps and "placements": the count `before` and `after` the run, and sometimes the baseline as `own`.
"""

from collections.abc import Iterator

from failover.model.baseline_records import UNDIVIDED, BaselineRecordMap, BaselineReplicas
from failover.model.ids import ApplicationName
from failover.model.journal import Run
from failover.model.plan import Placement, RunKind
from failover.model.steps import ScaleField


def baselines_in_older_plan(run: Run, records: BaselineRecordMap) -> list[BaselineReplicas]:
    """Returns the baselines that the run's plan would list in the current format. `records` are the baselines after all earlier
    runs.
    """
    plan = run.plan
    autoscaled = {step.workload for step in plan.scales if step.field is ScaleField.AUTOSCALER_MIN}
    rows = list(_placement_rows(run))
    moved = {
        ref
        for ref in {row.workload for _, row in rows}
        if not all(one.at_rest for one in records.get(ref, {}).values())
    }
    found = []
    for application, row in rows:
        known = records[row.workload].get(row.cluster) if row.workload in moved else None
        deployed = plan.run_kind is RunKind.DEPLOY
        if row.own is not None:
            replicas = row.own
        elif known is not None:
            replicas = known.resting.replicas
        else:
            replicas = row.after if deployed or plan.run_kind is RunKind.REBALANCE else row.before
        found.append(
            BaselineReplicas(
                application=application,
                workload=row.workload,
                cluster=row.cluster,
                replicas=replicas,
                placement=UNDIVIDED if deployed and known is not None and row.own is None else "",
                found=row.before if known is None or row.own is not None else None,
                autoscaled=row.workload in autoscaled or (known is not None and known.resting.autoscaled),
            )
        )
    return found


def _placement_rows(run: Run) -> Iterator[tuple[ApplicationName, Placement]]:
    """The plan's placements, plus a row for each workload that only sheds replicas for another application or gets them back."""
    named = set()
    for part in run.plan.applications:
        for row in part.placements if part.left_out is None else ():
            named.add((row.cluster, row.workload))
            yield part.application, row
    for step in run.plan.scales:
        if step.owner is not None and (step.cluster, step.workload) not in named:
            named.add((step.cluster, step.workload))
            yield (
                step.owner,
                Placement(workload=step.workload, cluster=step.cluster, before=step.before, after=step.after),
            )
