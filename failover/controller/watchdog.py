"""Finds a part of the controller that hangs, or that fails at every attempt. The process then ends, to be restarted.

A part wraps each turn of its work in `Watchdog.turn`. A thread of the process calls `count` each second (`cli/watchdogs.py`).
Time is counted, not read from a clock, so a suspended machine does not wake up to find every part overdue.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from failover.model.errors import StoreError

STALL_S = 45.0
"""Seconds that a tick may last beyond one lease. A write to the store is retried for one lease, so that much is normal."""
ELECTION_S = 120.0
"""For one attempt to lead, or one renewal of the lease."""
WORK_S = 300.0
"""For other work. It covers two plans that each use up a worker's time."""
ENDING_S = 30.0
RETRIED_WITHIN_S = 60.0
"""A failure is forgotten if the part does not try again this soon. Supervised tasks pause for 30 s at most."""


@dataclass(slots=True, eq=False, kw_only=True)
class _Turn:
    """Work on one part since its last success. `last_failed_s`: the value of `age_s` at the latest failure."""

    part: str
    limit_s: float
    age_s: float = 0.0
    last_failed_s: float = 0.0
    failure: str = ""


class Watchdog:
    """The event loop begins and ends turns, and another thread counts their time."""

    def __init__(self) -> None:
        self._running: set[_Turn] = set()
        self._failed: dict[str, _Turn] = {}

    @contextmanager
    def turn(self, part: str, limit_s: float, *, must_succeed: bool = True) -> Iterator[None]:
        """The block must end within the limit. With `must_succeed`, attempts that raise share one limit.

        A StoreError counts as an ordinary end: no restart mends the store, and the controller must stay to page about it.
        """
        turn = self._failed.pop(part, None) or _Turn(part=part, limit_s=limit_s)
        self._running.add(turn)
        try:
            yield
        except Exception as error:
            if must_succeed and not isinstance(error, StoreError):
                turn.failure, turn.last_failed_s = f"{type(error).__name__}: {error}", turn.age_s
                self._failed[part] = turn
            raise
        finally:
            self._running.discard(turn)

    def expect_end(self) -> None:
        """The controller has failed, so its process must end soon, even if a part hangs while it stops."""
        self._running.add(_Turn(part="stopping after an error", limit_s=ENDING_S))

    def count(self, seconds: float) -> str:
        """Adds the time to every turn. Returns why the controller must be restarted, or ""."""
        for turn in list(self._running):
            turn.age_s += seconds
            if turn.age_s >= turn.limit_s:
                return _why_overdue(turn)
        for part, turn in list(self._failed.items()):
            turn.age_s += seconds
            if turn.last_failed_s >= turn.limit_s:
                return _why_overdue(turn)
            if turn.age_s - turn.last_failed_s > RETRIED_WITHIN_S:
                self._failed.pop(part, None)
        return ""


def _why_overdue(turn: _Turn) -> str:
    if turn.failure:
        return f"{turn.part} has not succeeded for {turn.limit_s:g} s ({turn.failure})"
    return f"{turn.part} has been stuck for {turn.limit_s:g} s"
