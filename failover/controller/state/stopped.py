"""Says when the probe of an application is expected to fail because a run stops the application or starts it again."""

from datetime import datetime

from failover.controller.state.context import Context
from failover.execution.journal.volume_records import volume_moves
from failover.execution.runs.step_decisions import has_changed_dns
from failover.execution.runs.step_gate import is_superseded
from failover.model.codec import to_plain
from failover.model.journal import Run, RunState
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.status.volume_rows import VolumeDowntime

SAME_DOWNTIME_S = 15.0
"""A move that is repeated this soon continues the last one's downtime: its pod has hardly started."""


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


def volume_downtime(context: Context, application: Application) -> VolumeDowntime | None:
    """Set while a drain or failback has stopped the application to copy its volumes, and DNS is unchanged."""
    run = _planned_volume_move(context, application)
    if run is None or run.closed_at is not None or has_changed_dns(run, application.name):
        return None
    since = min(_stop_times(run, application))
    for earlier in reversed(context.history.runs):
        if earlier.closed_at is not None and application.name in earlier.applications:
            stops = _stop_times(earlier, application)
            if not stops or (since - earlier.closed_at).total_seconds() > SAME_DOWNTIME_S:
                break
            since = min(stops)
    return {"run": run.id, "since": to_plain(since)}


def _planned_volume_move(context: Context, application: Application) -> Run | None:
    """The application's latest run, if that has stopped a workload that its clients need, and is not halted."""
    runs = reversed(context.history.runs) if application.restored_workloads else ()
    run = next((run for run in runs if application.name in run.applications), None)
    if run is None or run.plan.answers_loss or run.state is RunState.HALTED or is_superseded(run):
        return None
    return run if _stop_times(run, application) else None


def _stop_times(run: Run, application: Application) -> list[datetime]:
    """When the run stopped each of the application's workloads whose volumes it moves."""
    moves = (
        move for part, move in volume_moves(run) if part.application == application.name and part.records
    )
    stops = {(move.source, move.workload) for move in moves}
    progresses = (run.steps[step.id] for step in run.plan.scales if (step.cluster, step.workload) in stops)
    return [progress.intended_at or progress.since for progress in progresses if progress.may_have_applied]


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
