"""Everything that a plan may depend on, frozen at one moment: verdicts, inventories, record sets, cordons and earlier runs."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from failover.model.ids import ApplicationName, ClusterName, Domain, RunId, VantageName
from failover.model.inventory import ClusterInventory, Demand
from failover.model.objects import ClusterObjects, ObjectRef, OwnedObject, Release
from failover.model.plan import Plan
from failover.model.policy import WorkloadRef
from failover.model.records import OwnedName, RecordSet, ZoneState
from failover.model.time import Now
from failover.model.verdict import Judgement

VANTAGE = "vantage/"
"""How the target of a cordon names a vantage."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cordon:
    """A domain that may not be a target, or a vantage that may not vote (`vantage/NAME`)."""

    target: str
    by: str
    reason: str
    at: datetime


def cordoned_vantages(cordons: Iterable[Cordon]) -> frozenset[VantageName]:
    """The vantages that may not vote."""
    return frozenset(
        VantageName(item.target.removeprefix(VANTAGE)) for item in cordons if item.target.startswith(VANTAGE)
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Displacement:
    """A finished run that moved something off a domain and has not been reverted yet. A failback reverts it.

    `moved`: the applications that it moved, also those for which it had nothing to change because all was prepared.
    """

    run: RunId
    domain: Domain
    plan: Plan
    finished_at: datetime
    moved: tuple[ApplicationName, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Reservation:
    """Room that an unfinished run will use: `replicas` of a workload that the cluster has not been asked for yet.

    `sent`: the change was sent, and its effect was not seen yet; otherwise the run may still be planned again.
    """

    run: RunId
    application: ApplicationName
    cluster: ClusterName
    workload: WorkloadRef
    replicas: int
    sent: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Prepared:
    """Replicas of one workload in one cluster that were started on suspicion, and that no run has claimed yet.

    `before`: replicas without them; `after`: with them. `minimum_before`: `minReplicas` of the autoscaler that owns the
    workload, before it was raised for them; None if it was not.
    """

    application: ApplicationName
    before: int
    after: int
    minimum_before: int | None = None

    @property
    def replicas(self) -> int:
        return self.after - self.before


PreparedReplicas = Mapping[tuple[ClusterName, WorkloadRef], Prepared]


@dataclass(frozen=True, slots=True, kw_only=True)
class FormerLimits:
    """An autoscaler's limits before runs raised them. `minimum_set`, `maximum_set`: the values that they set instead."""

    minimum: int
    minimum_set: int
    maximum: int | None = None
    maximum_set: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Holding:
    """One workload in one cluster, where moves have changed its replicas or left them behind.

    `own`: its replicas without our changes. `set_to`: with them. `left`: a move has left the cluster, and no failback has returned.
    `dropped`: own replicas of a cluster that was left, whose substitutes a deploy has removed since.
    """

    application: ApplicationName
    own: int
    set_to: int
    left: bool = False
    dropped: int = 0
    limits: FormerLimits | None = None

    @property
    def added(self) -> int:
        """Below 0 for replicas that our runs have removed."""
        return self.set_to - self.own

    def is_set_back(self, wanted: int) -> bool:
        """Whether somebody else has changed the replicas against our change."""
        return wanted < self.set_to if self.added > 0 else self.added < 0 and wanted > self.set_to


Holdings = Mapping[tuple[ClusterName, WorkloadRef], Holding]


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherVersion:
    """Objects of an application that a cluster got in another version than the intended one.

    `unproven`: they are those of a deploy that did not succeed.
    """

    objects: tuple[ObjectRef, ...]
    unproven: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Needed:
    """An object that is to be removed, although the object `user` of another application needs it."""

    cluster: ClusterName
    object: ObjectRef
    by: ApplicationName
    user: ObjectRef


@dataclass(frozen=True, slots=True, kw_only=True)
class Snapshot:
    """Input of the planner besides policy and request."""

    now: Now
    policy_generation: str
    judgement: Judgement
    inventories: tuple[ClusterInventory, ...] = ()
    """The latest complete one of each cluster, however old. A cluster that was never inspected has none."""
    zones: tuple[ZoneState, ...] = ()
    """Only those that could be read completely."""
    demands: tuple[Demand, ...] = ()
    cordons: tuple[Cordon, ...] = ()
    displacements: tuple[Displacement, ...] = ()
    busy: tuple[tuple[ApplicationName, RunId], ...] = field(default=())
    """Applications with an unfinished run, and that run."""
    away: frozenset[tuple[ClusterName, ApplicationName]] = frozenset()
    """Clusters from which finished runs moved an application away. What its workloads still ask for there need not run elsewhere."""
    holdings: Holdings = field(default_factory=dict)
    """The replicas that our runs have added or removed."""
    suspected: PreparedReplicas = field(default_factory=dict)
    """Those of `prepared` whose loss has not come. Automation removes them."""
    written: tuple[RecordSet, ...] = ()
    """Each record set as the last run wrote it, in any zone."""
    other_versions: Mapping[tuple[ClusterName, ApplicationName], OtherVersion] = field(default_factory=dict)
    changed_at: Mapping[ApplicationName, datetime] = field(default_factory=dict)
    """The end of each application's last run, where inventories may be older than that."""
    owned: frozenset[OwnedName] = frozenset()
    """Names that we have written."""
    hosting: frozenset[tuple[ClusterName, ApplicationName]] = frozenset()
    """Clusters that hold workloads which failover has created for an application. Only the comparison of `status` gets them."""
    reserved: tuple[Reservation, ...] = ()
    """Room that unfinished runs will use."""
    windows: tuple[tuple[ApplicationName, str], ...] = ()
    """The time window that is in force now, by application."""
    deployed_limits: Mapping[tuple[ClusterName, WorkloadRef], tuple[int, int]] = field(default_factory=dict)
    """(minReplicas, maxReplicas) of autoscalers that were deployed after runs had added replicas. A failback ends at these."""
    prepared: PreparedReplicas = field(default_factory=dict)
    """Replicas that were started on suspicion, for the next evacuation to claim."""
    releases: tuple[Release, ...] = ()
    """The objects of each application: in its intended version, or as a deploy shall bring them."""
    unproven: frozenset[tuple[ApplicationName, str]] = frozenset()
    """Versions that were deployed last, and whose rollout has not succeeded."""
    objects: tuple[ClusterObjects, ...] = ()
    """The latest reading of the objects of clusters that lack some, or that a deploy is about."""
    needed: tuple[Needed, ...] = ()
    """What a removal would take from other applications."""
    jobs: tuple[tuple[ClusterName, OwnedObject], ...] = ()
    """For a deploy: the ledger's Jobs, also of clusters that have left the placement."""
