"""Remembers why each step of a running run could not proceed at its last attempt.

A step is blocked when a safety rule (guard) refuses it, or when its target, such as a cluster, returns an error. The reasons
are kept in memory only: after a restart every step is retried.
"""

from collections.abc import Iterable

from failover.execution.runs.step_gate import (
    FENCE_NOT_RAISED,
    MOMENTARY_REFUSALS,
    TARGET_ERROR,
    Blocked,
    BlockedStep,
)
from failover.model.ids import RunId, StepId
from failover.model.reasons import Refusal


class BlockedSteps:
    """Blocked steps by run, the most recently blocked last. `step_gate.may_go` decides what follows."""

    def __init__(self) -> None:
        self._blocked: dict[RunId, dict[StepId, BlockedStep]] = {}

    def of(self, run: RunId) -> Blocked:
        """The blocked steps of one run."""
        return self._blocked.get(run, {})

    def block(self, run: RunId, step: StepId, refusal: Refusal, now_mono: float) -> None:
        """Note why a step could not go."""
        steps = self._blocked.setdefault(run, {})
        before = steps.get(step)
        if refusal.code in MOMENTARY_REFUSALS:  # it keeps its place among the others
            if before is not None:
                steps[step] = before.again(refusal, now_mono)
            return
        steps.pop(step, None)
        steps[step] = (before or BlockedStep()).again(refusal, now_mono)

    def target_answers(self, run: RunId, steps: Iterable[StepId]) -> None:
        """Clears read errors from these steps, since their target answers again. A guard's refusal remains until it is
        reevaluated.
        """
        blocked = self._blocked.get(run, {})
        for step in steps:
            before = blocked.get(step)
            if (
                before is not None
                and before.refusal is not None
                and before.refusal.code in (TARGET_ERROR, FENCE_NOT_RAISED)
            ):
                blocked[step] = BlockedStep(refused_mono=before.refused_mono, blocked_s=before.blocked_s)

    def remove(self, run: RunId, step: StepId) -> None:
        """Unblocks a step that the guards now permit."""
        self._blocked.get(run, {}).pop(step, None)

    def forget(self, run: RunId) -> None:
        """Drops the blocked steps of a run that has ended, halted or passed to another controller."""
        self._blocked.pop(run, None)
