"""Says when the probe of an application is expected to fail because a run stops the application or starts it again."""

from failover.controller.state.context import Context
from failover.execution.journal.volume_records import volume_moves
from failover.execution.runs.step_decisions import has_changed_dns
from failover.execution.runs.step_gate import is_superseded
from failover.model.journal import Run, RunState
from failover.model.plan import RunKind
from failover.model.policy import Application


def stops_or_starts(context: Context, application: Application) -> bool:
    """Whether such a run is under way, or has ended so recently that the probes have not recovered yet."""
    run = _deploy_with_zero_replicas(context, application) or _planned_volume_move(context, application)
    if run is None or run.closed_at is None:
        return run is not None
    timing = context.policy.fleet.timing
    recent = (
        context.now().wall - run.closed_at
    ).total_seconds() < timing.evidence_max_age_s + timing.rise * timing.interval_s
    return recent and any(
        verdict.subject.application == application.name
        and verdict.kind.no_longer_serves
        and verdict.since <= run.closed_at
        for verdict in context.judgement.verdicts
    )


def is_down_for_volumes(context: Context, application: Application) -> bool:
    """Whether a drain or failback has stopped the application to copy its volumes, and DNS is unchanged."""
    run = _planned_volume_move(context, application)
    return run is not None and run.closed_at is None and not has_changed_dns(run, application.name)


def _planned_volume_move(context: Context, application: Application) -> Run | None:
    """The application's latest run, if that has stopped a workload that its clients need, and is not halted."""
    runs = reversed(context.history.runs) if application.restored_workloads else ()
    run = next((run for run in runs if application.name in run.applications), None)
    if run is None or run.plan.answers_loss or run.state is RunState.HALTED or is_superseded(run):
        return None
    moves = (
        move for part, move in volume_moves(run) if part.application == application.name and part.records
    )
    stops = {(move.source, move.workload) for move in moves}
    is_stopped = any(
        (step.cluster, step.workload) in stops and run.steps[step.id].may_have_applied
        for step in run.plan.scales
    )
    return run if is_stopped else None


def _deploy_with_zero_replicas(context: Context, application: Application) -> Run | None:
    """The latest deploy, if it went to or from `replicas: 0`."""
    name = application.name
    deployed = context.releases.deployed.get(name)
    if deployed is None or context.releases.deletions.is_deleted(name):
        return None
    was_stopped = deployed.previous is not None and deployed.previous.has_zero_replicas
    if not (was_stopped or application.has_zero_replicas):
        return None
    deploys = (
        run
        for run in reversed(context.history.runs)
        if run.plan.run_kind is RunKind.DEPLOY and name in run.applications
    )
    if (run := next(deploys, None)) is None:
        return None
    rows = [row for part in run.plan.applications if part.application == name for row in part.placements]
    if not application.has_zero_replicas and any(row.ready for row in rows):
        return None  # it ran before this deploy
    return run
