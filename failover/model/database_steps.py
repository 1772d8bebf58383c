"""The plan steps that move a database's writer (its primary) to another cluster, and the row that shows the move in a plan.

A member is the database's instances in one cluster. A deposed member is a former writer that was replaced without a handover.
To fence a writer is to stop it from accepting writes. Each step starts after the steps in its `needs`.
"""

from datetime import datetime
from enum import StrEnum
from typing import ClassVar

from failover.model.ids import ApplicationName, ClusterName, DatabaseName, StepId
from failover.model.phase import Phase
from failover.model.policy import WorkloadRef
from failover.model.values import value_type


class DatabaseAction(StrEnum):
    FENCE = "fence"
    DEMOTE = "demote"
    """Make the writer a standby database of another member."""
    PROMOTE = "promote"
    FOLLOW = "follow"
    """Make a standby database replicate from another member."""
    DISCARD = "discard"
    """Make a deposed writer a standby database. This erases the writes that the new writer never received."""


class PromotionMethod(StrEnum):
    """How a database member becomes the writer."""

    PLANNED = "planned"
    """The former writer hands over, and nothing is lost."""
    RESTORED = "restored"
    """The member that was the last writer becomes the writer again."""
    FENCED = "fenced"
    """The former writer is stopped first. Its last writes may be lost."""
    UNFENCED = "unfenced"
    """The former writer may go on writing."""

    @property
    def lossy(self) -> bool:
        return self in (PromotionMethod.FENCED, PromotionMethod.UNFENCED)


class AwaitedMemberState(StrEnum):
    """The state of a database member that a step waits for."""

    CAUGHT_UP = "caught-up"
    """The member has replicated up to a position that was sampled during the wait."""
    STOPPED = "stopped"
    DEMOTED = "demoted"
    LAST_POSITION = "last-position"
    STEADY = "steady"
    FOLLOWS = "follows"
    COMMITS = "commits"
    """A writer with synchronous replication has the instances that its commits wait for."""


@value_type
class DatabaseStep:
    """Change the role of the database member at `cluster`.

    `other`: the member to replicate from; for a promotion, the former writer. `deposes`: the members whose history diverges
    from the new writer's after a promotion with data loss.
    """

    kind: ClassVar[str] = "database"
    id: StepId
    application: ApplicationName
    phase: Phase
    database: DatabaseName
    cluster: ClusterName
    action: DatabaseAction
    other: ClusterName | None = None
    way: PromotionMethod = PromotionMethod.PLANNED
    deposes: tuple[ClusterName, ...] = ()
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@value_type
class WaitDatabaseStep:
    """Wait until the database member at `cluster` reports the state `until`."""

    kind: ClassVar[str] = "wait-database"
    id: StepId
    application: ApplicationName
    phase: Phase
    database: DatabaseName
    cluster: ClusterName
    until: AwaitedMemberState
    deadline_s: float
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@value_type
class RestartStep:
    """Replace a workload's pods by writing `mark` into its pod template. Writing the same mark again restarts nothing."""

    kind: ClassVar[str] = "restart"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    workload: WorkloadRef
    mark: str
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@value_type
class WaitServedStep:
    """Wait until the `restarted` workloads have all their new pods, and the probe of the application `served` passes at `cluster`."""

    kind: ClassVar[str] = "wait-served"
    id: StepId
    application: ApplicationName
    phase: Phase
    served: ApplicationName
    cluster: ClusterName
    restarted: tuple[WorkloadRef, ...] = ()
    deadline_s: float = 600.0
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@value_type
class DatabaseMove:
    """A plan's summary of moving one database's writer from the cluster `source` to `target`.

    `way` is None if the writer stays. Writes after `safe_until` may be lost. `applications` all use the database, and those in
    `beside` move with it. An operator runs `command` to complete the move if the plan does not.
    """

    database: DatabaseName
    source: ClusterName | None
    target: ClusterName | None
    way: PromotionMethod | None = None
    safe_until: datetime | None = None
    applications: tuple[ApplicationName, ...] = ()
    beside: tuple[ApplicationName, ...] = ()
    command: str = ""
