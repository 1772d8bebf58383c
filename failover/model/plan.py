"""A plan as data: its steps, reasons and assumptions, and a hash over everything that decided it.

A plan lists proposed changes, such as "scale `web` in `west` from 4 to 6", and a run executes it. It is divided into `parts`,
each an `ApplicationPlan` with the changes for one application or database. Baseline replicas are those of normal operation.
`later(x)` declares a field with the default x, which is left out of the JSON while it has that value.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property

from failover.model.assumption import Assumption
from failover.model.baseline_records import BaselineReplicas
from failover.model.codec import canonical_json, digest, later
from failover.model.database_steps import DatabaseMove
from failover.model.ids import ApplicationName, ClusterName, Domain, RunId, StepId, ZoneName
from failover.model.objects import ObjectAction, ObjectRef, ObjectSyncStatus, Readiness
from failover.model.overloads import RiseRule, rise_text
from failover.model.policy import Mode, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.records import RecordChange, RecordSet
from failover.model.steps import (
    Phase,
    ScaleStep,
    Step,
    WaitObjectStep,
    WaitReadyStep,
    is_change,
    target_of,
    worker_of,
)
from failover.model.suspensions import AddressChange
from failover.model.team_steps import TeamStep
from failover.model.text import run_kind_text
from failover.model.values import value_type
from failover.model.verdict import Verdict, VerdictKind
from failover.model.volumes import VolumeMove

PLAN_SCHEMA = 1
APPLICATIONS_NAMED = 3
"""Messages list up to this many applications of a deploy by name, and otherwise give only their number."""


class RunKind(StrEnum):
    """Purpose of a run."""

    STEERING = "steering"
    EVACUATION = "evacuation"
    DRAIN = "drain"
    FAILBACK = "failback"
    REBALANCE = "rebalance"
    REPAIR = "repair"
    """Brings a DNS zone in line with earlier runs: corrects drift, or updates a provider that was unreachable."""
    ADOPTION = "adoption"
    """Starts managing existing DNS names: writes failover's fence and leaves the records unchanged."""
    PREPARATION = "preparation"
    """Pre-scaling: starts replacement replicas while a cluster's failure is unconfirmed, or removes them again."""
    DEPLOY = "deploy"
    """The clusters of an application get its objects, and the replicas that its manifests name."""
    DELETION = "deletion"
    """An application's objects are deleted in all clusters."""
    PRUNE = "prune"
    """Objects of an application that no manifest names any more are deleted."""
    HANDOVER = "handover"
    """failover stops managing an application's objects, and leaves them in place."""
    SYNC = "sync"
    """Corrects an application's drift from its desired state."""
    SWITCH = "switch"
    """Another member of a database becomes its writer, and the applications follow."""
    FENCING = "fencing"
    """Stops an old primary that is reachable again."""
    REJOIN = "rejoin"
    """Makes an old primary a standby database."""
    SUSPENSION = "suspension"
    """Suspends the second instance of a CronJob that must run in only one cluster."""
    OWED_STEPS = "pending-steps"
    """Runs an application's own steps that a move has left for later."""
    ADDRESS_SUSPENSION = "address-suspension"
    """Takes failing clusters out of DNS names until they recover, and changes nothing else."""
    ADDRESS_RESTORE = "address-restore"
    """Returns suspended addresses to their DNS names, fully or by one stage."""

    @cached_property
    def about_addresses(self) -> bool:
        """Whether the run suspends or restores addresses. It neither takes nor waits for an application's lock."""
        return self in (RunKind.ADDRESS_SUSPENSION, RunKind.ADDRESS_RESTORE)

    @cached_property
    def about_database(self) -> bool:
        """Whether the run concerns one database rather than a failure domain."""
        return self in (RunKind.SWITCH, RunKind.FENCING, RunKind.REJOIN)

    @cached_property
    def answers_loss(self) -> bool:
        """Whether the run responds to an outage and must not wait. Runs of all other kinds give way to such a run."""
        return self in (RunKind.EVACUATION, RunKind.STEERING)

    @cached_property
    def about_names(self) -> bool:
        """Whether the run only brings a DNS zone in line with earlier decisions, and moves nothing away from a cluster."""
        return self in (RunKind.REPAIR, RunKind.ADOPTION)

    @cached_property
    def removes_objects(self) -> bool:
        """Whether the run deletes or stops managing Kubernetes objects, which only a person may order (I36)."""
        return self in (RunKind.DELETION, RunKind.PRUNE, RunKind.HANDOVER)

    @cached_property
    def about_applications(self) -> bool:
        """Whether the run concerns applications in all their clusters rather than a failure domain."""
        return self in (RunKind.DEPLOY, RunKind.SYNC) or self.removes_objects


def _grouped(steps: Iterable[Step], key: Callable[[Step], str]) -> Mapping[str, tuple[Step, ...]]:
    found: dict[str, list[Step]] = {}
    for step in steps:
        found.setdefault(key(step), []).append(step)
    return {name: tuple(group) for name, group in found.items()}


def releases_stuck(step: Step, plan: Plan) -> bool:
    """Whether the step removes added replicas that cannot start. After an outage, phase `release` removes nothing else."""
    unplanned = plan.run_kind.answers_loss
    return unplanned and isinstance(step, ScaleStep) and step.phase is Phase.RELEASE


@value_type
class Placement:
    """Replicas of one workload in one cluster before and after, and the reason.

    `rule`: the rule that decided, in one word. `would_change`: what would give another number, "" if nothing would.
    """

    workload: WorkloadRef
    cluster: ClusterName
    before: int
    after: int
    ready: int = 0
    reason: str = ""
    rule: str = ""
    would_change: str = ""
    own: int | None = later(None)
    """The cluster's baseline replicas, in the rows of a failback, a `sync` and a deploy."""


@value_type
class Shed:
    """Replicas that another application gives up in a cluster (`after` below `before`) or gets back. `made_room_for`: the workload
    that needs the capacity.
    """

    owner: ApplicationName
    workload: WorkloadRef
    cluster: ClusterName
    before: int
    after: int
    made_room_for: WorkloadRef


@value_type
class ObjectRow:
    """How one object in one cluster compares with its manifest (`standing`), and what the plan does about it.

    If `applied` is set, the plan performs `action` on the object. `digest` identifies the manifest's content. `detail` names
    the fields that differ, their owners, or the reason for a refusal.
    """

    cluster: ClusterName
    object: ObjectRef
    standing: ObjectSyncStatus
    applied: bool = False
    digest: str = ""
    detail: str = ""
    action: ObjectAction = later(ObjectAction.APPLY)
    equal: bool = later(False)
    """failover does not manage the object, but it already matches its manifest."""
    readiness: Readiness | None = later(None)
    """The object's readiness, if a deploy has read it."""
    replaceable: bool = later(False)
    """An immutable field changes, and `--replace` may recreate the object."""


@value_type
class ApplicationPlan:
    """One application's part of a plan. If `left_out` is set, none of it is done, and no other application waits for it.

    * `sheds`: replicas that less important applications give up for this one.
    * `lost`, `replaced`, `unplaced`: how many replicas were lost, get a replacement, and find no cluster.
    * `demand`: the replicas needed. `capacity_after`: the replicas that are ready or added elsewhere.
    * `record_zones`: the zone of each of `records`, as a DNS name may exist at several providers; empty in older plans.
    * `held_back`: why something waits while the rest moves, such as a single writer or an unreadable zone.
    * `objects`: what the plan creates or changes, and in a deploy everything that differs.
    * `release`: the application version that the plan deploys.
    """

    application: ApplicationName
    mode: Mode
    left_out: Refusal | None = None
    notes: tuple[str, ...] = ()
    placements: tuple[Placement, ...] = ()
    sheds: tuple[Shed, ...] = ()
    records: tuple[RecordChange, ...] = ()
    lost: int = 0
    replaced: int = 0
    unplaced: int = 0
    demand: int = 0
    capacity_after: int = 0
    record_zones: tuple[ZoneName, ...] = later(())
    awaits_promotion: tuple[ClusterName, ...] = later(())
    """Clusters without replicas that get the version of a deploy only once its Rollouts are promoted."""
    held_back: tuple[Refusal, ...] = later(())
    objects: tuple[ObjectRow, ...] = later(())
    release: str = later("")
    capacity_lost: int = later(0)
    """Lost replicas that get no replacement, because their workload runs its own count in each cluster."""
    undoes: tuple[RunId, ...] = later(())
    """In a failback: runs that are reverted for this application, while their other applications still await failback."""
    on_new_nodes: int = later(0)
    """Added replicas that fit only on nodes which their clusters have yet to create."""
    database: DatabaseMove | None = later(None)
    """Set if this part of the plan is for a database."""
    addresses: tuple[AddressChange, ...] = later(())
    """Set if this part only suspends or restores addresses."""
    unknown_capacity: tuple[ClusterName, ...] = later(())
    """If replicas find no place: the clusters that may have capacity for them, but have no recent inventory."""
    volumes: tuple[VolumeMove, ...] = later(())

    def zoned_records(self) -> tuple[tuple[ZoneName | None, RecordChange], ...]:
        """Each change with its zone; None in plans of older versions."""
        zones = self.record_zones or (None,) * len(self.records)
        return tuple(zip(zones, self.records, strict=True))


@dataclass(frozen=True, kw_only=True)  # tests/simulation/plans.py wraps `__init__`
class Plan:
    """Everything to be done, with reasons and assumptions. The same input gives the same bytes.

    `sources`: clusters that are evacuated, steered away from, drained or restored. `hypothetical`: made with assumed
    verdicts (`--assume-down`), so it cannot be executed. `overrides`: rules that a person overrode by name;
    `overridden`: those of them that refused something. `failing_percent`: of the sources' requests.
    """

    schema: int = PLAN_SCHEMA
    run_kind: RunKind
    domain: Domain
    sources: tuple[ClusterName, ...]
    policy_generation: str
    verdicts: tuple[tuple[ClusterName, VerdictKind], ...]
    applications: tuple[ApplicationPlan, ...]
    steps: tuple[Step, ...]
    reasons: tuple[str, ...] = ()
    assumptions: tuple[Assumption, ...] = ()
    refusals: tuple[Refusal, ...] = ()
    hypothetical: bool = False
    overrides: tuple[str, ...] = ()
    undoes: tuple[RunId, ...] = field(default=())
    failing_percent: int = later(100)
    own_failure: bool = later(False)
    """Only the applications fail that often, in clusters that serve."""
    overridden: tuple[str, ...] = later(())
    previous: bool = later(False)
    """It deploys the version before the last."""
    reached: tuple[ClusterName, ...] = later(())
    """Clusters that were UNKNOWN because too few vantages voted, while every vantage that voted reached them."""
    resting: tuple[BaselineReplicas, ...] | None = later(None)
    """The baseline replicas of the workloads that the plan changes; None in plans of older releases."""
    connection_drain_s: float | None = later(None)
    """The value of `--connection-drain`; None if each application's `connectionDrain` holds."""
    keep_running: bool = later(False)
    """A drain that moves the clients, and leaves the replicas of its sources running."""

    @cached_property
    def served(self) -> frozenset[ClusterName]:
        """The clusters that served clients when the plan was made."""
        return frozenset((*self.reached, *(name for name, kind in self.verdicts if kind.serves)))

    def counts_on(self, verdict: Verdict) -> bool:
        """Whether replicas in the cluster count: it serves, or this answer to a loss relied on it and only its probes are turned away."""
        return verdict.serves or bool(
            verdict.blocked and self.answers_loss and verdict.subject.cluster in self.reached
        )

    @cached_property
    def addresses(self) -> Mapping[ApplicationName, tuple[AddressChange, ...]]:
        """The addresses that it suspends or restores, by application."""
        return {
            one.application: one.addresses for one in self.applications if one.addresses and not one.left_out
        }

    @cached_property
    def by_id(self) -> Mapping[StepId, Step]:
        """The steps by their names."""
        return {step.id: step for step in self.steps}

    @cached_property
    def by_phase(self) -> Mapping[Phase, tuple[StepId, ...]]:
        """The names of the steps of each phase that has any."""
        found: dict[Phase, tuple[StepId, ...]] = {}
        for phase in Phase:
            if ids := tuple(step.id for step in self.steps if step.phase is phase):
                found[phase] = ids
        return found

    @cached_property
    def scales(self) -> tuple[ScaleStep, ...]:
        """The steps that change replicas."""
        return tuple(step for step in self.steps if isinstance(step, ScaleStep))

    @cached_property
    def team_steps(self) -> tuple[TeamStep, ...]:
        """The applications' own steps."""
        return tuple(step for step in self.steps if isinstance(step, TeamStep))

    @cached_property
    def changed(self) -> tuple[ApplicationName, ...]:
        """The applications that its steps change. Those that give up replicas for others come first."""
        owners = (step.owner for step in self.scales if step.owner is not None)
        return tuple(dict.fromkeys((*owners, *(step.application for step in self.steps))))

    @cached_property
    def found_drained(self) -> frozenset[ApplicationName]:
        """The applications whose drain it only records, after the journal lost the first one. They have baselines, but no step."""
        if self.run_kind is not RunKind.DRAIN:
            return frozenset()
        planned = frozenset(part.application for part in self.applications if part.left_out is None)
        return planned.intersection(row.application for row in self.resting or ()).difference(self.changed)

    @cached_property
    def by_target(self) -> Mapping[str, tuple[Step, ...]]:
        """The steps by the cluster or zone that must answer for them, in plan order."""
        return _grouped(self.steps, target_of)

    def steps_in(self, cluster: str) -> tuple[Step, ...]:
        """The steps for which this cluster must answer."""
        return self.by_target.get(f"cluster/{cluster}", ())

    @cached_property
    def by_worker(self) -> Mapping[str, tuple[Step, ...]]:
        """The steps grouped by the worker that executes them, in plan order."""
        return _grouped(self.steps, worker_of)

    @property
    def subject(self) -> str:
        """The plan's subject for messages: a domain such as `region/north`, or applications."""
        return subject_of(self.run_kind, str(self.domain), [part.application for part in self.applications])

    @property
    def title(self) -> str:
        """`evacuation of region/north`, `deploy of web`."""
        if self.rise_text:
            return f"{self.rise_text} in {self.subject}"
        return f"{run_kind_text(self.run_kind)} of {self.subject}"

    @property
    def rise_text(self) -> str:
        return rise_text(row.rule for part in self.applications for row in part.placements)

    @property
    def intermittent(self) -> bool:
        """The sources serve now and then, and fail too often: only their clients are moved away."""
        return self.failing_percent < 100

    @cached_property
    def hash(self) -> str:
        """SHA-256 over policy generation, verdicts, placements and record sets: not over ages or resourceVersions."""
        return digest(
            {
                "schema": self.schema,
                "run_kind": self.run_kind,
                "domain": self.domain,
                "sources": self.sources,
                "generation": self.policy_generation,
                "verdicts": self.verdicts,
                "applications": [
                    {
                        "application": part.application,
                        "left_out": part.left_out.code if part.left_out else None,
                        "placements": [(p.workload, p.cluster, p.before, p.after) for p in part.placements],
                        "sheds": [(s.workload, s.cluster, s.before, s.after) for s in part.sheds],
                        "records": part.zoned_records() if part.record_zones else part.records,
                    }
                    | _objects_in_hash(part)
                    | _database_in_hash(part.database)
                    | ({"volumes": part.volumes} if part.volumes else {})
                    for part in self.applications
                ],
                "overrides": self.overrides,
            }
            | ({} if self.connection_drain_s is None else {"connection_drain_s": self.connection_drain_s})
            | ({"keep_running": True} if self.keep_running else {})
        )

    @cached_property
    def prepares(self) -> bool:
        """Whether the plan pre-scales: for a loss that is not yet confirmed, or for requests that fail."""
        return self.run_kind is RunKind.PREPARATION and not self.removes_prescaled

    @cached_property
    def removes_prescaled(self) -> bool:
        """Whether the plan removes pre-scaled replicas, all of them or some."""
        if self.run_kind is not RunKind.PREPARATION:
            return False
        rules = {row.rule for part in self.applications for row in part.placements}
        return bool(self.undoes) or not rules.isdisjoint((RiseRule.TAKEN_BACK, RiseRule.STEP_DOWN))

    @cached_property
    def risen_places(self) -> frozenset[tuple[ApplicationName, ClusterName]]:
        """The places that the plan scales up because requests fail there."""
        parts = (part for part in self.applications if part.left_out is None)
        return frozenset(
            (part.application, row.cluster)
            for part in parts
            for row in part.placements
            if row.rule == RiseRule.RISE
        )

    @cached_property
    def reverts(self) -> frozenset[tuple[RunId, ApplicationName]]:
        """The runs that it reverts, for each application."""
        return frozenset(
            (run, part.application) for part in self.applications for run in (*self.undoes, *part.undoes)
        )

    @property
    def starts_standby(self) -> bool:
        """Whether a drill pre-scales a standby, without any failing cluster."""
        return self.prepares and not self.sources

    @property
    def ends_preparation(self) -> bool:
        """Whether the plan removes replicas that were pre-scaled for a loss that was never confirmed."""
        return self.run_kind is RunKind.PREPARATION and bool(self.undoes)

    @property
    def answers_loss(self) -> bool:
        """Whether the plan responds to failing clusters: an evacuation, a steering, or pre-scaling for either."""
        return self.run_kind.answers_loss or (self.prepares and not self.starts_standby)

    @property
    def short_hash(self) -> str:
        return self.hash[:12]

    @property
    def is_empty(self) -> bool:
        """Whether the plan has nothing to do: no change, no wait for a Job or rollout, no drain to record, and no move of an
        application to replicas that already run in its other clusters.
        """
        moved = {part.application for part in self.applications if part.capacity_lost}
        return not self.found_drained and not any(
            is_change(step)
            or isinstance(step, WaitObjectStep)
            or (isinstance(step, WaitReadyStep) and step.rollout)
            or step.application in moved
            or self.run_kind is RunKind.REJOIN  # with the driver `manual` it only records a person's word
            for step in self.steps
        )

    def to_json(self) -> str:
        """Canonical bytes of the whole plan."""
        return canonical_json(self)

    def after_records(self) -> tuple[RecordSet, ...]:
        """Final record sets, once each even if several zones hold them."""
        found = (change.after for part in self.applications for change in part.records)
        return tuple(dict.fromkeys(found))


def subject_of(run_kind: str, domain: str, applications: Sequence[str]) -> str:
    """Return a run's subject for messages: the applications of a deploy or a deletion, and the domain of other runs."""
    if not applications or run_kind not in set(RunKind) or not RunKind(run_kind).about_applications:
        return domain
    named = len(applications) <= APPLICATIONS_NAMED
    return ", ".join(applications) if named else f"{len(applications)} applications"


def _objects_in_hash(part: ApplicationPlan) -> dict[str, object]:
    """The objects that a part applies. Plans without any keep the hash that they always had."""
    applied = [(row.cluster, row.object, row.digest or row.action) for row in part.objects if row.applied]
    return {"objects": applied} if applied else {}


def _database_in_hash(move: DatabaseMove | None) -> dict[str, object]:
    """Return the hashed fields of a database move. The recovery point is left out, because it advances while a person reads the
    plan.
    """
    return {"database": (move.source, move.target, move.way)} if move else {}


AWAITS_FAILBACK = "awaits-failback"
"""The rule of a placement whose cluster keeps its replicas, but stays out of DNS until its failback."""


def clusters_relied_on(plan: Plan, application: ApplicationName) -> frozenset[ClusterName]:
    """Clusters that served when the plan was made, and that carry replicas for the application's clients after it."""
    return frozenset(
        row.cluster
        for part in plan.applications
        for row in part.placements
        if part.application == application
        and row.cluster in plan.served
        and row.cluster not in plan.sources
        and row.after > 0
        and row.rule != AWAITS_FAILBACK
    )
