"""Counts a simulation's avoidable failed requests, and names the results that are never acceptable."""

from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import NamedTuple

from failover.lab.simulation.findings import Harm, Violation

from .record import JudgeRecord
from .rules import FAILING_SHARE, ROUNDING, stretches

UNDER_OK_S, AVOIDABLE_S, FEW_FAULTS = 120, 60, 2


class Cost(NamedTuple):
    """The amount and duration of a simulation's failed requests.

    * `avoidable_s`: the avoidable failed requests, in seconds of all traffic. Each application has an equal part of the traffic.
    * `longest_avoidable_s`: the longest stretch in which at least 1 % of one application's requests fail avoidably.
    * `longest_under_ok_s`: the longest stretch in which over 5 % of them fail, avoidably or not, while `status` says OK.
    """

    avoidable_s: float = 0.0
    longest_avoidable_s: int = 0
    longest_under_ok_s: int = 0


NO_COST = Cost()


class Intolerable(StrEnum):
    """A result that no entry in the list of unfixed findings excuses."""

    DATA = "data-at-risk"
    PAGE = "page-open-for-good"
    UNDER_OK = "two-minutes-failing-under-ok"
    AVOIDABLE = "avoidable-minute-with-few-faults"


def _longest(flags: Iterable[bool]) -> int:
    return max(map(len, stretches(flags)), default=0)


def cost_of(record: JudgeRecord) -> Cost:
    """Beating the reference in one second, or for one application, makes up for nothing."""
    total, avoidable_s, under_ok_s = 0.0, 0, 0
    for name in record.ttl_s:
        failing = [(one, sum(one.failures[name])) for one in record.seconds]
        excess = [max(0.0, share - one.reference[name]) for one, share in failing if one.reference]
        total += sum(excess) / len(record.ttl_s)
        avoidable_s = max(avoidable_s, _longest(share >= ROUNDING for share in excess))
        under_ok_s = max(
            under_ok_s, _longest(one.word == "OK" and share > FAILING_SHARE for one, share in failing)
        )
    return Cost(round(total, 2), avoidable_s, under_ok_s)


def intolerable(violations: Sequence[Violation], cost: Cost, faults: int) -> list[Intolerable]:
    """The limits that a simulation exceeds. `faults`: the number of faults that took effect."""
    found = {
        Intolerable.DATA: any(one.harm is Harm.DATA for one in violations),
        Intolerable.PAGE: any(one.check == "endless-page" for one in violations),
        Intolerable.UNDER_OK: cost.longest_under_ok_s >= UNDER_OK_S,
        Intolerable.AVOIDABLE: faults <= FEW_FAULTS and cost.longest_avoidable_s > AVOIDABLE_S,
    }
    return [one for one, holds in found.items() if holds]
