"""Checks that this controller could do the leader's work, before it has to. Changes nothing.

For example, a standby controller with a wrong DNS key should be noticed before an outage. Every controller reads zones and
clusters anyway; this module adds checks of permissions, test updates and credential files. A "target" is a zone, cluster,
database or notifier, given as (kind, name). `peers.py` shares the results with the other controllers.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import datetime
from functools import partial

from failover.controller.state.context import Context
from failover.controller.state.observed import NEVER, entries_at, workloads_at, zone_names
from failover.controller.watches.cause import Cause
from failover.model.errors import TargetError
from failover.model.fitness import CERTIFICATE, CLUSTER, DATABASE, NOTIFIER, ZONE, UnusableTarget, UsedTarget
from failover.model.ids import ClusterName, ZoneName
from failover.model.inventory import PermissionProblem
from failover.model.policy import FenceMode
from failover.model.rbac import MissingPermissions
from failover.model.replication import FRESH_S
from failover.model.text import one_line, without_name
from failover.model.time import exponential_backoff_s
from failover.model.values import value_type
from failover.model.verdict import SignalState
from failover.supervision import cancel_and_wait, start_task

TICK_S = 0.5
PERMISSIONS_EVERY_S, FILES_EVERY_S = 300.0, 10.0
RETRY_FIRST_S, RETRY_MAX_S = 3.0, 15.0
"""Retry delays after a failed check. Shorter than a leader's wait before a handover, so a repaired zone prevents the handover."""
CHECKS_AT_ONCE = 4
WORKLOADS_TRIED = 20
SENTENCE_MAX, SENTENCES_MAX = 300, 8
"""Size limits for problem texts, which are written to etcd five times a second. Further unusable targets are only named."""


@value_type
class Check:
    """A target's latest check. `problem`: "" if it passed. `began`, `due`: monotonic seconds. `failures`: consecutive failures."""

    problem: str
    began: float
    due: float
    failures: int
    generation: str
    applications: tuple[str, ...]


class Fitness:
    """Tracks which targets this controller can use.

    `lacks`: the targets that are unusable now. `checked`: every target in the policy has been tried. `zones`: the zones that
    were read and checked since another controller reported them unusable.
    """

    def __init__(self, context: Context, listener_causes: Callable[[datetime], Iterable[Cause]]) -> None:
        self._context, self._listener_causes = context, listener_causes
        self.lacks: tuple[UnusableTarget, ...] = ()
        self.zones: tuple[str, ...] = ()
        self.checked = False
        self._checks: dict[UsedTarget, Check] = {}
        self._tasks: dict[UsedTarget, asyncio.Task[None]] = {}
        self._doubted: dict[UsedTarget, float] = {}

    def doubt(self, target: UsedTarget) -> None:
        """Forces a new check of a target that another controller can no longer use: the target may now fail for both."""
        self._doubted[target] = self._context.now().mono

    async def run(self) -> None:
        """Checks the targets periodically until cancelled."""
        try:
            while True:
                self._tick()
                await self._context.ports.clock.sleep(TICK_S)
        finally:
            await cancel_and_wait(*self._tasks.values())

    def _tick(self) -> None:
        """Start the checks that are due, and update `lacks`, `checked` and `zones` from the latest results."""
        observed, targets = self._context.observed, list(self._targets())
        unread = {target: why for target in targets if (why := self._why_unread(target))}
        ready = [one for one in targets if one not in unread and self._was_read(one)]
        self._checks = {one: self._checks[one] for one in ready if one in self._checks}
        self._start_checks(ready)
        refused = {target: one.problem for target, one in self._checks.items() if one.problem}
        found = [
            (target, why, target in unread or target[0] == NOTIFIER)
            for target in targets
            if (why := unread.get(target) or refused.get(target, ""))
        ]
        ending = list(self._expiring_credentials())
        found += [(target, why, True) for target, why in self._unreachable_databases(targets, unread)]
        found += [(target, why, True) for target, why, _ in ending]
        urgent = {target for target, _, pages in ending if pages}
        self.lacks = tuple(
            UnusableTarget(
                kind=kind,
                name=name,
                sentence=one_line(without_name(why, name), SENTENCE_MAX) if number < SENTENCES_MAX else "",
                plain=plain,
                pages=(kind, name) in urgent,
                applications=() if plain else self._checks[kind, name].applications,
            )
            for number, ((kind, name), why, plain) in enumerate(found)
        )
        self.checked = all(one in unread or one in self._checks for one in targets)
        self.zones = tuple(
            name
            for (kind, name), check in self._checks.items()
            if kind == ZONE
            and min(check.began, observed.zones[ZoneName(name)].read_mono)
            >= self._doubted.get((kind, name), NEVER)
        )

    def _targets(self) -> Iterator[UsedTarget]:
        """Yields the targets to check. Omits clusters that are down, which no controller can use."""
        context = self._context
        yield from ((ZONE, one.name) for one in context.policy.zones)
        if context.ports.sender is not None:
            yield from ((NOTIFIER, one.name) for one in context.policy.notifiers)
        down = {
            one.subject.cluster
            for one in context.judgement.verdicts
            if one.subject.application is None
            and (one.kind.no_longer_serves or one.control.state is SignalState.DOWN)
        }
        yield from ((CLUSTER, one.name) for one in context.policy.fleet.clusters if one.name not in down)

    def _why_unread(self, target: UsedTarget) -> str:
        (kind, name), observed = target, self._context.observed
        if kind == ZONE:
            return observed.zone_errors.get(ZoneName(name), "")
        if kind != CLUSTER:
            return ""
        seen = observed.inventories.get(ClusterName(name))
        unread = (f"the state of {ref} is unknown: {why}" for ref, why in (seen.unread if seen else ()))
        return observed.inventory_errors.get(ClusterName(name)) or next(unread, "")

    def _was_read(self, target: UsedTarget) -> bool:
        (kind, name), observed = target, self._context.observed
        return kind == NOTIFIER or name in (observed.zones if kind == ZONE else observed.read_at)

    def _unreachable_databases(
        self, targets: Collection[UsedTarget], unread: Collection[UsedTarget]
    ) -> Iterator[tuple[UsedTarget, str]]:
        """Yields the databases with a member that has been silent for a while. Down or unreadable clusters are reported
        separately.
        """
        context, now = self._context, self._context.now()
        usable = {one[1] for one in targets if one[0] == CLUSTER and one not in unread}
        for database in context.policy.databases:
            for member in context.databases.state(database, now).seen.members:
                silent = member.asked_mono is None or now.mono - member.asked_mono > FRESH_S
                if silent and member.has_failed and member.cluster in usable:
                    why = without_name(member.error, member.cluster)
                    yield (
                        (DATABASE, database.name),
                        f"the database member at {member.cluster} cannot be queried: {why}",
                    )
                    break

    def _expiring_credentials(self) -> Iterator[tuple[UsedTarget, str, bool]]:
        """Yield (target, message, whether to page) for credentials that work now but soon will not."""
        context = self._context
        for cause in self._listener_causes(context.now().wall):
            if cause.code == "certificate":
                yield (CERTIFICATE, cause.subject), cause.sentence, cause.pages
        for name, why in context.ports.unreadable_keys.items():
            if name not in context.observed.zone_errors:
                yield (
                    (CERTIFICATE, name),
                    f"the key of zone {name} could not be loaded again after a controller restart: {why}",
                    False,
                )
        for one in context.ports.access_warnings:
            yield (CERTIFICATE, one.cluster), one.sentence, one.page

    def _start_checks(self, ready: Collection[UsedTarget]) -> None:
        """Starts the checks that are due. Unresponsive clusters may delay other clusters, but never a zone or notifier."""
        self._tasks = {target: task for target, task in self._tasks.items() if not task.done()}
        for target in (one for one in ready if one not in self._tasks and self._is_due(one)):
            if target[0] != CLUSTER or len(self._tasks) < CHECKS_AT_ONCE:
                self._tasks[target] = start_task(partial(self._check, target), self._context.report_defect)

    def _is_due(self, target: UsedTarget) -> bool:
        last = self._checks.get(target)
        return (
            last is None
            or self._context.now().mono >= last.due
            or last.began < self._doubted.get(target, NEVER)
            or last.generation != self._context.policy.generation
        )

    async def _check(self, target: UsedTarget) -> None:
        context, (kind, name), last = self._context, target, self._checks.get(target)
        began, generation = context.now().mono, context.policy.generation
        problem = "the access check failed; see the controller's log for the cause"
        applications: tuple[str, ...] = ()
        try:
            found = await {
                ZONE: self._check_zone,
                CLUSTER: self._check_cluster,
                NOTIFIER: self._check_notifier,
            }[kind](name)
            errors = [one for one in found if not one.warning]
            problem = errors[0].sentence if errors else ""
            applications = self._awaiting_grant(ClusterName(name), errors) if kind == CLUSTER else ()
        except TargetError as error:
            problem = str(error)
        finally:  # also after a defect, which would otherwise be repeated at every turn
            failures = (last.failures if last else 0) + 1 if problem else 0
            rest_s = FILES_EVERY_S if kind == NOTIFIER else PERMISSIONS_EVERY_S
            due = context.now().mono + (
                exponential_backoff_s(failures, RETRY_FIRST_S, RETRY_MAX_S) if problem else rest_s
            )
            self._checks[target] = Check(
                problem=problem,
                began=began,
                due=due,
                failures=failures,
                generation=generation,
                applications=applications,
            )

    def _awaiting_grant(self, cluster: ClusterName, errors: Iterable[PermissionProblem]) -> tuple[str, ...]:
        """Returns the undeployed applications whose namespaces lack permissions; empty if the cluster has any other problem."""
        releases, found = self._context.releases, set[str]()
        undeployed = {*releases.manifests, *releases.unrendered}.difference(releases.not_deleted())
        for error in errors:
            namespace = error.namespace if isinstance(error, MissingPermissions) else ""
            affected = {
                one.name
                for one in self._context.policy.applications
                if any(ref.namespace == namespace for ref in one.workloads_at(cluster))
            }
            if not affected or not affected <= undeployed:
                return ()
            found |= affected
        return tuple(sorted(found))

    async def _check_zone(self, name: str) -> Iterable[PermissionProblem]:
        """Checks that a zone accepts updates. An HTTP API has no no-op write, so a successful read must suffice there."""
        context = self._context
        zone = context.ports.zones.get(ZoneName(name))
        if zone is None or zone.capabilities.http_api:
            return ()
        return await zone.check(zone_names(context.policy.publishers, zone.name)[0])

    async def _check_cluster(self, name: str) -> Iterable[PermissionProblem]:
        """Checks a cluster's permissions on one workload per kind and namespace. A missing fence has its own condition."""
        context = self._context
        cluster = context.ports.clusters.get(ClusterName(name))
        if cluster is None or name not in context.policy.fleet.region_of:
            return ()
        tried = {(ref.namespace, ref.object_kind): ref for ref in workloads_at(context.policy, cluster.name)}
        selectors = [ref for ref in entries_at(context.policy, cluster.name) if not ref.name]
        fenced = context.policy.fleet.cluster(cluster.name).fence is FenceMode.POLICY
        return await cluster.check_permissions(
            [*list(tried.values())[:WORKLOADS_TRIED], *selectors[:WORKLOADS_TRIED]],
            fence=fenced and name not in context.observed.unfenced,
        )

    async def _check_notifier(self, name: str) -> Iterable[PermissionProblem]:
        sender = self._context.ports.sender
        for notifier in self._context.policy.notifiers:
            if sender is not None and notifier.name == name:
                await sender.check(notifier)
        return ()
