"""Exponential backoff for automation's jobs: decides when a job may retry the same work."""

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from math import inf

from failover.model.time import exponential_backoff_s

Pauses = tuple[float, float]
"""The first pause and the longest, in seconds. Each is twice the one before: `(5, 30)` gives 5, 10, 20, 30, 30."""
NO_PAUSE: Pauses = (0.0, 0.0)


@dataclass(slots=True)
class _AttemptCount:
    attempts: int = 0
    runs: int = 0
    last_attempt_mono: float = -inf
    last_run_mono: float = -inf


class Attempts:
    """Tracks the backoff of each piece of work.

    `after_attempt`: the delays after any attempt. `after_run`: the delays after an attempt that opened a run. A retry waits for
    both.
    """

    def __init__(self, *, after_attempt: Pauses = NO_PAUSE, after_run: Pauses = NO_PAUSE) -> None:
        self._after_attempt, self._after_run = after_attempt, after_run
        self._counts: dict[Hashable, _AttemptCount] = {}

    def allows(self, key: Hashable, now_mono: float) -> bool:
        count = self._counts.get(key)
        return count is None or (
            now_mono - count.last_attempt_mono >= exponential_backoff_s(count.attempts, *self._after_attempt)
            and now_mono - count.last_run_mono >= exponential_backoff_s(count.runs, *self._after_run)
        )

    def note_attempt(self, keys: Iterable[Hashable], now_mono: float) -> None:
        for key in keys:
            count = self._counts.setdefault(key, _AttemptCount())
            count.attempts, count.last_attempt_mono = count.attempts + 1, now_mono

    def note_run(self, keys: Iterable[Hashable]) -> None:
        """Record that the last attempt opened a run."""
        for count in (self._counts[key] for key in keys):
            count.runs, count.last_run_mono = count.runs + 1, count.last_attempt_mono

    def keep_only(self, keys: Iterable[Hashable]) -> None:
        """Forget the work that is no longer pending. If it comes back, it is tried at once."""
        self._counts = {key: self._counts[key] for key in keys if key in self._counts}
