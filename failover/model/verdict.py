"""Verdicts on clusters and applications, with the votes and evidence that led to them."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import cached_property

from failover.model.codec import later
from failover.model.ids import ClusterName, RegionName, Subject, VantageName
from failover.model.observation import Outcome, Signal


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
    """Verdicts, as listed in docs/concepts.md."""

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


@dataclass(frozen=True, slots=True, kw_only=True)
class VoteView:
    """One vantage's vote and its ground. `measured_mono`: its latest sample, by the controller's monotonic clock (None: never
    seen). `reason` for unknown.
    """

    vantage: VantageName
    vote: Vote
    outcome: Outcome | None = None
    measured_mono: float | None = None
    failures: int = 0
    successes: int = 0
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class SignalView:
    """One signal of one subject. `quorum` of `configured` vantages that may vote on it."""

    signal: Signal
    state: SignalState
    quorum: int
    configured: int
    votes: tuple[VoteView, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """One observation that a decision cites (I2). `measured_mono`: controller's monotonic seconds."""

    observation: str
    vantage: VantageName
    signal: Signal
    outcome: Outcome
    measured_mono: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """The fleet's view of one subject.

    `confirmed`: the quorum has held for `confirm_needed_s`, without an outside success. `confirming_s`: how long so far
    (None: the clock is not running). `first_failure_mono`: of the present unbroken series over all vantages;
    `last_success_mono`: latest outside success (proof of life). `hold_down_until`: not eligible before (wall).
    `dissent_possible`: at least quorum + 1 outside vantages have a fresh vote. `data_confirmed`: the data plane alone has
    held so long, which is enough to steer, even where DOWN still waits for its control plane. `missed_percent`: of the
    outside probes of late, those that missed the objective (0 where fewer than a quorum saw any).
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
    def reached(self) -> bool:
        """At least one outside vantage votes up, and none votes down."""
        votes = {view.vote for view in self.data.votes}
        return Vote.UP in votes and Vote.DOWN not in votes

    @property
    def serves(self) -> bool:
        """Clients are served: a quorum says so, or too few vantages vote for a quorum and those that do all reach it."""
        return self.kind.serves or (self.kind is VerdictKind.UNKNOWN and self.reached)


@dataclass(frozen=True, slots=True, kw_only=True)
class IntermittentFailure:
    """A cluster that failed for much of the last ten minutes, again and again: it flaps, or a part of its requests fails.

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


@dataclass(frozen=True, slots=True, kw_only=True)
class Freeze:
    """All automation stops: too much looks wrong at once (I6)."""

    since: datetime
    regions: tuple[RegionName, ...]
    sentence: str


@dataclass(frozen=True, slots=True, kw_only=True)
class WarmUp:
    """No automatic change yet (I7). `cause`: start, leadership, clock-jump, un-freeze, policy. `vantages_ready` of `quorum`."""

    since: datetime
    cause: str
    vantages_ready: int
    quorum: int


@dataclass(frozen=True, slots=True, kw_only=True)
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
