"""Counts the requests that the controller saves and harms, against the untouched copy of its fleet (`untouched.py`).

A fleet gets one request a second, and each application an equal part of them. For example, 30 % of the requests of one of two
applications fail in the copy for 20 s, and none in the fleet: 0.3 * 20 / 2 = 3 requests are saved.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from .record import JudgeRecord

WORSE_BY_REQUESTS = 1.0
"""A fleet ends worse than its untouched copy if it fails over this many requests more."""


class Balance(NamedTuple):
    """`untouched`: the requests that fail in the copy. `saved`: those that fail only there. `harmed`: only in the fleet."""

    untouched: float = 0.0
    saved: float = 0.0
    harmed: float = 0.0

    @property
    def failed(self) -> float:
        """The requests that fail in the fleet."""
        return self.untouched - self.saved + self.harmed

    @property
    def is_worse(self) -> bool:
        return self.harmed - self.saved > WORSE_BY_REQUESTS


Balances = Mapping[str, Balance]
"""By application."""


def total_of(balances: Iterable[Balance]) -> Balance:
    return Balance(*map(sum, zip(*balances, strict=True)))


def balances_of(record: JudgeRecord) -> Balances:
    """Each second and application counts by itself, so saved requests never hide harmed ones."""
    balances, applications = {}, len(record.ttl_s)
    for application in record.ttl_s:
        untouched = saved = harmed = 0.0
        for second in record.seconds:
            if second.untouched is None:
                continue
            in_twin, in_fleet = second.untouched[application], sum(second.failures[application])
            untouched += in_twin
            saved += max(0.0, in_twin - in_fleet)
            harmed += max(0.0, in_fleet - in_twin)
        balances[application] = Balance(untouched / applications, saved / applications, harmed / applications)
    return balances
