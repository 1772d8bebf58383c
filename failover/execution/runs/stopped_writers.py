"""Restarts a stopped single writer in its original cluster if it cannot start in the planned one, so that it still runs somewhere.

A single writer is a workload that must never run in two places, so a run stops it in `east` before starting it in `west`. If
that start fails and certainly had no effect, this module adds a step that scales it up in `east` again.
"""

from collections.abc import Iterable, Mapping

from failover.execution.runs.fold import may_have_applied
from failover.execution.runs.step_gate import RESTART, is_writer_restart, lost_clusters
from failover.execution.runs.team_step_gate import has_begun
from failover.model.changes import EffectResult
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.journal import Run, StepProgress, StepState
from failover.model.plan import ApplicationPlan, Placement, Plan
from failover.model.policy import WorkloadRef
from failover.model.steps import Phase, ScaleField, ScaleStep
from failover.model.values import replace


def with_restarts(run: Run) -> Plan | None:
    """The plan with steps that start stopped writers again; None if there are none to add.

    A writer whose start elsewhere was sent, or may have been, is left alone: it may be running there. A journal that has
    lost entries cannot show that no start was sent.
    """
    if run.doubted or not any(step.after < step.before for step in run.plan.scales):
        return None
    moves: dict[tuple[ApplicationName, WorkloadRef], list[ScaleStep]] = {}
    for step in run.plan.scales:
        if step.phase is Phase.CAPACITY and step.field is ScaleField.REPLICAS:
            moves.setdefault((step.application, step.workload), []).append(step)
    again = [step for steps in moves.values() for step in _restart_steps(run, steps)]
    if not again:
        return None
    back = {(step.application, step.workload, step.cluster): step.after for step in again}
    applications = tuple(_without_writer_moves(part, back) for part in run.plan.applications)
    return replace(run.plan, steps=(*run.plan.steps, *again), applications=applications)


def _without_writer_moves(
    part: ApplicationPlan, back: Mapping[tuple[ApplicationName, WorkloadRef, ClusterName], int]
) -> ApplicationPlan:
    """Corrects an application's planned replica counts for the writers that stay. `back` has their counts after the restart."""
    moved = {(application, workload) for application, workload, _ in back}
    rows = tuple(
        replace(row, after=back.get((part.application, row.workload, row.cluster), row.before))
        if (part.application, row.workload) in moved
        else row
        for row in part.placements
    )
    fewer = min(part.replaced, _added_replicas(part.placements) - _added_replicas(rows))
    return replace(part, placements=rows, replaced=part.replaced - fewer, unplaced=part.unplaced + fewer)


def _added_replicas(rows: Iterable[Placement]) -> int:
    return sum(max(0, row.after - row.before) for row in rows)


def _restart_steps(run: Run, steps: list[ScaleStep]) -> list[ScaleStep]:
    stops = [step for step in steps if step.after < step.before and may_have_applied(run.steps[step.id])]
    starts = [step for step in steps if step.after > step.before]
    if not stops or not starts or any(is_writer_restart(step) for step in starts):
        return []
    application = stops[0].application
    if any(
        own.promotes and own.application == application and has_begun(run, own) for own in run.plan.team_steps
    ):
        return []  # the target may be the primary
    if not all(_never_began(run.steps[step.id]) for step in starts):
        return []
    holders = {move.workload: move.source for part in run.plan.applications for move in part.volumes}
    found: dict[ClusterName, int] = {}
    for step in stops:
        # Of a workload with restored volumes, the pods that were stopped in other clusters have old data.
        if (
            step.cluster not in lost_clusters(run)
            and holders.get(step.workload, step.cluster) == step.cluster
        ):
            found[step.cluster] = max(step.before, found.get(step.cluster, 0))
    return [
        replace(
            stops[0],
            id=StepId(
                f"{RESTART}:{stops[0].application}:{cluster}:{str(stops[0].workload).replace('/', '.')}:{count}"
            ),
            cluster=cluster,
            before=0,
            after=count,
            needs=(),
            reason="restart the stopped workload in its original cluster, because it cannot start in the planned cluster",
        )
        for cluster, count in found.items()
    ]


def _never_began(progress: StepProgress) -> bool:
    """The step failed, and no change of it can have landed."""
    result = progress.result
    if result is None:
        return progress.state is StepState.FAILED and progress.intent is None
    return progress.state is StepState.FAILED and not result.landed and result is not EffectResult.UNKNOWN
