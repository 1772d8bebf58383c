"""Selects the objects that `delete` and `prune` remove, reads their state, and saves the deletion order."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping

from failover.controller.decisions.deploying import Objects
from failover.controller.state.context import Context
from failover.controller.state.object_watch import LOOK_S
from failover.execution.guards.admission import is_automatic
from failover.model.deletion import Deletion
from failover.model.errors import TargetError, UsageError
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import ClusterObjects, OwnedObject, Standing
from failover.model.plan import ObjectRow, Plan, RunKind
from failover.model.plan_request import PlanRequest

Rows = Mapping[ClusterName, tuple[OwnedObject, ...]]


def removable(
    context: Context, kind: RunKind, asked: tuple[str, ...], leaving: tuple[ClusterName, ...] = ()
) -> tuple[ApplicationName, ...]:
    """The applications that a removal covers. Raises UsageError.

    `delete` takes the named applications, even one that has no policy and is only in the ledger. `prune` compares with the
    manifests, so it needs them, unless it empties clusters that are `leaving` the fleet.
    """
    if leaving:
        return tuple(sorted({row.application for name in leaving for row in context.ledger.rows(name)}))
    owned = {row.application for rows in context.ledger.owned.values() for row in rows.values()}
    releases = context.releases
    if kind is RunKind.PRUNE:
        standing = {str(name) for name in owned if not releases.deletions.is_deleted(name)}
        names = asked or tuple(sorted(standing & {str(name) for name in releases.wanted}))
        for name in map(ApplicationName, names):
            _check_deployed(context, name)
        return tuple(map(ApplicationName, names))
    if not asked:
        raise UsageError("name the applications to delete")
    known = owned | releases.not_deleted().keys()
    if missing := [name for name in asked if name not in known]:
        there = f"; there are {', '.join(sorted(known))}" if known else ""
        raise UsageError(f"failover has created nothing of {missing[0]!r}{there}")
    return tuple(map(ApplicationName, asked))


def _check_deployed(context: Context, name: ApplicationName) -> None:
    """Raise UsageError unless the current manifests are deployed.

    An evacuation creates the version deployed last, so it would bring back objects pruned against newer manifests.
    """
    wanted, deployed = context.releases.wanted.get(name), context.releases.deployed.get(name)
    if wanted is None:
        sentence = f"the manifests of {name} cannot be read, so failover cannot tell which objects to prune (`failover validate`)"
        raise UsageError(f"{sentence}; `failover delete {name}` deletes the whole application")
    if deployed is None or deployed.release.version != wanted.version:
        raise UsageError(
            f"the manifests of {name} have changed since its last deploy: `failover deploy {name}` first"
        )


def rows_to_remove(context: Context, wanted: PlanRequest) -> Rows:
    """The ledger rows of the objects to remove, by cluster."""
    found = {}
    for cluster in wanted.sources or sorted(context.ledger.owned):
        rows = [row for row in context.ledger.rows(cluster) if row.application in wanted.applications]
        if wanted.run_kind is RunKind.PRUNE and not wanted.sources:
            rows = [row for row in rows if _is_extra(context, cluster, row)]
        if rows:
            found[cluster] = tuple(rows)
    return found


def _is_extra(context: Context, cluster: ClusterName, row: OwnedObject) -> bool:
    """Whether a cluster of the placement has an object that no manifest names. One that left the placement keeps everything."""
    release = context.releases.wanted.get(row.application)
    wanted = release.clusters.get(cluster) if release is not None else None
    return wanted is not None and all(item.ref != row.ref for item in wanted)


async def look_at_rows(context: Context, rows: Rows) -> Objects:
    """Read the state of these objects. A cluster that does not answer has `taken_mono` None, and delays no other."""
    return tuple(await asyncio.gather(*(_look(context, cluster, owned) for cluster, owned in rows.items())))


async def _look(context: Context, cluster: ClusterName, owned: tuple[OwnedObject, ...]) -> ClusterObjects:
    port, began = context.ports.clusters.get(cluster), context.now().mono
    silent = ClusterObjects(cluster=cluster, taken_mono=None, owned=owned)
    if port is None or not context.observed.may_answer(cluster):
        return silent
    try:
        async with asyncio.timeout(LOOK_S):
            states = await port.find_objects(owned)
    except (TargetError, TimeoutError) as error:
        sentence = f"{cluster}: its objects cannot be read: {error or type(error).__name__}"
        context.emit_event("target.trouble", sentence, target=cluster)
        return silent
    return ClusterObjects(cluster=cluster, taken_mono=began, states=states, owned=owned)


def is_news(context: Context, plan: Plan) -> bool:
    """Whether the deletion order must be saved, even if the plan changes nothing now."""
    deletions = context.releases.deletions
    return any(
        part.left_out is None
        and (
            (plan.run_kind is not RunKind.PRUNE and not deletions.is_deleted(part.application))
            or any(row.standing is Standing.OWED for row in part.objects)
        )
        for part in plan.applications
    )


async def order(context: Context, plan: Plan, actor: str) -> Callable[[], Awaitable[None]]:
    """Save a person's deletion order before the first removal, so that unreachable clusters can catch up later.

    Returns a function that restores the previous orders.
    """
    deletions, store, epoch = context.releases.deletions, context.ports.store, context.leadership.epoch
    before = dict(deletions.ordered)
    saved = []
    for part in plan.applications if not is_automatic(actor) else ():
        rows = [row for row in part.objects if row.applied or row.standing is Standing.OWED]
        pruned = plan.run_kind is RunKind.PRUNE
        if part.left_out is not None or (pruned and (not rows or deletions.is_deleted(part.application))):
            continue
        owed = {row.cluster for row in rows if row.standing is Standing.OWED}
        deletion = Deletion(
            application=part.application,
            kind=plan.run_kind,
            by=actor,
            at=context.now().wall,
            overrides=plan.overrides,
            owed={cluster: context.observed.identities.get(cluster, "") for cluster in sorted(owed)},
            uids=_uids(context, rows) if pruned else (),
        )
        await deletions.order(store, deletion, epoch)
        saved.append(part.application)

    async def take_back() -> None:
        for name in saved:
            await deletions.take_back(store, name, epoch, before.get(name))

    return take_back


def _uids(context: Context, rows: Iterable[ObjectRow]) -> tuple[str, ...]:
    """The UIDs of these objects, from the ledger."""
    owned = context.ledger.owned
    return tuple(
        sorted(owned[row.cluster][row.object].uid for row in rows if row.object in owned.get(row.cluster, {}))
    )
