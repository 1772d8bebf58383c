"""Counts the requests that the controller saves and harms, against the untouched copy of its fleet (`untouched.py`).

A fleet gets one request a second, and each application an equal part of them. For example, 30 % of the requests of one of two
applications fail in the copy for 20 s, and none in the fleet: 0.3 * 20 / 2 = 3 requests are saved.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from .record import JudgeRecord, Second, Unavoidable

WORSE_BY_REQUESTS = 1.0
"""A fleet ends worse than its untouched copy if it fails over this many requests more."""


class Balance(NamedTuple):
    """`untouched`: the requests that fail in the copy. `saved`: those that fail only there. `harmed`: only in the fleet.

    `by_shedding` and `by_second_fault` are the parts of `harmed` that are `Unavoidable`.
    """

    untouched: float = 0.0
    saved: float = 0.0
    harmed: float = 0.0
    by_shedding: float = 0.0
    by_second_fault: float = 0.0

    @property
    def by_mistake(self) -> float:
        """The rest of `harmed`, which a better controller could avoid."""
        return max(0.0, self.harmed - self.by_shedding - self.by_second_fault)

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
        total = total_of(_balance_of(second, application) for second in record.seconds)
        balances[application] = Balance(*(requests / applications for requests in total))
    return balances


def _balance_of(second: Second, application: str) -> Balance:
    if second.untouched is None:
        return Balance()
    in_twin, in_fleet = second.untouched[application], sum(second.failures[application])
    harmed = max(0.0, in_fleet - in_twin)
    unavoidable = second.unavoidable[application] if second.unavoidable else Unavoidable()
    by_shedding = min(harmed, unavoidable.shedding)
    return Balance(
        untouched=in_twin,
        saved=max(0.0, in_twin - in_fleet),
        harmed=harmed,
        by_shedding=by_shedding,
        by_second_fault=min(harmed - by_shedding, unavoidable.second_fault),
    )
