"""Remembers when an application began to fail in one cluster, whatever the cause."""

from collections.abc import Sequence

from failover.model.service import FailureCause, FailureEvidence, Strength
from failover.model.values import replace, value_type

GAP_S = 20.0
"""A failure that is not seen for a moment, as between two runs, keeps its start."""
RELEARN_S = 20.0
"""Added to `GAP_S` after a down verdict or a change of leader, because the checks then begin without samples."""
HIDDEN_S = 120.0
"""A failure keeps its start for up to this long while it cannot be observed: there is no leader, or replicas are unreadable."""


@value_type
class Onset:
    """One unbroken period of failure. Times are monotonic seconds."""

    since: float
    seen_at: float
    possible_at: float
    """The last time at which the failure was seen, or could not be ruled out."""
    had_clients: bool = True
    moved: bool = False
    """Only cached DNS answers lead clients here."""
    shortage: bool = False


def continued(
    before: Onset | None, failures: Sequence[FailureEvidence], now: float, *, has_clients: bool
) -> Onset:
    """The onset of a place that has these failures now. It begins anew when the cluster gets clients."""
    # Replicas that were seen to be back have ended a shortage, even if no assessment has noticed the pause.
    has_paused = before is not None and before.shortage and now - before.possible_at > GAP_S
    if before is None or has_paused or (has_clients and not before.had_clients):
        since = min((one.since_mono for one in failures if one.since_mono is not None), default=now)
    else:
        since = before.since
    return Onset(
        since=since,
        seen_at=now,
        possible_at=now + RELEARN_S * (failures[0].strength is Strength.QUORUM),
        had_clients=has_clients,
        moved=failures[0].cause is FailureCause.OLD_ANSWERS,
        shortage=any(one.cause is FailureCause.TOO_FEW_REPLICAS for one in failures),
    )


def faded(onset: Onset, now: float, *, replicas_hidden: bool) -> Onset | None:
    """The onset of a place that does not fail now; None once the failure is over."""
    possible_at = max(onset.possible_at, now) if replicas_hidden and onset.shortage else onset.possible_at
    if now - possible_at > GAP_S or now - onset.seen_at > HIDDEN_S:
        return None
    return replace(onset, possible_at=possible_at)


def inherited(since: float, seen_at: float, now: float, *, shortage: bool, moved: bool) -> Onset | None:
    """The onset of a failure that the last leader saw at `seen_at`; None if that is too long ago."""
    if now - seen_at > HIDDEN_S:
        return None
    return Onset(since=since, seen_at=seen_at, possible_at=now + RELEARN_S, shortage=shortage, moved=moved)


def after_stall(onset: Onset, stalled_at: float, now: float) -> Onset:
    """The onset once the controller runs again. A failure that had ended before gains no time."""
    return replace(onset, possible_at=now + RELEARN_S) if onset.seen_at >= stalled_at else onset
