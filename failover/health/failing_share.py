"""Remembers for how much of the last ten minutes one vantage saw a cluster fail, and how often it failed again after a success.

`intermittent.py` uses this to detect flapping regions. Probes are counted in "slots" of 30 seconds. Probes that were not made,
or that failed through the vantage's own fault, count neither as failed nor as answered.
"""

from typing import NamedTuple

from msgspec import Struct, structs

from failover.model.observation import Observation

WINDOW_S = 600.0
SLOT_S = 30.0
SLOTS = int(WINDOW_S // SLOT_S)


class Slot(NamedTuple):
    """Probes of half a minute. `number`: which one, by the controller's monotonic clock. `relapses`: failures right after a
    success.
    """

    number: int
    failed: int
    answered: int
    relapses: int


class FailingShare(Struct, frozen=True):
    """The slots of the last ten minutes, and the latest failure with its time (monotonic seconds)."""

    slots: tuple[Slot, ...]
    latest: Observation
    latest_mono: float

    @property
    def relapses(self) -> int:
        """Failures right after a success, in all slots."""
        return sum([slot.relapses for slot in self.slots])

    def over(self, now_mono: float, seconds: float = WINDOW_S) -> Slot:
        """The sum of the slots of the last `seconds`."""
        after = int(now_mono // SLOT_S) - int(seconds // SLOT_S)
        failed = answered = relapses = 0
        for slot in self.slots:
            if slot.number > after:
                failed += slot.failed
                answered += slot.answered
                relapses += slot.relapses
        return Slot(after, failed, answered, relapses)


def note_probe(
    known: FailingShare | None,
    observation: Observation,
    measured_mono: float,
    *,
    began: float,
    after_success: bool,
    interval_s: float,
) -> FailingShare | None:
    """Adds one probe to the statistics. Returns None if no probe failed in the last ten minutes, as for most clusters.

    `began`: time of the series' first probe; all probes from then to the first failure succeeded. `after_success`: the previous
    probe succeeded.
    """
    failed = observation.outcome.counts_as_failure
    if known is None and not failed:
        return None
    slots = _answered_since(began, measured_mono, interval_s) if known is None else known.slots
    number = int(measured_mono // SLOT_S)
    if slots and slots[-1].number >= number:
        number, bad, good, relapses = slots[-1]
        slots = slots[:-1]
    else:
        bad = good = relapses = 0
        slots = tuple([slot for slot in slots if slot.number > number - SLOTS])
    slots = (*slots, Slot(number, bad + failed, good + (not failed), relapses + (failed and after_success)))
    if failed:
        return FailingShare(slots, observation, measured_mono)
    assert known is not None
    return structs.replace(known, slots=slots) if any(slot.failed for slot in slots) else None


def _answered_since(began: float, until: float, interval_s: float) -> tuple[Slot, ...]:
    """Estimates the slots before the first failure, in which every probe succeeded."""
    last = int(until // SLOT_S)
    first = max(last - SLOTS + 1, int(max(began, 0.0) // SLOT_S) + 1)
    answered = max(1, round(SLOT_S / interval_s))
    return tuple([Slot(number, 0, answered, 0) for number in range(first, last)])
