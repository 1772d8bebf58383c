"""The kinds of change that failover makes to clusters, databases and DNS zones, and their results.

Before the controller sends a change, it writes an `Intent` with that change to the journal, so that the next leader can check
the outcome after a crash. A change's `target` is the cluster or zone that receives it. `later(x)` declares a field with the
default x, which is left out of the journal while it has that value.
"""

from datetime import datetime
from enum import StrEnum
from functools import cached_property
from typing import ClassVar, TypeAlias

from failover.model.codec import later
from failover.model.database_steps import DatabaseAction, PromotionMethod
from failover.model.ids import ApplicationName, ClusterName, DatabaseName, Epoch, IntentId, RunId, StepId
from failover.model.objects import ObjectAction, ObjectRef
from failover.model.policy import WorkloadRef
from failover.model.records import ZoneChange
from failover.model.steps import ScaleField
from failover.model.team_steps import JobTemplate
from failover.model.values import value_type


class EffectResult(StrEnum):
    """The result of sending one change. `landed` is true if the target now has the wanted state.

    `fenced` means that a newer leader has taken over. `unknown` is neither success nor failure: the target is read again to
    find out (invariant I19).
    """

    APPLIED = "applied"
    UNCHANGED = "unchanged"
    CONFLICT = "conflict"
    REJECTED = "rejected"
    FENCED = "fenced"
    UNAVAILABLE = "unavailable"
    THROTTLED = "throttled"
    UNKNOWN = "unknown"

    @cached_property
    def landed(self) -> bool:
        return self in _LANDED


_LANDED = (EffectResult.APPLIED, EffectResult.UNCHANGED)


@value_type
class ScaleChange:
    """Set a replica count to an absolute value, provided that the object still has the `resource_version` read just before the
    intent.
    """

    kind: ClassVar[str] = "scale"
    cluster: str
    cluster_uid: str
    workload: WorkloadRef
    field: ScaleField
    before: int
    after: int
    resource_version: str
    autoscaler: str = ""
    autoscaler_max: int | None = None
    managers: tuple[str, ...] = later(())
    """The field managers that owned the number `before`."""

    @property
    def target(self) -> str:
        return self.cluster


@value_type
class RecordsChange:
    """One atomic zone change."""

    kind: ClassVar[str] = "records"
    change: ZoneChange

    @property
    def target(self) -> str:
        return self.change.zone


@value_type
class RaiseFence:
    """Raise the leader's number (`epoch`) in a cluster's fence ConfigMap, to lock out former leaders. The number is never lowered."""

    kind: ClassVar[str] = "raise-fence"
    cluster: str
    cluster_uid: str
    epoch: Epoch

    @property
    def target(self) -> str:
        return self.cluster


@value_type
class ObjectChange:
    """Create or update one object, unless `action` says otherwise. `digest` identifies the body, which is never journaled because
    it may be a Secret's.

    `uid`, `resource_version`: the object's values as read just before. Both are "" for a creation, which fails if the object
    exists. `replicas`: the count that the apply must include so that the server keeps it; None to omit it. `force`: take fields
    over from other managers.
    """

    kind: ClassVar[str] = "object"
    cluster: str
    cluster_uid: str
    application: ApplicationName
    object: ObjectRef
    api_version: str
    digest: str
    uid: str = ""
    resource_version: str = ""
    replicas: int | None = None
    force: bool = False
    action: ObjectAction = later(ObjectAction.APPLY)
    created_for_it: bool = later(False)
    """The Namespace was created for this application when permissions were granted, so it is managed although failover's list of
    deployed objects lacks it.
    """
    adopts: bool = later(False)
    """Take over the fields of the previous applier, so that fields missing from the manifest are removed."""
    held_minimum: int = later(0)
    """See `WantedObject`."""
    heir: ApplicationName | None = later(None)
    """The application that takes over the object when this application stops managing it."""

    @property
    def target(self) -> str:
        return self.cluster


@value_type
class DatabaseChange:
    """One change of a database member's role, as in `DatabaseStep`.

    `version`, `position` and `safe_until` were read from the member just before the change. `token`: the former writer's
    handover token, in a planned promotion.
    """

    kind: ClassVar[str] = "database"
    database: DatabaseName
    cluster: ClusterName
    cluster_uid: str
    action: DatabaseAction
    other: ClusterName | None
    way: PromotionMethod
    version: str
    token: str = ""
    position: int | None = None
    safe_until: datetime | None = None

    @property
    def target(self) -> str:
        return self.cluster


@value_type
class RestartChange:
    """Write a mark into a workload's template, so that its pods are replaced."""

    kind: ClassVar[str] = "restart"
    cluster: ClusterName
    cluster_uid: str
    workload: WorkloadRef
    mark: str
    resource_version: str

    @property
    def target(self) -> str:
        return self.cluster


@value_type
class CronJobChange:
    """Set `spec.suspend` of a CronJob. `last_schedule`: becomes its `status.lastScheduleTime` first."""

    kind: ClassVar[str] = "cron-job"
    cluster: ClusterName
    cluster_uid: str
    object: ObjectRef
    suspend: bool
    resource_version: str
    last_schedule: datetime | None = None

    @property
    def target(self) -> str:
        return self.cluster


@value_type
class StepJobChange:
    """Create the Job `name` of an application's step, provided that its `template` still has this `digest`.

    Kubernetes stops the Job after `timeout_s`. Its containers get the variables in `environment`.
    """

    kind: ClassVar[str] = "step-job"
    cluster: ClusterName
    cluster_uid: str
    application: ApplicationName
    template: JobTemplate
    digest: str
    name: str
    timeout_s: float
    environment: tuple[tuple[str, str], ...]
    uses_scratch_volumes: bool = later(False)
    """Empty claims that vanish with the Job replace the template's claims."""

    @property
    def target(self) -> str:
        return self.cluster


Change: TypeAlias = (
    ScaleChange
    | RecordsChange
    | RaiseFence
    | ObjectChange
    | DatabaseChange
    | RestartChange
    | CronJobChange
    | StepJobChange
)


@value_type
class Intent:
    """The journal record that must be stored before a change is sent (invariant I16).

    `id` is unique: `<run>/<step>/<attempt>`. `evidence` justifies the change: the IDs and ages of probe results, or the person
    who asked and their fresh probe. `rules` are the guards that allowed the change, and `overrides` those that a person
    overrode.
    """

    id: IntentId
    run: RunId
    step: StepId
    attempt: int
    epoch: Epoch
    change: Change
    actor: str
    reason: str
    evidence: tuple[str, ...]
    rules: tuple[str, ...]
    overrides: tuple[str, ...] = ()
