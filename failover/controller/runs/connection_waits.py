"""Ends a wait for open connections when the cluster's ingress is seen to close one.

The wait begins after the old TTL, so every client's connection is older than the one that the controller opens then. An ingress
that closes this one for its age has closed those too. If it does not, or if that cannot be seen, the step fails, and the replicas that
wait for it keep running.
"""

import asyncio
from dataclasses import dataclass, field
from functools import partial

from failover.controller.state.context import Context
from failover.execution.runs.step_gate import may_begin
from failover.model.ids import ClusterName, RunId, StepId
from failover.model.journal import Run, RunState, StepDone, StepFailed, StepState
from failover.model.reasons import OPEN_CONNECTIONS, Refusal
from failover.model.steps import WaitStep
from failover.probes import Dialer
from failover.probes.connection_watch import ConnectionWatch
from failover.supervision import cancel_and_wait, start_task

UNWATCHABLE = (
    "failover cannot see connections close without an HTTP or gRPC check, "
    "and no `connectionDrain` states how long they last"
)


@dataclass(slots=True)
class _Watch:
    event: StepDone | StepFailed
    task: asyncio.Task[None] = field(init=False)


class ConnectionWaits:
    """Each watch runs in a task of its own, so that a silent ingress never delays a run that gives way to a failover."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._watches: dict[tuple[RunId, StepId], _Watch] = {}

    def check(self, run: Run, step: WaitStep) -> StepDone | StepFailed | None:
        """The step's result, or None while the connection is open. The first call opens it."""
        cluster, dialer, key = step.watched_cluster, self._context.ports.prober, (run.id, step.id)
        assert cluster is not None
        if not isinstance(dialer, Dialer):  # a simulated network has no connections
            return StepDone(step=step.id)
        if self._serves_nobody(run, step, cluster):
            return StepDone(
                step=step.id, note=f"{cluster} answers no request, so no connection is worth keeping"
            )
        watch = self._watches.get(key)
        if watch is None:
            self._watches[key] = watch = _Watch(
                _left_running(step, "the test connection ended with an internal error")
            )
            hold = partial(self._hold, watch, dialer, run.id, step, cluster)
            watch.task = start_task(hold, self._context.report_defect)
        return self._watches.pop(key).event if watch.task.done() else None

    async def stop(self) -> None:
        await cancel_and_wait(*(watch.task for watch in self._watches.values()))
        self._watches.clear()

    def _serves_nobody(self, run: Run, step: WaitStep, cluster: ClusterName) -> bool:
        """Whether the cluster is lost, or none of the waiting workloads has a ready replica. An unread one may have."""
        verdict = self._context.judgement.of_cluster(cluster)
        if verdict is not None and verdict.kind.no_longer_serves and verdict.confirmed:
            return True
        waiting = (scale.workload for scale in run.plan.scales if step.id in scale.needs)
        return all(self._context.observed.ready_at(cluster, workload) == 0 for workload in waiting)

    def _is_awaited(self, run_id: RunId, step: WaitStep) -> bool:
        run = self._context.runs.get(run_id)
        if run is None or run.state is not RunState.RUNNING or step.id not in run.plan.by_id:
            return False
        return run.steps[step.id].state is StepState.PENDING and may_begin(run, step.id)

    async def _hold(
        self, watch: _Watch, dialer: Dialer, run_id: RunId, step: WaitStep, cluster: ClusterName
    ) -> None:
        context, began = self._context, self._context.now().mono
        is_awaited = partial(self._is_awaited, run_id, step)
        connections = ConnectionWatch(dialer, context.ports.clock, step.seconds, is_awaited)
        requests = context.kept_requests_at(step.application, cluster)
        doubts = await asyncio.gather(*map(connections.until_closed, requests))
        if not requests:
            doubts = [UNWATCHABLE]
        if not is_awaited():  # a run that is halted and resumed starts over
            del self._watches[run_id, step.id]
        elif doubt := next(filter(None, doubts), ""):
            watch.event = _left_running(step, doubt)
        else:
            note = (
                f"the ingress of {cluster} closed a test connection after {context.now().mono - began:.0f} s"
            )
            watch.event = StepDone(step=step.id, note=note)


def _left_running(step: WaitStep, why: str) -> StepFailed:
    sentence = (
        f"the replicas of {step.application} in {step.watched_cluster} keep running for open connections: {why}. "
        "Stopping them fails every request on those connections, so first have the ingress close old ones (docs/guides/connections.md)"
    )
    return StepFailed(
        step=step.id, refusal=Refusal(code=OPEN_CONNECTIONS, sentence=sentence, overridable=False)
    )
