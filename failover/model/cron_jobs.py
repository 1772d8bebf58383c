"""The state of CronJobs that must run in only one cluster, and the plan steps that move them.

For example, a nightly job of `shop` exists in `east` and `west`, but is suspended in `west`. When `shop` leaves `east`,
failover suspends the job there and resumes it in `west`. In this module, "due" only means not suspended.

KEDA's ScaledJobs and ScaledObjects use the same types. For them, suspended means paused.
"""

from datetime import datetime
from typing import ClassVar

from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.objects import ObjectRef
from failover.model.phase import Phase
from failover.model.values import value_type
from failover.model.verdict import VerdictKind

DUE_ONCE = "failover/due-once"
"""Annotation of a CronJob whose `spec.suspend` failover sets when the application moves."""
PAUSES_IN_STANDBY = "failover/pauses-in-standby"
"""Annotation of a ScaledJob or a ScaledObject that runs only in the clusters that serve its application."""


@value_type
class CronJobState:
    """One CronJob in one cluster. `marked`: it has one of the annotations above. `by_others`: somebody else has set its `suspend`.

    `last_schedule`: the latest time for which it has started a Job. `running`: its Jobs that have not ended.
    """

    ref: ObjectRef
    exists: bool
    marked: bool = False
    suspended: bool = False
    by_others: bool = False
    forbids_overlap: bool = False
    last_schedule: datetime | None = None
    running: int = 0
    resource_version: str = ""

    @property
    def due(self) -> bool:
        return self.exists and not self.suspended


def may_start_jobs(kind: VerdictKind, *, evacuated: bool) -> bool:
    """Whether a cluster with this verdict and an unreachable API server may be alive, as heartbeats or passing probes show.

    Without a verdict, only the decision to evacuate it says that it is dead.
    """
    if kind is VerdictKind.UNKNOWN:
        return not evacuated
    return kind not in (VerdictKind.DOWN, VerdictKind.DATA_PLANE_DOWN)


def state_word(ref: ObjectRef, *, suspended: bool) -> str:
    """Return the state's name for messages: `due` or `suspended` for a CronJob, `active` or `paused` for a KEDA object."""
    return (("due", "suspended"), ("active", "paused"))[ref.is_keda_object][suspended]


@value_type
class CronJobStep:
    """Suspend or resume a CronJob in `cluster`, after the steps in `needs`.

    `others` are the other clusters that may have the CronJob; a resumed CronJob takes over their last schedule time. `despite`
    lists the clusters in which the CronJob may stay unsuspended if they do not answer, subject to the rule `runs-twice`.
    """

    kind: ClassVar[str] = "cron-job"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    object: ObjectRef
    suspend: bool
    others: tuple[ClusterName, ...] = ()
    despite: tuple[ClusterName, ...] = ()
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@value_type
class WaitCronJobStep:
    """Wait until a suspended CronJob starts no more Jobs. With `concurrencyPolicy: Forbid`, also wait until its Job has ended."""

    kind: ClassVar[str] = "wait-cron-job"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    object: ObjectRef
    deadline_s: float = 3600.0
    needs: tuple[StepId, ...] = ()
    reason: str = ""


def suspension_part_name(application: ApplicationName) -> ApplicationName:
    """Return the stand-alone name, such as `cron-jobs/shop`, under which a plan suspends CronJobs in a recovered cluster.

    The plan uses it in place of the application's name, so the suspension does not wait for that application's runs.
    """
    return ApplicationName(f"cron-jobs/{application}")
