"""Decides whether a failing address leaves DNS now. The guards then count the ready replicas."""

from collections.abc import Collection

from failover.model.ids import ClusterName
from failover.model.service import FailureEvidence
from failover.model.suspension_waits import SuspensionWait, SuspensionWaitCause
from failover.model.suspensions import RELAPSE_WINDOW_S, AddressOrder, AddressReason
from failover.planner.clients.ready_threshold import REPLICA_WAIT_S
from failover.planner.suspensions.load import has_taken_over, head_start_s, short_workloads
from failover.planner.suspensions.situation import (
    CLEARLY_TIMES,
    AddressPlace,
    AddressSituation,
    ShiftStart,
    failing_share,
)

FADING_S = 60.0
"""The errors of an overload stay in the measurements for this long after its clients have left."""


def decide_leaving(
    situation: AddressSituation, place: AddressPlace, start: ShiftStart, leaving: Collection[ClusterName]
) -> AddressOrder | SuspensionWait:
    """`leaving`: the clusters that fail more, and leave in the same change."""
    finding, others = place.finding, [one for one in situation.others(place) if one.cluster not in leaving]
    if not (finding and finding.dead) and _was_undone(situation, place):
        return SuspensionWait(
            cause=SuspensionWaitCause.UNDONE,
            sentence="its suspension was undone, because clients then failed in the other clusters",
        )
    if all(0 < CLEARLY_TIMES * one.failing >= place.failing for one in others) or (
        finding and not finding.dead and CLEARLY_TIMES * failing_share(others) >= place.failing
    ):
        return SuspensionWait(
            cause=SuspensionWaitCause.NO_BETTER_CLUSTER,
            sentence="no other cluster in DNS does clearly better",
        )
    if finding is None:
        return SuspensionWait(
            cause=SuspensionWaitCause.COMPARING,
            sentence="the checks have not shown that it is dead, or worse than the other clusters",
        )
    if _may_be_overloaded(situation, place, finding, start):
        return SuspensionWait(
            cause=SuspensionWaitCause.OVERLOADED,
            sentence="it has taken over another cluster's clients, and may merely be overloaded",
        )
    if finding.dead and (wait := _wait_for_pods(situation, place, start)):
        return wait
    return AddressOrder(
        application=situation.application.name,
        cluster=place.cluster,
        percent=0,
        reason=AddressReason.DEAD if finding.dead else AddressReason.OUTLIER,
        sentence=finding.sentence,
        failing_share=place.failing,
    )


def _began_s_ago(situation: AddressSituation, place: AddressPlace) -> float:
    since = place.health.since_mono
    return 0.0 if since is None else situation.now.mono - since


def _was_undone(situation: AddressSituation, place: AddressPlace) -> bool:
    """Whether moving clients was tried in vain for this failure, or for one shortly before it."""
    last = place.suspension
    if last is None or (last.cause, last.reason) != (AddressReason.OUTLIER, AddressReason.UNDO):
        return False
    return situation.seconds_since(last.changed_at) - _began_s_ago(situation, place) < RELAPSE_WINDOW_S


def _may_be_overloaded(
    situation: AddressSituation, place: AddressPlace, finding: FailureEvidence, start: ShiftStart
) -> bool:
    """Whether another cluster's clients may be the cause. Passing them on would bring down the next cluster."""
    if place.lost:
        return False
    began_s = _began_s_ago(situation, place)
    ages_s = {
        one.cluster: situation.seconds_since(one.suspension.since)
        for one in situation.places
        if one.suspension and one is not place
        if one.suspension.reason is not AddressReason.RECOVERED
        or situation.seconds_since(one.suspension.changed_at) < began_s
    }
    if any(began_s < age_s < situation.watch_s for age_s in ages_s.values()):
        return True
    out = [one.cluster for one in situation.places if one.usual_clients and not one.clients]
    if finding.dead:  # earlier errors do not explain a collapse
        began_s = 0.0 if finding.since_mono is None else situation.now.mono - finding.since_mono
    failed_first = bool(out) and all(ages_s.get(one, began_s) < began_s for one in out)
    if not failed_first and situation.now.mono - start.overloaded_mono < situation.ttl_s + FADING_S:
        return True
    return finding.dead and has_taken_over(place) and bool(short_workloads(situation, place))


def _wait_for_pods(
    situation: AddressSituation, place: AddressPlace, start: ShiftStart
) -> SuspensionWait | None:
    last = place.suspension
    if last is not None and last.reason is AddressReason.UNDO:
        patient = situation.seconds_since(last.changed_at) < REPLICA_WAIT_S
        collapsed = any(one.strained and one.failing > place.clients for one in situation.others(place))
        if patient and (collapsed or short_workloads(situation, place)):
            return SuspensionWait(
                cause=SuspensionWaitCause.REPLICAS,
                sentence="its clients overloaded the other clusters, so it waits for their new replicas",
            )
    if (until := start.found_mono + head_start_s(situation, place)) > situation.now.mono:
        return SuspensionWait(
            cause=SuspensionWaitCause.REPLICAS,
            sentence="its clients could overload the other clusters before their new pods have started",
            until_mono=until,
        )
    return None
