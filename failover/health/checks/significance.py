"""Tests whether a failure rate really exceeds a limit, or could be bad luck. Drills (`stopAt`) and the page for failing clients
share this test.
"""

import math
from functools import lru_cache

FAILURES_MIN, VANTAGES_MIN = 3, 2
SIGNIFICANCE_LEVEL = 0.001
"""Significance level: failures exceed the limit if a failure rate at the limit would produce that many with less than this
probability.
"""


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
