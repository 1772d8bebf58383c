"""Checks steps that wait for an object, such as a Job. Reads run in separate tasks, so an unresponsive cluster blocks no other."""

import asyncio

from failover.controller.runs.object_rounds import ANSWER_MAX_S
from failover.controller.state.context import Context
from failover.execution.runs.step_gate import wait_began
from failover.model.errors import TargetError
from failover.model.ids import ClusterName, RunId, StepId
from failover.model.journal import Run, StepDone, StepFailed
from failover.model.objects import ObjectRef, Progress, Readiness
from failover.model.reasons import Refusal
from failover.model.steps import WaitObjectStep, WaitReadyStep
from failover.supervision import cancel_and_wait

POLL_S = 0.5
SETTLE_S = 5.0
"""How long an object's controller gets to react to a change, if the object's status does not show whether it has."""
READS_AT_ONCE = 8
ReadinessByObject = dict[ObjectRef, Readiness]


class ObjectWaits:
    """Reads the readiness of the objects that runs wait for."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._readings: dict[tuple[RunId, StepId], asyncio.Task[Readiness]] = {}
        self._rounds: dict[
            tuple[RunId, StepId, ClusterName], tuple[asyncio.Task[ReadinessByObject], ReadinessByObject]
        ] = {}
        """For steps that wait for many objects: the read in progress in each cluster, and the last result."""

    def check(self, run: Run, step: WaitObjectStep) -> StepDone | StepFailed | None:
        """Returns the step's result from the latest read, or None while the step still waits."""
        if step.assumed:
            return StepDone(step=step.id, note=f"{run.actor} has declared that {step.object} succeeded")
        key = (run.id, step.id)
        reading = self._readings.get(key)
        if reading is not None and not reading.done():
            return None
        if reading is not None and (ended := self._step_result(run, step, self._readings.pop(key).result())):
            return ended
        self._readings[key] = asyncio.ensure_future(
            self._read(step.cluster, step.object, pause_s=POLL_S if reading else 0.0)
        )
        return None

    def latest(self, run: Run, step: WaitReadyStep) -> dict[tuple[ClusterName, ObjectRef], Readiness | None]:
        """Returns the last known readiness of each object of the step, None before the first read. Starts the next reads."""
        found: dict[tuple[ClusterName, ObjectRef], Readiness | None] = {}
        for cluster in dict.fromkeys(name for name, _ in step.objects):
            key, refs = (run.id, step.id, cluster), [ref for name, ref in step.objects if name == cluster]
            task, last = self._rounds.get(key, (None, {}))
            if task is None or task.done():
                last = task.result() if task is not None else last
                self._rounds[key] = (
                    asyncio.ensure_future(self._read_all(cluster, refs, pause=bool(last))),
                    last,
                )
            found |= {(cluster, ref): last.get(ref) for ref in refs}
        return found

    def forget(self, run: Run, step: WaitReadyStep) -> None:
        """Cancels the reads of a step that has ended."""
        for key in [key for key in self._rounds if key[:2] == (run.id, step.id)]:
            self._rounds.pop(key)[0].cancel()

    async def stop(self) -> None:
        """Cancels all reads."""
        await cancel_and_wait(*self._readings.values(), *(task for task, _ in self._rounds.values()))
        self._readings.clear()
        self._rounds.clear()

    async def _read_all(
        self, cluster: ClusterName, refs: list[ObjectRef], *, pause: bool
    ) -> ReadinessByObject:
        """Reads the objects' readiness. The pause before the read grows with the number of objects."""
        await self._context.ports.clock.sleep(max(POLL_S, len(refs) / 50) if pause else 0.0)
        found: ReadinessByObject = {}
        for start in range(0, len(refs), READS_AT_ONCE):
            some = refs[start : start + READS_AT_ONCE]
            answers = await asyncio.gather(*(self._read(cluster, ref, pause_s=0.0) for ref in some))
            found |= zip(some, answers, strict=True)
        return found

    async def _read(self, cluster: ClusterName, ref: ObjectRef, *, pause_s: float) -> Readiness:
        context = self._context
        await context.ports.clock.sleep(pause_s)
        owned, port = context.ledger.owned.get(cluster, {}).get(ref), context.ports.clusters.get(cluster)
        if owned is None or port is None:
            return Readiness(progress=Progress.UNKNOWN, detail="the object is no longer managed by failover")
        try:
            async with asyncio.timeout(ANSWER_MAX_S):
                return await port.readiness_of(owned)
        except (TargetError, TimeoutError) as error:
            return Readiness(
                progress=Progress.PENDING,
                detail=f"the object cannot be read: {str(error) or type(error).__name__}",
            )

    def _step_result(self, run: Run, step: WaitObjectStep, found: Readiness) -> StepDone | StepFailed | None:
        ref, what = step.object, f"{step.object} in {step.cluster}"
        waited = (self._context.now().wall - wait_began(run, step)).total_seconds()
        if not found.blocks_deploy:
            usual = "the Job has succeeded" if ref.is_job else "the object is ready"
            usual = "the object is applied" if found.progress is Progress.APPLIED else usual
            return (
                None
                if found.tentative and waited < SETTLE_S
                else StepDone(step=step.id, note=found.detail or usual)
            )
        if not ref.is_job:
            refusal = Refusal(code="not-ready", sentence=f"{what} is not ready: {found.detail}")
            goes_on = found.progress is Progress.PENDING and waited <= step.deadline_s
            return None if goes_on else StepFailed(step=step.id, refusal=refusal)
        logs = f"`kubectl --namespace {ref.namespace} logs job/{ref.name}`"
        if found.progress is Progress.FAILED:
            code, sentence = (
                "job-failed",
                f"{what} failed ({found.detail}): see {logs}; the next deploy runs it again",
            )
        elif found.progress is Progress.UNKNOWN:
            code, sentence = "job-unknown", f"the outcome of {what} is unknown: {found.detail}"
        elif waited > step.deadline_s:
            code, sentence = (
                "not-ready",
                f"{what} is not done after {waited:.0f} s ({found.detail}): see {logs}; the next deploy waits again",
            )
        else:
            return None
        return StepFailed(step=step.id, refusal=Refusal(code=code, sentence=sentence))
