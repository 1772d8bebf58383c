"""Handles selected workloads that are added, renamed or deleted while their application is away from a cluster.

For example, `east` is lost and the standby `west` serves. Git then adds `api`, with 0 replicas in `west`. Only `east` would
show how many replicas `api` needs, so a baseline is assumed there until `east` can be read. Runs replace those replicas like
any lost ones.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from difflib import SequenceMatcher

from failover.model.ids import ApplicationName, ClusterName
from failover.model.images import parse_container_image
from failover.model.inventory import ClusterInventory
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.time import Now
from failover.planner.target.cluster_replicas import MovesAwaitingFailback, replicas_by_cluster

_Inventories = Mapping[ClusterName, ClusterInventory]


def during_outage(
    application: Application,
    inventories: _Inventories,
    moves: MovesAwaitingFailback,
    unreadable: Collection[ClusterName],
    down: Collection[ClusterName],
) -> Application:
    """Returns the application without the workloads that were deleted since it lost a cluster, and with baselines for new ones."""
    lost = {
        name: inventories[name]
        for name in unreadable
        if name in application.clusters
        if name in down or (name, application.name) in moves.away
    }
    if not lost or not application.selectors:
        return application
    older = [
        one for one in application.workloads if not all(seen.predates(one.ref) for seen in lost.values())
    ]
    newer = {replace(one.ref, name="") for one in application.workloads if one not in older}
    deleted = [one.ref for one in older if _was_deleted(one, inventories, moves, lost, newer)]
    usual = {
        name for name, seen in inventories.items() if any(_baseline(moves, seen, one.ref) for one in older)
    }
    kept = [one for one in application.workloads if one.ref not in deleted] or application.workloads
    formers = {
        name: _former_names([one.ref for one in kept if seen.predates(one.ref)], deleted, inventories)
        for name, seen in lost.items()
    }
    workloads = []
    for one in kept:
        counts = (
            (name, _assumed(one, lost[name], inventories, moves, usual.difference(lost), formers[name]))
            for name in sorted(usual.intersection(lost))
            if one.by_selector and one.ref in application.workloads_at(name) and lost[name].predates(one.ref)
        )
        assumed = tuple((name, count) for name, count in counts if count)
        workloads.append(replace(one, assumed=assumed) if assumed else one)
    dropped = tuple(deleted) if len(kept) < len(application.workloads) else ()
    return replace(application, workloads=tuple(workloads), deleted=dropped)


def _baseline(moves: MovesAwaitingFailback, seen: ClusterInventory, ref: WorkloadRef) -> int:
    if (record := moves.records.get(ref, {}).get(seen.cluster)) is not None:
        return record.resting.replicas
    return state.wanted if (state := seen.workload(ref)) is not None else 0


def _was_deleted(
    workload: Workload,
    inventories: _Inventories,
    moves: MovesAwaitingFailback,
    lost: Collection[ClusterName],
    newer: Collection[WorkloadRef],
) -> bool:
    """Whether only lost clusters still list it, and either a move found it in another one or it may have a successor.

    `newer`: the kinds and namespaces that have new workloads.
    """
    others = [rule.cluster for rule in workload.placement if rule.cluster not in lost]
    if not workload.by_selector or not others:
        return False
    if not all(name in inventories and inventories[name].lists_without(workload.ref) for name in others):
        return False
    records = moves.records.get(workload.ref, {})
    existed = any(name in records and not records[name].resting.missing for name in others)
    return existed or replace(workload.ref, name="") in newer


def _assumed(
    workload: Workload,
    lost: ClusterInventory,
    inventories: _Inventories,
    moves: MovesAwaitingFailback,
    usual: Collection[ClusterName],
    formers: Mapping[WorkloadRef, WorkloadRef],
) -> int:
    """The baseline of a new workload in a lost cluster. `usual`: the other clusters that normally run the application.

    A workload that those clusters keep at 0 is off on purpose, unless they are standbys.
    """
    ref, groups = workload.ref, {rule.cluster: rule.group for rule in workload.placement}
    states = {
        name: one for name in groups if name in inventories and (one := inventories[name].workload(ref))
    }
    runs = any(_baseline(moves, inventories[name], ref) for name in states)
    scalers = [one.autoscaler for one in states.values() if one.autoscaler is not None]
    if any(one.idles or not one.min_replicas for one in scalers):
        return 0
    if not runs and any(groups[name] <= groups[lost.cluster] for name in usual if name in groups):
        return 0
    least = 0 if runs else max([1, *(one.min_replicas for one in scalers)])
    former = formers.get(ref)
    return max(least, _baseline(moves, lost, former) if former is not None else 0)


def _former_names(
    added: Sequence[WorkloadRef], deleted: Sequence[WorkloadRef], inventories: _Inventories
) -> dict[WorkloadRef, WorkloadRef]:
    """Maps new workloads to the deleted ones of their kind and namespace that they replace.

    The successor shares the most images. In a tie, all are successors: too many replicas hurt clients less than too few.
    The successor of several takes the one whose images, and then name, are most alike.
    """
    images = {ref: _image_names(ref, inventories) for ref in (*added, *deleted)}
    pairs = []
    for old in deleted:
        alike = (new for new in added if (new.object_kind, new.namespace) == (old.object_kind, old.namespace))
        shared = {new: len(images[new] & images[old]) for new in alike}
        most = max(shared.values(), default=0)
        pairs += [
            ((most, SequenceMatcher(None, old.name, new.name).ratio()), new, old)
            for new in shared
            if shared[new] == most
        ]
    return {new: old for _, new, old in sorted(pairs, key=lambda pair: pair[0])}


def _image_names(ref: WorkloadRef, inventories: _Inventories) -> set[str]:
    states = (state for seen in inventories.values() if (state := seen.workload(ref)))
    return {parse_container_image(image).name for state in states for _, image in state.images}


def late_demand(
    application: ApplicationName,
    workload: Workload,
    inventories: _Inventories,
    moves: MovesAwaitingFailback,
    now: Now,
) -> int:
    """The replicas that clients need of a workload that came after the move, and so has no peak of ready replicas; else 0."""
    if not (workload.assumed or (workload.by_selector and moves.away and workload.ref not in moves.records)):
        return 0
    rows = replicas_by_cluster(moves, application, workload, inventories, now)
    away = sum(
        one.resting
        for name, one in rows.items()
        if (name, application) in moves.away or name in dict(workload.assumed)
    )
    waived = min(away, sum(one.waived for one in rows.values()))
    return sum(one.resting for one in rows.values()) - waived if away else 0
