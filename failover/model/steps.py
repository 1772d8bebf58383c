"""The kinds of step in a plan, which cluster or zone each step needs (its target), and which worker executes it.

A step either changes something or waits, and starts once the steps in its `needs` are done. For example, an evacuation scales
up `west`, waits for ready replicas, and then changes DNS. `later(x)` declares a field with the default x, which is left out of
the JSON while it has that value. I9, I18 and the like are rules in docs/development/invariants.md.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import ClassVar, TypeAlias, TypeGuard, assert_never

from failover.model.codec import later
from failover.model.cron_jobs import CronJobStep, WaitCronJobStep
from failover.model.database_steps import DatabaseStep, RestartStep, WaitDatabaseStep, WaitServedStep
from failover.model.ids import ApplicationName, ClusterName, StepId, ZoneName
from failover.model.objects import ObjectAction, ObjectRef
from failover.model.phase import Phase as Phase
from failover.model.policy import WorkloadRef
from failover.model.records import RecordChange
from failover.model.team_steps import TeamStep
from failover.model.values import value_type
from failover.model.zones import ZONE_PATIENCE_S

CLOSED_IN = ":closed-in:"
"""In the id of a wait step, precedes the cluster whose ingress must be seen to close a connection."""


class ScaleField(StrEnum):
    """The number that a step changes: the workload's replicas, or its autoscaler's minReplicas."""

    REPLICAS = "replicas"
    AUTOSCALER_MIN = "autoscaler-min"


@value_type
class ScaleStep:
    """Set a workload's replicas in one cluster to an absolute number (I18).

    `before`: the number that the plan was made with. `after`: the number to set. `autoscaler_max`: the `maxReplicas` to
    set beside `minReplicas`, None: it stays; `autoscaler_max_before`: what it was. `needs`: steps that must be done
    first. `owner`: the application that owns the workload, if the step is made for another one: it gives up replicas
    in phase `shed`, and gets them back in a failback.
    """

    kind: ClassVar[str] = "scale"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    workload: WorkloadRef
    field: ScaleField = ScaleField.REPLICAS
    before: int
    after: int
    autoscaler: str = ""
    autoscaler_max: int | None = None
    owner: ApplicationName | None = None
    needs: tuple[StepId, ...] = ()
    reason: str = ""
    autoscaler_max_before: int | None = later(None)


@value_type
class WaitReadyStep:
    """Wait until enough replicas of the application's workloads are ready.

    `targets`: (cluster, workload, replicas that must be ready there). `share`: the percentage of their sum that is enough (the
    floor, I9). After `deadline_s` the run continues as partial. After `patience_s` (0: never) the run continues with the ready
    replicas. `rollout`: the targets and `objects` must be rolled out, whatever their replica count. `soak_s`: how long they
    must stay rolled out while their clusters serve clients.
    """

    kind: ClassVar[str] = "wait-ready"
    id: StepId
    application: ApplicationName
    phase: Phase
    targets: tuple[tuple[ClusterName, WorkloadRef, int], ...]
    share: int = 100
    deadline_s: float = 600.0
    needs: tuple[StepId, ...] = ()
    reason: str = ""
    patience_s: float = later(0.0)
    soak_s: float = later(0.0)
    rollout: bool = later(False)
    objects: tuple[tuple[ClusterName, ObjectRef], ...] = later(())
    enough: int = later(0)
    """How many ready replicas are enough. If 0, `share` decides; otherwise `share` is only displayed."""

    def threshold(self, wanted: int) -> int:
        """How many of `wanted` replicas must be ready."""
        return min(wanted, self.enough) if self.enough else -(-wanted * self.share // 100)

    @property
    def clusters(self) -> tuple[ClusterName, ...]:
        """The clusters in which it observes something."""
        return tuple(dict.fromkeys([row[0] for row in self.targets] + [row[0] for row in self.objects]))


@value_type
class ChangeRecordsStep:
    """Change one application's record sets in one zone atomically, then read them back from every name server.

    `traffic_percent`: share of the returning clusters in a staged failback, or None. `adopt`: existing names get our
    fence and stay unchanged. `patience_s`: how long to wait for a silent provider.
    """

    kind: ClassVar[str] = "change-records"
    id: StepId
    application: ApplicationName
    phase: Phase
    zone: ZoneName
    changes: tuple[RecordChange, ...]
    traffic_percent: int | None = None
    needs: tuple[StepId, ...] = ()
    reason: str = ""
    adopt: bool = later(False)
    patience_s: float = later(ZONE_PATIENCE_S)


@value_type
class WaitStep:
    """Wait `seconds` after the steps in `needs` are done: for an old TTL and a margin (I15), between stages of a
    failback, or until open connections have closed (`for_connections`). A wait with a `watched_cluster` ends as soon as
    that cluster's ingress closes a connection, and fails after `seconds`.
    """

    kind: ClassVar[str] = "wait"
    id: StepId
    application: ApplicationName
    phase: Phase
    seconds: float
    needs: tuple[StepId, ...] = ()
    reason: str = ""
    for_connections: bool = later(False)

    @property
    def watched_cluster(self) -> ClusterName | None:
        """It is part of the id, and no field, so that 0.5.0 can read the step. That release waits for the whole time."""
        return ClusterName(self.id.partition(CLOSED_IN)[2]) or None


@value_type
class ProveGoneStep:
    """For a single writer: wait until the source's API server shows no replica of it any more (I10)."""

    kind: ClassVar[str] = "prove-gone"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    workload: WorkloadRef
    deadline_s: float = 600.0
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@value_type
class ObjectStep:
    """Create or change one object in one cluster by server-side apply, delete it, or stop managing it.

    `digest`: of the applied body. `uid`: of the object to change, or "" to create the object. `force`: take fields over from
    other managers.
    """

    kind: ClassVar[str] = "object"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    object: ObjectRef
    api_version: str
    digest: str
    uid: str = ""
    force: bool = False
    needs: tuple[StepId, ...] = ()
    reason: str = ""
    action: ObjectAction = later(ObjectAction.APPLY)
    heir: ApplicationName | None = later(None)
    """The application that takes over the object when this application stops managing it."""


@value_type
class WaitObjectStep:
    """Wait until a managed object is ready, for example a Job has succeeded or a quota is enforced. `assumed`: a person declared
    it ready.
    """

    kind: ClassVar[str] = "wait-object"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    object: ObjectRef
    deadline_s: float = 600.0
    needs: tuple[StepId, ...] = ()
    reason: str = ""
    assumed: bool = False


@value_type
class DryRunStep:
    """Try by dry run every object that the run has yet to apply for this application in a cluster. One refusal fails the step.

    `awaits_webhooks`: the application's own webhooks were just registered, and may need a while to answer.
    """

    kind: ClassVar[str] = "dry-run"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    deadline_s: float = 600.0
    needs: tuple[StepId, ...] = ()
    reason: str = ""
    awaits_webhooks: bool = False


# The table of steps. The step machine and `may_go` treat a step by the row that it stands in.
ChangeStep: TypeAlias = (
    ScaleStep | ChangeRecordsStep | ObjectStep | DatabaseStep | RestartStep | CronJobStep | TeamStep
)
"""Steps that change something outside: permitted, journaled, sent, and read back after a crash."""
ConditionStep: TypeAlias = (
    WaitReadyStep
    | ProveGoneStep
    | WaitObjectStep
    | DryRunStep
    | WaitDatabaseStep
    | WaitServedStep
    | WaitCronJobStep
)
"""Steps that wait until a condition holds, for `deadline_s` at most."""
Step: TypeAlias = ChangeStep | ConditionStep | WaitStep
WriterMoveStep: TypeAlias = DatabaseStep | WaitDatabaseStep | RestartStep | WaitServedStep
"""The changes and waits that move a database's writer."""
CronJobMoveStep: TypeAlias = CronJobStep | WaitCronJobStep
"""The changes and waits that move a CronJob."""
ClusterStep: TypeAlias = (
    ScaleStep
    | ProveGoneStep
    | ObjectStep
    | WaitObjectStep
    | DryRunStep
    | WriterMoveStep
    | CronJobMoveStep
    | TeamStep
)
"""The changes and waits that need the API server of one `cluster`."""


def target_of(step: Step) -> str:
    """The cluster or zone that must answer for a step; "" for steps that concern several."""
    if isinstance(step, ClusterStep):
        return f"cluster/{step.cluster}"
    return f"zone/{step.zone}" if isinstance(step, ChangeRecordsStep) else ""


def worker_of(step: Step) -> str:
    """Return the name of the worker that executes a step.

    A cluster has one worker for scaling and one for objects. A zone has one per application. Each step that moves a writer or a
    CronJob has its own worker, as has each of an application's own steps, and all other waits share one.
    """
    if isinstance(step, ScaleStep):
        return f"cluster/{step.cluster}"
    if isinstance(step, ObjectStep):
        return f"objects/{step.cluster}"
    if isinstance(step, ChangeRecordsStep):
        return f"zone/{step.zone}/{step.application}"
    if isinstance(step, WriterMoveStep | CronJobMoveStep | TeamStep):
        return f"step/{step.id}"
    if isinstance(step, ConditionStep | WaitStep):
        return "wait/all"
    assert_never(step)


def is_change(step: Step) -> TypeGuard[ChangeStep]:
    """The step changes something outside. All others wait."""
    return isinstance(step, ChangeStep)


def is_shed(step: Step) -> TypeGuard[ScaleStep]:
    """Whether the step scales down a less important application to free capacity."""
    return isinstance(step, ScaleStep) and step.phase is Phase.SHED


def watched_waits(steps: Iterable[Step]) -> list[WaitStep]:
    """The waits that end when an ingress closes a connection."""
    return [step for step in steps if isinstance(step, WaitStep) and step.watched_cluster]


def last_stops(steps: Iterable[ScaleStep]) -> list[ScaleStep]:
    """The steps that stop the last replica of a workload in a cluster. Replicas that are shed for another application do not count."""
    return [
        step
        for step in steps
        if step.owner is None and step.field is ScaleField.REPLICAS and step.before and not step.after
    ]
