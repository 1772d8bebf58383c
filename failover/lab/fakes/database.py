"""An in-memory fake of a replicated database, with faults observed in real databases, and clients that track acknowledged writes.

A "member" is the database in one cluster: the "writer" (primary), a "copy" (standby), or stopped ("fenced"). A member's log is
a list of writes, and its position is the log's length. A demoted writer reports its final position as a "handover".

There is no background task: every call first catches up with the clock.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime

from failover.model.changes import DatabaseChange
from failover.model.database_steps import DatabaseAction
from failover.model.databases import Database, Driver
from failover.model.errors import Conflict, FencedOff, LocalFault, OutcomeUnknown, Rejected, Unavailable
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.permit import Permit
from failover.model.ports import Clock
from failover.model.replication import Handover, MemberReport, MemberRole

WRITE_EVERY_S = 0.5
RECEIVER_TIMEOUT_S = 60.0
"""A standby database still reports streaming for this many seconds after its connection has died."""
ROLE_CHANGE_S = {MemberRole.COPY: 3.0, MemberRole.WRITER: 2.0, MemberRole.STOPPED: 1.0}


@dataclass(frozen=True, slots=True)
class Write:
    """One record in a member's log. `at`: when it was acknowledged to a client; None for the server's own records, such as its
    last checkpoint.
    """

    number: int
    member: ClusterName
    at: datetime | None
    mono: float


READ_ONLY = "failover lacks the permission to change the database member"


@dataclass(slots=True)
class MemberFaults:
    """The faults of one database member.

    * `dead`: nothing runs or answers.
    * `unreachable`: the member runs, but the controller cannot reach it.
    * `cut`: replication is cut in both directions.
    * `crashed`: the instances are down, but the API answers.
    * `hangs`: no role change completes.
    * `read_only`: failover may read the member, but not change it.
    * `ignores`: changes are accepted but not made.
    * `lose_answers`: this many changes are made but not answered.
    * `forgets_handover`: the member reports its handover only once.
    * `starting`: the API server answers, but the instances report neither their role nor their settings.
    """

    dead: bool = False
    unreachable: bool = False
    cut: bool = False
    crashed: bool = False
    hangs: bool = False
    ignores: bool = False
    read_only: bool = False
    paused: bool = False
    forbidden: bool = False
    forgets_handover: bool = False
    starting: bool = False
    lose_answers: int = 0


@dataclass(slots=True)
class InMemoryDatabaseMember:
    """The fake database in one cluster.

    * `source`: the configured replication source; None for a writer.
    * `due`: when the instances take up the configured role.
    * `strict`: commits need a second instance.
    """

    cluster: ClusterName
    source: ClusterName | None
    role: MemberRole
    system: str
    log: list[Write] = field(default_factory=list)
    fenced: bool = False
    due: float | None = None
    handover: Handover | None = None
    timeline: int = 1
    instances: int = 1
    strict: bool = False
    version: int = 1
    epoch: int = 0
    connected_at: float = float("-inf")
    promoted_at: float = float("-inf")
    faults: MemberFaults = field(default_factory=MemberFaults)

    @property
    def configured(self) -> MemberRole:
        return MemberRole.STOPPED if self.fenced else MemberRole.COPY if self.source else MemberRole.WRITER

    @property
    def is_blocked(self) -> bool:
        return self.strict and self.instances < 2

    @property
    def runs(self) -> bool:
        return not (self.faults.dead or self.faults.crashed) and self.role is not MemberRole.STOPPED


class DatabaseWorld:
    """The true state. Clients write to every member that takes writes. Call `advance` before changing a fault."""

    def __init__(self, database: Database, clock: Clock) -> None:
        self.database, self.clock = database, clock
        first = database.clusters[0]
        self.members = {
            name: InMemoryDatabaseMember(name, None, MemberRole.WRITER, database.name)
            if name == first
            else InMemoryDatabaseMember(name, first, MemberRole.COPY, database.name)
            for name in database.clusters
        }
        self.acknowledged: list[Write] = []
        self.idle = False
        """If True, clients send no writes."""
        self.archive_timeout_s: float | None = None
        """If set, standby databases do not stream: they receive the log at this interval, and when the writer is demoted."""
        self.changes: list[DatabaseChange] = []
        self.on_change: Callable[[DatabaseChange], None] = lambda change: None
        """Gets each change just before it is made."""
        self._at, self._records = clock.now().mono, 0

    def writers(self) -> list[ClusterName]:
        """The database members that accept writes now."""
        self.advance()
        return [name for name, one in self.members.items() if one.runs and one.role is MemberRole.WRITER]

    def lost(self, writer: ClusterName) -> list[Write]:
        """The acknowledged writes that this member lacks."""
        self.advance()
        held = {one.number for one in self.members[writer].log}
        return [one for one in self.acknowledged if one.number not in held]

    def advance(self) -> None:
        """Simulate client writes, replication and role changes up to the clock's present time."""
        now = self.clock.now()
        while self._at + WRITE_EVERY_S <= now.mono:
            self._at += WRITE_EVERY_S
            for member in self.members.values():
                self._replicate(member)
            for member in self.members.values():
                self._finish_role_change(member)
                if member.runs and member.role is MemberRole.WRITER and not (self.idle or member.is_blocked):
                    self.acknowledged.append(self._append(member, now.wall_of(self._at)))

    def clone(self, cluster: ClusterName, source: ClusterName) -> None:
        """Rebuild a database member as a standby of `source`, as a person would."""
        self.advance()
        old, log = self.members[cluster], list(self.members[source].log)
        new = InMemoryDatabaseMember(
            cluster, source, MemberRole.COPY, self.members[source].system, log, faults=old.faults
        )
        new.version, new.epoch, self.members[cluster] = old.version + 1, old.epoch, new

    def streams(self, cluster: ClusterName, writer: ClusterName) -> bool:
        """True if this database member has just received the writer's log, directly or through another standby database."""
        self.advance()
        member = self.members[cluster]
        connected = member.role is MemberRole.COPY and member.connected_at == self._at
        return (
            connected
            and member.source is not None
            and writer in (member.source, self.members[member.source].source)
        )

    def elect(self, cluster: ClusterName, *, loses: int = 0) -> None:
        """Fail over within one database member, to an instance that lacks the last `loses` records. Those no longer count as
        acknowledged.
        """
        self.advance()
        member = self.members[cluster]
        gone = set(member.log[len(member.log) - loses :] if loses else ())
        member.log, member.timeline = [one for one in member.log if one not in gone], member.timeline + 1
        self.acknowledged = [one for one in self.acknowledged if one not in gone]
        member.faults.crashed = False

    def _append(self, member: InMemoryDatabaseMember, at: datetime | None) -> Write:
        self._records += 1
        member.log.append(Write(self._records, member.cluster, at, self._at))
        return member.log[-1]

    def _replicate(self, member: InMemoryDatabaseMember) -> None:
        source = self.members.get(member.source) if member.source else None
        if source is None or member.role is not MemberRole.COPY or not (member.runs and source.runs):
            return
        if (
            self.archive_timeout_s
            and source.role is MemberRole.WRITER
            and self._at % self.archive_timeout_s >= WRITE_EVERY_S
        ):
            return
        held = len(member.log)
        same = held <= len(source.log) and member.log[-1:] == source.log[held - 1 : held] * bool(held)
        if same and member.system == source.system and not (member.faults.cut or source.faults.cut):
            member.log += source.log[held:]
            member.connected_at = self._at

    def _finish_role_change(self, member: InMemoryDatabaseMember) -> None:
        if member.due is None or member.due > self._at or member.faults.dead or member.faults.hangs:
            return
        if member.role is MemberRole.WRITER and member.configured is not MemberRole.WRITER:
            self._append(member, None)
            member.handover = Handover(position=len(member.log), token=f"{member.cluster}/{len(member.log)}")
        if member.configured is MemberRole.WRITER:
            member.timeline, member.handover, member.promoted_at = member.timeline + 1, None, self._at
        member.role, member.due = member.configured, None

    def look(self, cluster: ClusterName) -> MemberReport:
        """Report a member's state as a database driver would see it."""
        self.advance()
        member = self.members[cluster]
        if member.faults.starting and not member.fenced:
            return MemberReport(detail="the database instance does not answer", version=str(member.version))
        role = MemberRole.UNKNOWN if member.faults.crashed and not member.fenced else member.role
        handover = member.handover if role is MemberRole.COPY else None
        member.handover = None if member.faults.forgets_handover and handover else member.handover
        position = len(member.log) if role in (MemberRole.WRITER, MemberRole.COPY) else None
        return MemberReport(
            configured=member.configured,
            role=role,
            system=member.system,
            history=str(member.timeline),
            position=position,
            received=position if role is MemberRole.COPY else None,
            streaming=role is MemberRole.COPY
            and not self.archive_timeout_s
            and self._at - member.connected_at < RECEIVER_TIMEOUT_S,
            source=member.source,
            handover=handover,
            instances=member.instances,
            unsteady="the database member is changing its role" if member.due is not None else "",
            obstacle="the database member is paused: resume it" if member.faults.paused else "",
            detail="the database instance does not answer" if role is MemberRole.UNKNOWN else "",
            version=str(member.version),
            from_archive=bool(self.archive_timeout_s),
            archive_timeout_s=self.archive_timeout_s,
            without_primary=role is MemberRole.UNKNOWN,
            synchronous=member.strict,
            commit_obstacle="strict synchronous replication needs a second database instance to commit writes: start a second instance"
            if member.is_blocked
            else "",
        )

    def change(self, change: DatabaseChange, epoch: int) -> None:
        self.advance()
        member = self.members[change.cluster]
        if self.database.driver is Driver.CLOUDNATIVE_PG and epoch < member.epoch:
            raise FencedOff(
                f"the change was rejected: it comes from a former leader (epoch {epoch}), and a newer "
                f"leader (epoch {member.epoch}) has taken over the database member",
                target=change.cluster,
            )
        if change.version != str(member.version):
            raise Conflict("the database member has changed since it was read", target=change.cluster)
        if change.action is DatabaseAction.FENCE and not self.database.can_fence(change.cluster):
            raise Rejected(
                "this database member cannot be fenced (stopped from accepting writes)", target=change.cluster
            )
        if self._switches_over(change) and self.members[member.source or member.cluster].faults.dead:
            raise Unavailable("the region of the primary database does not answer", target=change.cluster)
        member.epoch = epoch
        if member.faults.ignores:
            return
        self.on_change(change)
        self.changes.append(change)
        member.version += 1
        self._apply_change(member, change)

    def _switches_over(self, change: DatabaseChange) -> bool:
        """True for a lossless Aurora promotion, which demotes the writer in the same call."""
        one_call = self.database.driver is Driver.AURORA_GLOBAL and not change.way.lossy
        return one_call and change.action is DatabaseAction.PROMOTE

    def _apply_change(self, member: InMemoryDatabaseMember, change: DatabaseChange) -> None:
        if self._switches_over(change) and member.source is not None:
            former = self.members[member.source]
            former.source, former.role, member.log = member.cluster, MemberRole.COPY, list(former.log)
        if change.action is DatabaseAction.FENCE:
            self.configure(member.cluster, fenced=True, source=member.source)
        elif change.action is DatabaseAction.PROMOTE:
            self.configure(member.cluster, fenced=False, source=None)
        elif change.action is DatabaseAction.DISCARD and change.other is not None:
            self.clone(member.cluster, change.other)
        else:
            self.configure(member.cluster, fenced=member.fenced, source=change.other)

    def configure(self, cluster: ClusterName, *, fenced: bool, source: ClusterName | None) -> None:
        """Changes a member's settings. Its instances take some seconds to follow them."""
        member = self.members[cluster]
        before, member.fenced, member.source = member.configured, fenced, source
        if member.configured is not before:
            member.due = (
                None if member.configured is member.role else self._at + ROLE_CHANGE_S[member.configured]
            )


class InMemoryDatabaseDriver:
    """Implements the controller's `DatabaseDriver` interface on a `DatabaseWorld`. `reaches`: whether this controller's requests
    get to a cluster.
    """

    def __init__(
        self, world: DatabaseWorld, reaches: Callable[[ClusterName], bool] = lambda cluster: True
    ) -> None:
        self._world, self._reaches = world, reaches

    async def look(self, cluster: ClusterName) -> MemberReport:
        await self._reach(cluster)
        return self._world.look(cluster)

    async def fence(self, permit: Permit, change: DatabaseChange) -> None:
        await self._reach(change.cluster)
        if self._world.members[change.cluster].faults.read_only:
            raise LocalFault(f"{change.cluster}: {READ_ONLY}", target=change.cluster)
        if not permit.is_valid_at(self._world.clock.now().mono):
            raise Conflict(
                "the controller's time limit for sending this change expired before the request was sent",
                target=change.cluster,
            )
        self._change(permit, change)
        faults = self._world.members[change.cluster].faults
        if faults.lose_answers:
            faults.lose_answers -= 1
            raise OutcomeUnknown("the connection broke after the request was sent", target=change.cluster)

    demote = promote = fence

    async def check(self) -> tuple[PermissionProblem, ...]:
        forbidden = (name for name, one in self._world.members.items() if one.faults.forbidden)
        problems = [
            PermissionProblem(
                target=name, sentence="failover lacks the permission to read the database member"
            )
            for name in forbidden
        ]
        for name, member in self._world.members.items():
            if member.faults.read_only:
                scope = ObstacleScope(kind=ObstacleKind.ROLE_CHANGE_REFUSED, subject=name)
                problems.append(PermissionProblem(target=name, sentence=READ_ONLY, defeats=(scope,)))
        return tuple(problems)

    async def close(self) -> None:
        """Do nothing: the fake holds no connection."""

    def _change(self, permit: Permit, change: DatabaseChange) -> None:
        self._world.change(change, int(permit.epoch))

    async def _reach(self, cluster: ClusterName) -> None:
        await self._world.clock.sleep(0.005)
        self._answer(cluster)

    def _answer(self, cluster: ClusterName) -> None:
        """Raise an error if the member is unreachable, or access to it is forbidden."""
        faults = self._world.members[cluster].faults
        if faults.dead or faults.unreachable or not self._reaches(cluster):
            raise Unavailable(f"{cluster}: the connection was refused", target=cluster)
        if faults.forbidden:
            raise LocalFault(
                f"{cluster}: failover lacks the permission to read the database member", target=cluster
            )
