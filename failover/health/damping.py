"""Damps flapping: a cluster that often changes between serving and not serving is "held down", and gets no new replicas meanwhile.

Only those changes (`turns`) count. One outage passes through PATH_PROBLEM and UNKNOWN and is still two changes, because split
or missing votes say nothing about the cluster (invariant I1). A cluster that fails intermittently (`endpoints/flapping.py`) is
held down as well, from when that was last seen.

The n-th hold-down lasts `min(base * 2^(n-1), max)`; n falls by one per quiet day. A change during a hold-down starts it again.
"""

from failover.health.state import VerdictHistory
from failover.model.time import exponential_backoff_s
from failover.model.timing import Timing
from failover.model.values import replace
from failover.model.verdict import VerdictKind

ESCALATION_DECAY_S = 86_400.0
UNSEEN, UNSEEN_MAX_S = (VerdictKind.UNKNOWN, VerdictKind.CONTROL_PLANE_UNKNOWN), 180.0
HOLD_RENEWAL_S = 30.0
"""A hold-down of a cluster that still fails starts again this often, so that its end does not change with each judgement."""


def note_verdict(
    history: VerdictHistory | None,
    kind: VerdictKind,
    timing: Timing,
    now_mono: float,
    *,
    failing: bool = False,
) -> VerdictHistory:
    """Adds the current verdict to the history. Begins a hold-down after too many changes within the policy's window.

    `failing`: some vantage's latest probe of it has failed.
    """
    serving = _serving(kind)
    if history is None:
        return VerdictHistory(kind=kind, since_mono=now_mono, serving=serving)
    if kind is not history.kind or history.healthy is not None:
        history = _with_kind(history, kind, now_mono, failing=failing)
    if serving is None or serving is history.serving:
        return history
    if history.serving is None:
        return replace(history, serving=serving)
    oldest = now_mono - timing.hold_down_window_s
    turns = (*(turn for turn in history.turns if turn >= oldest), now_mono)
    history = replace(history, serving=serving, turns=turns)
    return _start_hold_down(history, timing, now_mono) if len(turns) >= timing.hold_down_changes else history


def _with_kind(
    history: VerdictHistory, kind: VerdictKind, now_mono: float, *, failing: bool
) -> VerdictHistory:
    """Sets the history's current verdict. A short gap in monitoring, as during a controller restart, does not reset the time since
    which the cluster has been healthy, on which a failback depends.
    """
    since_mono = history.since_mono if kind is history.kind else now_mono
    healthy = history.healthy or (
        (history.since_mono, now_mono) if history.kind is VerdictKind.HEALTHY else None
    )
    if healthy is None or failing or now_mono - healthy[1] > UNSEEN_MAX_S:
        return replace(history, kind=kind, since_mono=since_mono, healthy=None)
    if kind is VerdictKind.HEALTHY:
        return replace(history, kind=kind, since_mono=healthy[0], healthy=None)
    return replace(history, kind=kind, since_mono=since_mono, healthy=healthy if kind in UNSEEN else None)


def hold_down(history: VerdictHistory, timing: Timing, now_mono: float) -> VerdictHistory:
    """Holds down a cluster that fails intermittently. After each relapse the hold-down is twice as long."""
    if (
        is_held_down(history, now_mono)
        and history.last_hold is not None
        and now_mono - history.last_hold < HOLD_RENEWAL_S
    ):
        return history
    return _start_hold_down(history, timing, now_mono)


def is_held_down(history: VerdictHistory, now_mono: float) -> bool:
    """Is the subject held down now?"""
    return history.hold_until is not None and now_mono < history.hold_until


def release(history: VerdictHistory) -> VerdictHistory:
    """Ends the hold-down on an operator's `ack` and forgets past changes. The next hold-down is still longer."""
    return replace(history, hold_until=None, turns=(), acknowledged=True)


def _start_hold_down(history: VerdictHistory, timing: Timing, now_mono: float) -> VerdictHistory:
    escalations = history.escalations
    if not is_held_down(history, now_mono):
        quiet_s = now_mono - history.last_hold if history.last_hold is not None else 0.0
        escalations = max(0, escalations - max(0, int(quiet_s // ESCALATION_DECAY_S))) + 1
    seconds = exponential_backoff_s(escalations, timing.hold_down_base_s, timing.hold_down_max_s)
    until = now_mono + seconds
    return replace(
        history,
        hold_until=until if history.hold_until is None else max(history.hold_until, until),
        escalations=escalations,
        last_hold=now_mono,
        acknowledged=False,
    )


def _serving(kind: VerdictKind) -> bool | None:
    if kind.serves:
        return True
    return False if kind.no_longer_serves else None
