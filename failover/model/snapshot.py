"""The `Snapshot`: everything about the fleet that a plan may depend on, frozen at one moment.

The planner works from a snapshot, the policy and a request. The snapshot holds the clusters' health verdicts (`judgement`),
their nodes and workloads (`inventories`), DNS records, cordons, and the effects of earlier runs. Baseline replicas are those
that a cluster runs in normal operation.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field
from datetime import datetime

from failover.model.baseline_records import BaselineRecordMap
from failover.model.ids import (
    ApplicationName,
    ClusterName,
    DatabaseName,
    Domain,
    RunId,
    VantageName,
    ZoneName,
)
from failover.model.image_history import ImageHistories
from failover.model.inventory import ClusterInventory, Demand, PermissionProblem
from failover.model.members import WithheldValues
from failover.model.objects import ClusterObjects, ObjectRef, OwnedObject, Release
from failover.model.overloads import FailedCounts
from failover.model.plan import Plan
from failover.model.policy import WorkloadRef
from failover.model.records import OwnedName, RecordSet, ZoneState
from failover.model.replication import DatabaseState
from failover.model.service import ApplicationPlace, ServiceHealth
from failover.model.step_ledger import StepLedgers
from failover.model.suspensions import Suspensions
from failover.model.time import Now
from failover.model.values import value_type
from failover.model.verdict import Judgement
from failover.model.volumes import VolumeStates

VANTAGE = "vantage/"
"""The prefix of `Cordon.target` for a vantage."""


@value_type
class Cordon:
    """A person's exclusion of a failure domain from getting new replicas, or of a vantage (`vantage/NAME`) from voting."""

    target: str
    by: str
    reason: str
    at: datetime


def cordoned_vantages(cordons: Iterable[Cordon]) -> frozenset[VantageName]:
    """The vantages that may not vote."""
    return frozenset(
        VantageName(item.target.removeprefix(VANTAGE)) for item in cordons if item.target.startswith(VANTAGE)
    )


@value_type
class Displacement:
    """A finished run that moved applications off a domain and is awaiting failback.

    `moved`: the applications that the run moved, including those that needed no change because they were pre-scaled.
    """

    run: RunId
    domain: Domain
    plan: Plan
    finished_at: datetime
    moved: tuple[ApplicationName, ...] = ()
    returned: tuple[tuple[ClusterName, ApplicationName], ...] = ()
    """The applications that have already failed back to some of its sources."""

    def awaited(self, application: ApplicationName) -> set[ClusterName]:
        """The sources to which the application has yet to fail back."""
        return {name for name in self.plan.sources if (name, application) not in self.returned}


@value_type
class Reservation:
    """Capacity that an unfinished run will use: `replicas` of a workload that the cluster has not been asked for yet.

    `sent`: the change was sent, but its effect has not been seen yet. Until then, the run may still be replanned.
    """

    run: RunId
    application: ApplicationName
    cluster: ClusterName
    workload: WorkloadRef
    replicas: int
    sent: bool


@value_type
class OtherVersion:
    """An application's objects that a cluster has in a version other than the desired one.

    `unproven`: the objects come from a deploy that did not succeed. `unknown`: Secrets among them whose desired value is in
    neither the files nor any cluster. `newer`: they were deployed after the backup from which the store was restored, so they
    must stay. `in_manifests`: the current manifests have that newer version. `older_in_manifests`: the manifests have a version
    from before the backup.
    """

    objects: tuple[ObjectRef, ...]
    unproven: bool = False
    unknown: tuple[ObjectRef, ...] = ()
    newer: bool = False
    in_manifests: bool = False
    older_in_manifests: bool = False


@value_type
class NeededObject:
    """An object that is to be removed, although the object `user` of another application needs it."""

    cluster: ClusterName
    object: ObjectRef
    by: ApplicationName
    user: ObjectRef


@value_type
class Snapshot:
    """Input of the planner besides policy and request."""

    now: Now
    policy_generation: str
    judgement: Judgement
    inventories: tuple[ClusterInventory, ...] = ()
    """The latest complete inventory of each cluster, however old. A cluster that was never read has none."""
    zones: tuple[ZoneState, ...] = ()
    """The DNS zones that could be read completely."""
    demands: tuple[Demand, ...] = ()
    cordons: tuple[Cordon, ...] = ()
    displacements: tuple[Displacement, ...] = ()
    busy: tuple[tuple[ApplicationName, RunId], ...] = field(default=())
    """Applications with an unfinished run, and that run."""
    away: frozenset[tuple[ClusterName, ApplicationName]] = frozenset()
    """Clusters from which finished runs moved an application. Replicas that are still requested there need no further replacement."""
    maybe_connected: frozenset[tuple[ClusterName, ApplicationName]] = frozenset()
    """Clusters whose replicas a move has left running for the application's open connections."""
    resting: BaselineRecordMap = field(default_factory=dict)
    """The baseline replicas of workloads that runs have scaled and that have not returned to their baseline."""
    drilled: frozenset[tuple[ClusterName, ApplicationName]] = frozenset()
    """The standbys that run only for a drill."""
    suspected: frozenset[ApplicationName] = frozenset()
    """Applications that were pre-scaled for a loss that was not confirmed. Automation removes the extra replicas."""
    written: tuple[RecordSet, ...] = ()
    """Each record set as the last run wrote it, in any zone."""
    former_ttls: Mapping[tuple[ZoneName, str, str], int] = field(default_factory=dict)
    """By zone, name and type: the TTL that a move has replaced with the policy's."""
    other_versions: Mapping[tuple[ClusterName, ApplicationName], OtherVersion] = field(default_factory=dict)
    images: ImageHistories = field(default_factory=dict)
    changed_at: Mapping[ApplicationName, datetime] = field(default_factory=dict)
    """The end of each application's last run, where inventories may be older than that."""
    owned: frozenset[OwnedName] = frozenset()
    """The DNS names that failover has written, and therefore manages."""
    hosting: frozenset[tuple[ClusterName, ApplicationName]] = frozenset()
    """Clusters that hold workloads which failover has created for an application. Set only for `status` and deploys."""
    left_running: frozenset[tuple[ClusterName, WorkloadRef]] = frozenset()
    """Workloads without manifests that have replicas in a cluster outside their placement. Set only for `status`."""
    usual: Mapping[tuple[ApplicationName, WorkloadRef], Mapping[ClusterName, int]] = field(
        default_factory=dict
    )
    """The replicas that served each workload's clients when the fleet was last in order."""
    risen: frozenset[ApplicationPlace] = frozenset()
    """The places whose replicas were raised because requests failed there, and have not been removed since."""
    failed_counts: FailedCounts = field(default_factory=dict)
    withheld: WithheldValues = field(default_factory=dict)
    reserved: tuple[Reservation, ...] = ()
    """Capacity that unfinished runs will use."""
    windows: tuple[tuple[ApplicationName, str], ...] = ()
    """The time window that is in force now, by application."""
    deployed_limits: Mapping[tuple[ClusterName, WorkloadRef], tuple[int, int]] = field(default_factory=dict)
    """(minReplicas, maxReplicas) of autoscalers that were deployed after runs had added replicas. A failback ends at these."""
    releases: tuple[Release, ...] = ()
    """Each application's objects, in the desired version or in the version about to be deployed."""
    in_manifests: frozenset[WorkloadRef] = frozenset()
    """Workloads that the present manifests hold, deployed or not, and those of applications whose manifests cannot be read."""
    unproven: frozenset[tuple[ApplicationName, str]] = frozenset()
    """Versions that were deployed last, and whose rollout has not succeeded."""
    objects: tuple[ClusterObjects, ...] = ()
    """The objects last read from clusters that lack some, or that a deploy concerns."""
    needed: tuple[NeededObject, ...] = ()
    """Objects to be removed that other applications still need."""
    jobs: tuple[tuple[ClusterName, OwnedObject], ...] = ()
    """For a deploy: the Jobs that failover manages, including those in clusters that have left the application's placement."""
    databases: Mapping[DatabaseName, DatabaseState] = field(default_factory=dict)
    throttling: frozenset[ClusterName] = frozenset()
    """Clusters whose API server answers the controller with 429. They are alive, and take no changes."""
    services: Mapping[ApplicationPlace, ServiceHealth] = field(default_factory=dict)
    """The value of each application and cluster that is `failing`."""
    served_mono: Mapping[ApplicationPlace, float] = field(default_factory=dict)
    """When a check last passed, where an application with `onShortage: shed` is seen to serve its clients."""
    suspensions: Suspensions = field(default_factory=dict)
    """The latest suspension of each application and cluster, including those that are no longer `active`."""
    requests_per_s: Mapping[ApplicationPlace, float] = field(default_factory=dict)
    """By Prometheus, for the applications that state `requestsPerReplica`."""
    uncovered_names: Mapping[tuple[ApplicationName, ClusterName], str] = field(default_factory=dict)
    """Empty standby clusters whose certificate does not cover a DNS name of the application, with the reason."""
    checked_problems: Mapping[str, Sequence[PermissionProblem]] = field(default_factory=dict)
    """By `zone/NAME`, `cluster/NAME` and `database/NAME`: the problems that defeat a move, as the latest check found them."""
    step_ledgers: StepLedgers = field(default_factory=dict)
    volumes: VolumeStates = field(default_factory=dict)
