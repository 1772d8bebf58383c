"""What a disaster cost its clients, from the requests that they lost second by second. Pure functions."""

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import fmean

from failover.lab.simulation.lost_requests import LostSecond

TOLERANCE = 0.01
"""Clients count as served while their share of lost requests is within this of the lowest possible."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Harm:
    """The harm since some second.

    * `served_after_s`: seconds until clients were served as well as they could be, for good. None: never.
    * `lost`, `least`: share of all requests that failed, and what it would be under an operator who knows the truth.
    * `regret_s`: the avoidable losses (`lost` minus `least`), as seconds of outage at the peak failure rate.
    """

    served_after_s: float | None
    lost: float
    least: float
    regret_s: float


def measure_harm(seconds: Sequence[LostSecond], since: float) -> Harm:
    """Add up the seconds from `since` on."""
    counted = [item for item in seconds if item.at >= since]
    lost = [fmean(item.lost.values()) for item in counted]
    least = [fmean(item.least.values()) for item in counted]
    enough = {name: min(item.least[name] for item in counted) + TOLERANCE for name in counted[0].lost}
    failing = [item.at for item in counted if any(item.lost[name] > enough[name] for name in enough)]
    served = failing[-1] + 1 - since if failing else 0.0
    return Harm(
        served_after_s=None if failing and failing[-1] >= counted[-1].at else served,
        lost=fmean(lost),
        least=fmean(least),
        regret_s=max(0.0, sum(lost) - sum(least)) / max(*lost, *least, TOLERANCE),
    )
