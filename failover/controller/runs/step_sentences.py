"""Says what each kind of step does or waits for, as `status` and `history` show it."""

from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING

from failover.execution.runs.step_gate import wait_began
from failover.model.database_steps import DatabaseStep, RestartStep, WaitDatabaseStep, WaitServedStep
from failover.model.inventory import WaitCause, WorkloadState
from failover.model.journal import Run, StepProgress, StepState
from failover.model.objects import object_of
from failover.model.steps import (
    ChangeRecordsStep,
    CronJobMoveStep,
    DryRunStep,
    ObjectStep,
    ProveGoneStep,
    ScaleStep,
    Step,
    WaitObjectStep,
    WaitReadyStep,
    WaitStep,
    WriterMoveStep,
)
from failover.model.team_steps import TeamStep

if TYPE_CHECKING:  # it imports every adapter, and `failover history` needs none
    from failover.controller.state.observed import ObservedFleet


def describe_blocked(step: Step, why: str) -> str:
    """Why a step may not go yet, with its application and cluster."""
    if isinstance(step, WaitReadyStep) and (step.rollout or step.soak_s):
        return f"{step.application}: waits for the new version to serve, but {why.replace('; ', ', ')}"
    if isinstance(step, TeamStep):
        return f"{step.move.application} waits for step {step.name} in {step.cluster}: {why}"
    place = f" in {step.cluster}" if isinstance(step, ScaleStep | ObjectStep) else ""
    return f"{step.application}{place}: blocked: {why}"


def describe_step(run: Run, step: Step, progress: StepProgress, world: ObservedFleet | None) -> Iterator[str]:
    """What a step does or waits for. Times are absolute."""
    if isinstance(step, WaitReadyStep) and (step.rollout or step.soak_s):
        serves = ", and the version must serve" if step.targets and not step.soak_s else ""
        yield f"{step.application}: {step.reason}{serves}{_rollout_obstacle(run, step, world) if world else ''}"
    elif isinstance(step, TeamStep):
        yield f"{step.move.application} waits for step {step.name} in {step.cluster}"
    elif isinstance(step, WriterMoveStep | CronJobMoveStep):
        yield f"{step.application}: {step.reason}{f' ({progress.note})' if progress.not_before else ''}"
    elif isinstance(step, WaitDatabaseStep | WaitServedStep):
        yield f"{step.application}: waiting since {wait_began(run, step):%H:%M:%S} UTC: {step.reason}"
    elif isinstance(step, DatabaseStep | RestartStep) and progress.not_before is None:
        yield f"{step.application}: {step.reason}"
    elif isinstance(step, DryRunStep):
        yield f"{step.application}: dry-runs its objects in {step.cluster}: {step.reason}"
    elif isinstance(step, WaitReadyStep):
        wanted = sum(count for _, _, count in step.targets)
        enough = f" ({step.threshold(wanted)} required)" if step.threshold(wanted) < wanted else ""
        ready = f"{_ready_of(step, world)} of {wanted}" if world is not None else f"{wanted}"
        yield f"{step.application}: waits for replicas, {ready} ready{enough}"
    elif isinstance(step, ProveGoneStep):
        yield f"waits until {step.workload} is gone from {step.cluster}"
    elif isinstance(step, WaitObjectStep):
        yield f"{step.application}: waits for {step.object} in {step.cluster}"
    elif isinstance(step, WaitStep) and step.watched_cluster:
        yield f"{step.application}: waits since {wait_began(run, step):%H:%M:%S} UTC, for up to {step.seconds:g} s: {step.reason}"
    elif isinstance(step, WaitStep):
        until = wait_began(run, step) + timedelta(seconds=step.seconds)
        yield f"{step.application}: waits until {until:%H:%M:%S} UTC: {step.reason}"
    elif progress.not_before is not None:
        target = f"zone {step.zone}" if isinstance(step, ChangeRecordsStep) else step.cluster
        note = progress.note.removeprefix(f"{target}: ") or progress.result
        yield f"{target}: {note}; tries again at {progress.not_before:%H:%M:%S} UTC"
    elif isinstance(step, ScaleStep):
        yield f"changes replicas in {step.cluster}"
    elif isinstance(step, ObjectStep):
        yield f"changes objects in {step.cluster}"
    elif progress.state is StepState.EFFECTED:
        count = len(world.zone_health.servers.get(step.zone, ())) if world is not None else 0
        yield f"verifies zone {step.zone} at {f'{count} name servers' if count else 'every name server'}"
    else:
        yield f"changes zone {step.zone}"


def _rollout_obstacle(run: Run, step: WaitReadyStep, world: ObservedFleet) -> str:
    """The end of a sentence that says why new pods cannot start, or else how far an unfinished rollout is; or ""."""
    rolling = [
        (cluster, state)
        for cluster, ref, _ in step.targets
        if (seen := world.inventories.get(cluster)) is not None
        and (state := seen.workload(ref)) is not None
        and state.exists
        and state.rollout.blocks_deploy
    ]
    for cluster, state in rolling:
        if cause := why_pods_cannot_start(world.workload_since(cluster, state.ref, wait_began(run, step))):
            return f", but a pod of {object_of(state.ref)} cannot start in {cluster}: {cause}"
    return next((f" ({object_of(one.ref)} in {at}: {one.rollout.detail})" for at, one in rolling), "")


def why_pods_cannot_start(state: WorkloadState | None) -> str:
    """The newest cause in the words of Kubernetes, or "". It has no semicolon, which separates the waits of a run."""
    for row in reversed(state.waiting or ()) if state is not None else ():
        if row.cause is not WaitCause.STARTING:
            return ": ".join(filter(None, (row.reason, row.message))).replace("; ", ", ")
    return ""


def _ready_of(step: WaitReadyStep, world: ObservedFleet) -> int:
    """How many of the replicas that a step waits for were ready in the last inventory."""
    ready = 0
    for cluster, ref, count in step.targets:
        seen = world.inventories.get(cluster)
        state = seen.workload(ref) if seen is not None else None
        ready += min(state.ready, count) if state is not None else 0
    return ready
