"""Remembers since when no vantage results have shown that a cluster serves clients, for the status.

The age of the health verdict does not tell this: if `east` goes from `UNKNOWN` to `DOWN`, its verdict is new, but the time kept
here stays the same.
"""

from failover.controller.status.start_time import StableStartTime
from failover.model.ids import ClusterName
from failover.model.time import Now
from failover.model.timing import Timing
from failover.model.verdict import Judgement, Verdict, VerdictKind, Vote, WarmUp

RECENT_S = 10.0
"""A successful probe ends a confirmed loss even if it came up to this many seconds before the loss was last seen."""
AGREEING_S = 10.0
"""When a cluster answers again after an unconfirmed outage, the other vantages get this long to see it too."""


def is_reached(verdict: Verdict, timing: Timing, now: Now) -> bool:
    """Whether an UNKNOWN cluster is seen to serve. A vantage that has just started counts from its first success."""
    if verdict.kind is not VerdictKind.UNKNOWN:
        return False
    last = verdict.last_success_mono
    answered = last is not None and now.mono - last <= timing.evidence_max_age_s
    fails = bool(verdict.evidence) or _is_voted_down(verdict)
    return verdict.reached or (answered and not fails)


def has_just_returned(verdict: Verdict, timing: Timing, now: Now) -> bool:
    """Whether one vantage's first success has just ended a down verdict, and the others have yet to probe again."""
    return (
        verdict.kind is VerdictKind.UNKNOWN
        and (now.wall - verdict.since).total_seconds() <= timing.interval_s
        and _is_voted_down(verdict)
        and any(one.successes == 1 for one in verdict.data.votes)
    )


def has_never_answered(verdict: Verdict) -> bool:
    """Whether the cluster has failed ever since this controller started. Nobody knows for how long it had failed before."""
    return verdict.last_success_mono is None and _is_voted_down(verdict)


def _is_voted_down(verdict: Verdict) -> bool:
    return any(one.vote is Vote.DOWN for one in verdict.data.votes)


def _has_answered_since(verdict: Verdict, mono: float) -> bool:
    return verdict.last_success_mono is not None and verdict.last_success_mono >= mono


def _start(verdict: Verdict, warm_up: WarmUp | None, now: Now) -> Now:
    """A cluster that is found failing after the controller's absence may have failed ever since its last answer."""
    last = verdict.last_success_mono
    if last is None or warm_up is None or warm_up.cause not in ("stall", "leadership"):
        return now
    return Now(wall=now.wall_of(last), mono=last) if now.wall_of(last) < warm_up.since else now


class Unserved:
    """Tracks the clusters that are not seen to serve. Sees verdicts only when a status is built."""

    def __init__(self) -> None:
        self._since: dict[ClusterName, StableStartTime] = {}
        self._failed: set[ClusterName] = set()
        self._lost_at: dict[ClusterName, float] = {}
        """When each cluster was last seen with a confirmed loss, in monotonic seconds."""
        self._down_at: dict[ClusterName, float] = {}
        """The same for any outage, confirmed or not."""

    def since(self, judgement: Judgement, now: Now) -> dict[ClusterName, str]:
        """Returns since when each cluster has not been seen to serve.

        A warm-up resets the time, because no verdict is expected yet, unless a vantage has seen the cluster fail. The time also
        resets when a lost cluster answers again, because the vantages need several probes to agree that it is back.
        After an unconfirmed outage, the cluster is only left out for `AGREEING_S`, so that flapping does not reset the time.
        """
        unseen = {
            one.subject.cluster: one
            for one in judgement.verdicts
            if one.subject.application is None and not one.serves and not one.blocked
        }
        for name, one in unseen.items():
            if one.kind.no_longer_serves and one.confirmed:
                self._lost_at[name] = now.mono
            elif name in self._lost_at and _has_answered_since(one, self._lost_at[name] - RECENT_S):
                del self._lost_at[name]
                self._since.pop(name, None)
        self._lost_at = {name: at for name, at in self._lost_at.items() if name in unseen}
        self._failed = {name for name, one in unseen.items() if _is_voted_down(one) or name in self._failed}
        counted = unseen if judgement.warm_up is None else self._failed
        self._since = {
            name: self._since.get(name) or StableStartTime(_start(unseen[name], judgement.warm_up, now))
            for name in counted
        }
        self._down_at |= {name: now.mono for name, one in unseen.items() if one.kind.no_longer_serves}
        self._down_at = {
            name: at for name, at in self._down_at.items() if name in unseen and now.mono - at < AGREEING_S
        }
        recovering = {
            name
            for name, at in self._down_at.items()
            if not unseen[name].kind.no_longer_serves and _has_answered_since(unseen[name], at - RECENT_S)
        }
        return {name: one.text(now) for name, one in self._since.items() if name not in recovering}
