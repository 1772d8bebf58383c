"""Monitors, promotes, demotes and stops PostgreSQL databases that Patroni manages.

Each *member* of a database is one Patroni cluster with one or more instances. It is a standby database if its configuration has
`standby_cluster`, and otherwise the primary (`writer`). To *fence* a member is to stop it, so that it accepts no writes.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import combinations
from typing import Any, TypeVar

from failover.databases.patroni import answers
from failover.databases.patroni.answers import PatroniStatus
from failover.databases.patroni.instances import PatroniAtUrl, PatroniClient, PatroniInPod
from failover.databases.patroni.stateful_set import (
    SCALED_DOWN_EXTERNALLY,
    StatefulSet,
    path_of,
    read_stateful_set,
)
from failover.kube.cluster import KubeCluster
from failover.model.changes import DatabaseChange
from failover.model.databases import Database, DatabaseMember
from failover.model.errors import Conflict, LocalFault, Rejected, TargetError, Unavailable
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.permit import Permit
from failover.model.ports import Clock
from failover.model.replication import MEMBER_POLL_TIMEOUT_S, MemberReport, MemberRole
from failover.model.text import one_line

STATUS_TIMEOUT_S, POLL_TIMEOUT_S = MEMBER_POLL_TIMEOUT_S - 0.8, MEMBER_POLL_TIMEOUT_S - 0.2
"""Timeouts from the start of a poll. They expire before the caller's timeout, which would discard the responses received so far."""
FOLLOWERS_WAIT_S = 0.5
"""Once the leader has answered, the other instances have this long."""

PatroniInstance = PatroniAtUrl | PatroniInPod
Found = TypeVar("Found")


@dataclass(slots=True, kw_only=True)
class MemberAnswers:
    """One member's responses. `errors`: failed requests to instances or the API server. `asked`: the instance that supplied
    `config`.
    """

    pods: StatefulSet | None = None
    instances: Sequence[PatroniInstance] = ()
    statuses: dict[str, PatroniStatus] = field(default_factory=dict)
    config: dict[str, Any] | None = None
    asked: PatroniInstance | None = None
    errors: list[TargetError] = field(default_factory=list)

    async def attempt(self, name: str, question: Awaitable[Found], until: float) -> Found | None:
        """Awaits `question` until the event loop time `until`. On failure, adds to `errors` and returns None."""
        try:
            async with asyncio.timeout_at(until):
                return await question
        except TimeoutError:
            self.errors.append(Unavailable(f"Patroni at {name} did not answer in time"))
        except TargetError as error:
            self.errors.append(error)
        return None

    @property
    def error(self) -> TargetError:
        """The error to report. A LocalFault has priority, because that instance may still accept writes."""
        local_faults = (one for one in self.errors if isinstance(one, LocalFault))
        return next(
            local_faults, self.errors[0] if self.errors else Unavailable("the database member has no pod")
        )


class PatroniDriver:
    """Polls Patroni clusters and changes their roles.

    `_wrote_last`: the instance of each member that was last seen to write. `_streamed`: members that were seen to stream. For
    them an archive is only a fallback.
    """

    def __init__(self, database: Database, clusters: Mapping[ClusterName, KubeCluster], clock: Clock) -> None:
        self._database, self._clusters = database, clusters
        self._client = PatroniClient(database, clock)
        self._wrote_last: dict[ClusterName, str] = {}
        self._streamed: set[ClusterName] = set()

    async def look(self, cluster: ClusterName) -> MemberReport:
        """Polls one member for its role and WAL position."""
        read = await self._read(self._database.member(cluster))
        pods, names = read.pods, [one.name for one in read.instances]
        fenced = pods is not None and pods.replicas == 0
        if read.statuses:
            lacking = ["a pod that is missing"] * (pods is not None and len(names) < pods.replicas)
            must_replay = [self._wrote_last[cluster]] if cluster in self._wrote_last else names + lacking
            look = answers.member_state(
                self._database, cluster, read.statuses, read.config, must_replay=must_replay
            )
            self._streamed |= {cluster} if look.streaming else set()
            look = replace(look, from_archive=look.from_archive and cluster not in self._streamed)
            replay = [name for name, one in read.statuses.items() if one.replays]
            if look.role is MemberRole.UNKNOWN and len(replay) == len(names + lacking):
                detail = "every instance is read-only, and none is the Patroni leader: check Patroni's configuration store (DCS)"
                look = replace(look, read_only=True, detail=detail)
            if look.role is MemberRole.WRITER:
                self._wrote_last[cluster] = answers.leader_of(read.statuses) or ""
        elif pods is not None and pods.stopped:
            look = MemberReport(role=MemberRole.STOPPED)
        elif pods is None or (isinstance(read.error, LocalFault) and pods.pods and not fenced):
            raise read.error
        else:
            rolling = "the database member's StatefulSet is replacing its pods" * pods.is_rolling
            look = MemberReport(
                detail=f"no instance answers: {read.error}", without_primary=not pods.pods, unsteady=rolling
            )
        look = replace(
            look, instances=max(1, len(names), (pods.replicas or pods.replicas_before_fence) if pods else 0)
        )
        if pods is None or not fenced:
            return look
        return replace(
            look,
            configured=MemberRole.STOPPED,
            unsteady=""
            if look.role is MemberRole.STOPPED
            else "the database member's StatefulSet has 0 replicas, but some instances may still be running",
            obstacle="" if pods.replicas_before_fence else SCALED_DOWN_EXTERNALLY,
        )

    async def _read(self, member: DatabaseMember, patience: float = 1.0) -> MemberAnswers:
        """Reads a member's pods, statuses and configuration. `patience` multiplies the timeouts.

        With `urls`, queries the instances and the API server in parallel, because either may be down.
        """
        read, began = MemberAnswers(), asyncio.get_running_loop().time()
        first, whole = began + STATUS_TIMEOUT_S * patience, began + POLL_TIMEOUT_S * patience

        async def read_pods() -> None:
            if member.stateful_set:
                read.pods = await read.attempt("the API server", self._stateful_set(member), first)

        async def read_instances() -> None:
            await _read_statuses(read, first)
            leader = answers.leader_of(read.statuses) or next(iter(read.statuses), None)
            read.asked = next((one for one in read.instances if one.name == leader), None)
            if read.asked is not None:
                read.config = await read.attempt(read.asked.name, read.asked.get("/config"), whole)

        if member.urls:
            read.instances = [PatroniAtUrl(self._client, url) for url in member.urls]
            await asyncio.gather(read_pods(), read_instances())
        else:
            await read_pods()
            if read.pods is not None:
                read.instances = [PatroniInPod(read.pods.cluster, member, name) for name in read.pods.pods]
                await read_instances()
        return read

    async def _stateful_set(self, member: DatabaseMember) -> StatefulSet:
        if (cluster := self._clusters.get(member.cluster)) is None:
            raise LocalFault(
                f"there is no connection to cluster {member.cluster}: check its kubeconfig",
                target=member.cluster,
            )
        return await read_stateful_set(cluster, member)

    async def fence(self, permit: Permit, change: DatabaseChange) -> None:
        """Scales the StatefulSet to 0. A demotion would make Patroni rewind the member and erase writes that the new writer lacks."""
        member = self._database.member(change.cluster)
        if not member.stateful_set:
            raise Rejected(
                f"cannot fence the database member at {member.cluster}: the policy names no statefulSet to stop",
                target=member.cluster,
            )
        await (await self._stateful_set(member)).fence(permit, change.cluster_uid)

    async def demote(self, permit: Permit, change: DatabaseChange) -> None:
        assert change.other is not None
        source, read = (
            self._database.member(change.other),
            await self._read(self._database.member(change.cluster)),
        )
        await _configure(permit, change, read, lambda config: answers.demotion_patch(config, source))

    async def promote(self, permit: Permit, change: DatabaseChange) -> None:
        """Promotes the member. A fenced member is only restarted, in its previous role."""
        read = await self._read(self._database.member(change.cluster))
        if read.pods is not None and read.pods.replicas == 0:
            await read.pods.lift_fence(permit, change.cluster_uid)
        else:
            await _configure(permit, change, read, answers.promotion_patch)

    async def check(self) -> tuple[PermissionProblem, ...]:
        readings: dict[ClusterName, MemberAnswers] = {}

        async def of(member: DatabaseMember) -> list[PermissionProblem]:
            read = readings[member.cluster] = await self._read(member, patience=3.0)
            return list(dict.fromkeys([one async for one in self._problems(member, read)]))

        found = await asyncio.gather(*map(of, self._database.members))
        return (*(one for some in found for one in some), *_repeated_names(readings))

    async def _problems(
        self, member: DatabaseMember, read: MemberAnswers
    ) -> AsyncIterator[PermissionProblem]:
        until = asyncio.get_running_loop().time() + 3 * POLL_TIMEOUT_S
        proofs = [(one.name, one.prove_access()) for one in read.instances if one.name in read.statuses]
        answering, failed_reads = len(proofs), len(read.errors)
        if (pods := read.pods) is not None:
            proofs.append(("the API server", pods.cluster.direct.try_patch(path_of(member), {})))
        await asyncio.gather(*(read.attempt(name, proof, until) for name, proof in proofs))
        denials = [error for error in read.errors[failed_reads:] if isinstance(error, LocalFault)]
        # While one instance accepts changes, it may be the one that counts.
        is_locked = len(denials) >= answering > 0
        scope = ObstacleScope(kind=ObstacleKind.ROLE_CHANGE_REFUSED, subject=member.cluster)
        for error in read.errors:
            defeats = (scope,) if is_locked and error in denials else ()
            spare = isinstance(error, Unavailable) and read.config is not None
            sentence = str(error).removeprefix(f"{member.cluster}: ")
            yield PermissionProblem(target=member.cluster, sentence=sentence, warning=spare, defeats=defeats)
        standby = answers.standby_settings(read.config or {})
        if standby.get("host") and answers.source_of(self._database, member.cluster, standby) is None:
            sentence = (
                f"this member replicates from {standby['host']}:{standby.get('port') or 5432}, "
                "which does not match the `host` and `port` of any other member: check those "
                "fields, and that `urls` points to the right member"
            )
            # A host that no member has may be another name of the writer.
            other_name = not answers.members_at_source_host(self._database, standby)
            yield PermissionProblem(target=member.cluster, sentence=sentence, warning=other_name)
        if pods is None:
            return
        if pods.erased_by_fence:
            yield PermissionProblem(target=member.cluster, sentence=pods.erased_by_fence)
        if pods.operator:
            sentence = (
                f"{pods.operator} owns the StatefulSet {member.stateful_set}, and would revert promotions and "
                "demotions, and restart pods that failover has stopped: use the `manual` driver"
            )
            yield PermissionProblem(target=member.cluster, sentence=sentence)
        elif pods.delivered_by:
            sentence = (
                f"{pods.delivered_by} would scale the StatefulSet {member.stateful_set} back up after failover "
                "scales it to 0 to stop writes: configure that tool to ignore spec.replicas"
            )
            yield PermissionProblem(target=member.cluster, sentence=sentence, warning=True)

    async def close(self) -> None:
        await self._client.close()


def _repeated_names(readings: Mapping[ClusterName, MemberAnswers]) -> Iterator[PermissionProblem]:
    """Finds instance names shared between members. A standby cluster with such a name can pass for the writer's synchronous
    standby.
    """
    names = {at: {one.patroni.name for one in read.statuses.values()} - {""} for at, read in readings.items()}
    for first, second in combinations(sorted(readings), 2):
        if same := sorted(names[first] & names[second]):
            synchronous = any(answers.is_synchronous(readings[one].config or {}) for one in (first, second))
            sentence = (
                f"the Patroni instance {one_line(same[0], 80)} has the same name as an instance in cluster "
                f"{first}. With synchronous_mode, a failover inside one Patroni cluster can then lose "
                "commits: make instance names unique across all database members"
            )
            yield PermissionProblem(target=second, sentence=sentence, warning=not synchronous)


async def _read_statuses(read: MemberAnswers, until: float) -> None:
    async def status(instance: PatroniInstance) -> PatroniStatus:
        return answers.status_of(instance.name, await instance.get("/patroni"))

    async def ask(instance: PatroniInstance) -> None:
        if (found := await read.attempt(instance.name, status(instance), until)) is not None:
            read.statuses[instance.name] = found

    waiting = {asyncio.ensure_future(ask(one)) for one in read.instances}
    try:
        while waiting and answers.leader_of(read.statuses) is None:
            done, waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            await asyncio.gather(*done)
        if waiting:
            await asyncio.wait(waiting, timeout=FOLLOWERS_WAIT_S)
    finally:
        for task in waiting:
            task.cancel()


async def _configure(
    permit: Permit,
    change: DatabaseChange,
    read: MemberAnswers,
    patch: Callable[[dict[str, Any]], dict[str, Any]],
) -> None:
    """Patches the configuration after checking its version, since Patroni has no preconditions. Refuses while Patroni is paused,
    because the patch would take effect at an unknown later time.
    """
    if read.asked is None or read.config is None:
        raise read.error
    if answers.is_paused(read.config):
        raise Rejected(f"{change.cluster}: {answers.PAUSED}", target=change.cluster)
    if answers.version_of(read.config) != change.version:
        raise Conflict(
            f"{change.cluster}: Patroni's standby_cluster setting has changed since it was read",
            target=change.cluster,
        )
    await read.asked.patch_config(permit, change.cluster_uid, patch(read.config))


DRIVER = PatroniDriver
