"""The state of the outage detector (`detector.judge`) between two calls, as frozen values whose mappings are never changed in
place.

A "subject" gets a verdict: it is a cluster, or an application with its own probe in a cluster. A "signal" is what is probed:
the endpoint (data plane) or the API server (control plane).

All times are the controller's monotonic seconds, so a jump of the wall clock shortens nothing. Values created many times a
second are msgspec structs, which are much faster to create and copy than dataclasses.
"""

from collections.abc import Mapping
from datetime import datetime, timedelta

from msgspec import Struct

from failover.health.quorum import Tally
from failover.health.series import Series
from failover.health.votes import VantageVoter
from failover.model.ids import ClusterName, RegionName, Subject, VantageName
from failover.model.policy import Policy
from failover.model.time import Now
from failover.model.values import value_type
from failover.model.verdict import DeadAddress, Freeze, IntermittentFailure, Verdict, VerdictKind

SignalKey = tuple[str, str, str]
"""Cluster, application ("" for the cluster itself), signal: as `ProbeDefinition.key`."""


class VantageBoots(Struct, frozen=True):
    """Identifies a vantage's current process start ("boot") and its newest probe result. `earlier` has the last sequence number of
    each earlier boot.
    """

    current: str
    sequence: int
    newest_mono: float
    earlier: Mapping[str, int]


@value_type
class VerdictHistory:
    """One subject's verdicts over time.

    `serving` is None until the first clear verdict, and `turns` are the times at which it changed. A flapping cluster is "held
    down", and gets no new replicas until `hold_until`. `escalations` counts hold-downs, less one per quiet day since
    `last_hold`.
    """

    kind: VerdictKind
    since_mono: float
    serving: bool | None = None
    turns: tuple[float, ...] = ()
    hold_until: float | None = None
    escalations: int = 0
    last_hold: float | None = None
    healthy: tuple[float, float] | None = None
    """Start and end of the subject's last HEALTHY period. Kept during a gap without a verdict, as long as no probe fails."""
    acknowledged: bool = False
    """Whether a person has ended the last hold-down with `ack`. Only a new failure starts another."""


@value_type
class JudgedCluster:
    """One cluster and all subjects judged there, the cluster itself first. `data_keys`: their data-plane signals, in that order."""

    cluster: ClusterName
    region: RegionName
    subjects: tuple[Subject, ...]
    control_key: SignalKey
    data_keys: tuple[SignalKey, ...]


@value_type
class SubjectLayout:
    """All subjects to judge, computed once for a policy and its probe definitions."""

    policy: Policy
    definitions: Mapping[SignalKey, str]
    clusters: tuple[JudgedCluster, ...]
    vantages: frozenset[VantageName]


class CachedVerdict(Struct, frozen=True):
    """A cached verdict and its vote counts. Valid until `valid_until`, unless new observations arrive."""

    verdict: Verdict
    data: Tally
    control: Tally
    valid_until: float


class HealthState(Struct, frozen=True):
    """Everything that the next call of `judge` builds on.

    `durable.py` saves `histories`, `freeze`, `returned` and `hidden` for the next process. The rest is collected anew during a
    warm-up, in which automation waits; `warm_cause` is None once that is over.

    * `origin`: the wall time at monotonic second 0, for display. `judged_mono`: the time of the last call.
    * `suspects`: vantages that failed their own network check. `seen`: when each vantage last reported.
    * `hidden`: vantages that cannot or may not ask a cluster's API server. `heartbeats`: each cluster's newest.
    * `confirm_clocks`: since when a quorum has seen a signal down without a successful outside probe. An outage is confirmed
    once its clock has run for long enough.
    * `calm_since_mono`: since when the reason for the `freeze` (too many regions failing at once) is gone.
    * `returned`: regions that were moved away from and have been healthy since.
    * `alert_since`: when each active alert was raised, by code and subject.
    * `judged`, `seats`: the cached verdicts, and each region's voters. Set to `{}` to compute them again.
    * `intermittent`: the clusters that fail again and again.
    """

    origin: datetime
    judged_mono: float
    warm_since_mono: float
    warm_cause: str | None
    warm_up_id: int = 1
    layout: SubjectLayout | None = None
    series: Mapping[SignalKey, Mapping[VantageName, Series]] = {}
    boots: Mapping[VantageName, VantageBoots] = {}
    suspects: Mapping[VantageName, str] = {}
    cordoned: frozenset[VantageName] = frozenset()
    heartbeats: Mapping[ClusterName, float] = {}
    seen: Mapping[VantageName, float] = {}
    confirm_clocks: Mapping[SignalKey, float] = {}
    histories: Mapping[Subject, VerdictHistory] = {}
    freeze: Freeze | None = None
    calm_since_mono: float | None = None
    returned: frozenset[RegionName] = frozenset()
    alert_since: Mapping[tuple[str, str], float] = {}
    judged: Mapping[Subject, CachedVerdict] = {}
    seats: Mapping[RegionName, tuple[VantageVoter, ...]] = {}
    intermittent: tuple[IntermittentFailure, ...] = ()
    dead_addresses: tuple[DeadAddress, ...] = ()
    hidden: Mapping[ClusterName, frozenset[VantageName]] = {}

    def wall(self, mono: float) -> datetime:
        """The wall time of a monotonic second."""
        return self.origin + timedelta(seconds=mono)


def origin_of(now: Now) -> datetime:
    """The wall time at which this machine's monotonic clock showed 0, as the wall clock has it now."""
    return now.wall - timedelta(seconds=now.mono)
