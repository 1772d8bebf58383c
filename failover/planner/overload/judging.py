"""Judges a rise, only by the errors from after its pods were ready."""

from failover.model.checks import RECENT_FAILURE_S
from failover.model.values import replace
from failover.planner.clients.load_sources import READING_LAG_S
from failover.planner.overload.situation import Errors, OverloadPlace, OverloadSituation, Rise, RiseOutcome
from failover.planner.suspensions.situation import CLEARLY_TIMES, RECOVERY_S

START_MAX_S = 180.0
"""Pods that have not started by then, or in twice their usual time, will not help."""
SLACK_S = 15.0
"""Inventories and checks show a change up to this long after it."""


def judge_rise(situation: OverloadSituation, place: OverloadPlace, rise: Rise) -> Rise:
    """The rise with its present outcome. `HELPED` and `NEEDLESS` are final: later errors are a new failure."""
    now, errors = situation.now_mono, place.errors
    if rise.outcome in (RiseOutcome.HELPED, RiseOutcome.NEEDLESS):
        return rise
    if errors is not None and errors.recent:
        rise = replace(rise, failed_mono=now, settling_s=settling_s(errors))
    if rise.outcome is RiseOutcome.STARTING:
        if errors is not None:
            rise = replace(rise, failing_before=errors.share)
        if not _has_started(situation, place, rise):
            return rise
        rise = replace(rise, outcome=RiseOutcome.WATCHING, ready_mono=now)
    outcome = _outcome(place, rise, now)
    return rise if outcome is rise.outcome else replace(rise, outcome=outcome, judged_mono=now)


def _has_started(situation: OverloadSituation, place: OverloadPlace, rise: Rise) -> bool:
    """Pods that were missing before the rise may stay so, for example with their node."""
    if situation.now_mono - rise.opened_mono >= max(START_MAX_S, 2 * (situation.start_s or 0)):
        return True
    return all(
        replicas.is_stuck or replicas.ready >= rise.ready_before[ref] + rise.after[ref] - rise.before[ref]
        for ref, replicas in place.replicas.items()
        if ref in rise.after
    )


def _outcome(place: OverloadPlace, rise: Rise, now: float) -> RiseOutcome:
    errors = place.errors
    if errors is None:
        # A failure that ends much earlier or later than the pods are ready has a reason of its own.
        ended_with_pods = -SLACK_S <= rise.failed_mono - rise.ready_mono <= rise.settling_s + SLACK_S
        return RiseOutcome.HELPED if ended_with_pods and place.has_clients else RiseOutcome.NEEDLESS
    if rise.outcome is RiseOutcome.WATCHING and (
        not errors.recent or now < rise.ready_mono + settling_s(errors)
    ):
        return RiseOutcome.WATCHING
    after, before = errors.share_since_ready, rise.failing_before
    if after is not None and place.has_clients:
        fails_less = CLEARLY_TIMES * after <= before
        serves_more = 1 - after > CLEARLY_TIMES * (1 - before)
        if fails_less or serves_more:
            return RiseOutcome.HELPED_PARTLY
    return RiseOutcome.STILL_FAILS


def settling_s(errors: Errors) -> float:
    """How long after new pods became ready the measured errors may still be older ones."""
    if errors.averaged:
        return READING_LAG_S
    return RECENT_FAILURE_S + (RECOVERY_S + SLACK_S if errors.is_total else 0.0)
