"""Checks databases for `validate --live`, without changing anything.

Covers the drivers' own checks, the database members' roles and histories, and the manifests that failover deploys. In names, a
`copy` is a standby database and the `writer` is the primary.
"""

import asyncio
import json
from collections.abc import Collection, Iterator, Mapping

from failover.controller.state.databases import PROOF_PAUSE_S, PROOF_POLLS
from failover.databases import OpenDrivers
from failover.health.replication import after_answer, after_failure
from failover.kube.cluster import KubeCluster
from failover.kube.database_roles import is_standby_database, ref_of
from failover.kube.permissions.database_permissions import restart_permissions
from failover.model.databases import Database, Driver, Promote
from failover.model.errors import LocalFault, TargetError
from failover.model.hosts import HOST_REMEDY, Existence
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem
from failover.model.objects import Manifests
from failover.model.policy import Policy, WorkloadRef
from failover.model.ports import Clock, DatabaseDriver, HostLookup
from failover.model.replication import ARCHIVING_S, MemberRole, MemberState, Replication
from failover.model.text import without_name
from failover.model.values import replace
from failover.probes.host_lookup import SystemHostLookup

QUERY_TIMEOUT_S = 10.0
CheckSentence = tuple[str, bool]
"""A sentence, and whether it is only a warning."""


async def check_databases(
    policy: Policy,
    clusters: Mapping[ClusterName, KubeCluster],
    manifests: Collection[Manifests],
    clock: Clock,
) -> list[PermissionProblem]:
    opened = OpenDrivers(clock)
    try:
        await opened.follow(policy, clusters)
        found = await asyncio.gather(
            *(
                check_database(policy.database(name), one, manifests, clock)
                for name, one in opened.drivers.items()
            ),
            *(check_hosts(one, SystemHostLookup()) for one in policy.databases),
            *(_check_restart_access(policy, one) for one in clusters.values()),
        )
    finally:
        await opened.close()
    closed = (
        PermissionProblem(target=f"database {name}", sentence=why) for name, why in opened.closed.items()
    )
    return [*closed, *scaled_members(policy), *(one for some in found for one in some)]


async def check_hosts(database: Database, hosts: HostLookup) -> list[PermissionProblem]:
    """Reports members whose `host` was not found. If none was, this machine may be outside a private DNS, so that only warns."""
    members = database.members_to_look_up
    answers = await asyncio.gather(*(hosts.look_up(one.host) for one in members))
    sees_some = any(one.existence is Existence.FOUND for one in answers)
    return [
        PermissionProblem(
            target=f"database {database.name} at {member.cluster}",
            sentence=f"its host {member.host} does not exist in DNS. {HOST_REMEDY}"
            if answer.existence is Existence.MISSING
            else f"its host {member.host} could not be looked up: {answer.error}",
            warning=answer.existence is Existence.UNKNOWN or not sees_some,
        )
        for member, answer in zip(members, answers, strict=True)
        if answer.existence is not Existence.FOUND
    ]


def scaled_members(policy: Policy) -> Iterator[PermissionProblem]:
    """Reports database members that are also an application's workload.

    Patroni is fenced by scaling to 0 replicas, which conflicts with the planner setting a workload's replica count.
    """
    for database in policy.databases:
        for member in (one for one in database.members if one.stateful_set):
            ref = WorkloadRef(object_kind="StatefulSet", namespace=member.namespace, name=member.stateful_set)
            for application in (
                one for one in policy.applications if ref in one.workloads_at(member.cluster)
            ):
                yield PermissionProblem(
                    target=f"database {database.name} at {member.cluster}",
                    sentence=f"{ref} is also a workload of {application.name}, so scaling that application could stop the database or "
                    "restart a fenced primary: remove the StatefulSet from the application's workloads",
                )


async def _check_restart_access(policy: Policy, cluster: KubeCluster) -> list[PermissionProblem]:
    try:
        return await cluster.direct.missing(restart_permissions(policy, cluster.name))
    except TargetError:
        return []  # the check of the cluster names the cause


async def check_database(
    database: Database, driver: DatabaseDriver, manifests: Collection[Manifests], clock: Clock
) -> list[PermissionProblem]:
    """Returns one database's problems. A database member that failed the driver's check is not also reported as silent."""
    checked, seen = await asyncio.gather(driver.check(), _poll_members(database, driver, clock))
    faulted = {one.target for one in checked if not one.warning}
    head = f"database {database.name}"
    found = [
        replace(one, target=f"{head} at {one.target}" if one.target in database.clusters else head)
        for one in checked
    ]
    for member in (one for one in seen.members if one.cluster not in faulted):
        said = (
            *_member_problems(member, seen),
            *_archive_problems(database, member, seen),
            *_manifest_problems(database, member, manifests),
        )
        target = f"{head} at {member.cluster}"
        found += [PermissionProblem(target=target, sentence=text, warning=warning) for text, warning in said]
    return found + [
        PermissionProblem(target=head, sentence=text, warning=warning)
        for text, warning in _role_problems(database, seen)
    ]


async def _poll_members(database: Database, driver: DatabaseDriver, clock: Clock) -> Replication:
    """Polls the database members. Several answers are needed to see that a standby database replicates."""
    seen = Replication()

    async def look(cluster: ClusterName) -> None:
        nonlocal seen
        before, asked = seen, clock.now().mono
        try:
            async with asyncio.timeout(QUERY_TIMEOUT_S):
                answer = await driver.look(cluster)
        except (TargetError, TimeoutError) as error:
            why = str(error) or f"no answer within {QUERY_TIMEOUT_S:g} s"
            seen = after_failure(seen, cluster, why, our_fault=isinstance(error, LocalFault))
        else:
            seen = after_answer(seen, cluster, answer, asked_mono=asked, when_asked=before, deposed=())

    await asyncio.gather(*map(look, database.clusters))
    for _ in range(PROOF_POLLS):
        answering = [one for one in seen.members if not one.error]
        if seen.writer is None or all(
            one.follows or one.look.from_archive for one in answering if one.look.role is MemberRole.COPY
        ):
            break
        await clock.sleep(PROOF_PAUSE_S)
        await asyncio.gather(*(look(one.cluster) for one in answering))
    return seen


def _member_problems(member: MemberState, seen: Replication) -> Iterator[CheckSentence]:
    look = member.look
    if look.obstacle:
        yield f"cannot change its role: {look.obstacle}", False
    if look.commit_obstacle:
        yield (
            (
                f"{'cannot commit writes' if look.role is MemberRole.WRITER else 'could not commit writes if it became the writer'}: "
                f"{look.commit_obstacle}"
            ),
            False,
        )
    if member.error or look.role is MemberRole.UNKNOWN:
        why = without_name(member.error, member.cluster) or look.detail or look.unsteady
        yield f"does not report its role: {why}", bool(look.unsteady and not member.error)
    elif look.role is MemberRole.STOPPED:
        yield (
            "is stopped, so it cannot become the writer: `failover database status` says what it needs",
            True,
        )
    elif member.diverged:
        yield (
            f"is not a usable standby database: {member.diverged}. Correct the policy, or save its data and clone it again",
            False,
        )
    elif (
        look.role is MemberRole.COPY and seen.writer is not None and not (member.follows or look.from_archive)
    ):
        yield (
            f"was not seen to replicate from the writer at {seen.writer}: `failover database status` says why",
            True,
        )


def _archive_problems(database: Database, member: MemberState, seen: Replication) -> Iterator[CheckSentence]:
    """Reports the policy's limits that a standby database cannot meet because the primary archives too seldom."""
    if member.look.role is not MemberRole.COPY or not member.look.from_archive or seen.writer is None:
        return
    if (timeout_s := seen.member(seen.writer).look.archive_timeout_s) is None:
        yield (
            (
                f"this standby database replicates from a WAL archive, and {seen.writer} has no "
                "archive_timeout, so an outage can lose writes of any age. Set archive_timeout"
            ),
            True,
        )
        return
    lag_s = timeout_s + ARCHIVING_S
    cause = (
        f"this standby database replicates from a WAL archive, and {seen.writer} has an "
        f"archive_timeout of {timeout_s:g} s, so replication lags by up to {lag_s:g} s"
    )
    remedy = "Lower archive_timeout, use streaming replication, or allow that lag in the policy"
    if database.rpo_s is not None and database.rpo_s < lag_s:
        yield f"cannot meet the rpo of {database.rpo_s:g} s: {cause}. {remedy}", False
    if database.max_lag_s < lag_s and (database.sets_max_lag or database.promote is not Promote.PERSON):
        limit = "maxLag" if database.sets_max_lag else "the default maxLag of an automatic promotion"
        yield (
            f"cannot keep replication lag within {limit} ({database.max_lag_s:g} s): {cause}. {remedy}",
            False,
        )


def _role_problems(database: Database, seen: Replication) -> Iterator[CheckSentence]:
    answering = [one for one in seen.members if not one.error and one.look.role is not MemberRole.UNKNOWN]
    writers = [one.cluster for one in answering if one.look.role is MemberRole.WRITER]
    systems = {one.look.system for one in answering if one.look.system}
    if len(systems) > 1 and not any(one.diverged for one in answering):
        yield (
            "its members are different databases, not replicas of each other: correct the policy, or clone them again",
            False,
        )
    if len(writers) > 1:
        command = f"failover database promote {database.name} --to CLUSTER --accept-loss"
        yield (
            f"has two writers, at {' and '.join(writers)}: choose whose writes to keep with `{command}`",
            False,
        )
    elif not writers and len(answering) == len(database.members):
        moving = any(one.look.unsteady for one in answering)
        yield (
            f"has no writer: `failover database status {database.name}` shows the command that restores a writer",
            moving,
        )


def _manifest_problems(
    database: Database, member: MemberState, manifests: Collection[Manifests]
) -> Iterator[CheckSentence]:
    """Warns if the manifests declare a standby or stopped database member as the primary.

    A deploy keeps the role of an existing CloudNativePG Cluster, but creates a missing Cluster as its manifest says.
    """
    if database.driver is not Driver.CLOUDNATIVE_PG or member.look.configured not in (
        MemberRole.COPY,
        MemberRole.STOPPED,
    ):
        return
    ref = ref_of(database.member(member.cluster))
    for each in (one for one in manifests if member.cluster in one.clusters):
        for item in (one for one in each.objects if one.ref == ref):
            spec = json.loads(item.body_at(member.cluster)).get("spec")
            replica = spec.get("replica") if isinstance(spec, dict) else None
            if not is_standby_database(ref.name, replica if isinstance(replica, dict) else None):
                yield (
                    (
                        f"the manifests of {each.application} wrongly declare this database member as the writer. A deploy does not change "
                        "an existing member's role. But if the member's Cluster object is deleted, a deploy or sync creates a second "
                        "writer. In the manifests, name the current writer in `replica` and `bootstrap`"
                    ),
                    True,
                )
