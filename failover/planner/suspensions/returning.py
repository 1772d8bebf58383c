"""Decides when a suspended address returns: after its checks have passed for long enough, or at once if clients need it."""

from failover.model.suspension_waits import SuspensionWait, SuspensionWaitCause
from failover.model.suspensions import AddressOrder, AddressReason, Suspension
from failover.model.time import exponential_backoff_s
from failover.model.values import replace
from failover.planner.clients.ready_threshold import MIN_READY_SHARE
from failover.planner.suspensions.load import highest_load, short_workloads
from failover.planner.suspensions.situation import (
    CLEARLY_TIMES,
    AddressPlace,
    AddressSituation,
    failing_share,
)

PROVING_S, PROVING_MAX_S = 60.0, 1920.0
"""Each relapse doubles the first, up to the second."""
RETURN_STAGES = (10, 50, 100)
STAGE_EXTRA_S = 30.0
"""A stage lasts for the TTL, and this long for its errors to show."""
RELAPSED_SHARE_MAX = 0.5


def decide_return(
    situation: AddressSituation, place: AddressPlace, standing: Suspension
) -> AddressOrder | SuspensionWait:
    if _is_needed(situation, place, standing):
        return return_order(standing, AddressReason.NEEDED, "clients fail in the other clusters")
    found = _decide_when_proven(situation, place, standing)
    if isinstance(found, AddressOrder) and _would_be_swamped(situation, place, found.percent):
        return SuspensionWait(
            cause=SuspensionWaitCause.NOT_READY,
            sentence="it has too few replicas for its share while other clusters are out of DNS",
        )
    return found


def _would_be_swamped(situation: AddressSituation, place: AddressPlace, percent: int) -> bool:
    """Whether the place would inherit too many clients of the clusters that stay out of DNS, and more than the others bear now."""
    absent = sum(
        one.usual_clients
        for one in situation.places
        if one is not place and not one.clients and not _is_due(situation, one)
    )
    if absent and not situation.workloads:  # any of the others may be the one that answers the clients
        here = (one for one in situation.other_workloads if one.baseline.get(place.cluster))
        situation = replace(situation, workloads=tuple(here))
    borne = min((highest_load(situation, one, one.clients) for one in situation.others(place)), default=0.0)
    return round(_load(situation, place, percent) / max(float(1 / MIN_READY_SHARE), borne) + absent, 6) > 1


def _is_due(situation: AddressSituation, place: AddressPlace) -> bool:
    last = place.suspension
    return bool(
        last and last.active and isinstance(_decide_when_proven(situation, place, last), AddressOrder)
    )


def _why_too_small(situation: AddressSituation, place: AddressPlace, standing: Suspension) -> str:
    """Describes a cluster that relapsed under its clients, passed once they had left, and has too few replicas for them.

    Too few are far below its share, or below both its share and its usual replicas. Its baseline proves nothing,
    because scaling a cluster down by hand lowers that too.
    """
    passing = place.health.passing_since_mono
    if (
        passing is None
        or standing.percent
        or not standing.relapses
        or standing.cause is not AddressReason.OUTLIER
    ):
        return ""
    if situation.seconds_since(standing.since) - (situation.now.mono - passing) > situation.watch_s:
        return ""
    for one in situation.workloads:
        state, needed = one.states.get(place.cluster), place.usual_clients * one.demand
        least = max(round(needed * MIN_READY_SHARE, 6), min(round(needed), one.usual.get(place.cluster, 0)))
        if state and not state.autoscaler and state.wanted < least:
            return (
                f"it passes its checks only without clients, and {state.ref} is scaled to {state.wanted} there, "
                f"while its share of the clients needs at least {round(needed)} replicas; scale it up there"
            )
    return ""


def _decide_when_proven(
    situation: AddressSituation, place: AddressPlace, standing: Suspension
) -> AddressOrder | SuspensionWait:
    if (passing := place.health.passing_since_mono) is None or place.failing:
        return SuspensionWait(cause=SuspensionWaitCause.STILL_FAILING, sentence="its checks do not pass yet")
    later = (one for one in RETURN_STAGES if one > standing.percent)
    percent = min(later, default=100) if standing.has_weights else 100
    if why := place.other_version or _why_too_small(situation, place, standing):
        return SuspensionWait(cause=SuspensionWaitCause.NOT_READY, sentence=why)
    if _load(situation, place, percent) * MIN_READY_SHARE > 1:
        return SuspensionWait(
            cause=SuspensionWaitCause.NOT_READY,
            sentence="too few replicas of the desired version are ready there",
        )
    wait_s = (
        situation.ttl_s + STAGE_EXTRA_S
        if standing.percent
        else exponential_backoff_s(standing.relapses + 1, PROVING_S, PROVING_MAX_S)
    )
    until = max(passing, situation.now.mono - situation.seconds_since(standing.changed_at)) + wait_s
    if situation.now.mono < until or not place.answers:
        return SuspensionWait(
            cause=SuspensionWaitCause.PROVING,
            sentence=f"its checks must pass for {wait_s:.0f} s",
            until_mono=until,
        )
    reason = AddressReason.RECOVERED if percent == 100 else AddressReason.STAGE
    return return_order(standing, reason, f"its checks have passed for {wait_s:.0f} s", percent)


def return_order(
    standing: Suspension, reason: AddressReason, sentence: str, percent: int = 100
) -> AddressOrder:
    return AddressOrder(
        application=standing.application,
        cluster=standing.cluster,
        percent=percent,
        reason=reason,
        sentence=sentence,
    )


def _load(situation: AddressSituation, place: AddressPlace, percent: int) -> float:
    return highest_load(situation, place, place.usual_clients * percent / 100)


def _is_needed(situation: AddressSituation, place: AddressPlace, standing: Suspension) -> bool:
    """Whether clients would clearly do better here than where they are. Only failing clients justify another version."""
    if not place.answers:
        return False
    others, passes = situation.others(place), place.health.passing_since_mono is not None
    expected = place.failing
    # An idle cluster that has relapsed before may pass its checks only for want of clients.
    if not expected and (not passes or (standing.relapses and standing.cause is AddressReason.OUTLIER)):
        expected = min(RELAPSED_SHARE_MAX, standing.failing_share or 1.0)
    expected = max(expected, 1 - 1 / max(1.0, _load(situation, place, 100) * MIN_READY_SHARE))
    if failing_share(others) > min(CLEARLY_TIMES * expected, (1 + expected) / 2):
        return True
    if expected or place.other_version:
        return False
    return any(one.strained for one in others) and bool(short_workloads(situation, place))
