"""Validates a run's remaining objects for a cluster by server-side dry run. Each such step has its own task."""

import asyncio
import json
from collections.abc import Sequence

from failover.controller.runs.object_rounds import ANSWER_MAX_S
from failover.controller.runs.object_steps import replace_option
from failover.controller.state.context import Context
from failover.controller.state.secret_bodies import body_of
from failover.execution.runs.step_gate import wait_began
from failover.kube.connection.responses import Forbidden
from failover.model.codec import digest
from failover.model.errors import TargetError
from failover.model.ids import RunId, StepId
from failover.model.journal import Run, StepDone, StepFailed, StepState
from failover.model.objects import WEBHOOK_CALL_FAILED, ObjectAction, ObjectRef, ObjectState, WantedObject
from failover.model.reasons import Refusal
from failover.model.steps import DryRunStep, ObjectStep
from failover.supervision import cancel_and_wait

RETRY_S = 1.0
"""The pause between attempts, and the time that an API server gets to notice a new webhook."""
REFUSED_S = 3.0
"""How long a refusal may last before it counts: admission reads new definitions and service accounts from a cache."""
WEBHOOKS_S = 120.0
"""How long a new webhook or APIService may take to answer, for example until its certificate is injected."""
PER_OBJECT_S = 0.5
"""A dry run of many objects gets this long for each. After a timeout it starts from the first, so it might never finish."""
SILENT = "target-silent"
_NOT_SERVED = ("does not know the kind", "is currently unable to handle the request")


class DryRuns:
    """The dry runs that runs wait for."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._tries: dict[tuple[RunId, StepId], asyncio.Task[Refusal | None]] = {}

    def check(self, run: Run, step: DryRunStep) -> StepDone | StepFailed | None:
        """Returns the step's result from the latest dry run, or None while the step continues."""
        key = (run.id, step.id)
        tried = self._tries.get(key)
        if tried is not None and not tried.done():
            return None
        if tried is not None:
            refusal = self._tries.pop(key).result()
            if refusal is None:
                return StepDone(step=step.id, note="the dry run refused no object")
            waited = (self._context.now().wall - wait_began(run, step)).total_seconds()
            if waited > _retry_window_s(step, refusal):
                return StepFailed(step=step.id, refusal=refusal)
        pause_s = RETRY_S if tried is not None or step.awaits_webhooks else 0.0
        self._tries[key] = asyncio.ensure_future(self._dry_run(run, step, pause_s))
        return None

    async def stop(self) -> None:
        """Cancel all tries."""
        await cancel_and_wait(*self._tries.values())
        self._tries.clear()

    async def _dry_run(self, run: Run, step: DryRunStep, pause_s: float) -> Refusal | None:
        context = self._context
        await context.ports.clock.sleep(pause_s)
        left = [
            one
            for one in run.plan.by_target[f"cluster/{step.cluster}"]
            if one.application == step.application and run.steps[one.id].state is StepState.PENDING
        ]
        changes = [one for one in left if isinstance(one, ObjectStep)]
        replaced = {one.object for one in changes if one.action is ObjectAction.REPLACE}
        tried = [
            (one, *_object_for_dry_run(one, body, replaced=one.object in replaced))
            for one in changes
            if one.action is ObjectAction.APPLY
            and not (one.object in replaced and one.object.kind == "Service")
            if (body := await body_of(context, one.object, one.api_version, one.digest)) is not None
        ]
        try:
            states = await self._compare(step, [(item, body) for _, item, body in tried])
        except Forbidden as error:
            return Refusal(code="target-rejects", sentence=str(error))
        except (TargetError, TimeoutError) as error:
            sentence = f"cannot dry-run the objects in {step.cluster}: {str(error) or 'no answer in time'}"
            return Refusal(code=SILENT, sentence=sentence)
        early = any(isinstance(one, DryRunStep) and one.awaits_webhooks and one.id != step.id for one in left)
        found = (
            _refusal(context, one, state)
            for (one, _, _), state in zip(tried, states, strict=True)
            if not (early and _is_unanswered(state.refused))
        )
        return min(filter(None, found), key=lambda one: _is_unanswered(one.sentence), default=None)

    async def _compare(
        self, step: DryRunStep, wanted: Sequence[tuple[WantedObject, str]]
    ) -> Sequence[ObjectState]:
        context = self._context
        port = context.ports.clusters.get(step.cluster)
        if not wanted:
            return ()
        if port is None:
            raise TimeoutError("the controller has no connection to the cluster")
        async with asyncio.timeout(max(ANSWER_MAX_S, min(step.deadline_s, PER_OBJECT_S * len(wanted)))):
            return await port.compare_objects(step.application, wanted, context.ledger.rows(step.cluster))


def _object_for_dry_run(step: ObjectStep, body: str, *, replaced: bool) -> tuple[WantedObject, str]:
    """Returns the object to dry-run, renamed if it replaces an existing one. Not for Services: their ports and address would
    collide.
    """
    ref = step.object
    if replaced:
        name = f"{ref.name[:40].rstrip('-.')}-{digest(ref.name)[:6]}"
        ref, item = (
            ObjectRef(group=ref.group, kind=ref.kind, namespace=ref.namespace, name=name),
            json.loads(body),
        )
        body = json.dumps({**item, "metadata": {**item["metadata"], "name": name}})
    return WantedObject(ref=ref, api_version=step.api_version, digest=step.digest), body


def _refusal(context: Context, step: ObjectStep, state: ObjectState) -> Refusal | None:
    rest = f"; the rest of this version is not applied to {step.cluster}"
    renamed = state.ref != step.object
    if state.refused and not (renamed and "exceeded quota" in state.refused):  # its predecessor still counts
        why = state.refused.replace(state.ref.name, step.object.name)
        return Refusal(
            code="target-rejects",
            sentence=f"{step.cluster} refuses {step.object}: {why}{rest}",
            to_replace=replace_option(context, step, state),
        )
    if state.conflicts and not step.force:
        first = state.conflicts[0]
        sentence = f"{first.field} of {step.object} in {step.cluster} belongs to the field manager {first.manager}{rest}"
        return Refusal(code="conflict", sentence=sentence, overridable=True)
    return None


def _is_unanswered(refusal: str) -> bool:
    return any(words in refusal for words in (WEBHOOK_CALL_FAILED, *_NOT_SERVED))


def _retry_window_s(step: DryRunStep, refusal: Refusal) -> float:
    if step.awaits_webhooks and (_is_unanswered(refusal.sentence)):
        return WEBHOOKS_S
    return step.deadline_s if refusal.code == SILENT else REFUSED_S
