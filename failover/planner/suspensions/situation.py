"""The inputs of the decisions about one application's addresses."""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime

from failover.model.ids import ClusterName
from failover.model.policy import Application, WorkloadRef
from failover.model.service import FailureEvidence, ServiceHealth, ServiceReader
from failover.model.suspensions import Suspension
from failover.model.time import Now
from failover.model.values import value_type
from failover.planner.clients.outlook import Outlook
from failover.planner.suspensions.absence import Absence

MEASURING_S = 90.0
"""Checks and Prometheus need up to this long to measure a partial failure."""
RECOVERY_S = 30.0
"""About how long collapsed replicas need once their overload has ended."""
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
    cordoned: bool = False
    other_version: str = ""
    """How it differs from the desired version."""
    suspension: Suspension | None = None
    """The latest one, which may have ended."""
    absence: Absence | None = None
    """Set while automation keeps the address out, or at less than its weight."""
    was_lost: bool = False
    """The whole cluster has lately failed its probe, and its API server was not seen to be up. No overload does that."""
    awaits_rise: bool = False
    """It has been given more replicas, and it is too early to tell whether they end its errors."""
    returned_at: datetime | None = None
    """When a restore or a failback last gave it clients."""

    @property
    def finding(self) -> FailureEvidence | None:
        """The evidence that justifies a suspension."""
        return self.health.failure_for(ServiceReader.SUSPENSION)

    @property
    def failing(self) -> float:
        """The share of its requests that were measured to fail."""
        return float(self.health.measured_share)


@value_type
class AddressSituation:
    """`ttl_s`: the time over which clients follow a DNS change. `pod_start_s`: how long new pods take, where that is known."""

    application: Application
    places: tuple[AddressPlace, ...]
    outlook: Outlook
    ttl_s: float
    now: Now
    pod_start_s: Mapping[WorkloadRef, float] = field(default_factory=dict)
    adaptive: bool = True
    """False once the policy has stopped asking for it. Suspended addresses then still return."""
    load_is_high: bool = False
    """More replicas have just ended the errors in some cluster, so clients send more requests than any figure says."""

    @property
    def watch_s(self) -> float:
        """For this long after a move, new failures in the other clusters may be its result."""
        return self.ttl_s + MEASURING_S

    def others(self, place: AddressPlace) -> list[AddressPlace]:
        """The other clusters in DNS."""
        return [other for other in self.places if other.clients and other is not place]

    def seconds_since(self, moment: datetime) -> float:
        return (self.now.wall - moment).total_seconds()

    def began_to_fail_after(self, place: AddressPlace, move: Absence | Suspension) -> bool:
        """Whether the place began to fail within `watch_s` after that move."""
        if not place.failing or place.cluster in self.outlook.own_faults:
            return False
        failing_for_s = self.now.mono - (place.health.since_mono or self.now.mono)
        return 0 < self.seconds_since(move.since) - failing_for_s < self.watch_s


def failing_share(places: list[AddressPlace]) -> float:
    """The share of these clusters' requests that fail. Without a cluster, all do."""
    clients = sum(place.clients for place in places)
    return sum(place.clients * place.failing for place in places) / clients if clients else 1.0
