"""The outage detector: `judge` turns the vantages' probe results into a verdict, such as HEALTHY or DOWN, for every subject.

A "subject" is a cluster, or an application with its own probe in a cluster. Vantages vote on two "signals": the endpoint (data
plane) and the API server (control plane). `seats` are the voters, and a `Tally` is their count. The detector also restrains
automation: during the "warm-up" after a start, in a "freeze" when too many regions fail at once, and by a "hold-down" that
keeps new replicas out of a flapping cluster.
"""

from collections.abc import Callable, Mapping

from msgspec import Struct, structs

from failover.health import warmup
from failover.health.addresses import update_dead_addresses
from failover.health.alerts import raise_alerts
from failover.health.confirm import advance_confirm_clock, confirmation
from failover.health.control_plane import note_hidden, with_controller_read, without_hidden
from failover.health.damping import hold_down, is_held_down, note_verdict, release
from failover.health.freezing import update_freeze
from failover.health.intake import Inputs, add_observations, adopt_policy, detect_jump_or_stall, note_reports
from failover.health.quorum import Tally, tally
from failover.health.sentences import describe_verdict
from failover.health.series import NEVER
from failover.health.state import (
    CachedVerdict,
    HealthState,
    JudgedCluster,
    SignalKey,
    SubjectLayout,
    VerdictHistory,
    origin_of,
)
from failover.health.verdict_table import application_verdict_of, verdict_of
from failover.health.votes import VantageVoter, voters_for
from failover.model.endpoints import has_endpoint, no_endpoint_warning
from failover.model.ids import ClusterName, Subject, VantageName
from failover.model.observation import Signal
from failover.model.time import Now
from failover.model.values import replace
from failover.model.verdict import Judgement, Verdict, VerdictKind, Vote

RECOVERY_FRACTION = 0.5
"""A subject stays DEGRADED until its error share falls below this fraction of the objective's limit."""


def initial_state(now: Now, *, cause: str = "start") -> HealthState:
    """The state of a detector without any data, in warm-up."""
    return HealthState(
        origin=origin_of(now), judged_mono=now.mono, warm_since_mono=now.mono, warm_cause=cause
    )


def restart_warm_up(state: HealthState, now: Now, cause: str) -> HealthState:
    """Begins a new warm-up (I7). `cause`: leadership, clock-jump, un-freeze or policy."""
    return warmup.restart(state, now, cause)


def release_hold_down(state: HealthState, subject: Subject | None) -> HealthState:
    """Ends hold-downs on an operator's `ack`: of one subject (a cluster with its applications) or of all."""

    def meant(key: Subject) -> bool:
        if subject is None or key == subject:
            return True
        return subject.application is None and key.cluster == subject.cluster

    histories = {key: release(item) if meant(key) else item for key, item in state.histories.items()}
    return structs.replace(state, histories=histories, judged={})


def forget_idle_turns(state: HealthState, is_idle: Callable[[Subject], bool]) -> HealthState:
    """Forgets the health changes of idle standbys: starting and stopping one is not flapping. A hold-down stays."""
    idle = {
        key: replace(item, turns=())
        for key, item in state.histories.items()
        if item.turns and not item.serving and not is_held_down(item, state.judged_mono) and is_idle(key)
    }
    return structs.replace(state, histories={**state.histories, **idle}) if idle else state


def lift_freeze(state: HealthState, now: Now) -> HealthState:
    """Ends the freeze on an operator's `resume`, and warms up again."""
    if state.freeze is None:
        return state
    return warmup.restart(structs.replace(state, freeze=None, calm_since_mono=None), now, "un-freeze")


def judge(state: HealthState, inputs: Inputs, now: Now) -> tuple[HealthState, Judgement]:
    """Adds the new observations, judges every subject, and reports what stops automation."""
    policy = inputs.policy
    voters = (state.suspects, state.cordoned)
    state = detect_jump_or_stall(state, policy, now)
    state = adopt_policy(state, inputs, now)
    state = note_reports(state, inputs.reports)
    state, touched = add_observations(state, inputs, now)
    if state.cordoned != inputs.cordoned or state.heartbeats is not inputs.heartbeats:
        state = structs.replace(state, cordoned=inputs.cordoned, heartbeats=inputs.heartbeats)
    if voters != (state.suspects, state.cordoned):
        state = structs.replace(state, judged={}, seats={})
    state = warmup.finish(state, policy, now)
    state = note_hidden(state, touched, inputs.readings, now.mono)
    state, up_votes = _judge_all(state, touched, inputs.readings, now)
    state = structs.replace(state, intermittent=inputs.intermittent if state.warm_cause is None else ())
    state = update_dead_addresses(state, policy, inputs.received, now)
    verdicts = tuple([item.verdict for item in state.judged.values()])
    frozen = state.freeze is not None
    state = update_freeze(
        state, Judgement(verdicts=verdicts), policy, up_votes, now, inputs.moved_away, inputs.answered
    )
    if frozen and state.freeze is None:
        state = warmup.restart(state, now, "un-freeze")
    judgement = Judgement(
        verdicts=verdicts,
        freeze=state.freeze,
        warm_up=warmup.describe(state, policy, now),
        suspect_vantages=tuple([item.name for item in policy.fleet.vantages if item.name in state.suspects]),
        silent_vantages=_silent_vantages(state, now),
        intermittent=state.intermittent,
        dead_addresses=state.dead_addresses,
    )
    state, alerts = raise_alerts(state, judgement, policy, now)
    return state, replace(judgement, alerts=alerts) if alerts else judgement


class _JudgementRound(Struct, frozen=True, kw_only=True):
    """The constants of one judgement. `touched`: signals with new observations. `intermittent`: clusters found to fail again and
    again. `readings`: when the controller last read each cluster.
    """

    state: HealthState
    layout: SubjectLayout
    touched: frozenset[SignalKey]
    now: Now
    intermittent: frozenset[ClusterName]
    readings: Mapping[ClusterName, float]

    def control(self, watched: JudgedCluster, seats: tuple[VantageVoter, ...], before: Tally | None) -> Tally:
        """Counts the votes on a control plane. The controller's own inventory replaces the votes of vantages that cannot probe the
        API server.
        """
        key, hidden = watched.control_key, self.state.hidden.get(watched.cluster)
        if not hidden:
            return self.tally(key, Signal.CONTROL_PLANE, seats, before)
        limit = self.layout.policy.fleet.timing.inventory_max_age_s
        read_until = self.readings.get(watched.cluster, NEVER) + limit
        read = self.now.mono < read_until
        if before is not None and before.read is read and self.still_counts(key, before):
            return before
        seats = without_hidden(seats, hidden)
        counted = self.tally(key, Signal.CONTROL_PLANE, seats, None)
        return with_controller_read(counted, seats, read_until) if read else counted

    def still_counts(self, key: SignalKey, before: Tally) -> bool:
        """Is a count still valid: no new observations, and none that became too old?"""
        return key not in self.touched and self.now.mono < before.fresh_until

    def tally(
        self, key: SignalKey, signal: Signal, seats: tuple[VantageVoter, ...], before: Tally | None
    ) -> Tally:
        """Counts a signal, or returns the previous count if it is still valid."""
        if before is not None and self.still_counts(key, before):
            return before
        fleet = self.layout.policy.fleet
        return tally(
            signal,
            seats,
            self.state.series.get(key, {}),
            quorum=fleet.quorum,
            timing=fleet.timing,
            now_mono=self.now.mono,
            before=before,
        )

    def clock(self, key: SignalKey, counted: Tally, confirm_clocks: dict[SignalKey, float]) -> float | None:
        """Returns since when this signal's outage has been under confirmation, or None, and stores that in `confirm_clocks`."""
        clock = advance_confirm_clock(
            self.state.confirm_clocks.get(key), counted, self.state.judged_mono, self.now.mono
        )
        if clock is None:
            confirm_clocks.pop(key, None)
        else:
            confirm_clocks[key] = clock
        return clock

    def still_valid(self, last: CachedVerdict, key: SignalKey, control: Tally) -> bool:
        """Is the previous verdict still valid: no new observations, and none that became too old?"""
        return last.control is control and self.now.mono < last.valid_until and key not in self.touched

    def heartbeat(self, cluster: ClusterName) -> bool:
        """Does the cluster still send heartbeats?"""
        newest = self.state.heartbeats.get(cluster)
        limit = self.layout.policy.fleet.timing.evidence_max_age_s
        return newest is not None and self.now.mono - newest <= limit


def _judge_all(
    state: HealthState, touched: frozenset[SignalKey], readings: Mapping[ClusterName, float], now: Now
) -> tuple[HealthState, Mapping[ClusterName, int]]:
    """Judges every cluster. Returns the new state, and each cluster's number of "up" votes on its data plane."""
    layout = state.layout
    assert layout is not None
    intermittent = frozenset(item.cluster for item in state.intermittent)
    round_ = _JudgementRound(
        state=state, layout=layout, touched=touched, now=now, intermittent=intermittent, readings=readings
    )
    judged: dict[Subject, CachedVerdict] = {}
    histories = {key: item for key, item in state.histories.items() if is_held_down(item, now.mono)}
    confirm_clocks = dict(state.confirm_clocks)
    seats = state.seats or {
        region: voters_for(layout.policy.fleet, region, state.suspects, state.cordoned)
        for region in dict.fromkeys(watched.region for watched in layout.clusters)
    }
    for watched in layout.clusters:
        _judge_cluster(round_, watched, seats[watched.region], judged, histories, confirm_clocks)
    up_votes = {watched.cluster: judged[watched.subjects[0]].data.up_votes for watched in layout.clusters}
    state = structs.replace(
        state,
        judged_mono=now.mono,
        judged=judged,
        histories=histories,
        confirm_clocks=confirm_clocks,
        seats=seats,
    )
    return state, up_votes


def _judge_cluster(
    round_: _JudgementRound,
    watched: JudgedCluster,
    seats: tuple[VantageVoter, ...],
    judged: dict[Subject, CachedVerdict],
    histories: dict[Subject, VerdictHistory],
    confirm_clocks: dict[SignalKey, float],
) -> None:
    """Judges all subjects of one cluster. They share its control plane, which is counted once."""
    state, timing, now_mono = round_.state, round_.layout.policy.fleet.timing, round_.now.mono
    last = state.judged.get(watched.subjects[0])
    control_key = watched.control_key
    control = round_.control(watched, seats, last.control if last else None)
    control_clock = round_.clock(control_key, control, confirm_clocks)
    for subject, data_key in zip(watched.subjects, watched.data_keys, strict=True):
        last, before = state.judged.get(subject), state.histories.get(subject)
        if last is not None and before is not None and round_.still_valid(last, data_key, control):
            judged[subject], histories[subject] = last, before
            continue
        data = round_.tally(data_key, Signal.DATA_PLANE, seats, last.data if last else None)
        data_clock = round_.clock(data_key, data, confirm_clocks)
        kind = _verdict_kind(round_, subject, before, data, control)
        confirming = kind.no_longer_serves and not (last is not None and last.verdict.confirmed)
        if subject.application and confirming and _predates_return(data, judged[watched.subjects[0]].verdict):
            data_clock = None
        failing = kind is not VerdictKind.HEALTHY and (_has_failed(data) or control.first_failure is not None)
        history = note_verdict(before, kind, timing, now_mono, failing=failing)
        if (
            subject.application is None
            and subject.cluster in round_.intermittent
            and (not history.acknowledged or _has_failed(data))
        ):
            history = hold_down(history, timing, now_mono)
        histories[subject] = history
        verdict = _verdict(round_, subject, kind, history, data, control, (data_clock, control_clock))
        judged[subject] = CachedVerdict(
            verdict=verdict,
            data=data,
            control=control,
            valid_until=_valid_until(round_, verdict, history, data, control),
        )


def _predates_return(application: Tally, cluster: Verdict) -> bool:
    """Whether a vantage has only just seen the cluster answer again. Its probe of the application may have been sent before."""
    back = {one.vantage for one in cluster.data.votes if one.successes == 1}
    return cluster.kind is VerdictKind.UNKNOWN and any(
        one.vote is Vote.DOWN and one.vantage in back for one in application.view.votes
    )


def _has_failed(data: Tally) -> bool:
    return any(one.series is not None and one.series.first_failure is not None for one in data.sights)


def _verdict_kind(
    round_: _JudgementRound, subject: Subject, before: VerdictHistory | None, data: Tally, control: Tally
) -> VerdictKind:
    breached = _objective_breached(round_, before, data)
    if subject.application is not None:
        return application_verdict_of(data.view.state, control.view.state, slo_breached=breached)
    return verdict_of(
        data.view.state,
        control.view.state,
        heartbeat=round_.heartbeat(subject.cluster),
        slo_breached=breached,
    )


def _objective_breached(round_: _JudgementRound, before: VerdictHistory | None, data: Tally) -> bool:
    """Did too many probes miss the objective? A DEGRADED subject must come well below the limit to recover."""
    if not data.lingering_percent and not data.missed_percent:
        return False
    limit = round_.layout.policy.fleet.timing.objective.errors_percent
    if before is not None and before.kind is VerdictKind.DEGRADED:
        return data.lingering_percent > limit * RECOVERY_FRACTION
    return data.missed_percent > limit


def _verdict(
    round_: _JudgementRound,
    subject: Subject,
    kind: VerdictKind,
    history: VerdictHistory,
    data: Tally,
    control: Tally,
    confirm_clocks: tuple[float | None, float | None],
) -> Verdict:
    fleet, state, now = round_.layout.policy.fleet, round_.state, round_.now
    proof = confirmation(
        kind,
        data_clock=confirm_clocks[0],
        control_clock=confirm_clocks[1],
        voting_outside=data.voting_outside,
        quorum=fleet.quorum,
        timing=fleet.timing,
        now_mono=now.mono,
    )
    hold = history.hold_until if is_held_down(history, now.mono) else None
    missed = data.lingering_percent if kind is VerdictKind.DEGRADED else data.missed_percent
    return Verdict(
        subject=subject,
        kind=kind,
        since=state.wall(history.since_mono),
        sentence=no_endpoint_warning(subject.cluster)
        if kind is VerdictKind.UNKNOWN and not has_endpoint(fleet, subject.cluster)
        else describe_verdict(subject, kind, data, control, proof, now.mono),
        data=data.view,
        control=control.view,
        confirmed=proof.confirmed,
        confirming_s=proof.confirming_s,
        confirm_needed_s=proof.needed_s,
        first_failure_mono=data.first_failure,
        first_failure_took_s=data.first_failure_took_s,
        last_success_mono=data.last_success,
        evidence=data.evidence + (control.evidence if kind is VerdictKind.DOWN else ()),
        hold_down_until=None if hold is None else state.wall(hold),
        dissent_possible=proof.dissent_possible,
        data_confirmed=proof.data_confirmed,
        missed_percent=round(missed, 1) if missed else 0.0,
    )


def _valid_until(
    round_: _JudgementRound, verdict: Verdict, history: VerdictHistory, data: Tally, control: Tally
) -> float:
    """Until when the verdict stays the same without new observations. An outage is judged every time."""
    if verdict.kind.no_longer_serves:
        return round_.now.mono
    until = min(data.fresh_until, control.fresh_until)
    if verdict.hold_down_until is not None and history.hold_until is not None:
        return min(until, history.hold_until)
    return until


def _silent_vantages(state: HealthState, now: Now) -> tuple[VantageName, ...]:
    layout = state.layout
    assert layout is not None
    limit = layout.policy.fleet.timing.evidence_max_age_s
    return tuple(
        vantage.name
        for vantage in layout.policy.fleet.vantages
        if now.mono - state.seen.get(vantage.name, NEVER) > limit
    )
