"""Monitors and fails over an Aurora Global Database, through the RDS and CloudWatch APIs.

Each *member* is a DB cluster in one region: the primary (`writer`) or a standby database (`copy`). A single RDS call moves the
writer; there is no separate step that stops (fences) the old one first.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from failover.databases.aurora_global.description import AuroraDescription, member_state, pending_patches
from failover.databases.aurora_global.lag import LagPoint, RecoveryPointEstimate, read_points, update_estimate
from failover.databases.aurora_global.region import RdsRegion
from failover.model.changes import DatabaseChange
from failover.model.databases import Database, DatabaseMember
from failover.model.errors import Conflict, LocalFault, Rejected, TargetError, Throttled, Unavailable
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem
from failover.model.permit import Permit
from failover.model.ports import Clock
from failover.model.replication import ESTIMATE_AGE_MAX_S, MemberReport, MemberRole

DESCRIBE_EVERY_S, WHILE_MOVING_S = 5.0, 1.0
"""How long an RDS response is cached, because RDS rate-limits the whole account."""
MOVING_S = 30.0
"""How long a region may take to show a requested switchover or failover."""
LAG_EVERY_S = 60.0
"""CloudWatch has one value a minute, and charges for each request."""
LAG_WAIT_S = 1.0


class CachedRequest[Answer]:
    """Shares one request among callers and caches its result or error. A caller that gives up does not cancel the request."""

    def __init__(self, ask: Callable[[], Awaitable[Answer]], clock: Clock) -> None:
        self._ask, self._clock = ask, clock
        self._asking: asyncio.Future[Answer] | None = None
        self._asked_mono = 0.0

    def within(self, age_s: float) -> asyncio.Future[Answer]:
        """Returns the latest request if it is still running or less than `age_s` old, and otherwise starts a new one."""
        now = self._clock.now().mono
        if self._asking is None or (self._asking.done() and now - self._asked_mono >= age_s):
            self._asking, self._asked_mono = asyncio.ensure_future(self._ask()), now
            self._asking.add_done_callback(lambda done: done.cancelled() or done.exception())
        return self._asking

    def forget(self) -> None:
        self._asking = None

    def close(self) -> None:
        if self._asking is not None:
            self._asking.cancel()


@dataclass(slots=True, kw_only=True)
class WatchedMember:
    """One member's cached responses. `wrote_at`: when it last answered as the writer; earlier lag values are ignored."""

    description: CachedRequest[AuroraDescription]
    points: CachedRequest[list[LagPoint]]
    estimate: RecoveryPointEstimate | None = None
    wrote_at: datetime | None = None
    moving: bool = False


class AuroraDriver:
    """Queries each member in its own region, because another region would keep reporting a dead member as the writer."""

    def __init__(self, database: Database, clusters: Mapping[ClusterName, object], clock: Clock) -> None:
        self._database, self._clock = database, clock
        self._regions = {name: RdsRegion(database, name) for name in {one.region for one in database.members}}
        self._members = {
            one.cluster: WatchedMember(
                description=CachedRequest(partial(self._describe, one), clock),
                points=CachedRequest(partial(self._read_points, one), clock),
            )
            for one in database.members
        }
        self._writers_version, self._versions = "", dict[ClusterName, str]()
        self._called_mono = float("-inf")

    async def look(self, cluster: ClusterName) -> MemberReport:
        """Polls one member for its role and, for a standby database, its replication lag."""
        watched = self._members[cluster]
        moving = watched.moving or self._clock.now().mono - self._called_mono < MOVING_S
        watched.moving = False
        try:
            found = await asyncio.shield(
                watched.description.within(WHILE_MOVING_S if moving else DESCRIBE_EVERY_S)
            )
        except TargetError as error:
            # Being throttled says nothing about the member. A new error, because a shared one would gather tracebacks.
            kind = LocalFault if isinstance(error, Throttled | LocalFault) else Unavailable
            raise kind(str(error), target=cluster) from None
        look, watched.moving = member_state(found, self._writers_version), bool(found.move)
        if look.role is MemberRole.WRITER:
            watched.estimate, watched.wrote_at = None, self._clock.now().wall
            self._writers_version = found.engine_version
        if look.role is not MemberRole.COPY:
            return look
        look = replace(look, source=self._named(found.writer_arn))
        if (estimate := await self._estimate(watched)) is None:
            return look
        recent = (self._clock.now().wall - estimate.until).total_seconds() <= ESTIMATE_AGE_MAX_S
        return replace(
            look, estimate=estimate.until, lag_s=estimate.lag_s, streaming=recent and found.connected
        )

    async def _estimate(self, watched: WatchedMember) -> RecoveryPointEstimate | None:
        """The member's estimated recovery point. If CloudWatch fails, returns the last estimate."""
        asking = watched.points.within(LAG_EVERY_S)
        if not asking.done():
            await asyncio.wait([asking], timeout=LAG_WAIT_S)
        if asking.done() and not isinstance(asking.exception(), TargetError):
            points = [one for one in asking.result() if watched.wrote_at is None or one.at > watched.wrote_at]
            writer_seen = max((one.wrote_at for one in self._members.values() if one.wrote_at), default=None)
            watched.estimate = update_estimate(watched.estimate, points, writer_seen)
        return watched.estimate

    async def _describe(self, member: DatabaseMember) -> AuroraDescription:
        region, name = self._regions[member.region], self._database.global_cluster
        own = await region.call("rds", "DescribeDBClusters", DBClusterIdentifier=member.name)
        whole = await region.call("rds", "DescribeGlobalClusters", GlobalClusterIdentifier=name)
        if not own.get("DBClusters") or not whole.get("GlobalClusters"):
            raise Unavailable(
                f"{member.region}: RDS returned no description of the DB cluster {member.name} or of its global cluster {name}"
            )
        found = AuroraDescription(whole=whole["GlobalClusters"][0], own=own["DBClusters"][0])
        self._versions[member.cluster] = found.engine_version
        return found

    async def _read_points(self, member: DatabaseMember) -> list[LagPoint]:
        region, version = self._regions[member.region], self._versions.get(member.cluster, "")
        return await read_points(region, member.name.lower(), self._clock.now().wall, version)

    def _named(self, arn: str) -> ClusterName | None:
        """Returns the policy's member for an ARN of the form arn:PARTITION:rds:REGION:ACCOUNT:cluster:NAME."""
        place = arn.lower().split(":")[3::3]
        members = self._database.members
        return next((one.cluster for one in members if [one.region, one.name.lower()] == place), None)

    async def promote(self, permit: Permit, change: DatabaseChange) -> None:
        """Requests a switchover or failover. Neither has an idempotency token, so the state is read again first."""
        member = self._database.member(change.cluster)
        try:
            found = await self._describe(member)
            if found.next_writer_arn != found.arn:
                await self._move(permit, change, found)
        finally:
            self._called_mono = self._clock.now().mono
            for watched in self._members.values():
                watched.description.forget()

    async def _move(self, permit: Permit, change: DatabaseChange, found: AuroraDescription) -> None:
        """Sends the failover or switchover request, unless the writer has changed since it was last read."""

        def check_permit() -> None:
            if not permit.is_valid_at(self._clock.now().mono):
                sentence = (
                    "this controller's time limit for making the change as leader expired "
                    "before the request was sent; nothing was changed"
                )
                raise Conflict(f"{change.cluster}: {sentence}", target=change.cluster)

        if found.next_writer_arn != change.version:
            raise Conflict(
                f"the writer of database {change.database} has moved since failover last read the database's state",
                target=change.cluster,
            )
        asked = change.cluster if change.way.lossy else self._named(found.writer_arn)
        if asked is None:
            sentence = f"the writer of {change.database} is not listed in the policy: add {found.writer_arn} as a member of the database"
            raise Rejected(sentence, target=change.cluster)
        await self._regions[self._database.member(asked).region].call(
            "rds",
            "FailoverGlobalCluster" if change.way.lossy else "SwitchoverGlobalCluster",
            before_change=check_permit,
            GlobalClusterIdentifier=self._database.global_cluster,
            TargetDbClusterIdentifier=found.arn,
            **({"AllowDataLoss": True} if change.way.lossy else {}),
        )

    async def fence(self, permit: Permit, change: DatabaseChange) -> None:
        raise Rejected(
            "cannot fence the DB cluster (stop its writes) as a separate step: Aurora does that only during its own failover",
            target=change.cluster,
        )

    async def demote(self, permit: Permit, change: DatabaseChange) -> None:
        raise Rejected(
            "cannot demote an Aurora DB cluster directly: Aurora turns it into a standby "
            "database during a switchover or after a failover"
        )

    async def check(self) -> tuple[PermissionProblem, ...]:
        """Finds setup problems. RDS has no dry run, so the switchover and failover permissions are not tested."""
        found = await asyncio.gather(*map(self._problem, self._database.members))
        problems = tuple(one for one in found if one is not None)
        return (
            problems if any(not one.warning for one in problems) else (*problems, *await self._patch_levels())
        )

    async def _patch_levels(self) -> list[PermissionProblem]:
        """Equal versions of Aurora PostgreSQL can differ in their patch level. RDS shows that only as a pending action."""
        pending: dict[ClusterName, frozenset[str]] = {}
        for member in self._database.members:
            try:
                found = await self._describe(member)
                if found.own.get("Engine") != "aurora-postgresql":
                    return []
                answer = await self._regions[member.region].call(
                    "rds", "DescribePendingMaintenanceActions", ResourceIdentifier=found.arn
                )
            except TargetError as error:
                return [
                    PermissionProblem(
                        target=member.cluster,
                        sentence=f"the DB cluster's patch level is unknown: {error}",
                        warning=True,
                    )
                ]
            pending[member.cluster] = pending_patches(answer)
        common = frozenset.intersection(*pending.values())
        then = "AWS may refuse a switchover or a failover between different patch levels: apply the patch"
        return [
            PermissionProblem(
                target=name,
                sentence=f"the DB cluster has a pending patch ({min(own - common)}), so its patch level "
                f"may differ from that of another database member. {then}",
                warning=True,
            )
            for name, own in pending.items()
            if own - common
        ]

    async def _problem(self, member: DatabaseMember) -> PermissionProblem | None:
        try:
            found, points = await self._describe(member), await self._read_points(member)
        except TargetError as error:
            return PermissionProblem(target=member.cluster, sentence=str(error))
        if points or found.entry is None or found.arn == found.writer_arn:
            return None
        sentence = (
            f"CloudWatch in {member.region} has no replication lag data for {member.name} from "
            "the last hour: without that data, a planned switchover to this member is refused, "
            "and its recovery point after an outage is unknown"
        )
        return PermissionProblem(target=member.cluster, sentence=sentence, warning=True)

    async def close(self) -> None:
        for watched in self._members.values():
            watched.description.close()
            watched.points.close()
        for region in self._regions.values():
            region.close()


DRIVER = AuroraDriver
