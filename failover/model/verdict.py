"""Data types for verdicts, the health states such as HEALTHY or DOWN, and for the votes and probe results behind them.

A verdict's subject is a cluster, or one application in a cluster. A signal is what the vantages probe: the data plane (the
clients' endpoint) or the control plane (the API server). A vantage is outside if it is in another region than the subject.
`later(x)` declares a field with the default x that is left out of the JSON while it has that value.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import cached_property

from failover.model.codec import later
from failover.model.ids import ClusterName, RegionName, Subject, VantageName
from failover.model.observation import Outcome, Signal
from failover.model.values import value_type


class Vote(StrEnum):
    """One vantage's view of one signal. Abstaining is `unknown`."""

    UP = "up"
    DOWN = "down"
    UNKNOWN = "unknown"


class SignalState(StrEnum):
    """The quorum's view of one signal."""

    UP = "up"
    DOWN = "down"
    SPLIT = "split"
    UNKNOWN = "unknown"


class VerdictKind(StrEnum):
    """Verdicts, as listed in docs/reference/states.md."""

    HEALTHY = "HEALTHY"
    CONTROL_PLANE_DOWN = "CONTROL_PLANE_DOWN"
    CONTROL_PLANE_UNKNOWN = "CONTROL_PLANE_UNKNOWN"
    DATA_PLANE_DOWN = "DATA_PLANE_DOWN"
    DOWN = "DOWN"
    ISOLATED = "ISOLATED"
    PATH_PROBLEM = "PATH_PROBLEM"
    DEGRADED = "DEGRADED"
    UNKNOWN = "UNKNOWN"

    @cached_property
    def no_longer_serves(self) -> bool:
        """The data plane is down by quorum: automation may steer, or evacuate where it is DOWN."""
        return self in _NO_LONGER_SERVE

    @cached_property
    def serves(self) -> bool:
        """A quorum says that clients are served (I4)."""
        return self in _SERVE


_NO_LONGER_SERVE = (VerdictKind.DATA_PLANE_DOWN, VerdictKind.DOWN, VerdictKind.ISOLATED)
_SERVE = (
    VerdictKind.HEALTHY,
    VerdictKind.CONTROL_PLANE_DOWN,
    VerdictKind.CONTROL_PLANE_UNKNOWN,
    VerdictKind.DEGRADED,
)


@value_type
class VoteView:
    """One vantage's vote, with the probe results behind it.

    `measured_mono` is the time of its latest probe on the controller's monotonic clock, or None if it never reported. `reason`
    explains a vote of `unknown`. `detail` describes the latest `outcome`, for example `HTTP 404`.
    """

    vantage: VantageName
    vote: Vote
    outcome: Outcome | None = None
    measured_mono: float | None = None
    failures: int = 0
    successes: int = 0
    reason: str = ""
    detail: str = ""
    blocked: int = later(0)
    """The HTTP status with which the endpoint turns this vantage's probes away, if that is why it has no vote."""
    hidden: bool = later(False)
    """It has no vote because it has no access to the API server."""
    rising: bool = later(False)
    """Its probes pass, but too few yet for a vote."""
    awaits_certificate: bool = later(False)
    """It has no vote because a new DNS name has no certificate yet."""


@value_type
class SignalView:
    """The votes on one signal of one subject. `configured` vantages may vote, and `quorum` of them must agree."""

    signal: Signal
    state: SignalState
    quorum: int
    configured: int
    votes: tuple[VoteView, ...] = ()


@value_type
class Evidence:
    """One observation that a decision cites (I2). `measured_mono`: controller's monotonic seconds."""

    observation: str
    vantage: VantageName
    signal: Signal
    outcome: Outcome
    measured_mono: float


@value_type
class Verdict:
    """The health of one subject, derived from the votes on its `data` plane and `control` plane.

    * `confirmed`: the quorum has held for `confirm_needed_s`, and no outside probe succeeded meanwhile.
    * `confirming_s`: how long the quorum has held so far; None if no confirmation is in progress.
    * `data_confirmed`: the data plane's failure is confirmed. That is enough to move traffic, even while DOWN still waits for
    the control plane.
    * `first_failure_mono`: when the current unbroken series of failures began, over all vantages.
    * `last_success_mono`: when an outside probe last succeeded.
    * `hold_down_until`: the wall time before which a flapping cluster receives no replicas.
    * `dissent_possible`: at least quorum + 1 outside vantages have a fresh vote, so one could contradict the quorum.
    * `missed_percent`: the share of recent outside probes that missed the health objective; 0 if fewer than a quorum saw any.
    """

    subject: Subject
    kind: VerdictKind
    since: datetime
    sentence: str
    data: SignalView
    control: SignalView
    confirmed: bool = False
    confirming_s: float | None = None
    confirm_needed_s: float = 0.0
    first_failure_mono: float | None = None
    first_failure_took_s: float = later(0.0)
    """How long the first failed probe took. The outage had lasted at least that long when the probe ended."""
    last_success_mono: float | None = None
    evidence: tuple[Evidence, ...] = ()
    hold_down_until: datetime | None = None
    dissent_possible: bool = True
    data_confirmed: bool = False
    missed_percent: float = 0.0

    @property
    def lost(self) -> bool:
        """The subject no longer serves, and that is confirmed."""
        return self.kind.no_longer_serves and (self.confirmed or self.data_confirmed)

    @property
    def reached(self) -> bool:
        """At least one outside vantage votes up, and none votes down."""
        votes = {view.vote for view in self.data.votes}
        return Vote.UP in votes and Vote.DOWN not in votes

    @property
    def blocked(self) -> int:
        """The HTTP status, such as a firewall's 403, that leaves the subject without a verdict although it answers; otherwise 0."""
        if self.kind is not VerdictKind.UNKNOWN:
            return 0
        statuses = [view.blocked for view in self.data.votes if view.blocked]
        downs = sum(view.vote is Vote.DOWN for view in self.data.votes)
        return max(statuses) if len(statuses) > downs else 0

    @property
    def serves(self) -> bool:
        """Clients are served: a quorum says so, or too few vantages vote for a quorum and those that do all reach it."""
        return self.kind.serves or (self.kind is VerdictKind.UNKNOWN and self.reached)


@value_type
class IntermittentFailure:
    """A cluster, or an application there, that failed again and again for much of the last ten minutes.

    `percent`: of that time. `seen_by`: the vantages outside that saw it, at least a quorum; none saw it serve well.
    `evidence`: the latest failure that each of them saw.
    `ending`: no cluster of its region still meets the threshold that starts a run.
    """

    cluster: ClusterName
    percent: float
    seen_by: tuple[VantageName, ...]
    sentence: str
    evidence: tuple[Evidence, ...] = ()
    ending: bool = False

    def seen_since(self, mono: float) -> frozenset[VantageName]:
        """The vantages that saw it fail at or after a monotonic second."""
        return frozenset(item.vantage for item in self.evidence if item.measured_mono >= mono)


@value_type
class DeadAddress:
    """One address, or the host name of a DNS name's own endpoint, that fails while its cluster answers. `subject`: of the probe."""

    subject: Subject
    address: str
    since: datetime
    no_such_name: bool = False


@value_type
class Freeze:
    """All automation stops: too much looks wrong at once (I6)."""

    since: datetime
    regions: tuple[RegionName, ...]
    sentence: str


@value_type
class WarmUp:
    """A period in which automation changes nothing, because it waits for enough probe results (I7).

    `cause` is start, leadership, clock-jump, un-freeze or policy. `quorum` vantages must be ready, and `vantages_ready` are.
    """

    since: datetime
    cause: str
    vantages_ready: int
    quorum: int


@value_type
class Alert:
    """A warning for people. `code`: stable; `page`: wake the person on call.

    `remedy`: what a person can do about it, in a sentence, with the `commands` to type; "" where there is nothing to do.
    `also`: what else it is about, besides `subject`, for the same reason.
    """

    code: str
    sentence: str
    subject: str = ""
    since: datetime
    page: bool = False
    remedy: str = ""
    commands: tuple[str, ...] = ()
    also: tuple[str, ...] = later(())


@dataclass(frozen=True, kw_only=True)
class Judgement:
    """Result of `health.judge`: all verdicts, and the reasons why automation must wait.

    `intermittent`: clusters that fail often, but succeed in between, so that no down verdict lasts.
    """

    verdicts: tuple[Verdict, ...]
    freeze: Freeze | None = None
    warm_up: WarmUp | None = None
    suspect_vantages: tuple[VantageName, ...] = ()
    silent_vantages: tuple[VantageName, ...] = ()
    alerts: tuple[Alert, ...] = ()
    intermittent: tuple[IntermittentFailure, ...] = ()
    dead_addresses: tuple[DeadAddress, ...] = later(())

    def of(self, subject: Subject) -> Verdict | None:
        """The verdict of a subject, or None where it is not judged."""
        return self._by_key.get(subject.key)

    def of_cluster(self, cluster: ClusterName) -> Verdict | None:
        """The verdict of a cluster as a whole."""
        return self._by_key.get((cluster, ""))

    @cached_property
    def _by_key(self) -> Mapping[tuple[str, str], Verdict]:
        return {verdict.subject.key: verdict for verdict in self.verdicts}

    def intermittent_at(self, cluster: ClusterName) -> IntermittentFailure | None:
        """The intermittent failure of a cluster, or None."""
        return next((item for item in self.intermittent if item.cluster == cluster), None)
