"""The current time as a value, which is passed to the core because the core never reads a clock itself."""

from datetime import UTC, datetime, timedelta

from failover.model.values import value_type


@value_type
class Now:
    """One reading of both clocks of this machine.

    `mono`: seconds of the monotonic clock (deadlines, ages, cadence; meaningless after a reboot).
    `wall`: aware UTC datetime (calendars, people, and what must outlive a restart).
    """

    mono: float
    wall: datetime

    def wall_of(self, mono: float) -> datetime:
        """The wall time at which the monotonic clock showed `mono`, by today's relation of the two."""
        return self.wall - timedelta(0, self.mono - mono)


def exponential_backoff_s(attempt: int, first_s: float, most_s: float) -> float:
    """The pause after an attempt: `first_s` after the first, twice as long after each further one, at most `most_s`."""
    return min(first_s * 2.0 ** min(max(0, attempt - 1), 62), most_s)


EPOCH_START = datetime(1970, 1, 1, tzinfo=UTC)
