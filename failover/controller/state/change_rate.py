"""Counts the changes sent to each target (a cluster or DNS zone), for the limit on changes per second (invariant I12).

A change counts as soon as the safety rules permit it. The journal is written before the change is sent, and meanwhile another
run must not use the same share of the limit.
"""

from collections import Counter, defaultdict, deque
from types import TracebackType


class ChangeRate:
    """Remembers for each target when changes were sent, and how many are permitted but not sent yet."""

    def __init__(self) -> None:
        self._sent: dict[str, deque[float]] = defaultdict(deque)
        self._latest: dict[str, float] = {}
        self._permitted: Counter[str] = Counter()

    def note(self, target: str, now_mono: float) -> None:
        """A change is sent now."""
        self._sent[target].append(now_mono)
        self._latest[target] = now_mono

    def latest(self) -> dict[str, float]:
        """The monotonic second of the latest change that was sent, by target."""
        return dict(self._latest)

    def last_sent(self, now_mono: float) -> dict[str, float]:
        """Like `latest`, but a permitted change counts as sent now."""
        return self._latest | {target: now_mono for target, count in self._permitted.items() if count > 0}

    def last_second(self, now_mono: float) -> dict[str, int]:
        """The number of changes in the last second, by target. Permitted changes count."""
        counts = {target: count for target, count in self._permitted.items() if count > 0}
        for target, times in self._sent.items():
            while times and times[0] <= now_mono - 1.0:
                times.popleft()
            if times:
                counts[target] = counts.get(target, 0) + len(times)
        return counts

    def permits(self) -> RateReservation:
        """Returns an empty reservation, with which one batch of changes reserves its share of the rate limit."""
        return RateReservation(self._permitted)


class RateReservation:
    """The permitted changes of one batch. A context manager: those that were not sent are released at its end."""

    def __init__(self, permitted: Counter[str]) -> None:
        self._permitted = permitted
        self._held: Counter[str] = Counter()

    def hold(self, target: str) -> None:
        """Reserve one change."""
        self._held[target] += 1
        self._permitted[target] += 1

    def spend(self, target: str) -> None:
        """Release one reservation: the change is sent now, or will not be."""
        if self._held[target] > 0:
            self._held[target] -= 1
            self._permitted[target] -= 1

    def __enter__(self) -> RateReservation:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._permitted.subtract(self._held)
        self._held.clear()
