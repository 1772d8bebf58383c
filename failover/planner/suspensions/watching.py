"""Watches what a suspension does to the clusters that gain its clients, and says when to undo it."""

from failover.model.suspensions import RELAPSE_WINDOW_S, AddressReason, Suspension
from failover.model.values import replace
from failover.planner.suspensions.load import (
    QUICK_START_S,
    highest_load,
    is_overloaded,
    pod_start_s,
    short_workloads,
)
from failover.planner.suspensions.situation import AddressPlace, AddressSituation, ShiftStart, failing_share

FELT_FROM = 0.1
"""Until this part of the TTL has passed, too few clients have moved to be the cause of any trouble."""


def shift_start(situation: AddressSituation, place: AddressPlace, known: ShiftStart | None) -> ShiftStart:
    """Follows the other clusters until the place's clients begin to reach them."""
    now, last, others = situation.now.mono, place.suspension, situation.others(place)
    known = known or ShiftStart(found_mono=now)
    if is_overloaded(situation, place):
        known = replace(known, overloaded_mono=now)
    troubled = frozenset(one.cluster for one in others if one.strained or one.failing)
    if last is not None and last.active and not last.percent:
        if situation.seconds_since(last.since) > FELT_FROM * situation.ttl_s:
            return known
        troubled |= known.troubled
    elif place.finding is None and not any(one.dead for one in place.health.failures):
        known = replace(known, found_mono=now)
    return replace(known, troubled=troubled, ready={one.cluster: _ready(situation, one) for one in others})


def _ready(situation: AddressSituation, place: AddressPlace) -> int:
    return sum(one.ready(place.cluster) for one in situation.workloads)


def why_undo(
    situation: AddressSituation, place: AddressPlace, standing: Suspension, start: ShiftStart
) -> str:
    """The harm that the suspension does, or ""."""
    age_s = situation.seconds_since(standing.since)
    again = standing.undone_at is not None and situation.seconds_since(standing.undone_at) < RELAPSE_WINDOW_S
    if again or standing.percent or not standing.settled or age_s > situation.watch_s:
        return ""
    others = situation.others(place)
    gaining = [
        one
        for one in others
        if not one.lost
        and (one.health.since_mono is None or situation.now.mono - one.health.since_mono < age_s)
    ]
    # The first few clients can carry a fault along, which shows when it begins in all of several clusters.
    followed = len(others) > 1 and sum(bool(one.failing and one.health.since_mono) for one in gaining) == len(
        others
    )
    if standing.cause is AddressReason.DEAD or not followed:
        gaining = [one for one in gaining if one.cluster not in start.troubled]
    if not gaining:
        return ""
    if standing.cause is AddressReason.DEAD:
        return _overload(situation, place, gaining, start, age_s)
    return _new_errors(situation, place, gaining, standing)


def _new_errors(
    situation: AddressSituation, place: AddressPlace, gaining: list[AddressPlace], standing: Suspension
) -> str:
    """Errors in one of several clusters are its own, unless it lacks replicas. An address that has died helps nobody."""
    failing = [one for one in gaining if one.failing]
    shared = bool(failing) and all(one.failing or one.strained for one in gaining)
    if not (shared or any(is_overloaded(situation, one) for one in failing)):
        return ""
    if place.finding is not None and place.finding.dead:
        return ""
    before, now = place.usual_clients * (standing.failing_share or 0.0), failing_share(failing)
    if (now if shared else failing_share(gaining)) < before and place.failing:
        return ""
    names = ", ".join(one.cluster for one in failing)
    return f"{now:.0%} of the requests now fail in {names}, against {before:.0%} of all before the suspension"


def _overload(
    situation: AddressSituation,
    place: AddressPlace,
    gaining: list[AddressPlace],
    start: ShiftStart,
    age_s: float,
) -> str:
    """A dead address returns only to shield clusters that lack replicas, and not if those are about to be ready."""
    if not (short := short_workloads(situation, place)):
        return ""
    if all(one.failing > place.usual_clients for one in gaining):
        return "more requests fail in the overloaded clusters than failed at this address"
    waited_s = situation.now.mono - start.found_mono
    due = all(
        (took_s := pod_start_s(one)) is not None and abs(took_s - waited_s) < QUICK_START_S for one in short
    )
    if due or age_s >= situation.ttl_s:
        return ""
    signs = [
        one.cluster
        for one in gaining
        if _is_strained_by_load(situation, one, gaining, place)
        or _ready(situation, one) < start.ready.get(one.cluster, 0)
    ]
    return f"signs of overload in {', '.join(signs)}, whose new replicas are not ready" if signs else ""


def _is_strained_by_load(
    situation: AddressSituation, place: AddressPlace, gaining: list[AddressPlace], dead: AddressPlace
) -> bool:
    """Mild trouble is a cluster's own, such as a lossy network, unless most clusters with at least its load share it."""
    if not place.strained:
        return False
    load = highest_load(situation, place, place.clients)
    peers = [one for one in gaining if highest_load(situation, one, one.clients) >= load]
    return place.failing > dead.usual_clients or 2 * sum(one.strained for one in peers) > len(peers)
