"""A wall clock that does not jump. Windows, waits and deadlines of runs use it.

Their times are wall times, because they must outlive a restart. When the machine's clock jumps, this one goes on until the
jump is journaled, which shifts all earlier times.
"""

from datetime import datetime, timedelta

from failover.model.time import Now

SLEW = timedelta(seconds=1)
"""Smaller differences are corrections by NTP, and no jump."""
NO_JUMP = timedelta()


class JumpFreeWallClock:
    """A wall clock that ignores jumps. `origin`: the wall time of monotonic second 0; None before the first call."""

    def __init__(self) -> None:
        self.origin: datetime | None = None
        self._good: tuple[Now, datetime | None] | None = None

    def read(self, now: Now) -> Now:
        """Returns `now`, with a wall time that does not jump."""
        good = self._good
        if good is not None and good[0] is now and good[1] is self.origin:
            return now
        jump = self.jump(now)
        if jump:
            return Now(mono=now.mono, wall=now.wall - jump)
        self._good = (now, self.origin)
        return now

    def jump(self, now: Now) -> timedelta:
        """How far the machine's wall clock has jumped; zero for small corrections."""
        origin = now.wall - timedelta(0, now.mono)
        if self.origin is None or abs(origin - self.origin) < SLEW:
            self.origin = origin
            return NO_JUMP
        return origin - self.origin

    def accept(self, now: Now) -> None:
        """Follow the machine's wall clock again: the jump is journaled, or this process does not lead."""
        self.origin = now.wall - timedelta(seconds=now.mono)
