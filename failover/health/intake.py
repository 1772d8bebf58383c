"""Adds new input to the outage detector's state: probe results ("observations"), the vantages' checks of their own network, and a
changed policy.

Repeated, late and out-of-order observations change nothing, nor do those from an earlier start ("boot") of a vantage's process.
The order within a batch does not matter. Some inputs begin a "warm-up", in which automation waits for enough new probes.
"""

import math
from collections.abc import Iterable, Mapping
from dataclasses import field

from msgspec import structs

from failover.health import warmup
from failover.health.series import NEVER, Series, discard_failures, extend
from failover.health.state import (
    HealthState,
    JudgedCluster,
    SignalKey,
    SubjectLayout,
    VantageBoots,
    origin_of,
)
from failover.model.ids import ClusterName, RegionName, Subject, VantageName
from failover.model.observation import Observation, Outcome, Received, Signal, VantageReport
from failover.model.policy import ClusterEntry, Policy
from failover.model.time import Now
from failover.model.values import replace, value_type
from failover.model.verdict import IntermittentFailure, Judgement

BOOTS_REMEMBERED = 32
CLOCK_JUMP_S = 1.0


@value_type
class Inputs:
    """New input since the last judgement, and the current policy.

    `definitions`: the hash of each current probe definition; observations of any other definition are ignored. `reports`: the
    latest self-check of each vantage. `cordoned`: vantages that may not vote. `heartbeats`: monotonic second of each cluster's
    newest heartbeat. `readings`: monotonic second at which the controller began its newest complete inventory of each cluster.
    `moved_away`: regions that finished runs have moved away from. `intermittent`, `answered`: from the endpoints' logs, the
    clusters that flap, and when any request last passed in each cluster.
    """

    policy: Policy
    definitions: Mapping[SignalKey, str]
    received: tuple[Received, ...] = ()
    reports: tuple[VantageReport, ...] = ()
    cordoned: frozenset[VantageName] = frozenset()
    heartbeats: Mapping[ClusterName, float] = field(default_factory=dict)
    readings: Mapping[ClusterName, float] = field(default_factory=dict)
    moved_away: frozenset[RegionName] = frozenset()
    intermittent: tuple[IntermittentFailure, ...] = ()
    answered: Mapping[ClusterName, float] = field(default_factory=dict)


def detect_jump_or_stall(state: HealthState, policy: Policy, now: Now) -> HealthState:
    """Notices a jump of the wall clock and a pause of this process. Both begin a new warm-up.

    After a long pause all votes are stale through our own fault; without the warm-up the fleet would look down (I5, I6).
    """
    jump = origin_of(now) - state.origin
    if abs(jump.total_seconds()) > CLOCK_JUMP_S:
        freeze = replace(state.freeze, since=state.freeze.since + jump) if state.freeze else None
        state = structs.replace(state, origin=origin_of(now), freeze=freeze)
        state = warmup.restart(state, now, "clock-jump")
    if now.mono - state.judged_mono > policy.fleet.timing.evidence_max_age_s:
        state = warmup.restart(state, now, "stall")
    return state


def after_clock_jump(judgement: Judgement, state: HealthState, policy: Policy, now: Now) -> Judgement:
    """Returns the judgement marked as warming up, if the wall clock has jumped since the judgement was made."""
    if abs((origin_of(now) - state.origin).total_seconds()) <= CLOCK_JUMP_S:
        return judgement
    return replace(judgement, warm_up=warmup.describe(detect_jump_or_stall(state, policy, now), policy, now))


def adopt_policy(state: HealthState, inputs: Inputs, now: Now) -> HealthState:
    """Adopts a changed policy and drops the series of removed vantages and changed probes.

    A new or differently probed cluster has no data yet. A warm-up keeps that from looking like an outage.
    """
    layout = state.layout
    if layout is not None and layout.policy is inputs.policy and layout.definitions is inputs.definitions:
        return state
    if layout is not None and layout.policy == inputs.policy and layout.definitions == inputs.definitions:
        return state
    fresh = _layout(inputs)
    series = {
        key: {
            name: item
            for name, item in by_vantage.items()
            if name in fresh.vantages and item.definition == fresh.definitions.get(key)
        }
        for key, by_vantage in state.series.items()
        if key in fresh.definitions
    }
    confirm_clocks = {key: clock for key, clock in state.confirm_clocks.items() if key in fresh.definitions}
    before = None if layout is None else layout.definitions
    state = structs.replace(
        state,
        layout=fresh,
        series=series,
        confirm_clocks=confirm_clocks,
        judged={},
        seats={},
        hidden=_still_hidden(state, fresh),
    )
    if before is not None and any(
        not key[1] and before.get(key) != definition for key, definition in fresh.definitions.items()
    ):
        return warmup.restart(state, now, "policy")
    return state


def _still_hidden(state: HealthState, fresh: SubjectLayout) -> dict[ClusterName, frozenset[VantageName]]:
    """By cluster, the vantages that cannot probe its API server. Drops clusters whose control-plane probe has changed."""
    before = fresh.definitions if state.layout is None else state.layout.definitions
    same = {
        item.cluster
        for item in fresh.clusters
        if before.get(item.control_key) == fresh.definitions.get(item.control_key)
    }
    return {name: hidden & fresh.vantages for name, hidden in state.hidden.items() if name in same}


def note_reports(state: HealthState, reports: Iterable[VantageReport]) -> HealthState:
    """Records which vantages failed their self-check, and discards their current probe failures (I5)."""
    suspects = dict(state.suspects)
    turned: set[VantageName] = set()
    for report in reports:
        boots = state.boots.get(report.vantage)
        if boots is not None and report.boot_id in boots.earlier:
            continue
        if report.suspect:
            if report.vantage not in suspects:
                turned.add(report.vantage)
            suspects[report.vantage] = report.suspect
        else:
            suspects.pop(report.vantage, None)
    if suspects == state.suspects:
        return state
    series = state.series
    if turned:
        series = {
            key: {
                name: discard_failures(item) if name in turned else item for name, item in by_vantage.items()
            }
            for key, by_vantage in series.items()
        }
    return structs.replace(state, suspects=suspects, series=series)


def add_observations(
    state: HealthState, inputs: Inputs, now: Now
) -> tuple[HealthState, frozenset[SignalKey]]:
    """Adds all observations that count; returns the state and the signals that changed."""
    if not inputs.received or state.layout is None:
        return state, frozenset()
    timing = inputs.policy.fleet.timing
    boots, seen = dict(state.boots), dict(state.seen)
    touched: dict[SignalKey, dict[VantageName, Series]] = {}
    for received in _in_order(inputs.received):
        observation = received.observation
        name = observation.vantage
        if name not in state.layout.vantages:
            continue
        measured = min(received.measured_mono, received.received_mono, now.mono)
        before = boots.get(name)
        after = boots[name] = _track_boot(before, observation, measured)
        if after.current != observation.boot_id:
            continue
        if after is not before:
            seen[name] = max(seen.get(name, NEVER), received.received_mono)
        subject = observation.subject
        key: SignalKey = (subject.cluster, subject.application or "", observation.signal)
        if state.layout.definitions.get(key) != observation.definition:
            continue
        if observation.no_such_name and _has_had_verdict(state, subject):
            observation = replace(observation, outcome=Outcome.WRONG_ANSWER)
        by_vantage = touched.get(key)
        if by_vantage is None:
            by_vantage = touched[key] = dict(state.series.get(key, {}))
        by_vantage[name] = extend(
            by_vantage.get(name),
            observation,
            measured,
            timing,
            warm_up_id=state.warm_up_id,
            warm_since_mono=state.warm_since_mono,
            excused=name in state.suspects,
        )
    series = {**state.series, **touched}
    return structs.replace(state, series=series, boots=boots, seen=seen), frozenset(touched)


def _has_had_verdict(state: HealthState, subject: Subject) -> bool:
    """Whether a quorum has ever judged the subject. Its host name is then not private, which a restarted vantage cannot know."""
    history = state.histories.get(subject)
    return history is not None and history.serving is not None


def _layout(inputs: Inputs) -> SubjectLayout:
    """Lists what gets a verdict under the policy: every cluster, and each application in the clusters where it has its own probe."""
    own = {(key[0], key[1]) for key in inputs.definitions if key[1] and key[2] == Signal.DATA_PLANE.value}
    return SubjectLayout(
        policy=inputs.policy,
        definitions=inputs.definitions,
        vantages=frozenset(vantage.name for vantage in inputs.policy.fleet.vantages),
        clusters=tuple(_judged_cluster(entry, inputs.policy, own) for entry in inputs.policy.fleet.clusters),
    )


def _judged_cluster(entry: ClusterEntry, policy: Policy, own: set[tuple[str, str]]) -> JudgedCluster:
    applications = [item.name for item in policy.applications if (entry.name, item.name) in own]
    subjects = (
        Subject(cluster=entry.name),
        *(Subject(cluster=entry.name, application=name) for name in applications),
    )
    return JudgedCluster(
        cluster=entry.name,
        region=entry.region,
        subjects=subjects,
        control_key=(*subjects[0].key, Signal.CONTROL_PLANE.value),
        data_keys=tuple((*subject.key, Signal.DATA_PLANE.value) for subject in subjects),
    )


def _in_order(received: tuple[Received, ...]) -> list[Received]:
    """Sorted by vantage, boot (oldest observation first) and sequence, so that the order of arrival does not matter."""
    began: dict[tuple[str, str], float] = {}
    finite = [item for item in received if math.isfinite(item.measured_mono)]
    for item in finite:
        boot = (item.observation.vantage, item.observation.boot_id)
        if item.measured_mono < began.get(boot, math.inf):
            began[boot] = item.measured_mono

    def place(item: Received) -> tuple[str, float, str, int, float]:
        observation = item.observation
        vantage, boot = observation.vantage, observation.boot_id
        return vantage, began[vantage, boot], boot, observation.sequence, item.measured_mono

    return sorted(finite, key=place)


def _track_boot(boots: VantageBoots | None, observation: Observation, measured_mono: float) -> VantageBoots:
    """Tracks a vantage's current boot (process start): the boot with the newest measurement.

    An earlier boot becomes current again if its sequence keeps rising. The later boot was then a second process, or forged, and
    must not silence the vantage permanently.
    """
    boot_id, sequence = observation.boot_id, observation.sequence
    if boots is None:
        return VantageBoots(current=boot_id, sequence=sequence, newest_mono=measured_mono, earlier={})
    if boot_id == boots.current:
        if sequence <= boots.sequence:
            return boots
        newest_mono = max(boots.newest_mono, measured_mono)
        return VantageBoots(
            current=boot_id, sequence=sequence, newest_mono=newest_mono, earlier=boots.earlier
        )
    if sequence <= boots.earlier.get(boot_id, -1):
        return boots
    earlier = {name: last for name, last in boots.earlier.items() if name != boot_id}
    if measured_mono <= boots.newest_mono:
        return structs.replace(boots, earlier=_most_recent_boots({**earlier, boot_id: sequence}))
    earlier[boots.current] = boots.sequence
    return VantageBoots(
        current=boot_id, sequence=sequence, newest_mono=measured_mono, earlier=_most_recent_boots(earlier)
    )


def _most_recent_boots(earlier: dict[str, int]) -> dict[str, int]:
    return dict(list(earlier.items())[-BOOTS_REMEMBERED:])
