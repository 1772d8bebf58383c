"""The facts against which the safety rules ("guards") check a plan or a single change: the policy, the current health verdicts
(`judgement`), leadership and past runs. The controller builds an immutable `GuardContext` for each check.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from fractions import Fraction

from failover.execution.runs.displaced import RunSummary
from failover.model.checks import CheckFinding
from failover.model.deletion import Deletion
from failover.model.ids import ApplicationName, ClusterName, DatabaseName, Epoch
from failover.model.members import WithheldValues
from failover.model.objects import ObjectRef, OwnedObject
from failover.model.policy import Policy, Workload, WorkloadRef
from failover.model.records import OwnedName
from failover.model.replication import DatabaseState
from failover.model.service import ServiceHealth
from failover.model.step_ledger import StepLedgers
from failover.model.suspensions import Suspensions
from failover.model.team_steps import JobTemplate
from failover.model.time import Now
from failover.model.values import replace, value_type
from failover.model.verdict import Judgement
from failover.model.volumes import VolumeStates
from failover.planner.clients.latest_probes import LatestProbes
from failover.planner.clients.service import Need
from failover.planner.records.clients import Clients

ReadyReplicas = Mapping[tuple[ClusterName, WorkloadRef], int | str]
"""Ready replicas of workloads, or why they are unknown."""


@dataclass(frozen=True, slots=True)
class ReadinessSnapshot:
    """The ready replicas in the clusters that must take over, read just before replicas or DNS addresses are removed elsewhere.

    It is valid until `good_until` (monotonic seconds). `answered` says why clients may still reach the cluster being scaled
    down, although its routing record is disabled.
    """

    ready: ReadyReplicas
    good_until: float = float("inf")
    answered: str = ""
    clients: Clients | None = None
    """The application's record sets; None if nothing was read."""
    needs: Mapping[WorkloadRef, Need] = field(default_factory=dict)
    """The demand of each workload, except single writers."""
    last_ready: Mapping[tuple[ClusterName, WorkloadRef], int] = field(default_factory=dict)
    """Ready replicas by the latest inventories, also in the clusters that lose clients."""
    errors: Mapping[ClusterName, Fraction] = field(default_factory=dict)
    """The share of the controller's own requests that fail in the clusters which a DNS change adds."""


NO_READINESS = ReadinessSnapshot({})
ServiceOf = Callable[[ApplicationName, ClusterName, CheckFinding | None], ServiceHealth]


@value_type
class GuardContext:
    """The state against which guards check a plan or a change.

    `acting_until`: monotonic second after which nothing is sent (-inf: not the leader).
    `service_of`: how well an application works in a cluster, given the controller's own request if it has sent one.
    `paused`, `doubt`: why automation is paused, and why the journal is unverified; otherwise "".
    `sent_last_second`: changes sent per target in the last second. `last_sent`: monotonic second of the latest one (I12).
    `journal_ok`: the journal can be written.
    `owned`: DNS names that this fleet has written.
    `readiness`: ready replicas in the remaining clusters, read just before a removal.
    `owned_objects`: the objects in each cluster that failover created or adopted.
    `deletions`: deletions that operators requested, and that no later deploy has reversed.
    `single_by_volume`: workloads that mount a volume which only one node may write.
    `deleting_claims`: where a scale-down would make Kubernetes delete volume claims.
    `patience_from`: failed runs before this time no longer delay automation (set by a person's `resume` or `ack`).
    """

    policy: Policy
    judgement: Judgement
    now: Now
    epoch: Epoch | None
    acting_until: float
    service_of: ServiceOf
    paused: str = ""
    paused_at: datetime | None = None
    doubt: str = ""
    journal_ok: bool = True
    history: tuple[RunSummary, ...] = ()
    patience_from: datetime | None = None
    sent_last_second: Mapping[str, int] = field(default_factory=dict)
    last_sent: Mapping[str, float] = field(default_factory=dict)
    owned: frozenset[OwnedName] = frozenset()
    readiness: ReadinessSnapshot = NO_READINESS
    single_by_volume: frozenset[WorkloadRef] = frozenset()
    deleting_claims: frozenset[tuple[ClusterName, WorkloadRef]] = frozenset()
    owned_objects: Mapping[ClusterName, Mapping[ObjectRef, OwnedObject]] = field(default_factory=dict)
    deletions: Mapping[ApplicationName, Deletion] = field(default_factory=dict)
    databases: Mapping[DatabaseName, DatabaseState] = field(default_factory=dict)
    suspensions: Suspensions = field(default_factory=dict)
    risen: frozenset[tuple[ApplicationName, ClusterName]] = frozenset()
    """The places that run the replicas of a rise, or have just lost the last of them."""
    withheld: WithheldValues = field(default_factory=dict)
    step_ledgers: StepLedgers = field(default_factory=dict)
    volumes: VolumeStates = field(default_factory=dict)
    step_obstacles: Mapping[tuple[ApplicationName, ClusterName, JobTemplate], str] = field(
        default_factory=dict
    )
    """Why a step's Job could not be created in a cluster."""

    def has_single_writer(self, workload: Workload) -> bool:
        """Whether two replicas of it must never run at once."""
        return workload.has_single_writer(by_volume=workload.ref in self.single_by_volume)

    @property
    def probes(self) -> LatestProbes:
        return LatestProbes(judgement=self.judgement, fleet=self.policy.fleet, now_mono=self.now.mono)

    def region_of(self, cluster: ClusterName) -> str:
        """Region of a cluster, "" for one that left the policy."""
        return next((entry.region for entry in self.policy.fleet.clusters if entry.name == cluster), "")

    def with_change_sent(self, target: str) -> GuardContext:
        """A copy that counts one more change to `target` against the rate limit (I12)."""
        return replace(
            self,
            sent_last_second={**self.sent_last_second, target: self.sent_last_second.get(target, 0) + 1},
            last_sent={**self.last_sent, target: self.now.mono},
        )
