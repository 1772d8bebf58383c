"""The inputs of the decisions about one application's rises."""

from collections.abc import Mapping
from enum import Enum, auto
from math import inf

from failover.model.ids import ClusterName, RunId
from failover.model.policy import WorkloadRef
from failover.model.values import value_type

RiseCounts = Mapping[WorkloadRef, int]
HIGH_LOAD_S = 600.0
"""For this long after a rise has helped, the load counts as high in the other clusters too."""


class RiseOutcome(Enum):
    STARTING = auto()
    WATCHING = auto()
    """The pods are ready, and too little has been measured since."""
    HELPED = auto()
    NEEDLESS = auto()
    """The errors ended before the pods were ready, or while the cluster had no clients."""
    HELPED_PARTLY = auto()
    STILL_FAILS = auto()


@value_type
class Rise:
    """The latest rise of a place. The journal has its counts; the leader remembers the rest, and a new one judges it afresh.

    * `ready_before`: the ready replicas with which requests failed.
    * `failing_before`: the share of the requests that failed when the new pods became ready.
    * `failed_mono`: when the place was last seen to fail. `settling_s`: how long such errors outlast their cause.
    """

    run: RunId
    opened_mono: float
    before: RiseCounts
    after: RiseCounts
    ready_before: RiseCounts
    outcome: RiseOutcome = RiseOutcome.STARTING
    ready_mono: float = inf
    judged_mono: float = inf
    failed_mono: float = -inf
    failing_before: float = 0.0
    settling_s: float = 0.0

    @property
    def is_pending(self) -> bool:
        return self.outcome in (RiseOutcome.STARTING, RiseOutcome.WATCHING)

    def shows_high_load(self, now_mono: float) -> bool:
        return (
            self.outcome in (RiseOutcome.HELPED, RiseOutcome.HELPED_PARTLY)
            and now_mono - self.judged_mono < HIGH_LOAD_S
        )


@value_type
class PlaceReplicas:
    """One workload in one cluster.

    * `for_clients`: the count that serves the cluster's clients at their usual load.
    * `for_rate`: the count that carries the requests which Prometheus reports, with a margin; 0 without that figure.
    * `most`: the placement's `max`, or the autoscaler's. `has_room`: whether one more replica fits.
    * `is_stuck`: some of the replicas cannot start, for example because of a quota.
    * `before_step`: the count that a recent step down has lowered; 0 without one.
    """

    asked: int
    ready: int
    baseline: int
    for_clients: int
    for_rate: int = 0
    most: int | None = None
    has_room: bool = True
    is_stuck: bool = False
    before_step: int = 0


@value_type
class Errors:
    """Measured failures that an overload could cause.

    * `recent`: a request has failed in the last seconds. `averaged`: only Prometheus sees them, a minute late.
    * `share_since_ready`: the most that fails since the latest rise's pods were ready; None while that is unknown.
    """

    share: float
    since_mono: float
    recent: bool = True
    outlier: bool = False
    averaged: bool = False
    share_since_ready: float | None = None

    @property
    def is_total(self) -> bool:
        return self.share >= 1


@value_type
class OverloadPlace:
    """The application in one cluster. `replicas`: of the workloads that may rise there.

    * `has_extra_clients`: it has taken over clients of a cluster that has left DNS.
    * `is_suspended`, `has_relapsed`: its address is out of DNS; and it had failed again soon after an earlier return.
    * `is_lossy`: the cluster's own probe fails too, so the requests are lost before they reach a replica.
    * `is_claimed`: a failover of another application lacks capacity here.
    * `grew_mono`: when more replicas last became ready. `empty_mono`: when a workload last had none.
    * `taken_back_mono`: when a rise was last taken back.
    """

    cluster: ClusterName
    replicas: Mapping[WorkloadRef, PlaceReplicas]
    has_clients: bool = True
    errors: Errors | None = None
    rise: Rise | None = None
    has_extra_clients: bool = False
    is_suspended: bool = False
    has_relapsed: bool = False
    is_lossy: bool = False
    is_claimed: bool = False
    grew_mono: float = -inf
    empty_mono: float = -inf
    taken_back_mono: float = -inf

    @property
    def rose_in_vain(self) -> bool:
        """Whether more replicas have been tried for the present errors, and did not help."""
        if self.rise is not None and self.rise.outcome is RiseOutcome.STILL_FAILS:
            return True
        return self.errors is not None and self.taken_back_mono >= self.errors.since_mono


@value_type
class OverloadSituation:
    """`start_s`: how long new pods take; None if that was never measured."""

    places: tuple[OverloadPlace, ...]
    now_mono: float
    start_s: float | None = None
