"""Reduces the faults of a failed simulation to those that its finding needs, in few and short trials."""

from collections import Counter
from collections.abc import Callable, Sequence

from .fault_schedule import FAULT_PHASE_S, LOSSES, ScheduledFault
from .faults import FAULTS
from .findings import Violation
from .judge.record import Second
from .judge.rules import AFTERMATH_S, FAILING_SHARE, HARM_S, rated_at
from .player import Result, play
from .saved_seed import saved_seed_of

LATER_S = 60.0
"""A trial is given up this long after the moment at which the finding last showed."""
BEGINS_LATER_S = 20.0
"""For `FAILURE_RULES`, a trial is given up unless the failures are under way this long after they first began."""
FAILURE_RULES = ("harm", "unpaged", "untrue-ok")
SELDOM_CAUSES = ("vantage", "path", "clock", "disk", "dns")
LEAVING_TRACES = ("people", "edits", "manifests", "members", "workloads", "rebuilding")
"""Faults of these areas have effects long after their end."""

Reproduces = Callable[[Sequence[ScheduledFault]], bool]


def shrink(result: Result, invariant: str = "") -> tuple[ScheduledFault, ...]:
    """The faults that are needed for the same check to report the same class of finding, no later than about the same time.

    The finding is the result's worst, or its worst of `invariant`. Raises ValueError if there is none.
    """
    finding = next((one for one in result.violations if invariant in ("", one.invariant)), None)
    if finding is None:
        raise ValueError(f"seed {result.seed} does not violate {invariant or 'any invariant'}")
    latest = rated_at(finding) + (HARM_S if finding.check == "harm" else 0)
    latest -= result.faults_from_s
    suspects = [one for one in result.schedule if one.at <= latest and one not in result.without_effect]
    kept = fewest(
        result.schedule,
        _likeliest_first(suspects, finding.at - result.faults_from_s),
        ShrinkTrials(result, finding).reproduces,
    )
    return tuple(one for one in result.schedule if one in kept)


def _likeliest_first(faults: Sequence[ScheduledFault], found_at: float) -> list[ScheduledFault]:
    """`found_at`: the time of the finding, counted like those of the faults."""
    kinds = Counter(one.fault for one in faults)

    def suspicion(one: ScheduledFault) -> float:
        area = FAULTS[one.fault].area
        ended = not one.lasts and one.at + one.seconds + AFTERMATH_S / 2 < found_at
        recent = not ended and one.at <= found_at + AFTERMATH_S / 2
        traces = area in LEAVING_TRACES and found_at > FAULT_PHASE_S
        return (
            2 * (one.fault in LOSSES)
            + 2 * (recent or traces)
            - (area in SELDOM_CAUSES)
            + 1 / kinds[one.fault]
        )

    return sorted(faults, key=suspicion, reverse=True)


def fewest(
    schedule: Sequence[ScheduledFault], suspects: Sequence[ScheduledFault], reproduces: Reproduces
) -> list[ScheduledFault]:
    """Try the first few `suspects` alone. Then drop whole kinds, groups and single faults, the least likely first."""
    tried = {frozenset(schedule): True}

    def suffice(faults: Sequence[ScheduledFault]) -> bool:
        if (key := frozenset(faults)) not in tried:
            tried[key] = reproduces(faults)
        return tried[key]

    every = [*suspects, *(one for one in schedule if one not in suspects)]
    guesses = (suspects[:3], suspects[:6], suspects[:9], suspects, every)
    kept = next(list(one) for one in guesses if suffice(one))

    def drop(group: Sequence[ScheduledFault]) -> None:
        if suffice(fewer := [one for one in kept if one not in group]):
            kept[:] = fewer

    for kind, count in Counter(one.fault for one in kept).most_common():
        if 2 < count < len(kept):
            drop([one for one in kept if one.fault == kind])
    for size in (3, 1) if len(kept) > 6 else (1,):
        unlikely = kept[::-1]
        for index in range(0, len(unlikely), size):
            drop(unlikely[index : index + size])
    return kept


class ShrinkTrials:
    """Plays a result's fleet with fewer faults, and only until the finding shows or is overdue."""

    def __init__(self, result: Result, finding: Violation) -> None:
        self._result, self._wanted = result, (finding.invariant, finding.check, finding.harm)
        self._finding = finding
        timely = finding.check in FAILURE_RULES  # others may be reported long after their `at`
        self._shown_at = rated_at(finding) + HARM_S if timely else result.simulated_s

    def reproduces(self, faults: Sequence[ScheduledFault]) -> bool:
        story = saved_seed_of(self._result, [one for one in self._result.schedule if one in faults])
        played = play(story.seed, story.schedule, shape=story.fleet, stop=self._is_decided)
        shown = self._shows(played.simulated_s if played.stopped else float("inf"), played.violations)
        if shown:
            self._shown_at = played.simulated_s
        return shown

    def _shows(self, now: float, found: Sequence[Violation]) -> bool:
        return any(
            (one.invariant, one.check, one.harm) == self._wanted and rated_at(one) <= now for one in found
        )

    def _is_decided(self, now: Second, found: Sequence[Violation]) -> bool:
        if now.at > self._shown_at + LATER_S or self._shows(now.at, found):
            return True
        check = self._finding.check
        if (
            check not in FAILURE_RULES
            or now.at < self._finding.at + BEGINS_LATER_S
            or self._shows(float("inf"), found)
        ):
            return False
        fails = len(now.writers) > 1 or any(sum(one) >= FAILING_SHARE for one in now.failures.values())
        paged = check == "unpaged" and bool(now.pages or now.received)
        return not fails or paged or (check == "untrue-ok" and now.word != "OK")
