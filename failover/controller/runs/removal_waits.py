"""Decides how long a deletion waits for its object to disappear, or for the objects that must disappear first.

A `Hold` is a reason to wait, and its `patience` is the timeout.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime

from failover.controller.runs.object_rounds import ANSWER_MAX_S
from failover.execution.runs.step_gate import SILENCE_MAX_S, could_go_since, is_stopping
from failover.model.deletion import is_namespace_or_crd, namespace_named
from failover.model.journal import Run, StepFailed, StepState
from failover.model.objects import ContainedObject, ObjectState
from failover.model.ports import Cluster
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep, worker_of
from failover.model.text import join_abbreviated
from failover.planner.objects.deletion_safety import dependents

HOLD_S = 30.0
"""How long a finalizer may block an object while no other deletion in the cluster makes progress.

Ending the run then is harmless: the cluster continues the deletion, and repeating the command resumes from there.
"""
NAMESPACE_CRD_HOLD_S = 60.0
"""`HOLD_S` for a namespace or CRD. Their controllers go through every kind, and the garbage collector needs up to 30 s to notice a
new kind.
"""
LOAD_BALANCER_S = 120.0
LOAD_BALANCER_FINALIZERS = ("service.kubernetes.io/load-balancer-cleanup", "ingress.k8s.aws/resources")
"""Finalizers that wait for a cloud to take a load balancer down."""
GRACE_MAX_S = SILENCE_MAX_S - HOLD_S - 2 * ANSWER_MAX_S
"""The longest pod grace period to wait for. After a longer wait, the step's cluster would count as unresponsive."""


@dataclass(frozen=True, slots=True)
class Hold:
    """Why a step cannot begin or end yet, and how many seconds it may wait."""

    sentence: str
    patience_s: float


async def hold_of(port: Cluster, step: ObjectStep, state: ObjectState, *, overdue: bool) -> Hold:
    """Explains why a deleted object still exists. `overdue`: also inspect the object's pods."""
    what = f"{step.object} in {step.cluster} is being deleted"
    patience_s = NAMESPACE_CRD_HOLD_S if is_namespace_or_crd(step.object) else HOLD_S
    if state.finalizers:
        patience_s = LOAD_BALANCER_S if set(state.finalizers) <= set(LOAD_BALANCER_FINALIZERS) else patience_s
        return Hold(f"{what}, and waits for the finalizer {', '.join(state.finalizers)}", patience_s)
    if state.held_by:
        return Hold(f"{what}: {state.held_by}", patience_s)
    if overdue and step.object.namespace:
        (listing,) = await port.contents_of([namespace_named(step.object.namespace)], "Pod")
        own = dependents(listing, {step.uid})
        # Without the right to list their owners, pods that are stopping are the best guess.
        if pods := [one for one in listing.objects if one.uid in own] or [
            one for one in listing.objects if one.grace_s
        ]:
            grace_s = min(max(one.grace_s for one in pods), GRACE_MAX_S)
            return Hold(f"{what}, and waits for {describe_objects(pods)}", HOLD_S + grace_s)
    return Hold(f"{step.object} in {step.cluster} was deleted, and is not gone yet", patience_s)


def hold_before(step: ObjectStep, first: Sequence[ContainedObject]) -> Hold:
    """The hold of a step that waits until these objects are gone."""
    sentence = f"{step.object} in {step.cluster} cannot be deleted until {describe_objects(first)} is gone"
    return Hold(sentence, NAMESPACE_CRD_HOLD_S if is_namespace_or_crd(step.object) else HOLD_S)


def describe_objects(objects: Iterable[ContainedObject]) -> str:
    """Lists the first few objects, with their finalizers."""
    return join_abbreviated(
        (
            f"{one.ref} (finalizer {', '.join(one.finalizers)})" if one.finalizers else str(one.ref)
            for one in objects
        ),
        3,
    )


class DeletionTimer:
    """Times the waits of one batch of steps in one cluster. The timers restart whenever another object there is deleted or
    disappears.
    """

    def __init__(self, run: Run, now: datetime) -> None:
        self._run, self._now = run, now
        self._progress: datetime | None = None

    def is_over(self, step: ObjectStep, seconds: float) -> bool:
        """Whether the step has waited for so long."""
        run = self._run
        if (self._now - could_go_since(run, step)).total_seconds() <= seconds:
            return False
        if self._progress is None:
            steps = (run.steps[one.id] for one in run.plan.by_worker[worker_of(step)])
            moved = (one.since for one in steps if one.state in (StepState.DONE, StepState.EFFECTED))
            self._progress = max(moved, default=run.opened_at)
        return (self._now - self._progress).total_seconds() > seconds

    def failure(self, step: ObjectStep, hold: Hold) -> StepFailed | None:
        """Returns `StepFailed` if the step has timed out, else None. A run that is being aborted does not wait."""
        if not is_stopping(self._run) and not self.is_over(step, hold.patience_s):
            return None
        sentence = f"{hold.sentence}; repeat the command to continue"
        return StepFailed(step=step.id, refusal=Refusal(code="not-gone", sentence=sentence))
