"""Carries out the steps of a run that remove Kubernetes objects, as in `failover delete` and `failover prune`.

A deletion is done only when its object is gone, so the run's next stage begins only then. A `RELEASE` step deletes nothing: the
object stays, but no longer belongs to its application. A step is `unsettled` if its earlier request has an unknown outcome.
"""

import asyncio
from collections.abc import Sequence

from failover.controller.runs.apply_changes import read_back_entry
from failover.controller.runs.object_rounds import ANSWER_MAX_S, ObjectRounds, Wanted
from failover.controller.runs.removal_checks import ledger_row_of, obstacles
from failover.controller.runs.removal_waits import HOLD_S, DeletionTimer, Hold, hold_of
from failover.controller.runs.send import Effect
from failover.execution.runs.step_machine import Attempt, Observe, ReadBack
from failover.model.changes import Intent, ObjectChange
from failover.model.ids import ClusterName, StepId
from failover.model.journal import Entry, Run, StepDone, StepFailed, StepState
from failover.model.objects import ObjectAction, ObjectState
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep

POLL_S, LIST_AGAIN_S = 0.25, 2.0
"""The pauses between two reads: of objects that are being deleted, and of whole lists."""


class RemovalSteps(ObjectRounds):
    """Carries out the steps that delete objects, stop managing them, or transfer them to another application (the `heir`)."""

    async def round(
        self, run: Run, cluster: ClusterName, actions: Sequence[Attempt | ReadBack | Observe]
    ) -> None:
        """Runs one batch of steps. Steps that only wait come last, since an object that is not yet deleted may block theirs."""
        ordered = sorted(actions, key=lambda one: run.steps[one.step.id].state is StepState.EFFECTED)
        await super().round(run, cluster, ordered)

    async def _classify_steps(
        self, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep], unsettled: set[StepId]
    ) -> tuple[Wanted, list[Entry]]:
        """Separates the objects to remove now from those that are gone, are terminating, or must stay."""
        patience = DeletionTimer(run, self._context.now().wall)
        async with asyncio.timeout(ANSWER_MAX_S):
            states = await self._context.ports.clusters[cluster].find_objects(
                [ledger_row_of(step) for step in steps]
            )
            events: list[Entry] = []
            unsent = []
            for step, state in zip(steps, states, strict=True):
                entries = await self._progress(run, step, state, patience, unsettled=step.id in unsettled)
                if entries is None:
                    unsent.append((step, state))
                events += entries or ()
            held = await obstacles(self._context, run, cluster, unsent)
        for step, _ in unsent:
            found = held.get(step.id)
            if isinstance(found, Refusal):
                events.append(StepFailed(step=step.id, refusal=found))
            elif isinstance(found, Hold) and (failure := patience.failure(step, found)):
                events.append(failure)
        wanted = [(step.id, self._change(step, state)) for step, state in unsent if step.id not in held]
        if not wanted and not events:
            lists = held or any(patience.is_over(step, HOLD_S) for step in steps)
            await self._context.ports.clock.sleep(LIST_AGAIN_S if lists else POLL_S)
        return wanted, events

    async def _progress(
        self, run: Run, step: ObjectStep, state: ObjectState, patience: DeletionTimer, *, unsettled: bool
    ) -> list[Entry] | None:
        """The journal entries that follow from an object's state; None if its change is still to be sent."""
        progress = run.steps[step.id]
        if state.refused:
            sentence = f"{step.object} in {step.cluster} cannot be read: {state.refused}"
            code = "outcome-unknown" if unsettled else "target-rejects"
            return [StepFailed(step=step.id, refusal=Refusal(code=code, sentence=sentence))]
        end = self._end(step, state)
        if unsettled and progress.intent is not None:
            landed = end is not None or (state.deleting and step.action is not ObjectAction.RELEASE)
            told = (
                "read back: the object had been removed"
                if landed
                else "read back: the object had not been removed"
            )
            return [read_back_entry(progress.intent, landed=landed, note=told), *([end] if end else [])]
        if end is not None:
            return [end]
        if progress.state is not StepState.EFFECTED:
            return None
        port = self._context.ports.clusters[step.cluster]
        failure = patience.failure(
            step, await hold_of(port, step, state, overdue=patience.is_over(step, HOLD_S))
        )
        return [failure] if failure else []

    def _end(self, step: ObjectStep, state: ObjectState) -> StepDone | None:
        """Returns `StepDone` if the step has nothing left to do, else None."""
        if not state.exists:
            return StepDone(step=step.id, note="is gone", forgets=True)
        if state.uid != step.uid:
            note = "is gone; another object has its name now, and is left alone"
            return StepDone(step=step.id, note=note, forgets=True)
        if step.action is ObjectAction.REPLACE:
            return None
        row = self._context.ledger.owned.get(step.cluster, {}).get(step.object)
        if row is not None and row.application != step.application:
            return StepDone(step=step.id, note=f"belongs to {row.application} now")
        if step.heir is not None:
            return _transferred_entry(step) if state.application == step.heir else None
        if step.action is ObjectAction.RELEASE and not state.application:
            return StepDone(step=step.id, note="is no longer managed by failover", forgets=True)
        return None

    def _completed(self, run: Run, intent: Intent, effect: Effect) -> list[Entry]:
        """Complete a `RELEASE` step once the API server answers. A deletion stays open until a read shows the object gone."""
        step = run.plan.by_id[intent.step]
        assert isinstance(step, ObjectStep)
        if step.action is not ObjectAction.RELEASE:
            return []
        if step.heir is not None and not effect.detail:
            return [_transferred_entry(step)]
        return [StepDone(step=step.id, note=effect.detail or effect.after, forgets=True)]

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
            heir=step.heir,
        )


def _transferred_entry(step: ObjectStep) -> StepDone:
    return StepDone(step=step.id, note=f"belongs to {step.heir} now")
