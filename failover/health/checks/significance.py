"""Tests whether a failure rate really exceeds a limit, or could be bad luck. Drills (`stopAt`) and the page for failing clients
share this test.
"""

import math
from functools import lru_cache
from typing import NamedTuple

FAILURES_MIN, VANTAGES_MIN = 3, 2
SIGNIFICANCE_LEVEL = 0.001
"""Significance level: failures exceed the limit if a failure rate at the limit would produce that many with less than this
probability.
"""
BACKGROUND_SHARE, BACKGROUND_CHANCE = 0.01, 1.1e-10
"""A healthy application may fail 1 % of the hundred million checks that it gets in a year. Five failures in a row rule that out."""
WORSE_TIMES, WORSE_DEVIATIONS = 2.0, 4.5
BOUND_DEVIATIONS = 2.5


class RequestTally(NamedTuple):
    """`failed` of `among` requests failed."""

    failed: int = 0
    among: int = 0

    @property
    def passed(self) -> int:
        return self.among - self.failed

    @property
    def share(self) -> float:
        return self.failed / self.among if self.among else 0.0

    @property
    def share_at_most(self) -> float:
        """A share that the true one hardly exceeds: 0.52 for 5 of 20, and 0.33 for 50 of 200."""
        spread = BOUND_DEVIATIONS * math.sqrt(self.failed * self.passed / max(1, self.among) + 1)
        return min(1.0, (self.failed + spread) / self.among) if self.among else 1.0

    def plus(self, other: RequestTally) -> RequestTally:
        return RequestTally(self.failed + other.failed, self.among + other.among)

    def minus(self, other: RequestTally) -> RequestTally:
        return RequestTally(self.failed - other.failed, self.among - other.among)


@lru_cache(maxsize=4096)
def exceeds_background(tally: RequestTally) -> bool:
    return _chance_of_at_least(tally.failed, tally.among, BACKGROUND_SHARE) < BACKGROUND_CHANCE


def clearly_worse(one: RequestTally, other: RequestTally) -> bool:
    """Whether `one` fails over twice as often, and the two-proportion z-test rules out chance."""
    return one.share > WORSE_TIMES * other.share and deviations_between(one, other) >= WORSE_DEVIATIONS


def deviations_between(worse: RequestTally, better: RequestTally) -> float:
    """By how many standard errors the first share exceeds the second; 0 if there is nothing to compare."""
    pooled = worse.plus(better).share
    if not (worse.among and better.among and 0 < pooled < 1):
        return 0.0
    return (worse.share - better.share) / math.sqrt(
        pooled * (1 - pooled) * (1 / worse.among + 1 / better.among)
    )


@lru_cache(maxsize=4096)
def significantly_exceeds(failed: int, among: int, limit_percent: float) -> bool:
    return (
        failed >= FAILURES_MIN
        and _chance_of_at_least(failed, among, limit_percent / 100) < SIGNIFICANCE_LEVEL
    )


def _chance_of_at_least(count: int, among: int, share: float) -> float:
    if not 0 < share < 1:
        return share
    terms = (
        math.lgamma(among + 1)
        - math.lgamma(one + 1)
        - math.lgamma(among - one + 1)
        + one * math.log(share)
        + (among - one) * math.log1p(-share)
        for one in range(count)
    )
    return 1 - sum(map(math.exp, terms))
