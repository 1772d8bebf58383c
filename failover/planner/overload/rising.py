"""Decides which clusters get more replicas, and which give them back.

The invariant: a cluster that answers, has clients and fails requests gets more replicas, unless that was tried in vain for
this failure. Nothing tells an overload from another fault beforehand, so a rise is an experiment, and `judging.py` reads it.

For example, a cluster runs 4 replicas and fails 30 % of its requests. It gets 8. If the errors end, they stay. If they only
fall, it gets 16, which is the limit. If they do not, it returns to 4.
"""

from collections.abc import Mapping

from failover.model.checks import RECENT_FAILURE_S
from failover.model.ids import ClusterName
from failover.model.values import value_type
from failover.planner.overload.situation import (
    Errors,
    OverloadPlace,
    OverloadSituation,
    PlaceReplicas,
    RiseCounts,
    RiseOutcome,
)

RISE_FACTOR, RISE_FACTOR_MAX = 2, 4
"""A rise doubles the replicas. All rises together give at most the second multiple of those for the usual load."""
TAKE_BACK_AFTER_S = 60.0
"""Errors that outlast a rise are measured for this long, to tell whether they have fallen."""
DEAD_FOR_S, ALL_DEAD_FOR_S = 30.0, 10.0
"""Where every request fails, moving the clients is quicker than new pods. The second applies if no other cluster serves."""


@value_type
class RiseDecision:
    """The counts that clusters should rise to, and those that they should return to."""

    rises: Mapping[ClusterName, RiseCounts]
    take_backs: Mapping[ClusterName, RiseCounts]


def decide_rises(situation: OverloadSituation) -> RiseDecision:
    """The cluster that fails most comes first."""
    rises, take_backs = dict[ClusterName, RiseCounts](), dict[ClusterName, RiseCounts]()
    is_on_trial = any(place.rise and place.rise.is_pending and place.errors for place in situation.places)
    for place in sorted(situation.places, key=lambda place: -place.errors.share if place.errors else 0):
        if counts := _counts_to_take_back(situation, place):
            take_backs[place.cluster] = counts
        elif place.is_claimed:
            continue
        elif counts := _counts_for_known_load(place):
            rises[place.cluster] = counts
        elif counts := _doubled_counts(situation, place):
            if _may_share_a_cause(situation, place) and (is_on_trial or _trial_failed(situation, place)):
                # A slow database must not get twice the connections from every cluster.
                continue
            rises[place.cluster], is_on_trial = counts, True
    return RiseDecision(rises=rises, take_backs=take_backs)


def _counts_to_take_back(situation: OverloadSituation, place: OverloadPlace) -> RiseCounts:
    rise = place.rise
    if rise is None or rise.outcome in (RiseOutcome.HELPED, RiseOutcome.HELPED_PARTLY):
        return {}
    is_in_vain = (
        rise.outcome is RiseOutcome.STILL_FAILS and situation.now_mono - rise.judged_mono >= TAKE_BACK_AFTER_S
    )
    # Under other clusters' clients the replicas may be needed, whatever else fails there.
    if place.has_extra_clients or not (is_in_vain or place.is_claimed):
        return {}
    return {
        ref: count
        for ref, replicas in place.replicas.items()
        if ref in rise.before and (count := max(rise.before[ref], replicas.for_clients)) < replicas.asked
    }


def _counts_for_known_load(place: OverloadPlace) -> RiseCounts:
    """The counts that follow from the clients, from Prometheus or from the last step down. They need no trial."""
    if place.is_suspended:
        # It passes, and would get more clients than its replicas serve, because another cluster stays out.
        return (
            {}
            if place.errors
            else _higher(place, {ref: own.for_clients for ref, own in place.replicas.items()})
        )
    if place.errors is None or not place.has_clients:
        return {}
    counts = {}
    for ref, replicas in place.replicas.items():
        for_clients = replicas.for_clients if place.has_extra_clients else 0
        counts[ref] = max(for_clients, replicas.for_rate, replicas.before_step)
    return _higher(place, counts)


def _doubled_counts(situation: OverloadSituation, place: OverloadPlace) -> RiseCounts:
    is_due = (
        _is_suspect_without_clients(situation, place) if place.is_suspended else _fails_anew(situation, place)
    )
    if not is_due:
        return {}
    return _higher(place, {ref: _doubled(replicas) for ref, replicas in place.replicas.items()})


def _doubled(replicas: PlaceReplicas) -> int:
    usual = max(replicas.baseline, replicas.for_clients)
    return min(RISE_FACTOR * max(usual, replicas.ready), RISE_FACTOR_MAX * usual)


def _higher(place: OverloadPlace, counts: RiseCounts) -> RiseCounts:
    """Those of the counts that add a replica, within the limits."""
    higher = {}
    for ref, count in counts.items():
        replicas = place.replicas[ref]
        allowed = count if replicas.most is None else min(count, replicas.most)
        if allowed > replicas.asked and replicas.has_room:
            higher[ref] = allowed
    return higher


def _fails_anew(situation: OverloadSituation, place: OverloadPlace) -> bool:
    """Whether the place has errors that neither an earlier rise nor starting pods account for."""
    errors, rise, now = place.errors, place.rise, situation.now_mono
    if errors is None or not errors.recent or not place.has_clients:
        return False
    if place.rose_in_vain or (rise is not None and rise.is_pending):
        return False
    if place.has_extra_clients:
        is_starting = any(own.ready < min(own.asked, own.for_clients) for own in place.replicas.values())
        # Collapsed replicas get all the retries of their clients, so the usual count does not revive them.
        return errors.is_total or not (is_starting or now - place.grew_mono < RECENT_FAILURE_S)
    # The errors of a workload without pods stay in the measurements for a while after it has started.
    if place.is_lossy or now - place.empty_mono < 2 * RECENT_FAILURE_S:
        return False
    return not errors.is_total or _may_have_collapsed(situation, place, errors)


def _may_have_collapsed(situation: OverloadSituation, place: OverloadPlace, errors: Errors) -> bool:
    """Pods that are not even ready have crashed, and so would new ones."""
    if not all(replicas.ready for replicas in place.replicas.values()):
        return False
    others = [other for other in situation.places if other.has_clients and other is not place]
    lacks_pods = any(own.ready < min(own.asked, own.for_clients) for own in place.replicas.values())
    if not others or lacks_pods or _rise_has_helped(situation):
        return True
    others_serve = any(other.errors is None for other in others)
    return situation.now_mono - errors.since_mono >= (DEAD_FOR_S if others_serve else ALL_DEAD_FOR_S)


def _is_suspect_without_clients(situation: OverloadSituation, place: OverloadPlace) -> bool:
    """Whether a suspended cluster seems to have failed under its load. It needs more replicas before its clients return."""
    if place.rise is not None or place.is_lossy or not all(own.ready for own in place.replicas.values()):
        return False
    if place.errors is not None:
        errors_followed = any(other.has_extra_clients and other.errors for other in situation.places)
        return errors_followed and place.errors.is_total and place.taken_back_mono < place.errors.since_mono
    return place.has_relapsed


def _may_share_a_cause(situation: OverloadSituation, place: OverloadPlace) -> bool:
    """Whether the place is not known to be worse than another, and no rise has shown that replicas help."""
    if place.is_suspended or place.has_extra_clients or (place.errors and place.errors.outlier):
        return False
    return not _rise_has_helped(situation)


def _rise_has_helped(situation: OverloadSituation) -> bool:
    return any(place.rise and place.rise.shows_high_load(situation.now_mono) for place in situation.places)


def _trial_failed(situation: OverloadSituation, place: OverloadPlace) -> bool:
    """Whether another cluster has tried a rise for this failure, in vain."""
    since = place.errors.since_mono if place.errors else situation.now_mono
    return any(
        other.taken_back_mono >= since
        or (other.rise is not None and other.rise.outcome is RiseOutcome.STILL_FAILS)
        for other in situation.places
    )
