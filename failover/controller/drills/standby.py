"""Takes a drill with `how: standby` through its stages: wait for the replicas, check them, and wait until they have stopped.

The drill's run is pre-scaling, so `PreScalingJob` stops the replicas once the drill has a result, unless a failover needs
them. That does not depend on the drill, or on this leader. A new leader only repeats the waits.
"""

import asyncio

from failover.controller.drills.leftovers import leftovers
from failover.controller.drills.readiness import describe_unhealthy
from failover.controller.runs.target_checks import check_now
from failover.controller.state.context import Context
from failover.controller.state.standby_drills import failing_at_home
from failover.controller.state.starting import is_outside_writer_region
from failover.execution.drills.fold import DrillRecord
from failover.execution.drills.next_action import KeepWaiting
from failover.execution.drills.standby import StandbyLook, are_ready, judge_standby, standby_outcome
from failover.execution.drills.team_steps import drilled_steps, unrehearsed_steps
from failover.execution.runs.displaced import landed
from failover.execution.runs.team_step_gate import has_begun
from failover.model.drills import (
    DrilledStandby,
    DrillEnded,
    DrillMeasured,
    DrillOutcome,
    DrillTurned,
    Requests,
)
from failover.model.errors import TargetError
from failover.model.journal import AbortRequested, Run, RunState, StepState
from failover.model.policy import WorkloadRef

SCALING_MAX_S = 120.0
"""How long the start or the stop may make no progress."""
LOOK_EVERY_S = 3.0

StandbyAction = KeepWaiting | DrillTurned | DrillMeasured | DrillEnded


class StandbyDrill:
    """One drill under one leader."""

    def __init__(self, context: Context, drill: str) -> None:
        self._context, self.id = context, drill
        self._stage: tuple[object, float] = (None, 0.0)
        self._looks: dict[DrilledStandby, tuple[StandbyLook, float]] = {}
        """The last look at each standby, and since when its kind of result has lasted."""
        self._final: dict[DrilledStandby, DrilledStandby] = {}

    async def next_action(self, record: DrillRecord) -> StandbyAction:
        context = self._context
        start = next((run for run in context.runs.values() if run.actor == record.actor_of_runs), None)
        if start is None:
            if any(one.faults for one in record.began.standbys):
                outcome, sentence = standby_outcome(record.began.standbys)
                return DrillEnded(id=self.id, outcome=outcome, sentence=sentence)
            sentence = "the controller stopped before the drill started any replica"
            return DrillEnded(id=self.id, outcome=DrillOutcome.STOPPED, sentence=sentence)
        if record.measured is not None:  # the last leader may not have stored the proofs
            for standby, result in zip(record.began.standbys, record.measured.standbys, strict=True):
                self._settle(standby, result, start)
        if context.operator_state.pause is not None or context.judgement.warm_up is not None:
            self._stage, self._looks = (None, 0.0), {}
            paused = "the drill is paused until you run `failover resume`"
            return KeepWaiting(paused if context.operator_state.pause else "waiting for enough probe results")
        if record.has_result:
            return await self._await_stop(record, start)
        if reason := self._interruption(start):
            return DrillTurned(id=self.id, outcome=DrillOutcome.STOPPED, reason=reason)
        has_started = all(start.steps[step.id].state is StepState.DONE for step in start.plan.scales)
        if has_started and start.state.final:
            return await self._check(record, start)
        if has_started and start.plan.team_steps and start.state is RunState.RUNNING:
            return KeepWaiting("rehearsing the applications' steps")  # each has a deadline of its own
        if start.state.final or self._seconds_in(("start", _changes([start]))) > SCALING_MAX_S:
            reason = f"the replicas could not be started: {self._trouble(start)}"
            return DrillTurned(id=self.id, outcome=DrillOutcome.FAILED, reason=reason)
        return KeepWaiting(f"run {start.id} is {start.state}")

    def _seconds_in(self, stage: object) -> float:
        if self._stage[0] != stage:
            self._stage = (stage, self._context.now().mono)
        return self._context.now().mono - self._stage[1]

    def _trouble(self, run: Run) -> str:
        blocked = (
            one.refusal.sentence for one in self._context.blocked_steps.of(run.id).values() if one.refusal
        )
        return next(blocked, run.sentence or f"run {run.id} is {run.state}")

    def _interruption(self, start: Run) -> str:
        """Why the drill can no longer judge the standby, or ""."""
        if reason := self._outage(start):
            return reason
        for run in self._later_runs(start):
            return f"run {run.id} ({run.plan.title}) has priority"
        return f"{start.abort.actor} aborted the drill's run" if start.abort is not None else ""

    def _outage(self, start: Run) -> str:
        """Describes a failure or a move that may keep the replicas running, or returns ""."""
        moves = (
            f"run {one.id} ({one.plan.title}) has priority"
            for one in self._later_runs(start)
            if one.plan.sources
        )
        failing = (
            f"{name} fails in a cluster that serves it"
            for name in sorted(failing_at_home(self._context, start))
        )
        return describe_unhealthy(self._context, "became") or next(moves, "") or next(failing, "")

    def _later_runs(self, start: Run) -> list[Run]:
        later = (run for run in self._context.runs.values() if run.opened_at > start.opened_at)
        return [run for run in later if not set(run.applications).isdisjoint(start.applications)]

    async def _check(self, record: DrillRecord, start: Run) -> StandbyAction:
        context, standbys = self._context, record.began.standbys
        late = self._seconds_in("check") >= record.began.drill.hold_s
        open_ = [one for one in standbys if one not in self._final]
        await context.observed.refresh(context.policy, sorted({one.cluster for one in open_}), ())
        looks = await asyncio.gather(*(self._look(one, start) for one in open_))
        now, awaited = context.now().mono, []
        for standby, look in zip(open_, looks, strict=True):
            last, since = self._looks.pop(standby, (None, now))
            if look is None:
                awaited.append(f"the workloads of {standby.title} cannot be read")
                continue
            since = since if last is not None and last.final_after_s == look.final_after_s else now
            self._looks[standby] = (look, since)
            if (late and not look.result.ran) or (
                look.final_after_s is not None and now - since >= look.final_after_s
            ):
                self._settle(standby, look.result, start)
            else:
                awaited.append(": ".join((f"checking {standby.title}", *look.result.faults[:1])))
        if late and None in looks:
            reason = f"the workloads of {open_[looks.index(None)].title} cannot be read"
            return DrillTurned(id=self.id, outcome=DrillOutcome.STOPPED, reason=reason)
        if awaited:
            return KeepWaiting(awaited[0])
        results = tuple(self._final[one] for one in standbys)
        return DrillMeasured(id=self.id, recoveries=(), requests=Requests(), standbys=results)

    def _settle(self, standby: DrilledStandby, result: DrilledStandby, start: Run) -> None:
        """Keeps a final result, and tells `survivability` whether the standby's images are proven."""
        if standby not in self._final and (result.ran or result.faults):
            self._context.note_images()
            self._context.images.note_drill(
                standby.cluster, _started(start, standby), "".join(result.faults[:1])
            )
        self._final[standby] = result

    async def _look(self, standby: DrilledStandby, start: Run) -> StandbyLook | None:
        """None if the standby's state is unknown."""
        context, name, cluster = self._context, standby.application, standby.cluster
        refs = _started(start, standby)
        if not refs:
            return StandbyLook(result=standby, final_after_s=0.0)
        seen = (
            None
            if cluster in context.observed.inventory_errors
            else context.observed.inventories.get(cluster)
        )
        states = [state for ref in refs if seen and (state := seen.workload(ref))]
        application = next((one for one in context.policy.applications if one.name == name), None)
        if application is None or len(states) < len(refs):
            return None
        check = await check_now(context, name, cluster) if are_ready(states) else None
        return judge_standby(
            standby, states, check, lacks_writer=is_outside_writer_region(context, application, cluster)
        )

    async def _scratch_claims(self, start: Run) -> list[str]:
        """A sentence for each check of a backup whose scratch claims are not seen to be gone."""
        sentences = []
        for step in start.plan.team_steps:
            template, port = step.definition.job, self._context.ports.clusters.get(step.cluster)
            if not (step.definition.volume_job and template and port and has_begun(start, step)):
                continue
            try:
                async with asyncio.timeout(LOOK_EVERY_S):
                    claims = await port.read_scratch_claims(template.namespace, step.job_name)
            except TargetError, TimeoutError:
                sentences.append(
                    f"the scratch claims of Job {step.job_name} in {step.cluster} cannot be read"
                )
            else:
                sentences += (
                    f"scratch claim {template.namespace}/{name} is still in {step.cluster}" for name in claims
                )
        return sentences

    async def _await_stop(self, record: DrillRecord, start: Run) -> StandbyAction:
        context = self._context
        if not start.state.final and start.abort is None:
            reason = record.turned.reason if record.turned else ""
            await context.append([(start.id, AbortRequested(actor=record.actor_of_runs, reason=reason))])
        runs = [start, *(run for run in context.runs.values() if start.id in run.plan.undoes)]
        outcome, sentence = _result(record, start)
        stops = not start.state.final or any(start in some for some in context.history.preparations.values())
        left = [why for _, why in leftovers(context, start)] + await self._scratch_claims(start)
        if self._outage(start):
            sentence += "; the drill's replicas stop once no failover needs them" * stops
            left = []
        elif stops or left:
            if self._seconds_in(("stop", _changes(runs[:2]))) < SCALING_MAX_S:
                return KeepWaiting("stopping the standby's replicas" if stops else left[0])
            if left:
                outcome, sentence = DrillOutcome.FAILED, f"{sentence}; but {left[0]}"
        ids = tuple(run.id for run in runs)
        steps = (*drilled_steps([start]), *unrehearsed_steps(record.began.standbys, start, context.policy))
        return DrillEnded(
            id=self.id,
            outcome=outcome,
            sentence=sentence,
            home=not left,
            runs=ids,
            changes=_changes(runs),
            steps=steps,
        )


def _result(record: DrillRecord, start: Run) -> tuple[DrillOutcome, str]:
    if record.measured is not None:
        return standby_outcome(record.measured.standbys, list(drilled_steps([start])))
    assert record.turned is not None
    return record.turned.outcome, record.turned.reason


def _started(start: Run, standby: DrilledStandby) -> list[WorkloadRef]:
    place = (standby.application, standby.cluster)
    return list(
        dict.fromkeys(one.workload for one in start.plan.scales if (one.application, one.cluster) == place)
    )


def _changes(runs: list[Run]) -> int:
    return sum(landed(run, step) for run in runs for step in run.steps)
