"""Computes the back-off after a failed read of a cluster or zone: longer each time, and never shorter than the target asked for."""

from collections.abc import Hashable

from failover.execution.runs.step_machine import BACK_OFF_MAX_S, back_off
from failover.model.errors import TargetError, Throttled


class Retries:
    """Counts failed reads by target. `most_s`: the longest pause of our own; a longer one that the target asks for is kept."""

    def __init__(self, most_s: float = BACK_OFF_MAX_S) -> None:
        self._most_s = most_s
        self._failed: dict[Hashable, int] = {}

    def wait_s(self, target: Hashable, error: TargetError) -> float:
        """Seconds to pause after one more failed read."""
        self._failed[target] = self._failed.get(target, 0) + 1
        own_pause_s = min(self._most_s, back_off(self._failed[target], None).total_seconds())
        return max(own_pause_s, (error.retry_after_s or 0.0) if isinstance(error, Throttled) else 0.0)

    def reset(self, target: Hashable) -> None:
        """The target was read: the count starts again."""
        self._failed.pop(target, None)
