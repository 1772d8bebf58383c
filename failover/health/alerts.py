"""Raises alerts from verdicts and vantages. An alert keeps its start time for as long as it is active."""

from collections.abc import Iterator

from msgspec import Struct, structs

from failover.health.sentences import duration
from failover.health.state import HealthState
from failover.model.endpoints import has_endpoint
from failover.model.policy import Policy
from failover.model.time import Now
from failover.model.verdict import Alert, Judgement, Verdict, VerdictKind, Vote

ALERT_DELAY_INTERVALS = 3
"""Every real outage passes through PATH_PROBLEM and UNKNOWN, so these are reported only after so many intervals."""


class _AlertDraft(Struct, frozen=True, kw_only=True):
    code: str
    subject: str
    sentence: str
    page: bool = False


def raise_alerts(
    state: HealthState, judgement: Judgement, policy: Policy, now: Now
) -> tuple[HealthState, tuple[Alert, ...]]:
    """All active alerts in a stable order, and the state that remembers since when each is active."""
    found = [*_freeze_alerts(judgement), *_flapping_alerts(judgement)]
    healthy, unknown = VerdictKind.HEALTHY, VerdictKind.UNKNOWN
    for verdict in judgement.verdicts:
        if verdict.kind is unknown and not has_endpoint(policy.fleet, verdict.subject.cluster):
            continue  # no vantage probes it, so nothing is wrong
        # Most clusters are healthy, and this runs at every tick.
        if verdict.kind is not healthy or verdict.hold_down_until is not None:
            found += _verdict_alerts(verdict, state, policy, now)
        if not verdict.dissent_possible and state.warm_cause is None and verdict.subject.application is None:
            found += _no_spare_vantage(verdict, policy)
    found += _vantage_alerts(state, judgement, now)
    if not found and not state.alert_since:
        return state, ()
    since = {
        (item.code, item.subject): state.alert_since.get((item.code, item.subject), now.mono)
        for item in found
    }
    alerts = tuple(
        Alert(
            code=item.code,
            sentence=item.sentence,
            subject=item.subject,
            since=state.wall(since[item.code, item.subject]),
            page=item.page,
        )
        for item in found
    )
    return structs.replace(state, alert_since=since), alerts


def _freeze_alerts(judgement: Judgement) -> Iterator[_AlertDraft]:
    if judgement.freeze is not None:
        sentence = f"all automation is frozen: {judgement.freeze.sentence}; `failover resume` ends the freeze"
        yield _AlertDraft(code="frozen", subject="", sentence=sentence, page=True)


def _flapping_alerts(judgement: Judgement) -> Iterator[_AlertDraft]:
    for item in judgement.intermittent:
        verdict = judgement.of_cluster(item.cluster)
        if verdict is None or not verdict.confirmed:
            sentence = (
                f"{item.sentence}: the cluster fails again and again, and its traffic is "
                "moved away only if other clusters can serve it"
            )
            yield _AlertDraft(code="intermittent", subject=item.cluster, sentence=sentence, page=True)


def _verdict_alerts(verdict: Verdict, state: HealthState, policy: Policy, now: Now) -> Iterator[_AlertDraft]:
    history = state.histories[verdict.subject]
    subject = str(verdict.subject)
    lasting_s = now.mono - history.since_mono
    patient = lasting_s >= ALERT_DELAY_INTERVALS * policy.fleet.timing.interval_s
    cold = state.warm_cause is not None
    code = verdict.kind.lower().replace("_", "-")
    if verdict.kind is VerdictKind.PATH_PROBLEM:
        if patient:
            yield _AlertDraft(code=code, subject=subject, sentence=verdict.sentence, page=True)
            yield from _lone_dissenter_alerts(verdict, lasting_s)
    elif verdict.kind is VerdictKind.UNKNOWN:
        if patient and not cold:
            yield _AlertDraft(code=code, subject=subject, sentence=verdict.sentence)
    elif verdict.kind is not VerdictKind.HEALTHY:
        yield _AlertDraft(code=code, subject=subject, sentence=verdict.sentence, page=verdict.confirmed)
    failing = subject in [item.cluster for item in state.intermittent]
    if verdict.missed_percent and not failing:
        yield from _gray_failure_alerts(verdict, policy)
    if verdict.hold_down_until is not None:
        until = f"{verdict.hold_down_until:%Y-%m-%d %H:%M:%S} UTC"
        why = (
            f"is flapping ({len(history.turns)} health changes recently)"
            if history.turns
            else "failed again and again"
        )
        ends = (
            " at the earliest"
            if failing
            else f"; `failover ack {verdict.subject.cluster}` ends this waiting period early"
        )
        effect = (
            "the application cannot fail back there"
            if verdict.subject.application
            else "failover places no new replicas in the cluster"
        )
        yield _AlertDraft(
            code="held-down",
            subject=subject,
            sentence=f"{subject} {why}, so {effect} until {until}{ends}",
        )


def _gray_failure_alerts(verdict: Verdict, policy: Policy) -> Iterator[_AlertDraft]:
    """Reports a high error rate as a gray failure, even when the errors have cost so many "up" votes that the verdict is UNKNOWN
    or PATH_PROBLEM.
    """
    if verdict.kind not in (VerdictKind.UNKNOWN, VerdictKind.PATH_PROBLEM):
        return
    if verdict.missed_percent > policy.fleet.timing.objective.errors_percent:
        yield _AlertDraft(
            code=VerdictKind.DEGRADED.value.lower(),
            subject=str(verdict.subject),
            sentence=f"{verdict.missed_percent:g} % of recent probes of {verdict.subject} failed or were too slow, with successes in "
            "between: this is a gray failure (a partial outage), which starts no evacuation",
        )


def _lone_dissenter_alerts(verdict: Verdict, lasting_s: float) -> Iterator[_AlertDraft]:
    """One vantage contradicts a quorum that sees an outage. It may be right, or it may reach a proxy that always answers."""
    votes = verdict.data.votes
    ups = [item.vantage for item in votes if item.vote is Vote.UP]
    downs = sum(1 for item in votes if item.vote is Vote.DOWN)
    if len(ups) == 1 and downs >= verdict.data.quorum:
        yield _AlertDraft(
            code="lone-dissenter",
            subject=f"{ups[0]}/{verdict.subject}",
            sentence=f"only vantage {ups[0]} reaches {verdict.subject}; {downs} of {verdict.data.configured} vantages "
            f"have failed to reach it for {duration(lasting_s)}. The disagreement blocks automatic failover. "
            f"If {ups[0]} is wrong: `failover cordon vantage/{ups[0]}`",
            page=True,
        )


def _no_spare_vantage(verdict: Verdict, policy: Policy) -> Iterator[_AlertDraft]:
    region = policy.fleet.region_of[verdict.subject.cluster]
    vantages = policy.fleet.outside_vantages(region)
    if len(vantages) > policy.fleet.quorum:
        outside = [vantage.name for vantage in vantages]
        votes = verdict.data.votes
        missing = [item.vantage for item in votes if item.vote is Vote.UNKNOWN and item.vantage in outside]
        who = f"vantage {missing[0]} has" if len(missing) == 1 else f"vantages {', '.join(missing)} have"
        yield _AlertDraft(
            code="no-dissent",
            subject=str(verdict.subject),
            sentence=f"{who} no vote on the health of {verdict.subject}. No spare vantage is left to cross-check the "
            f"others, so confirming an outage takes {duration(verdict.confirm_needed_s)}",
        )


def _vantage_alerts(state: HealthState, judgement: Judgement, now: Now) -> Iterator[_AlertDraft]:
    for name in judgement.suspect_vantages:
        sentence = f"vantage {name} failed its own network check and does not vote: {state.suspects[name]}"
        yield _AlertDraft(code="self-suspect", subject=name, sentence=sentence)
    if state.warm_cause is not None:
        return
    for name in judgement.silent_vantages:
        last = state.seen.get(name)
        lasting = (
            "has never reported" if last is None else f"has not reported for {duration(now.mono - last)}"
        )
        sentence = f"vantage {name} {lasting}, so it does not vote; a health verdict still needs the same number of votes"
        yield _AlertDraft(code="vantage-silent", subject=name, sentence=sentence)
