"""Decides when a suspended address returns: after its checks have passed for long enough, or at once if clients need it."""

from failover.model.suspension_waits import SuspensionWait, SuspensionWaitCause
from failover.model.suspensions import AddressOrder, AddressReason, Suspension
from failover.model.time import exponential_backoff_s
from failover.planner.clients.ready_threshold import MIN_READY_SHARE
from failover.planner.suspensions.load import relative_load, short_workloads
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
    """Whether the place would also inherit too many clients of the addresses that stay suspended. Those that are due return too."""
    absent = sum(
        one.usual_clients
        for one in situation.places
        if one is not place and not one.clients and one.suspension and one.suspension.active
        if isinstance(_decide_when_proven(situation, one, one.suspension), SuspensionWait)
    )
    return round(_load(situation, place, percent) * MIN_READY_SHARE + absent, 6) > 1


def _decide_when_proven(
    situation: AddressSituation, place: AddressPlace, standing: Suspension
) -> AddressOrder | SuspensionWait:
    if (passing := place.health.passing_since_mono) is None or place.failing:
        return SuspensionWait(cause=SuspensionWaitCause.STILL_FAILING, sentence="its checks do not pass yet")
    later = (one for one in RETURN_STAGES if one > standing.percent)
    percent = min(later, default=100) if standing.has_weights else 100
    if place.other_version:
        return SuspensionWait(cause=SuspensionWaitCause.NOT_READY, sentence=place.other_version)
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
    clients = place.usual_clients * percent / 100
    known = (one for one in situation.workloads if place.cluster in one.states)
    return max((relative_load(one, place, clients) for one in known), default=0.0)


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
