"""Removes Kubernetes objects from clusters: looks at each, sends what is needed, and records steps that are done."""

import asyncio
from collections.abc import Sequence

from failover.controller.runs.apply_changes import settled
from failover.controller.runs.object_rounds import ANSWER_MAX_S, ObjectRounds, Wanted
from failover.controller.runs.send import Effect
from failover.model.deletion import outlasts_others
from failover.model.ids import ClusterName, StepId
from failover.model.journal import Entry, Intent, ObjectChange, Run, StepDone
from failover.model.objects import ObjectAction, ObjectState, OwnedObject
from failover.model.steps import ObjectStep


class RemovalSteps(ObjectRounds):
    """Carries out the steps that delete objects or let go of them."""

    async def _sort_out(
        self, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep], unsettled: set[StepId]
    ) -> tuple[Wanted, list[Entry]]:
        """The object may be gone already, or has to stay."""
        async with asyncio.timeout(ANSWER_MAX_S):
            return await self._look(run, cluster, steps, unsettled)

    async def _look(
        self, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep], unsettled: set[StepId]
    ) -> tuple[Wanted, list[Entry]]:
        port = self._context.ports.clusters[cluster]
        states = await port.find_objects([_row(step) for step in steps])
        wanted: Wanted = []
        events: list[Entry] = []
        for step, state in zip(steps, states, strict=True):
            intent = run.steps[step.id].intent if step.id in unsettled else None
            note = _over(step, state)
            if intent is not None:
                told = "read back: it had been removed" if note else "read back: it had not been removed"
                events.append(settled(intent, landed=bool(note), note=told))
            if note:
                events.append(StepDone(step=step.id, note=note, forgets=True))
            elif intent is not None:
                continue
            elif (
                outlasts_others(step.object)
                and step.action is ObjectAction.DELETE
                and (note := (await port.contents_of(step.object)).sentence)
            ):
                events.append(StepDone(step=step.id, note=note))
            else:
                wanted.append((step.id, self._change(step, state)))
        return wanted, events

    def _completed(self, run: Run, intent: Intent, effect: Effect) -> list[Entry]:
        """A removal is done with its answer."""
        return [StepDone(step=intent.step, note=effect.detail or effect.after, forgets=True)]

    def _change(self, step: ObjectStep, state: ObjectState) -> ObjectChange:
        return ObjectChange(
            cluster=step.cluster,
            cluster_uid=self._context.observed.identities.get(step.cluster, ""),
            application=step.application,
            object=step.object,
            api_version=step.api_version,
            digest=step.digest,
            uid=step.uid,
            resource_version=state.resource_version,
            action=step.action,
        )


def _row(step: ObjectStep) -> OwnedObject:
    return OwnedObject(ref=step.object, uid=step.uid, application=step.application, digest="")


def _over(step: ObjectStep, state: ObjectState) -> str:
    """Why nothing is left to do; "" if something is."""
    if not state.exists:
        return "is gone"
    if state.uid != step.uid:
        return "is gone; another object has its name now, and is left alone"
    if state.finalizers:
        return f"is being deleted, and waits for {', '.join(state.finalizers)}"
    if step.action is ObjectAction.RELEASE and not state.application:
        return "is no longer ours"
    return ""
