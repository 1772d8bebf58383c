"""Finds replicas that have waited too long to become ready. These "stuck" replicas count as lost and are placed elsewhere."""

from collections.abc import Callable, Iterable, Mapping

from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory, WaitCause, WaitingReplicas, WorkloadState
from failover.model.policy import Application, ClusterEntry, Policy, Workload, WorkloadRef
from failover.model.values import replace
from failover.planner.fleet_view import FleetView

NO_NODE_S, NO_NODE_ON_DEMAND_S = 30.0, 300.0
"""How long a replica may lack a node. `NO_NODE_ON_DEMAND_S` applies where nodes are created on demand, which takes minutes."""

START_TIME_FACTOR = 2.0
"""A replica may take this many times its workload's longest recent start."""

TimedState = tuple[WorkloadState, float]
"""A workload in one cluster, and when it was read (monotonic seconds)."""

Stuck = Mapping[ClusterName, tuple[WaitingReplicas, ...]]


def stuck_in(fleet: FleetView, application: Application, workload: Workload) -> Stuck:
    """Returns a workload's stuck replicas in the clusters that may keep the workload. Stale inventories are ignored."""

    if not fleet.has_waiting_replicas:
        return {}

    def seen(cluster: ClusterName, ref: WorkloadRef) -> TimedState | None:
        state = fleet.state(cluster, ref)
        known = state is not None and fleet.carries(cluster) and fleet.fresh(cluster)
        return (state, fleet.inventories[cluster].taken_mono) if state is not None and known else None

    return stuck_replicas(
        application, workload, fleet.entries, seen, awaited=application.name in fleet.awaited
    )


def without_a_node(fleet: FleetView, cluster: ClusterName, ref: WorkloadRef) -> int:
    """The replicas that have waited too long for a node. Unlike `stuck_in`, it also looks at the plan's sources."""
    state = fleet.state(cluster, ref)
    if state is None or not state.waiting or not fleet.fresh(cluster) or cluster not in fleet.entries:
        return 0
    since = fleet.inventories[cluster].taken_mono - _no_node_s(fleet.entries[cluster])
    rows = (one for one in state.waiting if one.cause is WaitCause.NO_NODE and one.since_mono <= since)
    return replicas_in(_at_most(state.wanted - state.ready, rows))


def _no_node_s(entry: ClusterEntry) -> float:
    return NO_NODE_S if entry.assumed_free is None else NO_NODE_ON_DEMAND_S


def stuck_by_inventory(
    policy: Policy,
    inventories: Mapping[ClusterName, ClusterInventory],
    now_mono: float,
    application: Application,
    workload: Workload,
) -> Stuck:
    """Like `stuck_in`, but uses only the latest inventories. Used by waiting runs and by `status`."""
    max_age_s = policy.fleet.timing.inventory_max_age_s

    def seen(cluster: ClusterName, ref: WorkloadRef) -> TimedState | None:
        inventory = inventories.get(cluster)
        if inventory is None or now_mono - inventory.taken_mono > max_age_s:
            return None
        state = inventory.workload(ref)
        return (state, inventory.taken_mono) if state is not None else None

    return stuck_replicas(application, workload, {entry.name: entry for entry in policy.fleet.clusters}, seen)


def stuck_replicas(
    application: Application,
    workload: Workload,
    entries: Mapping[ClusterName, ClusterEntry],
    seen: Callable[[ClusterName, WorkloadRef], TimedState | None],
    *,
    awaited: bool = False,
) -> Stuck:
    """The stuck replicas of a workload, by cluster; clusters without any are left out.

    A replica is judged by how long it had waited when it was last seen: it may have become ready since. If `awaited`, one that
    starts without an error has until its workload's progress deadline.
    """
    found = {rule.cluster: seen(rule.cluster, workload.ref) for rule in workload.placement}
    waiting = {name: item for name, item in found.items() if item is not None and item[0].waiting}
    if not waiting:
        return {}
    longest = max(
        (item[0].longest_start_s for item in found.values() if item and item[0].longest_start_s is not None),
        default=None,
    )
    stuck = {
        name: _at_most(
            state.wanted - state.ready,
            [
                item
                for item in state.waiting or ()
                if at_mono - item.since_mono
                >= stuck_after_s(item.cause, entries[name], application, state, None if awaited else longest)
            ],
        )
        for name, (state, at_mono) in waiting.items()
        if name in entries
    }
    return {name: rows for name, rows in stuck.items() if rows}


def stuck_after_s(
    cause: WaitCause,
    entry: ClusterEntry,
    application: Application,
    state: WorkloadState,
    longest_start_s: float | None,
) -> float:
    """How long a replica may wait for this cause. `longest_start_s`: of the workload's recent starts, in any cluster."""
    if cause is WaitCause.QUOTA:
        return 0.0
    if cause is WaitCause.NO_NODE:
        return _no_node_s(entry)
    if cause is WaitCause.FAILING:
        return application.moves_on_after_s
    if longest_start_s is None:
        return state.progress_deadline_s
    # One that starts normally is never given up before one that fails.
    usual = max(START_TIME_FACTOR * longest_start_s, application.moves_on_after_s)
    return min(usual, state.progress_deadline_s)


def _at_most(replicas: int, rows: Iterable[WaitingReplicas]) -> tuple[WaitingReplicas, ...]:
    """Trims the rows to at most `replicas` in total: some may have become ready since the pods were read."""
    kept = []
    for row in rows:
        if replicas <= 0:
            break
        kept.append(row if row.replicas <= replicas else replace(row, replicas=replicas))
        replicas -= row.replicas
    return tuple(kept)


def replicas_in(rows: Iterable[WaitingReplicas]) -> int:
    """Replicas in these rows."""
    return sum(row.replicas for row in rows)


def waiting_reason(row: WaitingReplicas) -> str:
    """Returns the reason as Kubernetes reported it, for example `ImagePullBackOff: Back-off pulling image "shop:7"`."""
    return ": ".join(part for part in (row.reason, row.message) if part) or "still starting"


def describe_stuck(ref: WorkloadRef, stuck: Stuck) -> Iterable[str]:
    """Yields one message for each cluster with stuck replicas."""
    for cluster, rows in sorted(stuck.items()):
        yield f"{replicas_in(rows)} replicas of {ref} cannot start in {cluster}, so no more are placed there: {waiting_reason(rows[0])}"
