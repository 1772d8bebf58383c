"""Executes all unfinished runs. A run is the execution of one plan, such as the evacuation of `east`.

Each run has a driver: a task that asks `next_actions` which steps can proceed (the `agenda`), and hands them to worker tasks.
There is one worker per cluster and one per zone, so that a slow one delays no other. A worker handles one batch of actions,
called a round. After a restart, runs continue from the journal.
"""

import asyncio
from collections import defaultdict
from collections.abc import Coroutine, Sequence
from functools import partial
from typing import Any, assert_never

from failover.controller.runs.activations import ActivationKeeper
from failover.controller.runs.cron_job_steps import CronJobSteps
from failover.controller.runs.fresh_reads import FreshReads
from failover.controller.runs.object_steps import ObjectSteps
from failover.controller.runs.person_waits import PersonWaits
from failover.controller.runs.raise_fence import FenceRaiser
from failover.controller.runs.ready_replicas import ReadinessReader
from failover.controller.runs.record_steps import RecordSteps
from failover.controller.runs.removal_steps import RemovalSteps
from failover.controller.runs.restart_steps import RestartSteps
from failover.controller.runs.role_steps import RoleSteps
from failover.controller.runs.role_waits import RoleWaits
from failover.controller.runs.scale_steps import ScaleSteps
from failover.controller.runs.target_checks import TargetChecks
from failover.controller.runs.team_step_jobs import TeamStepJobs
from failover.controller.runs.wait_steps import WaitingSteps
from failover.controller.state.context import Context
from failover.execution.runs.outcome import outcome_of
from failover.execution.runs.step_gate import is_writer_restart
from failover.execution.runs.step_machine import (
    Action,
    Agenda,
    Attempt,
    CloseRun,
    FailStep,
    FinishWait,
    Observe,
    ReadBack,
    next_actions,
)
from failover.execution.runs.stopped_writers import with_restarts
from failover.model.cron_jobs import CronJobStep, WaitCronJobStep
from failover.model.database_steps import DatabaseStep, RestartStep, WaitDatabaseStep
from failover.model.errors import StoreError
from failover.model.ids import RunId
from failover.model.journal import Run, RunClosed, RunState, RunWidened, StepDone, StepFailed
from failover.model.objects import ObjectAction
from failover.model.steps import (
    ChangeRecordsStep,
    ConditionStep,
    ObjectStep,
    ScaleStep,
    WaitStep,
    WriterMoveStep,
    worker_of,
)
from failover.model.team_steps import TeamStep
from failover.supervision import cancel_and_wait, start_task

IDLE_S = 0.5
DEFECT_PAUSE_S = 10.0
"""Pause after an unexpected error: each new round may send something."""

LONG_PASS_S = 0.002
PAUSE_FACTOR = 3.0
"""If scanning a run's steps takes longer than `LONG_PASS_S`, the driver pauses for this multiple of that time, up to `IDLE_S`."""


class Runner:
    """All unfinished runs of one controller."""

    def __init__(self, context: Context) -> None:
        self._context = context
        reader = ReadinessReader(context)
        fences = FenceRaiser(context)
        self._fresh = FreshReads(context, reader)
        checks = TargetChecks(context, self._fresh)
        self._scale = ScaleSteps(context, reader, fences, checks)
        self.holds, self.activations = self._scale.holds, ActivationKeeper(context)
        self._objects = ObjectSteps(context, fences)
        self._removal = RemovalSteps(context, fences)
        self._records = RecordSteps(context, reader, checks)
        self._waiting = WaitingSteps(context, reader)
        self._roles, self._role_waits = RoleSteps(context, fences, checks), RoleWaits(context)
        self._restarts = RestartSteps(context, reader, fences)
        self._cron_jobs = CronJobSteps(context, fences)
        self._team_steps = TeamStepJobs(context, fences, checks)
        self._person_waits = PersonWaits(context)
        self._drivers: dict[RunId, asyncio.Task[None]] = {}
        self._workers: dict[tuple[RunId, str], asyncio.Task[None]] = {}

    def start_drivers(self) -> None:
        """Start a driver for every running run that has none."""
        self._fresh.look_ahead()
        self._drivers = {run_id: task for run_id, task in self._drivers.items() if not task.done()}
        self._workers = {key: task for key, task in self._workers.items() if not task.done()}
        for run in self._context.open_runs():
            if run.state is RunState.RUNNING and run.id not in self._drivers:
                self._drivers[run.id] = start_task(partial(self._drive, run.id), self._context.report_defect)

    async def write_events(self) -> None:
        """Write the Kubernetes Events that still wait, as a command does before it ends."""
        await self._scale.events.flush()

    async def stop(self) -> None:
        """Cancel all work. The next leader reads back changes that were sent and not answered."""
        await cancel_and_wait(*self._drivers.values(), *self._workers.values())
        await self._scale.events.stop()
        await self.holds.stop()
        await self.activations.stop()
        await self._waiting.stop()
        await self._fresh.stop()
        self._drivers.clear()
        self._workers.clear()

    async def _drive(self, run_id: RunId) -> None:
        try:
            await self._drive_loop(run_id)
        finally:
            self._context.blocked_steps.forget(run_id)

    async def _drive_loop(self, run_id: RunId) -> None:
        context = self._context
        while True:
            run = context.runs.get(run_id)
            if (
                run is None
                or run.state is not RunState.RUNNING
                or not context.leadership.acting(context.now())
            ):
                return
            context.journal_changed.clear()
            blocked = context.blocked_steps.of(run_id)
            began = context.now().mono
            agenda = next_actions(run, context.now().wall, blocked, self._busy_with_objects(run_id))
            took_s = context.now().mono - began
            try:
                widened = await self._restart_writers(run) or await self._roles.undo_demotion(run)
                changed = widened or await self._person_waits.tend(run, partial(self._workers_rest, run_id))
                progressed = changed or await self._dispatch(run, agenda)
            except StoreError as error:
                context.emit_event(
                    "journal.trouble",
                    f"run {run_id} cannot continue, because the journal cannot be written: {error}",
                    run=run_id,
                )
                return
            if took_s > LONG_PASS_S:  # a run of many steps: other work goes on between two passes
                await context.ports.clock.sleep(min(PAUSE_FACTOR * took_s, IDLE_S))
            if not progressed:
                await self._wait(agenda)

    async def _workers_rest(self, run_id: RunId) -> None:
        if workers := [task for (owner, _), task in self._workers.items() if owner == run_id]:
            await asyncio.wait(workers)

    def _busy_with_objects(self, run_id: RunId) -> frozenset[str]:
        """Returns the busy object workers, whose steps are skipped. Scanning a run's 100,000 objects on every pass would take
        hours.
        """
        return frozenset(
            worker
            for (owner, worker), task in self._workers.items()
            if owner == run_id and not task.done() and worker.startswith("objects/")
        )

    async def _restart_writers(self, run: Run) -> bool:
        """Add steps that restart a stopped single writer in its old cluster, if it cannot start elsewhere.

        A single writer is a workload that must never run in two places. Returns whether steps were added.
        """
        plan = with_restarts(run) if not self._context.doubt else None
        if plan is None:
            return False
        names = ", ".join(sorted({str(step.workload) for step in plan.steps if is_writer_restart(step)}))
        reason = f"workload {names} was not started elsewhere, so it is restarted in its original cluster"
        await self._context.append([(run.id, RunWidened(plan=plan, reason=reason))])
        self._context.notice("run.widened", f"run {run.id}: {reason}", about=run.id, run=run.id)
        return True

    async def _dispatch(self, run: Run, agenda: Agenda) -> bool:
        """Hand the actions to the workers, and journal those that need none. True if something was journaled."""
        busy = any(run_id == run.id and not task.done() for (run_id, _), task in self._workers.items())
        simple: list[Action] = [
            action
            for action in agenda.actions
            if isinstance(action, FinishWait | FailStep) or (isinstance(action, CloseRun) and not busy)
        ]
        for target, actions in _by_worker(agenda.actions).items():
            key = (run.id, target)
            worker = self._workers.get(key)
            if worker is None or worker.done():
                self._workers[key] = start_task(
                    partial(self._work, run, target, actions), self._context.report_defect
                )
        if simple:
            await self._append_simple(run, simple)
        return bool(simple)

    async def _append_simple(self, run: Run, actions: Sequence[Action]) -> None:
        """Journal the actions that need no worker: ending a timed wait, failing a step, and closing the run."""
        events: list[StepDone | StepFailed | RunClosed] = []
        for action in actions:
            if isinstance(action, FinishWait):
                events.append(StepDone(step=action.step.id, note=f"waited {action.step.seconds:g} s"))
            elif isinstance(action, FailStep):
                events.append(StepFailed(step=action.step.id, refusal=action.refusal))
            elif isinstance(action, CloseRun):
                events.append(RunClosed(state=action.state, sentence=action.sentence))
        await self._context.append([(run.id, event) for event in events])
        for event in events:
            if isinstance(event, RunClosed):
                short = event.state is RunState.DONE and outcome_of(run.plan, run).missing
                state = RunState.PARTIAL if short else event.state
                sentence = f"run {run.id} ({run.plan.title}): {state}, {event.sentence}"
                self._context.emit_event("run.closed", sentence, run=run.id)

    async def _work(self, run: Run, target: str, actions: list[Attempt | ReadBack | Observe]) -> None:
        """One round at one target. An error of the store ends it. An unexpected error is reported, and delays the next round."""
        try:
            await self._round(run, actions)
        except StoreError as error:
            self._context.emit_event("journal.trouble", f"{target}: {error}", run=run.id)
            await self._context.ports.clock.sleep(IDLE_S)
        except Exception as error:
            self._context.report_defect(error)
            await self._context.ports.clock.sleep(DEFECT_PAUSE_S)
        finally:
            self._context.journal_changed.set()

    def _round(self, run: Run, actions: list[Attempt | ReadBack | Observe]) -> Coroutine[Any, Any, None]:
        """Pass the actions to the handler for their kind of step."""
        step = actions[0].step
        if isinstance(step, WriterMoveStep):
            return self._writer_move_round(run, step)
        if isinstance(step, TeamStep):
            return self._team_steps.round(run, step)
        if isinstance(step, CronJobStep):
            return self._cron_jobs.change(run, step)
        if isinstance(step, WaitCronJobStep):
            return self._cron_jobs.observe(run, step)
        if isinstance(step, ConditionStep | WaitStep):
            return self._waiting.observe(run, [action for action in actions if isinstance(action, Observe)])
        if isinstance(step, ScaleStep):
            return self._scale.round(run, step.cluster, actions)
        if isinstance(step, ObjectStep):
            steps = self._objects if _applies(step) else self._removal
            alike = [
                one
                for one in actions
                if isinstance(one.step, ObjectStep) and _applies(one.step) == _applies(step)
            ]
            return steps.round(run, step.cluster, alike)
        if isinstance(step, ChangeRecordsStep):
            return self._records.round(run, actions)
        assert_never(step)

    def _writer_move_round(self, run: Run, step: WriterMoveStep) -> Coroutine[Any, Any, None]:
        if isinstance(step, DatabaseStep):
            return self._roles.round(run, step)
        if isinstance(step, WaitDatabaseStep):
            return self._role_waits.observe(run, step)
        if isinstance(step, RestartStep):
            return self._restarts.restart(run, step)
        return self._restarts.observe(run, step)

    async def _wait(self, agenda: Agenda) -> None:
        """Sleep until something changes, or until the time that the agenda names."""
        seconds = IDLE_S
        if agenda.wake_at is not None:
            seconds = min(seconds, max(0.0, (agenda.wake_at - self._context.now().wall).total_seconds()))
        try:
            async with asyncio.timeout(max(seconds, 0.005)):
                await self._context.journal_changed.wait()
        except TimeoutError:
            pass


def _applies(step: ObjectStep) -> bool:
    return step.action is ObjectAction.APPLY


def _by_worker(actions: Sequence[Action]) -> dict[str, list[Attempt | ReadBack | Observe]]:
    """The actions that workers carry out."""
    found: dict[str, list[Attempt | ReadBack | Observe]] = defaultdict(list)
    for action in actions:
        if isinstance(action, Attempt | ReadBack | Observe):
            found[worker_of(action.step)].append(action)
    return found
