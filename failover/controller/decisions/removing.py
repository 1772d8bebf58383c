"""Selects the Kubernetes objects that `failover delete` and `failover prune` remove, and reads their state for the planner.

`delete` removes a whole application, and `prune` the objects that are no longer in its manifests. The candidates come from the
`ledger`, which has one row for each object that `failover` manages.

The person's request is saved in the store (the code calls it an `order`), so that a cluster that is unreachable now can catch
up later. Such clusters are marked as `owed`.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace

from failover.controller.decisions.deploying import ObjectReadings
from failover.controller.state.context import Context
from failover.controller.state.object_transfers import heirs_of, tenants_of, unread_manifests
from failover.controller.state.unanswered_objects import row_without_uid, unanswered_in
from failover.controller.watches.object_watch import READ_TIMEOUT_S, obstacle_in
from failover.execution.guards.admission import is_automatic
from failover.model.deletion import (
    CLAIM,
    ORDER_MAY_BE_STORED,
    Deletion,
    claim_namespaces,
    is_namespace_or_crd,
    runs_pods,
)
from failover.model.errors import Refused, StoreUnavailable, TargetError, UsageError
from failover.model.ids import ApplicationName, ClusterName, DomainKind
from failover.model.objects import (
    ClusterObjects,
    Listing,
    ObjectRef,
    ObjectState,
    ObjectSyncStatus,
    OwnedObject,
    RemovalFacts,
)
from failover.model.plan import ApplicationPlan, ObjectRow, Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.ports import Cluster
from failover.planner.failback.failback import placement_clusters


@dataclass(frozen=True, slots=True, kw_only=True)
class Removal:
    """A request, and the ledger rows of the objects that it removes, by cluster.

    `unanswered`: objects that would be removed too, but whose create request got no response.
    """

    request: PlanRequest
    rows: Mapping[ClusterName, tuple[OwnedObject, ...]]
    unanswered: Mapping[ClusterName, tuple[OwnedObject, ...]] = field(default_factory=dict)


def applications_to_remove(
    context: Context, kind: RunKind, asked: tuple[str, ...], leaving: tuple[ClusterName, ...] = ()
) -> tuple[ApplicationName, ...]:
    """Return the applications that a `delete` or `prune` covers. Raises UsageError.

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
        there = f"; the deployed applications are {', '.join(sorted(known))}" if known else ""
        raise UsageError(f"failover has created no objects for {missing[0]!r}{there}")
    return tuple(map(ApplicationName, asked))


def outside_placement(
    context: Context, cluster: ClusterName, asked: tuple[str, ...]
) -> tuple[ApplicationName, ...]:
    """Return the applications to prune from a cluster that their placement no longer includes. Raises UsageError.

    These are the `asked` ones or, if none is named, all such applications that still have objects there.
    """
    if cluster not in context.policy.fleet.region_of:
        raise UsageError(
            f"there is no cluster {cluster!r}; there are {', '.join(context.policy.fleet.region_of)}"
        )
    outside = {one.name for one in context.policy.applications if cluster not in placement_clusters(one)}
    if wrong := [name for name in asked if name not in outside]:
        raise UsageError(
            f"cannot prune {wrong[0]} from {cluster}: the application is not in the "
            "policy, or its placement still includes that cluster"
        )
    there = {row.application for row in context.ledger.rows(cluster)}
    return tuple(map(ApplicationName, asked)) or tuple(sorted(outside & there))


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
            f"the manifests of {name} have changed since its last deploy: run `failover deploy {name}` first"
        )


def rows_to_remove(context: Context, wanted: PlanRequest) -> Removal:
    """The ledger rows of the objects to remove, by cluster."""
    found, unanswered = {}, {}
    for cluster in wanted.sources or sorted({*context.ledger.owned, *context.policy.fleet.region_of}):
        rows = _select_rows(context, wanted, cluster, context.ledger.rows(cluster))
        sent = (row_without_uid(change) for _, change in unanswered_in(context, cluster))
        unanswered[cluster] = _select_rows(context, wanted, cluster, dict.fromkeys(sent))
        if rows or unanswered[cluster]:
            found[cluster] = rows
    return Removal(request=wanted, rows=found, unanswered=unanswered)


def _select_rows(
    context: Context, wanted: PlanRequest, cluster: ClusterName, rows: Iterable[OwnedObject]
) -> tuple[OwnedObject, ...]:
    only_extra = wanted.run_kind is RunKind.PRUNE and not wanted.sources
    asked = (row for row in rows if row.application in wanted.applications)
    return tuple(row for row in asked if not only_extra or _is_extra(context, cluster, row))


def _is_extra(context: Context, cluster: ClusterName, row: OwnedObject) -> bool:
    """Return whether the object is no longer in the manifests. Always False in a cluster outside the placement."""
    release = context.releases.wanted.get(row.application)
    wanted = release.clusters.get(cluster) if release is not None else None
    return wanted is not None and all(item.ref != row.ref for item in wanted)


def objects_in_ledger(context: Context, wanted: PlanRequest) -> ObjectReadings:
    """The objects to remove, without asking a cluster. Enough to try the guards and DNS, but not to plan a real run."""
    return tuple(
        ClusterObjects(
            cluster=cluster,
            taken_mono=context.now().mono,
            owned=owned,
            removal=_claims_of_others(context, wanted, cluster, owned),
        )
        for cluster, owned in rows_to_remove(context, wanted).rows.items()
    )


async def read_owned_objects(context: Context, removal: Removal) -> ObjectReadings:
    """Read the objects' state and any reasons to keep them. An unreachable cluster gets `taken_mono` None, and delays no other."""
    request = removal.request
    if request.run_kind is RunKind.DELETION and request.by_person:
        with suppress(UsageError):  # the last valid policies hold
            await context.releases.read_files()
    readings = (_read_cluster_objects(context, removal, cluster) for cluster in removal.rows)
    return tuple(await asyncio.gather(*readings))


async def _read_cluster_objects(context: Context, removal: Removal, cluster: ClusterName) -> ClusterObjects:
    """Read one cluster's objects, with the contents of namespaces and CRDs, and the PersistentVolumeClaims (`claims`)."""
    request, owned = removal.request, removal.rows[cluster]
    port, began = context.ports.clusters.get(cluster), context.now().mono
    facts = _claims_of_others(context, request, cluster, owned)
    facts = replace(facts, unanswered=removal.unanswered.get(cluster, ()))
    silent = ClusterObjects(cluster=cluster, taken_mono=None, owned=owned, removal=facts)
    if port is None or not context.observed.may_answer(cluster):
        return _with_obstacle(silent, obstacle_in(context, cluster))
    prunes = request.run_kind is RunKind.PRUNE and not request.sources
    names = sorted({row.application for row in owned}) if prunes else []
    staying = [
        row
        for row in context.ledger.rows(cluster)
        if row.application in names and runs_pods(row.ref) and row not in owned
    ]
    try:
        async with asyncio.timeout(READ_TIMEOUT_S):
            found = await port.find_objects([*owned, *staying])
    except (TargetError, TimeoutError) as error:
        sentence = f"{cluster}: its objects cannot be read: {str(error) or type(error).__name__}"
        context.emit_event("target.trouble", sentence, target=cluster)
        return _with_obstacle(silent, obstacle_in(context, cluster, str(error) or "the request timed out"))
    states = found[: len(owned)]
    behind = (
        pair for name in names for pair in _outdated_workloads(context, name, cluster, found[len(owned) :])
    )
    facts = replace(facts, behind=tuple(behind))
    if request.run_kind is not RunKind.HANDOVER:
        going = [
            row.ref
            for row, state in zip(owned, states, strict=True)
            if state.uid == row.uid and not row.adopted and row.ref not in facts.heirs
        ]
        containers = [ref for ref in going if is_namespace_or_crd(ref)]
        contents, claims = await asyncio.gather(
            _listings(port, containers), _listings(port, claim_namespaces(going), CLAIM)
        )
        facts = replace(facts, contents=dict(zip(containers, contents, strict=True)), claims=claims)
    return replace(silent, taken_mono=began, states=states, removal=facts)


def _with_obstacle(unread: ClusterObjects, why: str) -> ClusterObjects:
    return replace(unread, obstacles=tuple((row.ref, why) for row in unread.owned if why))


def _outdated_workloads(
    context: Context, name: ApplicationName, cluster: ClusterName, states: Sequence[ObjectState]
) -> Iterator[tuple[ApplicationName, str]]:
    """The workloads whose pods may still be those of an earlier version."""
    deployed, seen = context.releases.deployed.get(name), {state.ref: state for state in states}
    for item in deployed.release.clusters.get(cluster, ()) if deployed is not None else ():
        state = seen.get(item.ref)
        if not runs_pods(item.ref):
            continue
        if state is None or state.digest != item.digest:
            yield name, f"{cluster} lacks the deployed version of {item.ref}"
        elif (
            (found := state.readiness) is not None
            and (found.blocks_deploy or found.keeps_old_pods)
            and not _has_only_new_pods(context, cluster, item.ref)
        ):
            yield name, f"{item.ref} is not rolled out in {cluster} ({found.detail})"


def _has_only_new_pods(context: Context, cluster: ClusterName, ref: ObjectRef) -> bool:
    """Whether all pods of a workload have its present template, ready or not."""
    inventory = context.observed.inventories.get(cluster)
    state = inventory.workload(ref.workload) if inventory is not None and ref.workload is not None else None
    return state is not None and state.settled and (state.updated is None or state.updated >= state.pods)


def _claims_of_others(
    context: Context, request: PlanRequest, cluster: ClusterName, owned: tuple[OwnedObject, ...]
) -> RemovalFacts:
    """Find out whether other applications still need these objects. Skipped for `--orphan` and a cluster that leaves the fleet.

    `heirs` are applications whose manifests contain the same object. `tenants` are applications with objects in a namespace, or
    of a CRD, that would be deleted. `unread` lists those whose manifests cannot be read.
    """
    if request.domain.kind is DomainKind.CLUSTER or request.run_kind is RunKind.HANDOVER:
        return RemovalFacts()
    going = request.applications if request.run_kind is RunKind.DELETION else ()
    return RemovalFacts(
        heirs=heirs_of(context, cluster, owned, going),
        tenants=tenants_of(context, cluster, owned, going),
        unread=unread_manifests(context, request.applications),
    )


async def _listings(port: Cluster, refs: Sequence[ObjectRef], only: str = "") -> tuple[Listing, ...]:
    """List the contents of these objects. After an error, the contents are marked as unknown."""
    try:
        async with asyncio.timeout(READ_TIMEOUT_S):
            return await port.contents_of(refs, only) if refs else ()
    except (TargetError, TimeoutError) as error:
        return (Listing(unknown=(str(error) or "the cluster did not list the objects in time",)),) * len(refs)


def deletion_needs_saving(context: Context, plan: Plan) -> bool:
    """Return whether the deletion request must be saved, even if the plan changes nothing now."""
    deletions = context.releases.deletions
    return any(
        part.left_out is None
        and (
            (plan.run_kind is not RunKind.PRUNE and not deletions.is_deleted(part.application))
            or any(row.standing is ObjectSyncStatus.OWED for row in part.objects)
            or _cancels_pending_deletion(context, part)
        )
        for part in plan.applications
    )


def _cancels_pending_deletion(context: Context, part: ApplicationPlan) -> bool:
    """Whether the plan keeps an object whose deletion is still pending in a cluster."""
    deletion = context.releases.deletions.ordered.get(part.application)
    if deletion is None or not deletion.whole:
        return False
    rows = (row for row in part.objects if row.cluster in deletion.owed)
    return not set(staying_uids(context, rows)) <= set(deletion.kept)


def staying_uids(context: Context, rows: Iterable[ObjectRow]) -> tuple[str, ...]:
    """The UIDs of the objects that a plan shows as staying."""
    return _uids(context, (row for row in rows if not row.applied and row.standing is ObjectSyncStatus.SAME))


@asynccontextmanager
async def saving_deletion_order(context: Context, plan: Plan, actor: str) -> AsyncIterator[None]:
    """Save a person's deletion request before the first removal, so that unreachable clusters can catch up later.

    A refusal restores the previous requests. After a failed write the request may still have been saved, and the error says so.
    """
    deletions, store, epoch = context.releases.deletions, context.ports.store, context.leadership.epoch
    before, new = dict(deletions.ordered), list(_orders(context, plan, actor))
    try:
        for deletion in new:
            await deletions.order(store, deletion, epoch)
        yield
    except Refused:
        for name in (one.application for one in new):
            await deletions.cancel(store, name, epoch, before.get(name))
        raise
    except StoreUnavailable as error:
        if not new:
            raise
        raise type(error)(f"{error}; {ORDER_MAY_BE_STORED}") from None


def _orders(context: Context, plan: Plan, actor: str) -> Iterator[Deletion]:
    """Yield the deletion request to save for each application of a person's plan."""
    deletions, pruned = context.releases.deletions, plan.run_kind is RunKind.PRUNE
    for part in plan.applications if not is_automatic(actor) else ():
        rows = [row for row in part.objects if row.applied or row.standing is ObjectSyncStatus.OWED]
        if part.left_out is not None or (pruned and (not rows or deletions.is_deleted(part.application))):
            continue
        pending = {row.cluster for row in rows if row.standing is ObjectSyncStatus.OWED}
        yield Deletion(
            application=part.application,
            kind=plan.run_kind,
            by=actor,
            at=context.now().wall,
            overrides=plan.overrides,
            owed={cluster: context.observed.identities.get(cluster, "") for cluster in sorted(pending)},
            uids=_uids(context, rows) if pruned else (),
            kept=staying_uids(context, part.objects),
        )


def _uids(context: Context, rows: Iterable[ObjectRow]) -> tuple[str, ...]:
    """The UIDs of these objects, from the ledger."""
    owned = context.ledger.owned
    return tuple(
        sorted(owned[row.cluster][row.object].uid for row in rows if row.object in owned.get(row.cluster, {}))
    )
