"""The steps that move a database's writer, and the row by which a plan shows such a move."""

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import ClassVar

from failover.model.ids import ApplicationName, ClusterName, DatabaseName, StepId
from failover.model.phase import Phase
from failover.model.policy import WorkloadRef


class DatabaseAction(StrEnum):
    FENCE = "fence"
    DEMOTE = "demote"
    """Make the writer a copy of another member."""
    PROMOTE = "promote"
    FOLLOW = "follow"
    """Give a copy another source."""
    DISCARD = "discard"
    """Make a deposed writer a copy, which erases what it has beyond the new history."""


class Way(StrEnum):
    """How a member becomes the writer."""

    PLANNED = "planned"
    """The former writer hands over, and nothing is lost."""
    RESTORED = "restored"
    """It was the writer last, and no other has been since."""
    FENCED = "fenced"
    """The former writer is stopped first. Its last writes may be lost."""
    UNFENCED = "unfenced"
    """The former writer may go on writing."""

    @property
    def lossy(self) -> bool:
        return self in (Way.FENCED, Way.UNFENCED)


class Until(StrEnum):
    """The state of a member that a step waits for."""

    CAUGHT_UP = "caught-up"
    """It has reached a sample that was taken during the wait."""
    STOPPED = "stopped"
    DEMOTED = "demoted"
    LAST_POSITION = "last-position"
    STEADY = "steady"
    FOLLOWS = "follows"
    COMMITS = "commits"
    """A writer with synchronous replication has the instances that its commits wait for."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DatabaseStep:
    """Change the role of the member at `cluster`. `other`: the member that it shall follow; of a promotion, the former writer.

    `deposes`: the members that a promotion with loss leaves behind with a history of their own.
    """

    kind: ClassVar[str] = "database"
    id: StepId
    application: ApplicationName
    phase: Phase
    database: DatabaseName
    cluster: ClusterName
    action: DatabaseAction
    other: ClusterName | None = None
    way: Way = Way.PLANNED
    deposes: tuple[ClusterName, ...] = ()
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitDatabaseStep:
    """Wait until the member at `cluster` answers that it is in a state."""

    kind: ClassVar[str] = "wait-database"
    id: StepId
    application: ApplicationName
    phase: Phase
    database: DatabaseName
    cluster: ClusterName
    until: Until
    deadline_s: float
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestartStep:
    """Replace a workload's pods, by writing `mark` into its template. The same mark replaces none again."""

    kind: ClassVar[str] = "restart"
    id: StepId
    application: ApplicationName
    phase: Phase
    cluster: ClusterName
    workload: WorkloadRef
    mark: str
    needs: tuple[StepId, ...] = ()
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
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


@dataclass(frozen=True, slots=True, kw_only=True)
class DatabaseMove:
    """A database's row in a plan. `way`: None if the writer stays. `safe_until`: later writes may be lost.

    `applications`: all that use it. `beside`: those that move with it. `command`: completes the move if the plan does not.
    """

    database: DatabaseName
    source: ClusterName | None
    target: ClusterName | None
    way: Way | None = None
    safe_until: datetime | None = None
    applications: tuple[ApplicationName, ...] = ()
    beside: tuple[ApplicationName, ...] = ()
    command: str = ""
