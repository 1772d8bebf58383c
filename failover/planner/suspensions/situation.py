"""The inputs of the decisions about one application's addresses."""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application
from failover.model.service import FailureEvidence, ServiceHealth, ServiceReader, Strength
from failover.model.suspensions import Suspension
from failover.model.time import Now
from failover.model.values import value_type

MEASURING_S = 90.0
"""Checks and Prometheus need up to this long to measure a partial failure."""
CLEARLY_TIMES = 1.5
"""Clients move only from clusters that fail at least this many times as often."""


@value_type
class AddressPlace:
    """The application in one cluster. `clients`: its share of the DNS answers now, and `usual_clients` in normal operation."""

    cluster: ClusterName
    health: ServiceHealth
    clients: float
    usual_clients: float
    answers: bool = True
    """The latest probes reach the cluster and the application."""
    lost: bool = False
    """Its API server is down too, which no overload explains."""
    strained: bool = False
    """It shows the first signs of overload."""
    other_version: str = ""
    """How it differs from the desired version."""
    suspension: Suspension | None = None
    """The latest one, which may have ended."""

    @property
    def finding(self) -> FailureEvidence | None:
        """The evidence that justifies a suspension."""
        return self.health.failure_for(ServiceReader.SUSPENSION)

    @property
    def failing(self) -> float:
        """The share of its requests that were measured to fail."""
        measured = (one for one in self.health.failures if one.strength >= Strength.MEASURED)
        return max((one.share or 0.0 for one in measured), default=0.0)


@value_type
class WorkloadSupply:
    """A workload that serves the clients of its own cluster: its demand, and what each cluster runs now and normally."""

    demand: int
    baseline: Mapping[ClusterName, int]
    states: Mapping[ClusterName, WorkloadState]
    replaced: bool = True
    """Lost replicas are started elsewhere, unlike those of replica mode `each`."""
    usual: Mapping[ClusterName, int] = field(default_factory=dict)
    """The replicas that have proved to carry each cluster's clients."""

    def ready(self, cluster: ClusterName) -> int:
        state = self.states.get(cluster)
        return 0 if state is None else min(state.ready, state.wanted)


@value_type
class AddressSituation:
    """`ttl_s`: the time over which clients follow a DNS change."""

    application: Application
    places: tuple[AddressPlace, ...]
    workloads: tuple[WorkloadSupply, ...]
    ttl_s: float
    now: Now
    other_workloads: tuple[WorkloadSupply, ...] = ()
    """Those that may also serve the clients of other clusters, such as through a mesh."""

    @property
    def watch_s(self) -> float:
        """For this long after a suspension, new failures in the other clusters count as its result."""
        return self.ttl_s + MEASURING_S

    def others(self, place: AddressPlace) -> list[AddressPlace]:
        """The other clusters in DNS."""
        return [one for one in self.places if one.clients and one is not place]

    def seconds_since(self, moment: datetime) -> float:
        return (self.now.wall - moment).total_seconds()


@value_type
class ShiftStart:
    """The other clusters as they were before a place's clients reached them. A new leader begins with what it finds.

    `found_mono`: when the failure was found, and so when replacement replicas were requested.
    `overloaded_mono`: when the place itself last had other clusters' clients without the replicas for them.
    """

    found_mono: float
    overloaded_mono: float = float("-inf")
    troubled: frozenset[ClusterName] = frozenset()
    ready: Mapping[ClusterName, int] = field(default_factory=dict)


def failing_share(places: list[AddressPlace]) -> float:
    """The share of these clusters' requests that fail. Without a cluster, all do."""
    clients = sum(one.clients for one in places)
    return sum(one.clients * one.failing for one in places) / clients if clients else 1.0
