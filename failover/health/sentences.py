"""Writes the sentence of a verdict: which vantages see what, for how long, and what happens next."""

from failover.health.confirm import Confirmation
from failover.health.quorum import Tally
from failover.model.ids import Subject
from failover.model.observation import Outcome
from failover.model.verdict import SignalState, SignalView, VerdictKind, Vote

TRAFFIC_STAYS_NOTE = "the cluster keeps its traffic, and receives replicas only after an outage elsewhere"


def describe_verdict(
    subject: Subject, kind: VerdictKind, data: Tally, control: Tally, proof: Confirmation, now_mono: float
) -> str:
    """One sentence about one subject, for `status`, `explain` and events."""
    ups = f"{data.up_votes} of {data.view.configured} vantages reach {subject}"
    if kind is VerdictKind.HEALTHY:
        return (
            f"{ups} and {_describe_controller_read(control.view)}"
            if control.read
            else f"{ups} and the cluster's control plane is up"
        )
    if kind.no_longer_serves:
        return _describe_outage(subject, kind, data, proof, now_mono)
    if kind is VerdictKind.PATH_PROBLEM:
        return _describe_split_vote(subject, data.view, lossy=bool(data.missed_percent))
    if kind is VerdictKind.UNKNOWN:
        return _describe_unknown(subject, data.view)
    if kind is VerdictKind.CONTROL_PLANE_DOWN:
        downs = f"{_count(control.view, Vote.DOWN)} of {control.view.configured} vantages"
        return (
            f"{ups}, but the cluster's control plane is down (seen by {downs}): "
            "the cluster keeps its traffic, and no replicas are moved to or from it"
        )
    if kind is VerdictKind.CONTROL_PLANE_UNKNOWN:
        if control.view.state is SignalState.SPLIT:
            return f"{ups}, but vantages disagree about whether the cluster's control plane is up: {TRAFFIC_STAYS_NOTE}"
        if _count_hidden(control.view) and not control.read:
            unread = (
                f"{_count_hidden(control.view)} of {control.view.configured} vantages cannot probe "
                "the cluster's API server (no network access or permission)"
            )
            return (
                f"{ups}, but {unread}. The controller has not read the cluster's API "
                f"server recently either, so {TRAFFIC_STAYS_NOTE}"
            )
        return f"{ups}, but too few vantages can check the cluster's control plane: {TRAFFIC_STAYS_NOTE}"
    missed = f"{round(data.lingering_percent, 1):g} %"
    return f"{ups}, but {missed} of recent probes failed or were too slow: that starts no evacuation"


def _describe_controller_read(control: SignalView) -> str:
    return (
        f"the cluster's API server answers the controller, although {_count_hidden(control)} of "
        f"{control.configured} vantages have no network access or permission to probe it"
    )


def _count_hidden(control: SignalView) -> int:
    return sum(item.hidden for item in control.votes)


def _describe_outage(
    subject: Subject, kind: VerdictKind, data: Tally, proof: Confirmation, now_mono: float
) -> str:
    lasting = "" if data.first_failure is None else f" for {duration(now_mono - data.first_failure)}"
    also = ""
    if kind is VerdictKind.DOWN:
        also = "; its control plane is down too"
    elif kind is VerdictKind.ISOLATED:
        also = "; it still sends heartbeats"
    downs = f"{_format_vote_count(data.view, Vote.DOWN)} have had no good answer from {subject}{lasting} ({_outcomes(data.view)})"
    return f"{downs}{also}; {_describe_confirmation(proof)}"


def _describe_confirmation(proof: Confirmation) -> str:
    if proof.confirmed:
        return "confirmed"
    if proof.confirming_s is None:
        return "the outage is not confirmed: a probe succeeded recently"
    left = duration(max(0.0, proof.needed_s - proof.confirming_s))
    extra = (
        ""
        if proof.dissent_possible
        else " (longer than usual, because there is no spare vantage to cross-check the quorum)"
    )
    return f"will be confirmed in {left}{extra}"


def _describe_split_vote(subject: Subject, data: SignalView, *, lossy: bool) -> str:
    cause = "several vantages lose some of their probes" if lossy else "this is a network path problem"
    ups = ", ".join(vote.vantage for vote in data.votes if vote.vote is Vote.UP)
    return (
        f"{_format_vote_count(data, Vote.DOWN)} get no good answer from {subject} ({_outcomes(data)}), but {ups} can "
        f"reach it: {cause}, which starts no evacuation"
    )


def _describe_unknown(subject: Subject, data: SignalView) -> str:
    votes = [item.vote for item in data.votes]
    ups, downs = votes.count(Vote.UP), votes.count(Vote.DOWN)
    if not downs and any(vote.awaits_certificate for vote in data.votes):
        return f"{subject} is not verified yet: the new DNS name awaits its certificate, which starts no evacuation"
    why = [item.reason for item in data.votes if item.reason and item.vote is Vote.UNKNOWN]
    reasons = ", ".join([f"{why.count(reason)}x {reason}" for reason in sorted(set(why))])
    return (
        f"too few vantages have enough recent probe results for {subject}: {ups} voted up and {downs} down, but "
        f"{data.quorum} of {data.configured} must agree{f' ({reasons})' if reasons else ''}; "
        "automation evacuates nothing without enough probe results"
    )


def _format_vote_count(view: SignalView, vote: Vote) -> str:
    return f"{_count(view, vote)} of {view.configured} vantages"


def _count(view: SignalView, vote: Vote) -> int:
    return [item.vote for item in view.votes].count(vote)


def _outcomes(view: SignalView) -> str:
    """How probes failed, the most frequent way first. A bad answer comes with its detail, such as the HTTP status."""
    seen: list[str] = [
        f"{vote.outcome}: {vote.detail}"
        if vote.detail and vote.outcome in (Outcome.WRONG_ANSWER, Outcome.SERVER_ERROR, Outcome.TLS)
        else vote.outcome
        for vote in view.votes
        if vote.outcome is not None and vote.vote is Vote.DOWN
    ]
    ways = set(seen)
    return ", ".join(sorted(ways, key=lambda name: (-seen.count(name), name)) if len(ways) > 1 else ways)


def commonest_failure(view: SignalView) -> str:
    """How the probe fails at most vantages, such as `HTTP 503 for /checkout`, or "" if it fails at none."""
    seen = [
        one.detail or str(one.outcome) for one in view.votes if one.outcome and one.outcome.counts_as_failure
    ]
    return max(sorted(seen), key=seen.count, default="")


def duration(seconds: float) -> str:
    """A duration for people: `0.4 s`, `12 s`, `5 min`, `6 h`."""
    if seconds < 10:
        return f"{max(0.0, seconds):.1f} s"
    if seconds < 120:
        return f"{seconds:.0f} s"
    if seconds < 7200:
        return f"{seconds / 60:.0f} min"
    return f"{seconds / 3600:.0f} h"
