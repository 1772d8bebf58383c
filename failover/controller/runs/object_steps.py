"""Carries out the steps of a run that create or update Kubernetes objects, for example in a deploy.

Each object is compared with its manifest, and applied only if needed. A step is `unsettled` if its earlier request has an
unknown outcome, as after a crash; the live object then shows whether it was applied. The `ledger` lists the objects that
`failover` manages.
"""

import asyncio
from collections.abc import Mapping, Sequence

from failover.controller.runs.apply_changes import done, read_back_entry
from failover.controller.runs.object_rounds import ANSWER_MAX_S, ObjectRounds, Wanted
from failover.controller.runs.send import Effect
from failover.controller.state.autoscalers import held_minimum
from failover.controller.state.context import Context
from failover.controller.state.secret_bodies import body_of
from failover.model.changes import Intent, ObjectChange
from failover.model.ids import ClusterName, StepId
from failover.model.journal import Entry, Run, StepFailed
from failover.model.objects import ObjectRef, ObjectState, WantedObject
from failover.model.plan import RunKind
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep
from failover.planner.objects.comparison import is_replaceable
from failover.planner.objects.creation import ADOPT


class ObjectSteps(ObjectRounds):
    """Carries out the steps that create or change objects."""

    async def _classify_steps(
        self, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep], unsettled: set[StepId]
    ) -> tuple[Wanted, list[Entry]]:
        """Reads the objects, and separates the steps that need a change from those that are already done or impossible."""
        return self._compare(run, steps, await self._read(run, cluster, steps), unsettled)

    async def _read(
        self, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep]
    ) -> Mapping[ObjectRef, ObjectState]:
        """Read the current state of the steps' objects.

        An object that the plan found absent is not read before its first attempt, because that request can only create it.
        """
        context = self._context
        known = [
            (step, body)
            for step in steps
            if (body := await body_of(context, step.object, step.api_version, step.digest)) is not None
        ]
        states = {
            step.object: ObjectState(ref=step.object, exists=False, differs=None)
            for step, _ in known
            if not (step.uid or step.force or run.steps[step.id].attempts)
        }
        others = [
            (self._wanted_object(step, body), body) for step, body in known if step.object not in states
        ]
        if not others:
            return states
        async with asyncio.timeout(ANSWER_MAX_S):
            found = await context.ports.clusters[cluster].compare_objects(
                steps[0].application, others, context.ledger.rows(cluster)
            )
        return states | {state.ref: state for state in found}

    def _compare(
        self,
        run: Run,
        steps: Sequence[ObjectStep],
        states: Mapping[ObjectRef, ObjectState],
        unsettled: set[StepId],
    ) -> tuple[Wanted, list[Entry]]:
        """The steps that need a change, and journal entries for the others: done already, or impossible."""
        wanted: Wanted = []
        events: list[Entry] = []
        for step in steps:
            state, intent = states.get(step.object), run.steps[step.id].intent
            if state is None:
                sentence = f"the controller no longer has the contents of {step.object}; run `failover deploy` to supply them again"
                events.append(
                    StepFailed(step=step.id, refusal=Refusal(code="no-contents", sentence=sentence))
                )
                continue
            managed = self._is_managed(step, state) or (step.id in unsettled and _was_created_by(step, state))
            left = state.differs or (step.force and ADOPT in run.plan.overrides and state.adoption)
            if managed and state.exists and state.digest == step.digest and not left:
                if step.id in unsettled and intent is not None:
                    events.append(
                        read_back_entry(
                            intent, landed=True, note="read back: the change had been applied", found=state
                        )
                    )
                events.append(done(step.id, "the object is up to date"))
            elif step.id in unsettled and intent is not None:
                events.append(
                    read_back_entry(intent, landed=False, note="read back: the change had not been applied")
                )
            elif refusal := _why_impossible(self._context, step, state, ours=managed):
                events.append(StepFailed(step=step.id, refusal=refusal))
            else:
                wanted.append((step.id, self._change(run, step, state)))
        return wanted, events

    def _completed(self, run: Run, intent: Intent, effect: Effect) -> list[Entry]:
        """Mark the step as done once the API server accepts the apply, since its response shows the resulting object."""
        change = intent.change
        if isinstance(change, ObjectChange) and run.plan.run_kind is not RunKind.DEPLOY:
            key = (ClusterName(change.cluster), change.object)
            self._context.created[key] = self._context.now().mono
        return [done(intent.step, effect.after)]

    def _is_managed(self, step: ObjectStep, state: ObjectState) -> bool:
        owned = self._context.ledger.owned.get(step.cluster, {}).get(step.object)
        return owned is not None and owned.uid == state.uid

    def _wanted_object(self, step: ObjectStep, body: str | None) -> WantedObject:
        held = held_minimum(self._context.history.moves.records, step.cluster, step.object, body)
        return WantedObject(
            ref=step.object, api_version=step.api_version, digest=step.digest, held_minimum=held
        )

    def _change(self, run: Run, step: ObjectStep, state: ObjectState) -> ObjectChange:
        is_foreign = not self._is_managed(step, state) or state.adoption is not None
        return ObjectChange(
            cluster=step.cluster,
            cluster_uid=self._context.observed.identities.get(step.cluster, ""),
            application=step.application,
            object=step.object,
            api_version=step.api_version,
            digest=step.digest,
            uid=step.uid,
            resource_version=state.resource_version if step.uid else "",
            replicas=state.replicas if step.uid and state.owns_replicas else None,
            force=step.force,
            adopts=step.force and is_foreign and ADOPT in run.plan.overrides,
            held_minimum=self._wanted_object(step, self._context.releases.body(step.digest)).held_minimum,
            created_for_it=state.created_for == step.application,
        )


def _was_created_by(step: ObjectStep, state: ObjectState) -> bool:
    """Return whether the object is marked with this step's application and digest, so that its unanswered request created it."""
    return (state.application, state.digest) == (step.application, step.digest)


def replace_option(context: Context, step: ObjectStep, state: ObjectState) -> str:
    """The value of `--replace` that ends the object's refusal; "" if there is none."""
    deployed = context.releases.not_deleted().get(step.application)
    wanted = deployed.release.clusters.get(step.cluster, ()) if deployed else ()
    helps = any(one.ref == state.ref and is_replaceable(one, state) for one in wanted)
    return f"{step.object.kind}/{step.object.name}" if helps else ""


def _why_impossible(context: Context, step: ObjectStep, state: ObjectState, *, ours: bool) -> Refusal | None:
    """Return why a step cannot be done as planned, or None. `ours` says whether `failover` manages the object."""
    if state.refused:
        return Refusal(
            code="target-rejects",
            sentence=f"{step.cluster} refuses {step.object}: {state.refused}",
            to_replace=replace_option(context, step, state),
        )
    if step.uid and not state.exists:
        sentence = (
            f"{step.object} was deleted in {step.cluster} meanwhile; `failover deploy` creates it again"
        )
        return Refusal(code="missing-object", sentence=sentence)
    if state.exists and state.uid != step.uid and not (step.force or ours):
        sentence = f"{step.object} in {step.cluster} was created by somebody else after the plan was made, and is left alone"
        return Refusal(code="not-ours", sentence=sentence)
    if state.conflicts and not step.force:
        first = state.conflicts[0]
        sentence = (
            f"{first.field} of {step.object} in {step.cluster} belongs to the field manager {first.manager}"
        )
        return Refusal(code="conflict", sentence=sentence, overridable=True)
    return None
