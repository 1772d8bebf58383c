"""Decides how long other work waits for the suspension of addresses.

Suspending 100 names takes the whole CPU. With pre-scaling beside it, a slow controller's permits expire before DNS changes.
"""

from collections import deque
from math import inf

from failover.controller.state.context import Context
from failover.model.journal import Run, StepState
from failover.model.plan import RunKind
from failover.model.suspension_waits import SuspensionWaitCause
from failover.model.suspensions import AddressReason

MANY_NAMES = 20
FEW_NAMES_FIRST_S, MANY_NAMES_FIRST_S = 1.0, 5.0
"""How long a run comes first, so that a slow provider delays nothing else for long."""
SHORT_OF_CPU_FIRST_S = 20.0
"""How long decisions wait for unsent changes if CPU is short. The status does not, or its readers would call it stale."""
BURSTS_PAUSE_S = 10.0
TIMED_TICKS, SLOW_FACTOR = 10, 2.0
"""CPU is short while this many ticks take this multiple of their usual time."""
OPENING_S, OPENING_EVERY_S = 2.0, 60.0
"""Once many endpoints are dead, decisions wait this long for their runs to open, unless a suspension needs replicas."""


class SuspensionPriority:
    """Follows the open suspensions, the dead endpoints and the pace of the controller's ticks."""

    def __init__(self, context: Context, tick_s: float) -> None:
        self._context, self._tick_s = context, tick_s
        self._ticks = deque[float](maxlen=TIMED_TICKS + 1)
        self._dead, self._many_died_at = 0, -inf

    def note_tick(self, dead_endpoints: int) -> None:
        self._ticks.append(now := self._context.now().mono)
        if self._dead < MANY_NAMES <= dead_endpoints and now - self._many_died_at >= OPENING_EVERY_S:
            self._many_died_at = now
        self._dead = dead_endpoints

    @property
    def delays_decisions(self) -> bool:
        return self._awaits_runs() or _are_many(self._runs(MANY_NAMES_FIRST_S)) or self._is_sending_slowly()

    @property
    def delays_status(self) -> bool:
        return bool(self._runs(MANY_NAMES_FIRST_S if _are_many(self._runs(inf)) else FEW_NAMES_FIRST_S))

    @property
    def delays_bursts(self) -> bool:
        """Whether the leader's own bursts pause. Their TLS handshakes take over half of its CPU, and only outliers need them."""
        if not self._is_short_of_cpu():
            return False
        runs = [run for run in self._runs(BURSTS_PAUSE_S) if _has_unsent_changes(run)]
        reasons = {one.order.reason for run in runs for some in run.plan.addresses.values() for one in some}
        return reasons == {AddressReason.DEAD}

    def _awaits_runs(self) -> bool:
        return self._context.now().mono - self._many_died_at < OPENING_S and not any(
            one.cause is SuspensionWaitCause.REPLICAS for one in self._context.suspension_waits.values()
        )

    def _is_short_of_cpu(self) -> bool:
        return (
            bool(self._ticks) and self._ticks[-1] - self._ticks[0] >= SLOW_FACTOR * TIMED_TICKS * self._tick_s
        )

    def _is_sending_slowly(self) -> bool:
        runs = self._runs(SHORT_OF_CPU_FIRST_S) if self._is_short_of_cpu() else []
        return _are_many(runs) and any(map(_has_unsent_changes, runs))

    def _runs(self, younger_than_s: float) -> list[Run]:
        now = self._context.now().wall
        return [
            run
            for run in self._context.open_runs()
            if run.plan.run_kind is RunKind.ADDRESS_SUSPENSION
            and 0 <= (now - run.opened_at).total_seconds() < younger_than_s
        ]


def _are_many(runs: list[Run]) -> bool:
    return sum(len(run.steps) for run in runs) >= MANY_NAMES


def _has_unsent_changes(run: Run) -> bool:
    return any(step.state in (StepState.PENDING, StepState.INTENDED) for step in run.steps.values())
