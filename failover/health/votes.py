"""Decides which vantages may vote on a region, and how each of them votes."""

from collections.abc import Collection, Mapping

from failover.health.series import Series
from failover.model.ids import RegionName, VantageName
from failover.model.observation import Signal
from failover.model.policy import Fleet
from failover.model.timing import Timing
from failover.model.values import value_type
from failover.model.verdict import Vote, VoteView

SAME_REGION_REASON = (
    "the vantage is in the same region as the cluster, so its probes of the cluster's endpoint do not count"
)
CORDONED = "the vantage is cordoned"
HIDDEN = "the vantage has no access to this API server"


@value_type
class VantageVoter:
    """One configured vantage as a voter (`seat`) on the health of one region.

    `outside` means that the vantage is in another region. `abstains` says why it does not vote, or is empty; an abstention does
    not lower the quorum. `cordoned` means that a person excluded it, so its successes do not count either.
    """

    vantage: VantageName
    outside: bool
    abstains: str = ""
    cordoned: bool = False
    hidden: bool = False
    """It abstains because it has no access to the API server."""


def voters_for(
    fleet: Fleet,
    region: RegionName,
    suspects: Mapping[VantageName, str],
    cordoned: Collection[VantageName],
) -> tuple[VantageVoter, ...]:
    """Every configured vantage, in the policy's order."""
    return tuple(
        VantageVoter(
            vantage=vantage.name,
            outside=vantage.region != region,
            abstains=_abstention_reason(vantage.name, suspects, cordoned),
            cordoned=vantage.name in cordoned,
        )
        for vantage in fleet.vantages
    )


def _abstention_reason(
    name: VantageName, suspects: Mapping[VantageName, str], cordoned: Collection[VantageName]
) -> str:
    if name in cordoned:
        return CORDONED
    return f"the vantage failed its own network check: {suspects[name]}" if name in suspects else ""


def vote_of(
    seat: VantageVoter, series: Series | None, signal: Signal, now_mono: float, timing: Timing
) -> VoteView:
    """The vote of one vantage, with the observation behind it. An unknown vote says why."""
    reason = SAME_REGION_REASON if not seat.outside and signal is Signal.DATA_PLANE else seat.abstains
    blocked, awaits_certificate = 0, False
    if (
        not reason
        and series is not None
        and series.uncounted is not None
        and signal is Signal.DATA_PLANE
        and now_mono - series.heard_mono <= timing.evidence_max_age_s
        and series.vote(now_mono, timing) is Vote.UNKNOWN
    ):
        if blocked := series.blocked:
            reason = f"the endpoint turns the probes away with HTTP {blocked}"
        elif awaits_certificate := series.uncounted.awaits_certificate:
            reason = "the new DNS name awaits its certificate"
        elif series.uncounted.no_such_name:
            reason = f"{series.uncounted.detail}, or only in a private DNS"
        elif series.uncounted.status:
            reason = f"the answer to the probe proves nothing ({series.uncounted.detail})"
    if series is None or series.latest is None:
        if not reason:
            reason = (
                "no probe result yet"
                if series is None
                else "all probes so far failed on the vantage's own side"
            )
        return VoteView(
            vantage=seat.vantage,
            vote=Vote.UNKNOWN,
            reason=reason,
            blocked=blocked,
            hidden=seat.hidden,
            awaits_certificate=awaits_certificate,
        )
    vote = Vote.UNKNOWN if reason else series.vote(now_mono, timing)
    if undecided := not reason and vote is Vote.UNKNOWN:
        reason = _why_undecided(series, now_mono, timing)
    return VoteView(
        vantage=seat.vantage,
        vote=vote,
        outcome=series.latest.outcome,
        detail=series.latest.detail,
        measured_mono=series.measured_mono,
        failures=series.failures,
        successes=series.successes,
        reason=reason,
        blocked=blocked,
        hidden=seat.hidden,
        awaits_certificate=awaits_certificate,
        rising=undecided and not series.failures and series.fresh(now_mono, timing),
    )


def _why_undecided(series: Series, now_mono: float, timing: Timing) -> str:
    if not series.fresh(now_mono, timing):
        if (
            series.heard_mono > series.measured_mono
            and now_mono - series.heard_mono <= timing.evidence_max_age_s
        ):
            return "all recent probes failed on the vantage's own side"
        return "the latest probe result is too old"
    if series.failures:
        return f"the vantage has seen {series.failures} of the {timing.fall} probe failures that it needs to vote down"
    return f"the vantage has seen {series.successes} of the {timing.rise} probe successes that it needs to vote up"
