"""Handles selected workloads that are added, renamed or deleted while their application is away from a cluster.

For example, `east` is lost and the standby `west` serves. Git then adds `api`, with 0 replicas in `west`. Only `east` would
show how many replicas `api` needs, so a baseline is assumed there until `east` can be read. Runs replace those replicas like
any lost ones.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from difflib import SequenceMatcher

from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.time import Now
from failover.planner.target.cluster_replicas import MovesAwaitingFailback, replicas_by_cluster

_Inventories = Mapping[ClusterName, ClusterInventory]


def during_move(
    application: Application,
    inventories: _Inventories,
    moves: MovesAwaitingFailback,
    unreadable: Collection[ClusterName],
) -> Application:
    """Returns the application without the workloads that were deleted since it lost a cluster, and with baselines for new ones."""
    lost = [name for name in unreadable if (name, application.name) in moves.away and name in inventories]
    if not lost or not application.selectors:
        return application
    deleted = [one.ref for one in application.workloads if _was_deleted(one, inventories, moves, lost)]
    usual = {
        name
        for one in application.workloads
        for name, record in moves.records.get(one.ref, {}).items()
        if record.resting.replicas and any(_has(inventories[each], one.ref) for each in lost)
    }
    kept = [one for one in application.workloads if one.ref not in deleted] or application.workloads
    workloads = []
    for one in kept:
        counts = (
            (name, _assumed(one, inventories[name], inventories, moves, usual.difference(lost), deleted))
            for name in sorted(usual.intersection(lost))
            if one.by_selector and one.ref in application.workloads_at(name)
            if inventories[name].predates(one.ref)
        )
        assumed = tuple((name, count) for name, count in counts if count)
        workloads.append(replace(one, assumed=assumed) if assumed else one)
    return replace(application, workloads=tuple(workloads))


def _has(seen: ClusterInventory, ref: WorkloadRef) -> bool:
    return (state := seen.workload(ref)) is not None and state.exists


def _was_deleted(
    workload: Workload, inventories: _Inventories, moves: MovesAwaitingFailback, lost: Collection[ClusterName]
) -> bool:
    """Whether only lost clusters still list it, although the move found it in another one."""
    others = [rule.cluster for rule in workload.placement if rule.cluster not in lost]
    records = moves.records.get(workload.ref, {})
    return (
        workload.by_selector
        and all(name in inventories and inventories[name].lists_without(workload.ref) for name in others)
        and any(name in records and not records[name].resting.missing for name in others)
    )


def _assumed(
    workload: Workload,
    lost: ClusterInventory,
    inventories: _Inventories,
    moves: MovesAwaitingFailback,
    usual: Collection[ClusterName],
    deleted: Sequence[WorkloadRef],
) -> int:
    """The baseline of a new workload in a lost cluster. `usual`: the other clusters that normally run the application.

    A workload that those clusters keep at 0 is off on purpose, unless they are standbys.
    """
    ref, groups = workload.ref, {rule.cluster: rule.group for rule in workload.placement}
    records = moves.records.get(ref, {})
    states = {
        name: one for name in groups if name in inventories and (one := inventories[name].workload(ref))
    }
    runs = any(
        records[name].resting.replicas if name in records else one.wanted for name, one in states.items()
    )
    scalers = [one.autoscaler for one in states.values() if one.autoscaler is not None]
    if any(one.idles or not one.min_replicas for one in scalers):
        return 0
    if not runs and any(groups[name] <= groups[lost.cluster] for name in usual if name in groups):
        return 0
    least = 0 if runs else max([1, *(one.min_replicas for one in scalers)])
    former = moves.records[old].get(lost.cluster) if (old := _former_name(ref, deleted)) else None
    return max(least, former.resting.replicas if former is not None else 0)


def _former_name(ref: WorkloadRef, deleted: Sequence[WorkloadRef]) -> WorkloadRef | None:
    """The deleted workload of that kind and namespace whose name is most alike."""
    alike = (one for one in deleted if (one.object_kind, one.namespace) == (ref.object_kind, ref.namespace))
    return max(alike, key=lambda one: SequenceMatcher(None, one.name, ref.name).ratio(), default=None)


def late_demand(
    application: ApplicationName,
    workload: Workload,
    inventories: _Inventories,
    moves: MovesAwaitingFailback,
    now: Now,
) -> int:
    """The replicas that clients need of a workload that came after the move, and so has no peak of ready replicas; else 0."""
    if not workload.by_selector or not moves.away or (workload.ref in moves.records and not workload.assumed):
        return 0
    rows = replicas_by_cluster(moves, application, workload, inventories, now)
    away = sum(one.resting for name, one in rows.items() if (name, application) in moves.away)
    waived = min(away, sum(one.waived for one in rows.values()))
    return sum(one.resting for one in rows.values()) - waived if away else 0
