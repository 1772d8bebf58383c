"""Checks whether the waiting steps of a run are over, for example whether enough replicas are ready in `west`.

A step can also wait until a single writer (a workload that must never run in two places) has no pod left in its old cluster.
Waits for rollouts, objects, dry runs and open connections are passed on to their own classes.

Clusters are read independently: one that hangs must not hide that the others are ready.
"""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from functools import partial
from math import inf
from typing import assert_never

from failover.controller.runs.connection_waits import ConnectionWaits
from failover.controller.runs.dry_runs import DryRuns
from failover.controller.runs.object_waits import ObjectWaits
from failover.controller.runs.ready_replicas import ReadinessReader
from failover.controller.runs.rollout_waits import FAILURE_GRACE_S, RolloutWaits, describe_unready
from failover.controller.runs.stuck_waits import refuse_if_stuck, refuse_if_targets_are_down
from failover.controller.state.context import Context
from failover.execution.runs.external_changes import find_revert
from failover.execution.runs.step_gate import wait_began
from failover.execution.runs.step_machine import Observe
from failover.model.ids import ClusterName, RunId
from failover.model.inventory import Activation, WorkloadState
from failover.model.journal import Run, StepDone, StepFailed
from failover.model.objects import Progress, object_of
from failover.model.plan import RunKind
from failover.model.policy import WorkloadRef
from failover.model.reasons import Refusal
from failover.model.steps import (
    ChangeRecordsStep,
    ConditionStep,
    CronJobMoveStep,
    DryRunStep,
    ProveGoneStep,
    ScaleStep,
    Step,
    WaitObjectStep,
    WaitReadyStep,
    WaitStep,
    WriterMoveStep,
)
from failover.supervision import cancel_and_wait, start_task

POLL_S = 0.2
READ_WAIT_S = 0.5
"""How long each check waits for the slowest cluster."""
FRESH_S = 5.0
"""The maximum age of a workload read, counted from its request."""
RECENT_S = 15.0
"""Replaces `FRESH_S` after a loss, unless `onShortage` is `hold`, since clients fail meanwhile. Healthy clusters are read more
often.
"""
REFRESH_S = 4.0
"""How long an unchanged workload is not read again."""
STOPPED_S = 1.0
"""Replaces `REFRESH_S` for a workload that must stop: older API servers report no change for terminating pods."""
KEDA_POLL_S = 40.0
"""How long KEDA may take to obey a forced activation: its default polling interval of 30 s, and a margin."""

Ended = StepDone | StepFailed


class WaitingSteps:
    """Carries out the waiting steps of runs."""

    def __init__(self, context: Context, reader: ReadinessReader) -> None:
        self._context = context
        self._reader = reader
        self._objects = ObjectWaits(context)
        self._rollouts = RolloutWaits(context, reader, self._objects)
        self._dry_runs = DryRuns(context)
        self._connections = ConnectionWaits(context)
        self._reading: dict[tuple[RunId, ClusterName], asyncio.Task[None]] = {}
        self._unchanged: dict[tuple[RunId, ClusterName], asyncio.Task[None]] = {}
        """Tasks that end when the workloads change after their last read."""
        self._gone: dict[tuple[ClusterName, WorkloadRef], float] = {}
        """When a cluster was last asked for the pods of a workload, and had none."""
        self._began: dict[tuple[RunId, Step], float] = {}

    async def observe(self, run: Run, actions: Sequence[Observe]) -> None:
        """Check everything that a run waits for, once."""
        context = self._context
        began = context.now().mono
        for action in actions:
            self._began.setdefault((run.id, action.step), began)
        if run.plan.run_kind.answers_loss and (done := list(self._ready_already(run, actions))):
            await context.append([(run.id, event) for event in done])
            ended = {event.step for event in done}
            self._began = {
                key: at for key, at in self._began.items() if key[0] != run.id or key[1].id not in ended
            }
            return
        await self._read(run, actions)
        run = context.runs.get(run.id, run)  # a jump of the clock may have shifted its times meanwhile
        in_force = run.plan.by_id
        events: list[Ended] = []
        for action in actions:
            step = action.step
            since = max(self._began[run.id, step], began - FRESH_S)
            if in_force.get(step.id) != step:  # the run was widened meanwhile, and this step has changed
                self._began.pop((run.id, step))
                continue
            if isinstance(step, WaitReadyStep) and (step.rollout or step.soak_s):
                event = self._rollouts.check(run, step, since)
            elif isinstance(step, DryRunStep):
                event = self._dry_runs.check(run, step)
            elif isinstance(step, WaitReadyStep):
                event = self._ready(run, step, since)
            elif isinstance(step, ProveGoneStep):
                event = self._check_stopped(run, step, since)
            elif isinstance(step, WaitObjectStep):
                event = self._objects.check(run, step)
            elif isinstance(step, WaitStep):
                event = self._connections.check(run, step)
            elif isinstance(step, ChangeRecordsStep | WriterMoveStep | CronJobMoveStep):
                continue  # it has a worker of its own
            else:
                assert_never(step)
            if event is not None:
                events.append(event)
        if events:
            await context.append([(run.id, event) for event in events])
            for event in events:
                self._began.pop((run.id, in_force[event.step]), None)
        else:
            await context.ports.clock.sleep(POLL_S)

    async def stop(self) -> None:
        """Cancels all reads."""
        await cancel_and_wait(*self._reading.values(), *self._unchanged.values())
        await self._objects.stop()
        await self._rollouts.stop()
        await self._dry_runs.stop()
        await self._connections.stop()
        self._reading.clear()
        self._unchanged.clear()

    async def _read(self, run: Run, actions: Sequence[Observe]) -> None:
        """Start to read the clusters in which something may have changed, and wait briefly for the answers."""
        writers = {
            (action.step.cluster, action.step.workload)
            for action in actions
            if isinstance(action.step, ProveGoneStep)
        }
        for tasks in (self._reading, self._unchanged):
            for key in [key for key, task in tasks.items() if key[0] != run.id and task.done()]:
                del tasks[key]
        began = max(self._began[run.id, action.step] for action in actions)
        for cluster, wanted in _workloads_to_read(actions).items():
            unread = self._context.observed.unread(cluster, wanted)  # they would fail the reading of all
            refs = [ref for ref in wanted if ref not in unread] or list(wanted)
            task = self._reading.get((run.id, cluster))
            if cluster in self._context.ports.clusters and (task is None or task.done()):
                if self._is_unchanged(run, cluster, refs, began):
                    continue
                stopped = {ref for ref in refs if (cluster, ref) in writers}
                self._reading[run.id, cluster] = start_task(
                    partial(self._read_in_background, run, cluster, list(refs), stopped),
                    self._context.report_defect,
                )
        reading = [task for (of, _), task in self._reading.items() if of == run.id and not task.done()]
        if reading:
            await asyncio.wait(reading, timeout=READ_WAIT_S)

    def _is_unchanged(
        self, run: Run, cluster: ClusterName, refs: Collection[WorkloadRef], began: float
    ) -> bool:
        """Whether the last read is still valid: it was made after the steps began, and the workloads are being watched."""
        watch = self._unchanged.get((run.id, cluster))
        asked = min(self._reader.asked_mono(cluster, ref) for ref in refs)
        recent = asked >= max(began, self._context.now().mono - REFRESH_S)
        return recent and watch is not None and not watch.done()

    async def _read_in_background(
        self, run: Run, cluster: ClusterName, refs: Sequence[WorkloadRef], stopped: Collection[WorkloadRef]
    ) -> None:
        """Reads workloads, and also the pods of the `stopped` ones, because a workload's status omits terminating pods."""
        reading = await self._reader.read(run, cluster, refs)
        if (watch := self._unchanged.pop((run.id, cluster), None)) is not None:
            watch.cancel()
        if not reading.error:
            port = self._context.ports.clusters[cluster]
            waits = partial(
                port.wait_for_change, list(reading.states.values()), STOPPED_S if stopped else REFRESH_S
            )
            self._unchanged[run.id, cluster] = start_task(waits, self._context.report_defect)
        for ref in stopped:
            state = reading.states.get(ref)
            if state is not None and state.settled and not state.may_run:
                asked = self._context.now().mono
                if await self._reader.has_pods(run, cluster, ref) is False:
                    self._gone[cluster, ref] = asked

    def _ready_already(self, run: Run, actions: Sequence[Observe]) -> Iterator[StepDone]:
        """Completes the waits for which a recent read shows enough ready replicas, so that a failover needs no new read."""
        context = self._context
        now, steps = context.now().mono, context.runs.get(run.id, run).plan.by_id
        for step in (action.step for action in actions):
            if not isinstance(step, WaitReadyStep) or not step.enough or steps.get(step.id) != step:
                continue
            since, ready = now - (RECENT_S if step.patience_s else FRESH_S), 0
            for cluster, ref, count in step.targets:
                seen, verdict = (
                    context.observed.inventories.get(cluster),
                    context.judgement.of_cluster(cluster),
                )
                read = (
                    max(self._reader.asked_mono(cluster, ref), seen.taken_mono) if seen is not None else -inf
                )
                if read >= since and verdict is not None and run.plan.counts_on(verdict):
                    ready += min(context.observed.ready_at(cluster, ref) or 0, count)
            if ready >= step.enough:
                yield StepDone(step=step.id, note=f"{ready} of {sum(row[2] for row in step.targets)} ready")

    def _ready(self, run: Run, step: WaitReadyStep, since: float) -> Ended | None:
        """Returns the journal entry that ends a wait for ready replicas, or None to keep waiting.

        `since` is the monotonic time from which a read of a workload counts as fresh.
        """
        for cluster, ref, _ in step.targets:
            if (overwritten := self._overwritten(run, cluster, ref, since)) is not None:
                return StepFailed(step=step.id, refusal=overwritten)
        wanted = sum(count for _, _, count in step.targets)
        ready, silent, deploys = 0, 0, run.plan.run_kind is RunKind.DEPLOY
        for cluster, ref, count in step.targets:
            state = self._reader.latest(cluster, ref, since_mono=since)
            if state is not None and deploys and state.rollout.progress is Progress.WAITING:
                wanted -= count  # its manifest pauses it
            elif state is not None and not state.exists and self._left_selection(step, ref):
                wanted -= count
            elif state is not None:
                ready += min(state.ready, count) if state.settled else 0
            elif run.plan.run_kind.answers_loss and self._is_api_unresponsive(cluster):
                last = min(self._context.observed.ready_at(cluster, ref) or 0, count)
                ready, silent = ready + last, silent + (count - last if step.patience_s else 0)
        if ready >= min(step.threshold(wanted), wanted - silent):
            unasked = (
                f"; {silent} more replicas are planned in clusters whose API server does not answer"
                if silent
                else ""
            )
            return StepDone(step=step.id, note=f"{ready} of {wanted} ready{unasked}")
        waited = (self._context.now().wall - wait_began(run, step)).total_seconds()
        if ready and 0 < step.patience_s <= waited:
            return StepDone(
                step=step.id,
                note=f"{ready} of {wanted} ready after {waited:.0f} s; traffic moves without waiting for the rest",
            )
        refusal = (
            self._rollout_failure(run, step, since) if deploys else refuse_if_stuck(self._context, run, step)
        )
        if refusal is not None and ready and step.patience_s:
            return StepDone(
                step=step.id, note=f"{ready} of {wanted} ready, and the rest cannot start; traffic moves"
            )
        if refusal := refusal or refuse_if_targets_are_down(self._context, run, step):
            return StepFailed(step=step.id, refusal=refusal)
        return self._fail_if_overdue(run, step, f"{ready} of {wanted} replicas are ready")

    def _left_selection(self, step: WaitReadyStep, ref: WorkloadRef) -> bool:
        """Whether the application's selectors have stopped finding the workload, as after a release that deletes it."""
        return any(
            one.name == step.application and one.selectors and all(each.ref != ref for each in one.workloads)
            for one in self._context.policy.applications
        )

    def _rollout_failure(self, run: Run, step: WaitReadyStep, since: float) -> Refusal | None:
        """The refusal if a deploy's workload has failed or was paused: its new replicas will not come."""
        if (self._context.now().wall - wait_began(run, step)).total_seconds() < FAILURE_GRACE_S:
            return None
        for cluster, ref, count in step.targets:
            state = self._reader.latest(cluster, ref, since_mono=since)
            lost = (Progress.FAILED, Progress.PAUSED, Progress.TERMINATING, Progress.UNKNOWN)
            if state is not None and state.ready < count and state.rollout.progress in lost:
                return Refusal(
                    code="not-ready", sentence=describe_unready(cluster, object_of(ref), state.rollout)
                )
        return None

    def _overwritten(self, run: Run, cluster: ClusterName, ref: WorkloadRef, since: float) -> Refusal | None:
        """Returns a refusal if another manager lowered the replicas after this run had set them. The run does not set them again.

        Only reads sent after the change count, because an earlier read shows the old replica count.
        """
        now = self._context.now()
        for step in _last_scales(run, cluster, ref):
            landed = now.mono - (now.wall - run.steps[step.id].since).total_seconds()
            state = self._reader.latest(cluster, ref, since_mono=max(since, landed))
            if state is not None and _keda_will_restart(state) and now.mono - landed < KEDA_POLL_S:
                continue
            other = find_revert(step, state) if state is not None and step.after > step.before else None
            if other is not None:
                sentence = f"{other.manager} set {other.what} in {cluster} back to {other.value}, undoing this run's change to {step.after}"
                return Refusal(code="taken-back", sentence=sentence, evidence=(f"manager={other.manager}",))
        return None

    def _is_api_unresponsive(self, cluster: ClusterName) -> bool:
        """Whether the cluster serves clients while its API server is unresponsive. Its last known replicas are then assumed to
        run.
        """
        context = self._context
        verdict = context.judgement.of_cluster(cluster)
        silent_s = context.now().mono - self._reader.answered_mono(cluster)
        limit = context.policy.fleet.timing.evidence_max_age_s
        return verdict is not None and verdict.serves and silent_s > limit

    def _check_stopped(self, run: Run, step: ProveGoneStep, since: float) -> Ended | None:
        if self._gone.get((step.cluster, step.workload), float("-inf")) >= since:
            return StepDone(step=step.id, note="no replica is left")
        return self._fail_if_overdue(run, step, f"{step.workload} may still run in {step.cluster}")

    def _fail_if_overdue(self, run: Run, step: ConditionStep, sentence: str) -> Ended | None:
        waited = (self._context.now().wall - wait_began(run, step)).total_seconds()
        if waited <= step.deadline_s:
            return None
        code = "not-ready" if isinstance(step, WaitReadyStep) else "not-gone"
        return StepFailed(
            step=step.id, refusal=Refusal(code=code, sentence=f"{sentence} after {waited:.0f} s")
        )


def _keda_will_restart(state: WorkloadState) -> bool:
    """A poll that began before the activation was forced idles the workload once more. The next poll starts it again."""
    scaler = state.autoscaler
    return scaler is not None and scaler.activation is Activation.FORCED and not scaler.activation_obstacle


def _workloads_to_read(actions: Sequence[Observe]) -> dict[ClusterName, dict[WorkloadRef, None]]:
    wanted: dict[ClusterName, dict[WorkloadRef, None]] = defaultdict(dict)
    for action in actions:
        if isinstance(action.step, WaitReadyStep):
            for cluster, ref, _ in action.step.targets:
                wanted[cluster][ref] = None
        elif isinstance(action.step, ProveGoneStep):
            wanted[action.step.cluster][action.step.workload] = None
    return wanted


def _last_scales(run: Run, cluster: ClusterName, ref: WorkloadRef) -> Collection[ScaleStep]:
    """The last step of the run that has changed the replicas of a workload, and likewise of its autoscaler."""
    return {
        item.field: item
        for item in run.plan.scales
        if (item.cluster, item.workload) == (cluster, ref)
        and (result := run.steps[item.id].result) is not None
        and result.landed
    }.values()
