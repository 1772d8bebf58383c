"""Reads applications' Kubernetes objects from the clusters, to plan a deploy and to find deployed objects that are missing.

For example, if somebody has deleted a ConfigMap of `shop` in `west`, a failover to `west` must create it again. A *release* is
one version of an application's manifests. The *ledger* lists the objects that `failover` has deployed. A cluster's *inventory*
is read more often, but covers only nodes and workloads.
"""

import asyncio
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from failover.controller.state.context import Context
from failover.controller.state.object_transfers import rows_with_moved, with_shared_ownership
from failover.controller.state.observed import ObjectTrouble
from failover.controller.state.secret_bodies import with_bodies
from failover.controller.state.unanswered_objects import read_back_unanswered
from failover.controller.state.versions import live_digests
from failover.kube.connection.responses import Forbidden
from failover.kube.reading.query_runner import affects_all_requests
from failover.model.errors import StoreError, TargetError
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import missing_permission
from failover.model.journal import Run, RunState, StepState
from failover.model.objects import ClusterObjects, ObjectRef, ObjectState, Release, WantedObject
from failover.model.plan import RunKind
from failover.model.text import without_name
from failover.model.time import EPOCH_START
from failover.supervision import cancel_and_wait, start_task

READ_TIMEOUT_S = 30.0
"""How long one cluster may take to answer about its objects."""

ERROR_BUDGET_S, REPEAT_ERROR_BUDGET_S = 15.0, 5.0
"""Once errors have cost this much time, no further release is read: the answers so far would grow old. `REPEAT_ERROR_BUDGET_S` holds
for releases that failed the last time too."""

TARGETS_S = 5.0
ALL_EVERY_S = 60.0
"""How often the objects of every cluster are read."""


async def read_objects(
    context: Context,
    releases: Iterable[Release],
    clusters: Iterable[ClusterName] | None = None,
    *,
    per_object_s: float = 0.0,
) -> tuple[ClusterObjects, ...]:
    """The state of these releases' objects in each cluster. An unreachable cluster has `taken_mono` None and delays no other.

    `per_object_s` gives a cluster with many objects more than `READ_TIMEOUT_S`.
    """
    releases = tuple(releases)
    asked = {name for release in releases for name in release.clusters}
    chosen = sorted(asked if clusters is None else asked & set(clusters))
    return tuple(
        await asyncio.gather(
            *(_read_cluster_objects(context, releases, name, per_object_s) for name in chosen)
        )
    )


async def _read_cluster_objects(
    context: Context, releases: tuple[Release, ...], cluster: ClusterName, per_object_s: float
) -> ClusterObjects:
    """Reads one cluster's objects, release by release. Forbidden objects are marked as refused; other errors omit the objects."""
    port, began = context.ports.clusters.get(cluster), context.now().mono
    owned, troubles = rows_with_moved(context, cluster, releases), context.observed.object_troubles
    if port is None or not context.observed.may_answer(cluster):
        return _with_obstacles(
            context, releases, ClusterObjects(cluster=cluster, taken_mono=None, owned=owned)
        )
    compared: set[ApplicationName] = set()
    states: list[ObjectState] = []
    forbidden: dict[ObjectRef, ObjectState] = {}
    failed, answered, lost_s = 0, 0, 0.0
    within_s = max(READ_TIMEOUT_S, per_object_s * sum(len(one.clusters.get(cluster, ())) for one in releases))
    for release in _in_read_order(context, releases, cluster):
        key, asked = (cluster, release.application), context.now().mono
        if lost_s >= (
            REPEAT_ERROR_BUDGET_S if key in troubles else ERROR_BUDGET_S
        ) or not context.observed.may_answer(cluster):
            failed += 1
            break
        try:
            async with asyncio.timeout(began + within_s - asked):
                wanted = await with_bodies(context, release, cluster)
                states += await port.compare_objects(release.application, wanted, owned) if wanted else ()
        except Forbidden as error:
            why = missing_permission(error.right, release.application)
            _note_trouble(context, key, why, right=error.right)
            for item in release.clusters[cluster]:
                forbidden[item.ref] = ObjectState(ref=item.ref, exists=False, refused=why)
        except (TargetError, TimeoutError) as error:
            _note_trouble(context, key, str(error) or "the request timed out")
            failed, lost_s = failed + 1, lost_s + context.now().mono - asked
            if isinstance(error, TargetError) and not affects_all_requests(error):
                continue
            break
        else:
            troubles.pop(key, None)
            compared.add(release.application)
        answered += 1
    if failed and not answered:
        return _with_obstacles(
            context, releases, ClusterObjects(cluster=cluster, taken_mono=None, owned=owned)
        )
    for state in states if forbidden else ():
        forbidden.pop(state.ref, None)  # applications may share a namespace
    seen = ClusterObjects(
        cluster=cluster, taken_mono=began, states=(*states, *forbidden.values()), owned=owned
    )
    return _with_obstacles(context, releases, seen, compared)


def obstacle_in(context: Context, cluster: ClusterName, error: str = "") -> str:
    """Why objects cannot be read in a cluster; "" if it is unreachable. `error`: that of the request for them."""
    observed = context.observed
    if (
        cluster in observed.refused_clusters
        or cluster in observed.identity_mismatches
        or cluster in observed.throttling
    ):
        return without_name(observed.inventory_errors.get(cluster, error), cluster)
    return without_name(error, cluster) if observed.reads(cluster) else ""


def _with_obstacles(
    context: Context,
    releases: Iterable[Release],
    seen: ClusterObjects,
    compared: Collection[ApplicationName] = (),
) -> ClusterObjects:
    """Adds why objects have no state. Of the `compared` applications, only objects without a body were not asked for."""
    known, found = {state.ref for state in seen.states}, list[tuple[ObjectRef, str]]()
    for release in releases:
        name = release.application
        if name in compared:
            why = (
                "the controller lacks the Secret's values, and no readable cluster has them; "
                f"`failover deploy {name} --policies FOLDER` sends them"
            )
        else:
            trouble = context.observed.object_troubles.get((seen.cluster, name))
            why = obstacle_in(
                context,
                seen.cluster,
                trouble.sentence if trouble else "the requests for other applications' objects failed first",
            )
        found += (
            (one.ref, why) for one in release.clusters.get(seen.cluster, ()) if why and one.ref not in known
        )
    return replace(seen, obstacles=tuple(found))


def _in_read_order(context: Context, releases: Iterable[Release], cluster: ClusterName) -> list[Release]:
    """The releases that have objects there. Those that got no answer last time come last, the longest wait first."""

    def failed_at(release: Release) -> float:
        trouble = context.observed.object_troubles.get((cluster, release.application))
        return float("-inf") if trouble is None or trouble.right else trouble.at_mono

    return sorted((one for one in releases if cluster in one.clusters), key=failed_at)


def _note_trouble(
    context: Context, key: tuple[ClusterName, ApplicationName], why: str, right: str = ""
) -> None:
    """Keep the cause for the status, and log it when it is new."""
    (cluster, application), troubles = key, context.observed.object_troubles
    if key not in troubles or troubles[key].sentence != why:
        sentence = f"{cluster}: the objects of {application} cannot be read: {why}"
        context.emit_event("target.trouble", sentence, target=cluster)
    troubles[key] = ObjectTrouble(sentence=why, right=right, at_mono=context.now().mono)


async def read_target_objects(context: Context, sources: Collection[ClusterName]) -> None:
    """Reads which objects the clusters other than `sources` lack, for a command that moves replicas without a controller.

    Slow clusters delay the command by `TARGETS_S` at most.
    """
    releases = context.releases.in_force()

    async def read(cluster: ClusterName) -> None:
        for found in await read_objects(context, releases, [cluster]):
            if found.taken_mono is not None:
                context.seen_objects[cluster] = with_shared_ownership(found, releases)

    with suppress(TimeoutError):
        async with asyncio.timeout(TARGETS_S):
            targets = [
                name
                for name in context.ports.clusters
                if name not in sources and context.observed.reads(name)
            ]
            await asyncio.gather(*map(read, targets if releases else ()))


class ObjectWatch:
    """Keeps `Context.seen_objects` up to date for the clusters that lack deployed objects.

    The inventory and ledger reveal missing workloads and objects that were never deployed. Other deleted objects are found only
    by reading all objects. That happens rarely, but is repeated at once where an object was missing.
    """

    def __init__(self, context: Context) -> None:
        self._context = context
        self._all_at = float("-inf")
        """When all clusters were read last, in monotonic seconds."""
        self._task: asyncio.Task[None] | None = None

    def check(self) -> None:
        """Start a check, unless that is under way."""
        if self._task is None or self._task.done():
            self._task = start_task(self._check, self._context.report_defect)

    async def stop(self) -> None:
        """Stop checking."""
        await cancel_and_wait(self._task)

    async def _check(self) -> None:
        context = self._context
        with suppress(StoreError):  # the next check journals them
            await read_back_unanswered(context)
        releases = context.releases.in_force()
        now = context.now().mono
        if now - self._all_at >= ALL_EVERY_S:
            self._all_at = now
            clusters = {name for release in releases for name in release.clusters}
        else:
            clusters = {
                name for release in releases for name in release.clusters if self._lacks(release, name)
            }
        filled = {name for name in clusters if self._is_deploying_to(name)}
        known = {name: one for name, one in context.seen_objects.items() if name in filled}
        owned = {name: dict(context.ledger.owned.get(name, {})) for name in clusters - filled}
        found = await read_objects(context, releases, clusters - filled)
        read = {
            one.cluster: live_digests(owned[one.cluster], one, releases)
            for one in found
            if one.taken_mono is not None
        }
        context.live_digests = {name: rows for name, rows in {**context.live_digests, **read}.items() if rows}
        context.created = {key: at for key, at in context.created.items() if at >= now}
        context.seen_objects = known | {
            one.cluster: with_shared_ownership(one, releases) for one in found if one.taken_mono is not None
        }

    def _is_deploying_to(self, cluster: ClusterName) -> bool:
        """Whether to skip this cluster because a deploy is applying objects there, and each read would compare them all again.
        Always False during an outage or after a workload has disappeared.
        """
        context = self._context
        if any(verdict.kind.no_longer_serves for verdict in context.judgement.verdicts):
            return False
        reading = context.seen_objects.get(cluster)
        if reading is not None and self._lost_a_workload(reading):
            return False
        seen = context.observed.inventories.get(cluster)
        read_at = context.now().wall_of(seen.taken_mono) if seen is not None else EPOCH_START
        return any(_is_applying_objects(run, cluster, read_at) for run in context.open_runs())

    def _lost_a_workload(self, reading: ClusterObjects) -> bool:
        """Whether the inventory shows that a workload has disappeared since the objects were last read."""
        seen = self._context.observed.inventories.get(reading.cluster)
        gone = {state.ref for state in seen.workloads if not state.exists} if seen is not None else set()
        return any(state.exists and state.ref.workload in gone for state in reading.states)

    def _lacks(self, release: Release, cluster: ClusterName) -> bool:
        """Whether a reachable cluster lacks an object, version or workload according to the ledger and inventory. Also True if the
        last read failed.
        """
        context = self._context
        seen, owned = context.observed.inventories.get(cluster), context.ledger.owned.get(cluster, {})
        if seen is None or not context.observed.reads(cluster):
            return False
        key = (cluster, release.application)
        if (
            key in context.observed.object_troubles
            or key in context.other_versions()
            or cluster in context.live_digests
        ):
            return True
        lasting = [item for item in release.clusters[cluster] if _is_permanent(item)]
        reading = context.seen_objects.get(cluster)
        absent = {state.ref for state in reading.states if not state.exists} if reading is not None else set()
        gone = {state.ref for state in seen.workloads if not state.exists}
        return any(
            item.ref.workload in gone
            or (absent and item.ref in absent)
            or (item.ref not in owned and item.ref.kind != "Namespace")
            for item in lasting
        )


def _is_permanent(item: WantedObject) -> bool:
    """Whether an object is meant to stay. Jobs and hooks may clean themselves up."""
    return item.traits.job is None and item.traits.hook is None


def _is_applying_objects(run: Run, cluster: ClusterName, read_at: datetime) -> bool:
    """Whether a deploy still has objects to change in a cluster, or has changed some since its inventory was read."""
    if run.plan.run_kind is not RunKind.DEPLOY or run.state is not RunState.RUNNING or run.abort is not None:
        return False
    steps = run.plan.by_worker.get(f"objects/{cluster}", ())
    return any(
        progress.state not in (StepState.DONE, StepState.FAILED) or progress.since >= read_at
        for progress in (run.steps[step.id] for step in reversed(steps))
    )
