"""A stable start time for the `since` fields of the status."""

from failover.controller.state.steady_clock import SLEW
from failover.model.codec import to_plain
from failover.model.time import Now


class StableStartTime:
    """Gives the same timestamp in every status, and shifts it when the wall clock jumps, so that its age stays right."""

    def __init__(self, now: Now) -> None:
        self._mono, self._wall = now.mono, now.wall

    def text(self, now: Now) -> str:
        if abs(now.wall_of(self._mono) - self._wall) >= SLEW:
            self._wall = now.wall_of(self._mono)
        return str(to_plain(self._wall))
