"""The one rule for the return of an address, whether a suspension or an evacuation has taken it out of DNS.

In order of priority:

1. A cordoned cluster gets no clients back.
2. If clients fail where they are, and would clearly do better there, it returns at once.
3. Otherwise it returns once its checks have passed for long enough, if it runs the desired version and carries its share.

An undo is the exception: it returns even a dead address, once, if its clients were measured to do more harm elsewhere.
"""

from fractions import Fraction

from failover.model.suspension_waits import SuspensionWait, SuspensionWaitCause
from failover.model.suspensions import RELAPSE_WINDOW_S, AddressOrder, AddressReason
from failover.model.time import exponential_backoff_s
from failover.model.values import replace
from failover.planner.clients.outlook import describe_shortage
from failover.planner.clients.served_shares import CLEARLY_WORSE
from failover.planner.records.suspended_values import real_percents
from failover.planner.suspensions.absence import Absence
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
"""A cluster that has yet to prove itself is expected to fail as it did before, but at most this share of its requests."""


def proving_s(relapses: int) -> float:
    """How long a cluster's checks must pass before its clients return."""
    return exponential_backoff_s(relapses + 1, PROVING_S, PROVING_MAX_S)


def decide_return(
    situation: AddressSituation, place: AddressPlace, absence: Absence
) -> AddressOrder | SuspensionWait:
    if place.cordoned:
        return SuspensionWait(cause=SuspensionWaitCause.REFUSED, sentence="the cluster is cordoned")
    if _is_needed(situation, place, absence):
        return _order(absence, AddressReason.NEEDED, "clients fail in the other clusters")
    needs_proof = _needs_proof(situation, absence)
    passes = place.health.passing_since_mono is not None if needs_proof else not place.health.failures
    if not passes or place.failing:
        how = "do not pass yet" if place.health.failures else "have not passed often enough yet"
        return SuspensionWait(cause=SuspensionWaitCause.STILL_FAILING, sentence=f"its checks {how}")
    percent = _next_percent(situation, absence)
    if obstacle := place.other_version or _why_too_small(situation, place, percent):
        return SuspensionWait(cause=SuspensionWaitCause.NOT_READY, sentence=obstacle)
    wait_s, until = _proof(situation, place, absence)
    if situation.now.mono < until or not place.answers:
        return SuspensionWait(
            cause=SuspensionWaitCause.PROVING,
            sentence=f"its checks must pass for {wait_s:.0f} s",
            until_mono=until,
        )
    reason = AddressReason.RECOVERED if percent == 100 else AddressReason.STAGE
    return _order(absence, reason, f"its checks have passed for {wait_s:.0f} s", percent)


def is_staying_risky(situation: AddressSituation) -> bool:
    """Whether the clusters that have taken over clients may be too small for them. A return then has no stages.

    Stages protect clients from a cluster that might fail again. Each lasts a TTL, in which the others' load may still
    grow.
    """
    outlook = situation.outlook.cautious
    return any(
        predicted.overloaded and outlook.has_extra_clients(cluster)
        for cluster, predicted in outlook.now().clusters.items()
    )


def _next_percent(situation: AddressSituation, absence: Absence) -> int:
    """The next stage that the weights can express, as the percentage that it really gives. Its check and its texts use that."""
    if not (absence.weighted_names and situation.adaptive) or is_staying_risky(situation):
        return 100
    record_sets = {(name.zone, *held.key): held for name, held in situation.outlook.clients.names.items()}
    weighted = [name for name in absence.weighted_names if name.key in record_sets]
    for stage in RETURN_STAGES:
        percents = (real for name in weighted for real in real_percents(record_sets[name.key], name, stage))
        if (percent := max(percents, default=stage)) > absence.percent:
            return percent
    return 100


def _needs_proof(situation: AddressSituation, absence: Absence) -> bool:
    """False for a suspension that has outlasted `traffic: adaptive`: no bursts of checks could prove its recovery."""
    return situation.adaptive or absence.suspension is None


def _proof(situation: AddressSituation, place: AddressPlace, absence: Absence) -> tuple[float, float]:
    """For how long the checks must pass, and until when. Passes from before the latest change prove nothing."""
    now = situation.now.mono
    if not _needs_proof(situation, absence):
        return 0.0, now
    wait_s = situation.ttl_s + STAGE_EXTRA_S if absence.percent else proving_s(absence.relapses)
    passing_since = now if place.health.passing_since_mono is None else place.health.passing_since_mono
    return wait_s, max(passing_since, now - situation.seconds_since(absence.changed_at)) + wait_s


def _why_too_small(situation: AddressSituation, place: AddressPlace, percent: int) -> str:
    """Describes the overload that the return would cause, if that is worse than now. Others that are due return with it."""
    returning = {place.cluster: percent}
    for other in situation.places:
        absence = other.absence
        if other is place or absence is None or absence.suspension is None or other.cordoned or other.failing:
            continue
        if _proof(situation, other, absence)[1] <= situation.now.mono:
            returning[other.cluster] = _next_percent(situation, absence)
    outlook = situation.outlook.cautious  # clients are served where they are, so nothing is worth a risk
    after = outlook.with_shares(outlook.with_returned(returning))
    own = after.clusters.get(place.cluster)
    if own is None or not own.overloaded:
        return ""
    is_worse = own.collapses or after.failing - outlook.now().failing >= CLEARLY_WORSE
    return f"{describe_shortage(place.cluster, own)}; scale it up there" if is_worse else ""


def _is_needed(situation: AddressSituation, place: AddressPlace, absence: Absence) -> bool:
    """Whether clients were measured to fail where they are, and would clearly do better here.

    The returning clients must fail a third less often. Where nearly all fail, it is enough that twice as many are served.
    """
    failing_now = failing_share(situation.others(place))
    if not place.answers or not failing_now:
        return False
    expected = place.failing
    # An idle cluster that has relapsed before may pass its checks only for want of clients.
    has_relapsed = absence.relapses and absence.cause is AddressReason.OUTLIER
    if not expected and (place.health.passing_since_mono is None or has_relapsed):
        expected = min(RELAPSED_SHARE_MAX, absence.failing_share or 1.0)
    outlook = replace(
        situation.outlook, errors={**situation.outlook.errors, place.cluster: Fraction(expected)}
    )
    shares = outlook.with_returned({place.cluster: 100})
    gain = failing_now - float(outlook.with_shares(shares).failing)
    clear_gain = min(failing_now * (1 - 1 / CLEARLY_TIMES), 1 - failing_now)
    return gain > float(shares.get(place.cluster, 0)) * clear_gain


def decide_undo(situation: AddressSituation, place: AddressPlace, absence: Absence) -> AddressOrder | None:
    """Takes a move back if the failures that it has caused outnumber those that it avoids.

    It has caused those of overloaded clusters. After the move of an outlier, it has also caused errors that began in all the
    remaining clusters: they came with the clients.
    """
    was_undone = (
        absence.undone_at is not None and situation.seconds_since(absence.undone_at) < RELAPSE_WINDOW_S
    )
    if was_undone or place.clients or not absence.is_settled or place.cordoned or not situation.adaptive:
        return None
    others = situation.others(place)
    caused = [
        other for other in others if situation.began_to_fail_after(other, absence) and not other.was_lost
    ]
    avoided = place.usual_clients * place.failing
    if absence.cause is AddressReason.DEAD or len(caused) < len(others):
        # Without clients the place may pass, although it would fail again with them.
        avoided = max(avoided, place.usual_clients * (absence.failing_share or 0.0))
        overloaded = situation.outlook.overloaded() if caused else ()
        caused = [other for other in caused if other.cluster in overloaded]
    failing_now = sum(other.clients * other.failing for other in caused)
    if caused and not place.answers:
        outlook = situation.outlook
        after = outlook.with_shares(outlook.with_returned({place.cluster: 100})).clusters
        # A cluster that has lost replicas may fail under its own clients too.
        # While another cluster stays out, the dead address would get more than its usual share.
        dead_share = float(after[place.cluster].clients) if place.cluster in after else place.usual_clients
        avoided = dead_share + sum(
            float(after[other.cluster].clients * after[other.cluster].failing) for other in caused
        )
        # Clients may get through an overload by trying again, but never at a dead address. So the overload must be clearly worse.
        avoided = min(CLEARLY_TIMES * avoided, (1 + avoided) / 2)
    if not caused or failing_now < avoided:
        return None
    names = ", ".join(other.cluster for other in caused)
    before = place.usual_clients * (absence.failing_share or 1.0)
    sentence = f"{failing_share(caused):.0%} of the requests now fail in {names}, against {before:.0%} of all before the move"
    if absence.cause is AddressReason.DEAD and place.answers and not place.finding:
        # It has recovered, so this is a return that needs nobody's attention.
        return _order(absence, AddressReason.NEEDED, sentence) if absence.suspension else None
    return _order(absence, AddressReason.UNDO, sentence)


def _order(absence: Absence, reason: AddressReason, sentence: str, percent: int = 100) -> AddressOrder:
    return AddressOrder(
        application=absence.application,
        cluster=absence.cluster,
        percent=percent,
        reason=reason,
        sentence=sentence,
    )
