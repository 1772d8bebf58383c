"""How well one application works in one cluster. `health/service/` computes the value, and `NEEDS` says who acts on it."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from fractions import Fraction

from failover.model.checks import FailureCause as FailureCause
from failover.model.checks import ServiceState as ServiceState
from failover.model.ids import ApplicationName, ClusterName
from failover.model.values import value_type
from failover.model.verdict import Evidence, IntermittentFailure

ApplicationPlace = tuple[ApplicationName, ClusterName]


class Strength(IntEnum):
    """How strong the evidence of a failure is."""

    NONE = 0
    SEEN = 1
    """One request of the controller failed. That may be chance, or the controller's network."""
    INFERRED = 2
    """Too few replicas are ready, but no request was seen to fail."""
    MEASURED = 3
    """More requests fail than chance explains, or no replica is ready."""
    QUORUM = 4
    """A quorum of vantages votes down."""
    CONFIRMED = 5
    """The quorum has held for the confirmation time."""


@value_type
class FailureEvidence:
    """One piece of evidence that an application fails in a cluster. `lasting`, `recent`, `outlier`, `everywhere`: as in `CheckFinding`."""

    cause: FailureCause
    strength: Strength
    sentence: str
    error: str = ""
    share: float | None = None
    since_mono: float | None = None
    lasting: bool = False
    recent: bool = True
    outlier: bool = False
    everywhere: bool = False
    passes_now: bool = False
    """This evidence says that every request fails, but a request of the controller has just passed."""
    dead: bool = False
    """Every request of a quorum of outside vantages fails, and none passes."""
    suspends: bool = False
    """The endpoint is `dead` or an `outlier`, by evidence that justifies suspending its address."""
    observations: tuple[Evidence, ...] = ()
    """The latest failure that each vantage has seen, if the vantages are the source."""


class ServiceReader(Enum):
    """The decisions that depend on whether an application works in a cluster."""

    STATUS = auto()
    PAGE = auto()
    DRILL = auto()
    RUNNING_DRILL = auto()
    ROLLOUT = auto()
    PLAN = auto()
    MOVE = auto()
    WRITER_MOVE = auto()
    DATABASE_MOVED = auto()
    PRESCALING = auto()
    RISE = auto()
    REPORT = auto()
    SUSPENSION = auto()


@dataclass(frozen=True, slots=True)
class EvidenceNeed:
    """The evidence on which a reader acts: at least `strength`, for one of `causes`."""

    strength: Strength
    causes: frozenset[FailureCause]
    one_pass_clears: bool = False
    """The reader has just started the replicas, so a fresh pass outweighs older evidence that every request fails."""
    suspends: bool = False

    def met_by(self, failure: FailureEvidence | None) -> bool:
        return (
            failure is not None
            and failure.strength >= self.strength
            and failure.cause in self.causes
            and not (self.one_pass_clears and failure.passes_now)
            and (failure.suspends or not self.suspends)
        )


ALL_CAUSES = frozenset(FailureCause)
VERDICT_CAUSES = frozenset({FailureCause.CLUSTER_DOWN, FailureCause.APPLICATION_DOWN})
COUNT_CAUSES = frozenset({FailureCause.NO_REPLICA, FailureCause.TOO_FEW_REPLICAS})
INGRESS_CAUSES = frozenset({FailureCause.NOT_FOUND, FailureCause.CERTIFICATE})
CHECK_CAUSES = INGRESS_CAUSES | {
    FailureCause.SERVER_ERROR,
    FailureCause.NO_ANSWER,
    FailureCause.SLOW,
    FailureCause.WRONG_ANSWER,
}
REQUEST_CAUSES = CHECK_CAUSES | {FailureCause.TRAFFIC}
OVERLOAD_CAUSES = frozenset(
    {
        FailureCause.SERVER_ERROR,
        FailureCause.NO_ANSWER,
        FailureCause.SLOW,
        FailureCause.TRAFFIC,
        FailureCause.APPLICATION_DOWN,
    }
)
"""The ways in which requests fail under an overload. No replica mends a certificate or a missing route."""

NEEDS: Mapping[ServiceReader, EvidenceNeed] = {
    ServiceReader.STATUS: EvidenceNeed(Strength.INFERRED, ALL_CAUSES),
    # Once the failure has lasted. Verdicts and empty clusters have pages of their own.
    ServiceReader.PAGE: EvidenceNeed(Strength.INFERRED, REQUEST_CAUSES | {FailureCause.TOO_FEW_REPLICAS}),
    ServiceReader.DRILL: EvidenceNeed(Strength.INFERRED, ALL_CAUSES),
    # Above the drill's `stopAt`. The drill counts its test requests itself, to leave out those during a switchover.
    ServiceReader.RUNNING_DRILL: EvidenceNeed(Strength.MEASURED, frozenset({FailureCause.TRAFFIC})),
    # Plans and runs change replicas, and count them afresh.
    ServiceReader.ROLLOUT: EvidenceNeed(Strength.SEEN, REQUEST_CAUSES | VERDICT_CAUSES),
    ServiceReader.PLAN: EvidenceNeed(Strength.MEASURED, REQUEST_CAUSES),
    ServiceReader.MOVE: EvidenceNeed(Strength.SEEN, REQUEST_CAUSES, one_pass_clears=True),
    # Until the writer has arrived, the application's own errors prove nothing.
    ServiceReader.WRITER_MOVE: EvidenceNeed(Strength.SEEN, INGRESS_CAUSES, one_pass_clears=True),
    # Prometheus still shows the errors of the move itself.
    ServiceReader.DATABASE_MOVED: EvidenceNeed(
        Strength.SEEN, CHECK_CAUSES | {FailureCause.APPLICATION_DOWN}, one_pass_clears=True
    ),
    ServiceReader.PRESCALING: EvidenceNeed(Strength.QUORUM, VERDICT_CAUSES),
    ServiceReader.RISE: EvidenceNeed(Strength.MEASURED, OVERLOAD_CAUSES),
    ServiceReader.REPORT: EvidenceNeed(Strength.MEASURED, REQUEST_CAUSES),
    ServiceReader.SUSPENSION: EvidenceNeed(
        Strength.MEASURED, REQUEST_CAUSES | VERDICT_CAUSES, one_pass_clears=True, suspends=True
    ),
}


@value_type
class ServiceHealth:
    """One application in one cluster. `cause`, `strength`, `share` and `since_mono` are set while it is `failing`."""

    state: ServiceState
    sentence: str
    cause: FailureCause | None = None
    strength: Strength = Strength.NONE
    error: str = ""
    """What failed checks get, such as `HTTP 503`; "" if other evidence explains the failure."""
    share: float | None = None
    """The share of requests that fail, from 0 to 1; None if nothing has measured it."""
    since_mono: float | None = None
    """The start of the failure. It outlives a change of cause, and of leader."""
    outlier: bool = False
    """A comparison has shown that this cluster is worse than another."""
    lasting: bool = False
    pages: bool = False
    """Clients have failed for long enough to page as `clients-fail`."""
    expected: bool = True
    """The cluster is in DNS, or has ready replicas."""
    has_clients: bool = True
    check: ServiceState = ServiceState.UNVERIFIED
    """The state according to the vantages' checks alone."""
    passed_mono: float | None = None
    """When a check last passed."""
    passing_since_mono: float | None = None
    """Since when the checks pass, apart from stray errors. None during a failure, or while too few requests rule one out."""
    flapping: IntermittentFailure | None = None
    """The cluster's probe or the application's has failed for a third of ten minutes. That justifies a steering."""
    failures: tuple[FailureEvidence, ...] = ()
    """All evidence of failure, including that which is too weak for the state `failing`."""

    def failure_for(self, reader: ServiceReader) -> FailureEvidence | None:
        """The first failure on which this reader must act."""
        return next(filter(NEEDS[reader].met_by, self.failures), None)

    @property
    def measured_share(self) -> Fraction:
        """The share of requests that were measured to fail, in thousandths. What replica counts suggest is left out."""
        shares = (failure.share or 0.0 for failure in self.failures if failure.strength >= Strength.MEASURED)
        return Fraction(round(1000 * max(shares, default=0.0)), 1000)

    @property
    def is_seen_to_serve(self) -> bool:
        """Whether the checks pass, and nothing but replica counts suggests that clients fail."""
        return self.check is ServiceState.SERVING and all(
            failure.cause in COUNT_CAUSES for failure in self.failures
        )

    def has_passed_since(self, mono: float) -> bool:
        return self.passed_mono is not None and self.passed_mono >= mono


@value_type
class ApplicationHealth:
    """One application in all its clusters. The cluster "" stands for requests that a proxy answers."""

    state: ServiceState
    sentence: str
    places: Mapping[ClusterName, ServiceHealth]
    failing: tuple[ClusterName, ...]
    """The clusters in which clients fail."""
    everywhere: bool
    """All clusters with clients fail alike, so the fault is the application's."""
    awaits_evidence: bool
    """A failure has paged, and its checks have had to begin anew or Prometheus has no data. It is too early to call it over."""

    def fails_for(self, reader: ServiceReader) -> dict[ClusterName, FailureEvidence]:
        """The failures on which this reader must act, in the clusters that should serve."""
        return {
            name: found
            for name, one in self.places.items()
            if one.failures and one.expected and (found := one.failure_for(reader))
        }


def failures_for(
    reader: ServiceReader, values: Mapping[ApplicationPlace, ServiceHealth]
) -> dict[ApplicationPlace, str]:
    """The places on which this reader must act, each with the reason."""
    return {place: found.sentence for place, one in values.items() if (found := one.failure_for(reader))}
