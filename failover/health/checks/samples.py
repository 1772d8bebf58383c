"""The tests on one check's samples since a request failed: is it a failure, was it a stray error, and is it over?

`vantages` is how many must see a failure: two, unless the fleet has only one.
"""

import math
from collections.abc import Iterable, Sequence

from msgspec import Struct

from failover.health.checks.significance import RequestTally, exceeds_background, significantly_exceeds

LIMIT_PERCENT = 5.0
HEALTHY_SHARE = 0.025
STRAY_PASSES, PASSES_PER_FAILURE = 44, 17
"""Wald's sequential test of 10 % errors against 2.5 %: a failure outweighs 17 passes, and 44 more make odds of 1 to 33."""
ASSUMED_PASSES = 2
"""Passes that are added to the estimate of the failing share: three failures in a row do not show that every request fails."""
BURST_PASSES_TIMES, BURST_PASSES_MORE, BURST_PASSES_S = 1.5, 40, 15.0
"""A burst has many more chances of a lucky streak, so it needs a longer one to end a failure."""
REQUESTS_KEPT = 600


class CheckSample(Struct, frozen=True, gc=False):
    """One result, or the sum of `burst` equal results. `passed` is None if the answer proves nothing."""

    at_mono: float
    vantage: str
    passed: bool | None
    burst: int = 0

    @property
    def tally(self) -> RequestTally:
        requests = self.burst or 1
        return RequestTally(0 if self.passed else requests, requests)


def tally_of(samples: Iterable[CheckSample]) -> RequestTally:
    failed = among = 0
    for one in samples:
        among += one.burst or 1
        if not one.passed:
            failed += one.burst or 1
    return RequestTally(failed, among)


def worst_vantage(samples: Iterable[CheckSample]) -> str:
    """The vantage with the most failures, or ""."""
    failed: dict[str, int] = {}
    for one in samples:
        if not one.passed:
            failed[one.vantage] = failed.get(one.vantage, 0) + (one.burst or 1)
    return max(failed, key=failed.__getitem__, default="")


def _without_worst(samples: Sequence[CheckSample], vantages: int) -> RequestTally:
    worst = worst_vantage(samples) if vantages > 1 else ""
    return tally_of([one for one in samples if one.vantage != worst])


def exceeds_limit(tally: RequestTally) -> bool:
    return tally.share > LIMIT_PERCENT / 100 and significantly_exceeds(*tally, LIMIT_PERCENT)


def shows_failure(samples: Sequence[CheckSample], vantages: int, *, down: bool = False) -> bool:
    """Whether too many requests fail, and one vantage's network does not explain it. Less is needed where the verdict is `down`."""
    whole = tally_of(samples)
    if not exceeds_limit(whole):
        return False
    rest = _without_worst(samples, vantages)
    if down:
        return rest.failed > 0
    agree = rest.failed >= 2 and rest.share >= 0.75 * whole.share
    return (agree and exceeds_background(whole)) or (exceeds_limit(rest) and exceeds_background(rest))


def worst_tail(samples: Sequence[CheckSample]) -> Sequence[CheckSample]:
    """The samples since a sharp rise of errors, which the passes before it would hide (Page's CUSUM)."""
    start = score = 0
    for index, one in enumerate(samples):
        score += (one.burst or 1) * (-1 if one.passed else 5)
        if score <= 0:
            start, score = index + 1, 0
    return samples[start:]


def was_stray(samples: Sequence[CheckSample], vantages: int) -> bool:
    rest = _without_worst(samples, vantages)
    return rest.passed >= STRAY_PASSES + PASSES_PER_FAILURE * rest.failed


def last_confirmed(samples: Sequence[CheckSample], vantages: int) -> int:
    """The index of the latest failure that another vantage has confirmed, or 0. One vantage alone keeps no failure going."""
    seen = set()
    for index in range(len(samples) - 1, -1, -1):
        if not samples[index].passed:
            seen.add(samples[index].vantage)
            if len(seen) >= vantages:
                return index
    return 0


def has_recovered(samples: Sequence[CheckSample], whole: RequestTally, vantages: int, chance: float) -> bool:
    """Whether the latest passes have less than this chance at the earlier failing share, or only stray errors remain.

    `whole`: the tally of all samples.
    """
    last = last_confirmed(samples, vantages)
    after = samples[last + 1 :]
    before = whole.minus(tally_of(after))
    share = before.failed / (before.among + ASSUMED_PASSES)
    needed = round(math.log(chance) / math.log(1 - min(0.9, max(0.1, share))))
    quiet_s = samples[-1].at_mono - samples[last].at_mono
    # A vantage that has failed since then counts only from its own last failure.
    failed_at = {one.vantage: index for index, one in enumerate(after) if not one.passed}
    after = [one for index, one in enumerate(after) if index > failed_at.get(one.vantage, -1)]
    return (
        tally_of(one for one in after if not one.burst).passed >= needed
        or (
            tally_of(after).passed >= BURST_PASSES_TIMES * needed + BURST_PASSES_MORE
            and quiet_s >= BURST_PASSES_S
        )
        or (whole.among >= REQUESTS_KEPT / 2 and whole.share <= HEALTHY_SHARE)
    )
