"""The base class for the steps of a run that create, change or remove Kubernetes objects.

A round handles one batch of steps in one cluster: it reads the objects, records the steps that need no change, and sends the
others. `object_steps.py` and `removal_steps.py` contain the subclasses.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence

from failover.controller.runs.apply_changes import apply_changes, halt
from failover.controller.runs.raise_fence import FenceRaiser
from failover.controller.runs.send import Effect
from failover.controller.state.context import Context
from failover.controller.state.secret_bodies import refuse_if_secret_missing
from failover.execution.runs.step_gate import TARGET_ERROR
from failover.execution.runs.step_machine import Attempt, Observe, ReadBack
from failover.model.changes import Intent, ObjectChange
from failover.model.errors import TargetError
from failover.model.ids import ClusterName, StepId
from failover.model.journal import Entry, Run, StepFailed
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep

ANSWER_MAX_S = 30.0
"""How long a cluster may take to answer what the subclasses send."""
RETRY_READ_S = 0.5
Wanted = list[tuple[StepId, ObjectChange]]


class ObjectRounds(ABC):
    """Reads objects, sends what is needed, and records steps that are done."""

    def __init__(self, context: Context, fences: FenceRaiser) -> None:
        self._context, self._fences = context, fences

    async def round(
        self, run: Run, cluster: ClusterName, actions: Sequence[Attempt | ReadBack | Observe]
    ) -> None:
        """Carry out as many steps in one cluster as its rate limit allows now."""
        context = self._context
        steps = [action.step for action in actions if isinstance(action.step, ObjectStep)]
        if cluster not in context.ports.clusters:
            refusal = Refusal(
                code="target-missing", sentence=f"the controller has no connection to {cluster}"
            )
            await context.append([(run.id, StepFailed(step=step.id, refusal=refusal)) for step in steps])
            return
        if lacking := await refuse_if_secret_missing(context, run, cluster):
            await halt(context, run, lacking)
            return
        allowed = len(steps) if "velocity" in run.plan.overrides else context.changes_allowed(cluster)
        if allowed <= 0:
            await context.ports.clock.sleep(0.05)
            return
        steps = steps[:allowed]
        unsettled = {action.step.id for action in actions if isinstance(action, ReadBack)}
        try:
            wanted, events = await self._classify_steps(run, cluster, steps, unsettled)
        except (TargetError, TimeoutError) as error:
            why = f"the cluster's objects cannot be read: {str(error) or type(error).__name__}"
            for step in steps:
                context.block_step(run, step.id, Refusal(code=TARGET_ERROR, sentence=why))
            await context.ports.clock.sleep(RETRY_READ_S)
            return
        context.blocked_steps.target_answers(run.id, (step.id for step in steps))
        if events:
            await context.append([(run.id, event) for event in events])
        if wanted and await self._fences.raise_fence(run, cluster, [step for step, _ in wanted]):
            parallel = context.policy.guards.parallel_per_cluster
            await apply_changes(
                context,
                run,
                wanted,
                parallel=parallel,
                completed=lambda intent, effect: self._completed(run, intent, effect),
            )

    @abstractmethod
    async def _classify_steps(
        self, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep], unsettled: set[StepId]
    ) -> tuple[Wanted, list[Entry]]:
        """Read the objects, and return the changes to send and the journal entries for the other steps.

        `unsettled` names the steps whose earlier request has an unknown outcome. Raises TargetError and TimeoutError while the
        cluster does not answer.
        """

    @abstractmethod
    def _completed(self, run: Run, intent: Intent, effect: Effect) -> list[Entry]:
        """Returns the journal entries for a change that the cluster has accepted."""
