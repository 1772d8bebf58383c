"""Decides whether a failing address should leave DNS now. The harm check then says whether fewer requests would fail."""

from collections.abc import Collection
from fractions import Fraction
from math import inf

from failover.model.ids import ClusterName
from failover.model.suspension_waits import SuspensionWait, SuspensionWaitCause
from failover.model.suspensions import RELAPSE_WINDOW_S, AddressOrder, AddressReason, Suspension
from failover.model.values import replace, value_type
from failover.planner.clients.estimate import estimate
from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.move_rules import REPLICA_WAIT_S
from failover.planner.clients.replica_load import AFTER_OVERLOAD, ReplicaLoad
from failover.planner.suspensions.situation import (
    CLEARLY_TIMES,
    RECOVERY_S,
    AddressPlace,
    AddressSituation,
    failing_share,
)

FADING_S = 60.0
"""The errors of an overload stay in the measurements for this long after its clients have left."""
SCALING_S = 5.0
"""From the decision to add pods until the cluster has created them."""
SURGE_MAX = 3
"""A failing cluster's clients are taken to send at most this multiple of their usual requests."""
QUICK_START_S = 10.0
"""The clients of a dead address do not wait for pods that start within this time."""
RISE_FIRST = "it gets more replicas first: if it fails under its load, so would the other clusters"


@value_type
class FailureTimes:
    """The history of one cluster's failure, which the leader keeps. A new leader counts from its own start.

    `found_mono`: when the failure was found, and so when replacement replicas were requested. `overloaded_mono`: when it last
    failed under other clusters' clients. `has_collapsed`: it answered nobody while it had too few replicas for its own
    clients.
    """

    found_mono: float
    overloaded_mono: float = -inf
    has_collapsed: bool = False


def failure_times(
    situation: AddressSituation, place: AddressPlace, known: FailureTimes | None
) -> FailureTimes:
    now = situation.now.mono
    times = known or FailureTimes(found_mono=now)
    if place.finding is None and not any(failure.dead for failure in place.health.failures):
        times = replace(times, found_mono=now, has_collapsed=False)
    elif place.finding and place.finding.dead and not situation.outlook.has_extra_clients(place.cluster):
        # A collapse outlasts the return of the pods, which would hide its cause.
        times = replace(
            times, has_collapsed=times.has_collapsed or _has_collapsed(situation, [place.cluster])
        )
    if place.failing and place.cluster in situation.outlook.overloaded():
        times = replace(times, overloaded_mono=now)
    return times


def decide_leaving(
    situation: AddressSituation, place: AddressPlace, times: FailureTimes, leaving: Collection[ClusterName]
) -> AddressOrder | SuspensionWait:
    """`leaving`: the clusters that fail more, and leave in the same change."""
    finding = place.finding
    staying = [other for other in situation.others(place) if other.cluster not in leaving]
    if not (finding and finding.dead) and _was_undone(situation, place):
        return SuspensionWait(
            cause=SuspensionWaitCause.UNDONE,
            sentence="its suspension was undone, because clients then failed in the other clusters",
        )
    going = {place.cluster, *leaving}
    if help_coming := _describe_coming_help(situation, place, times, going):
        return SuspensionWait(cause=SuspensionWaitCause.HELP_COMING, sentence=help_coming)
    none_is_better = all(CLEARLY_TIMES * other.failing >= place.failing for other in staying)
    if none_is_better or (
        finding and not finding.dead and CLEARLY_TIMES * failing_share(staying) >= place.failing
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
    # Collapsed replicas recover only without their clients, so they get that relief as soon as others can give it.
    gets_relief = finding.dead and _others_carry(situation, going, surge=1.0, load=AFTER_OVERLOAD)
    if _may_be_overloaded(situation, place, times) and not gets_relief:
        return SuspensionWait(
            cause=SuspensionWaitCause.OVERLOADED,
            sentence="it has taken over another cluster's clients, and may merely be overloaded",
        )
    # Nothing measures the load of a dead endpoint, and most of those have crashed.
    if place.awaits_rise and not (
        finding.dead or _others_carry(situation, going, surge=_surge_of(situation, place))
    ):
        return SuspensionWait(cause=SuspensionWaitCause.OVERLOADED, sentence=RISE_FIRST)
    wait_s = head_start_s(situation, going, dead=finding.dead, has_collapsed=times.has_collapsed)
    until = times.found_mono + (wait_s if finding.dead else max(wait_s, _patience_s(situation, going)))
    if until > situation.now.mono:
        return SuspensionWait(
            cause=SuspensionWaitCause.REPLICAS,
            sentence="its clients could overload the other clusters before their new pods have started",
            until_mono=until,
        )
    return AddressOrder(
        application=situation.application.name,
        cluster=place.cluster,
        percent=0,
        reason=AddressReason.DEAD if finding.dead else AddressReason.OUTLIER,
        sentence=finding.sentence,
        failing_share=place.failing,
    )


def _was_undone(situation: AddressSituation, place: AddressPlace) -> bool:
    """Whether moving clients was tried in vain for this failure, or for one shortly before it."""
    last = place.suspension
    if last is None or (last.cause, last.reason) != (AddressReason.OUTLIER, AddressReason.UNDO):
        return False
    failing_for_s = situation.now.mono - (place.health.since_mono or situation.now.mono)
    return situation.seconds_since(last.changed_at) - failing_for_s < RELAPSE_WINDOW_S


def _describe_coming_help(
    situation: AddressSituation, place: AddressPlace, times: FailureTimes, leaving: Collection[ClusterName]
) -> str:
    """Why replicas that seem overloaded will soon recover where they are; "" if nothing is under way.

    Their clients would only carry the overload to the next cluster.
    """
    if place.was_lost:
        return ""
    if place.awaits_rise and situation.load_is_high:
        return RISE_FIRST
    if place.finding is None or not place.finding.dead:
        return ""
    # A cluster without clients, such as a standby, might do better.
    if all(other.clients and other.failing for other in situation.places):
        is_tried = any(other.awaits_rise for other in situation.places)
        return "every cluster fails, and more replicas are being tried" if is_tried else ""
    for other in situation.others(place):
        if _is_relieved_by(situation, place, other):
            return f"it may merely be overloaded, and the clients of {other.cluster} are returning there"
    rise_is_near = place.awaits_rise or situation.now.mono - times.found_mono < SCALING_S
    if rise_is_near and times.has_collapsed and not _others_will_carry(situation, leaving):
        return "it has too few ready replicas and gets more; the other clusters have too few for its clients"
    return ""


def _is_relieved_by(situation: AddressSituation, place: AddressPlace, other: AddressPlace) -> bool:
    """Whether the place began to fail under the other's clients, and those are still on their way back."""
    move, returned_at = other.suspension, other.returned_at
    if move is None or returned_at is None or not situation.began_to_fail_after(place, move):
        return False
    fails_for_s = situation.now.mono - (place.health.since_mono or situation.now.mono)
    return situation.seconds_since(returned_at) < min(fails_for_s, situation.ttl_s + RECOVERY_S)


def _others_will_carry(situation: AddressSituation, leaving: Collection[ClusterName]) -> bool:
    """Whether the other clusters carry all clients once their pods that have a node are ready."""
    outlook = situation.outlook.cautious
    placed = {
        (cluster, ref): max(ready, outlook.needs[ref].placed.get(cluster, 0))
        for (cluster, ref), ready in outlook.ready.items()
        if ref in outlook.needs
    }
    afterwards = outlook.with_shares(outlook.without(leaving), placed).clusters
    return not any(cluster.overloaded for cluster in afterwards.values())


def _has_collapsed(situation: AddressSituation, dead: Collection[ClusterName]) -> bool:
    """Whether one of these clusters, which answer nobody, has ready replicas, if too few. That shows that they
    collapse.
    """
    predicted = situation.outlook.cautious.now().clusters
    loads = [cluster.load for name, cluster in predicted.items() if name in dead]
    return any(load is not None and 1 < load < inf for load in loads)


def _may_be_overloaded(situation: AddressSituation, place: AddressPlace, times: FailureTimes) -> bool:
    """Whether another cluster's clients may be the cause. Passing them on would bring down the next cluster."""
    if place.cluster in situation.outlook.own_faults:
        return False
    if situation.now.mono - times.overloaded_mono < situation.ttl_s + FADING_S:
        return True
    began = situation.now.wall_of(place.health.since_mono or situation.now.mono)
    for other in situation.places:
        move = other.absence or other.suspension
        if other is place or move is None:
            continue
        has_recovered = isinstance(move, Suspension) and move.reason is AddressReason.RECOVERED
        had_returned = has_recovered and move.changed_at <= began
        is_watched = not had_returned and situation.seconds_since(move.since) < situation.watch_s
        if is_watched and situation.began_to_fail_after(place, move):
            return True
    return False


def _surge_of(situation: AddressSituation, place: AddressPlace) -> float:
    """The multiple of their usual requests that the place's clients send, if its errors are an overload.

    For example, replicas at a usual load of 80 % that fail a fifth have a load of 1 / (1 - 0.2) = 125 %, or 1.56 times the usual.
    """
    predicted = situation.outlook.now().clusters.get(place.cluster)
    if predicted is None or not predicted.load or place.failing >= 1:
        return 1.0
    return max(1.0, min(SURGE_MAX, 1 / (1 - place.failing) / float(predicted.load)))


def _others_carry(
    situation: AddressSituation,
    leaving: Collection[ClusterName],
    *,
    surge: float,
    load: ReplicaLoad | None = None,
) -> bool:
    """Whether the ready replicas of the other clusters carry all clients, if those who move send `surge` times as much."""
    outlook = situation.outlook
    shares = outlook.without(leaving)
    divisions = [
        {
            cluster: share + (share - outlook.shares[cluster]) * Fraction(surge - 1)
            for cluster, share in division.items()
        }
        for division in outlook.clients.divisions(shares, outlook.usual_shares)
    ]
    supplies = [
        replace(supply, load=load or supply.load) for supply in outlook.supplies(shares, outlook.ready)
    ]
    predicted = estimate(divisions, supplies, {}).clusters
    return bool(predicted) and not any(cluster.overloaded for cluster in predicted.values())


def _patience_s(situation: AddressSituation, leaving: Collection[ClusterName]) -> float:
    """How long a partial failure is borne before its clients go to replicas that they will overload, and that might collapse.

    The move is tried once waiting has cost as many requests as a collapse would. For example, 10 % of all requests fail, and
    4 % would afterwards. A collapse fails the other 90 % for a TTL and a recovery, say 60 s. That is 0.9 * 60 / 0.06 = 900 s.
    """
    after = situation.outlook.with_shares(situation.outlook.without(leaving))
    overloaded = (cluster.busiest for cluster in after.clusters.values() if cluster.overloaded)
    failing = failing_share([place for place in situation.places if place.clients])
    gain = failing - float(after.failing)
    # Without a gain, the harm check refuses, and says what is missing.
    if gain <= 0 or all(supply is None or supply.load.collapses is False for supply in overloaded):
        return 0.0
    return (1 - failing) * (situation.ttl_s + RECOVERY_S) / gain


def head_start_s(
    situation: AddressSituation, leaving: Collection[ClusterName], *, dead: bool, has_collapsed: bool = False
) -> float:
    """How long after the request for new pods these addresses may leave, so that replicas which might collapse are spared.

    Clients follow a DNS change evenly over the TTL, and no undo recalls an answer that is cached. So a cluster's load rises in a
    straight line from `before` to `after`, and passes 1 after the part (1 - before) / (after - before) of the TTL. The new pods
    must be ready by then.

    A measured start is only a sample, and being late costs the more, the higher the load. So a quarter of the overload is added to it.

    For example, the load would rise from 0.8 to 1.2, which takes it past 1 after half of a TTL of 60 s. If pods need 50 s, they
    count as ready after 50 * 1.05 + 5 = 57.5 s, and the address leaves after 27.5 s.

    The wait is at most `REPLICA_WAIT_S`, and ends once the policy's `floor` is ready.
    """
    outlook, wait_s = situation.outlook.cautious, 0.0
    shares = outlook.without(leaving)
    divisions = outlook.clients.divisions(shares, outlook.usual_shares)
    for supply in outlook.supplies(shares, outlook.ready):
        start_s = situation.pod_start_s.get(supply.ref) if supply.ref else None
        ready = sum(count for cluster, count in supply.ready.items() if cluster in shares)
        if supply.load.collapses is False or (dead and (start_s or 0.0) <= QUICK_START_S):
            continue
        if len(divisions) == 1 and keeps_floor(
            ready=ready, demand=int(supply.demand), floor=situation.application.floor
        ):
            continue
        for cluster, after in estimate(divisions, [supply], {}).clusters.items():
            before = supply.load_in(cluster, outlook.shares[cluster]) or 0
            if after.load is not None and after.overloaded:
                bearable = (1 - before) / (after.load - before) if before < 1 < after.load < inf else 0
                margin = 1 + min(1.0, float(after.load) - 1) / 4
                ready_after_s = start_s * margin + SCALING_S if start_s else REPLICA_WAIT_S
                wait_s = max(wait_s, ready_after_s - float(bearable) * situation.ttl_s)
    wait_s = min(REPLICA_WAIT_S, wait_s)
    # A collapse costs the other clients until an undo has reached them and the replicas have recovered. With a short TTL and
    # slow pods, that is less than the wait costs for certain.
    failing = failing_share([place for place in situation.places if place.clients])
    is_worth_trying = failing * wait_s > (1 - failing) * (situation.ttl_s + RECOVERY_S)
    collapses = (
        situation.application.load.collapses or has_collapsed or (dead and _has_collapsed(situation, leaving))
    )
    return 0.0 if is_worth_trying and not collapses else wait_s
