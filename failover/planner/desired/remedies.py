"""Asks the planner whether a command would change anything, so that `status` offers none that does nothing."""

from collections.abc import Collection, Iterator, Sequence

from failover.model.ids import ClusterName
from failover.model.policy import Application, OnShortage
from failover.model.steps import ScaleStep
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.planner.clients.delisted import delisted_clusters
from failover.planner.clients.needs import outlook_of
from failover.planner.desired.difference import DriftItem
from failover.planner.failback.shared_capacity import plan_failbacks
from failover.planner.fleet_view import FleetView
from failover.planner.placement.plan_capacity import usable_capacity
from failover.planner.rebalance import plan_rebalance
from failover.planner.target.baseline import baseline_of
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.target import Targets
from failover.planner.together.groups import published_in

NEED_CAPACITY = frozenset({"too-few-replicas", "misplaced-replicas", "name-holds"})
"""Codes of drift that a `sync` cannot correct while capacity is lacking."""


def helpful_returns(fleet: FleetView, application: Application, running: Targets) -> Iterator[ClusterName]:
    """The clusters out of DNS whose failback would make fewer requests fail, by the estimate.

    There are none if a failback may move a writer. That can lose data, so failing requests are no reason to suggest it.
    """
    writers = (target for target in running.values() if target.single)
    has_moved = any(
        row.current != row.resting for target in writers for row in target.replicas.clusters.values()
    )
    if has_moved or application.databases or application.beside:
        return
    if not any((application.name, cluster) in fleet.snapshot.services for cluster in application.clusters):
        return
    outlook = outlook_of(fleet, application)
    for cluster in sorted(outlook.usual_shares.keys() - outlook.shares.keys()):
        # A failback starts the baseline replicas first.
        baseline = {(cluster, ref): need.resting.get(cluster, 0) for ref, need in outlook.needs.items()}
        returned = outlook.with_shares(outlook.with_returned({cluster: 100}), {**outlook.ready, **baseline})
        if returned.failing < outlook.now().failing:
            yield cluster


def without_futile_sync(
    fleet: FleetView, application: Application, differences: Sequence[DriftItem], capacity: FleetCapacity
) -> Sequence[DriftItem]:
    """Return the drift. If a `sync` would do nothing, the affected entries say why, and suggest another command."""
    name, sync = application.name, f"failover sync {application.name}"
    waiting = [one for one in differences if one.code in NEED_CAPACITY and one.command == sync]
    if not waiting:
        return differences
    savepoint = capacity.savepoint()
    (part,) = plan_failbacks(fleet, [application], capacity)
    capacity.rollback(savepoint)
    if part.steps or part.plan.left_out is not None:  # a refusal says what to do
        return differences
    reason = next(
        (one.sentence for one in part.plan.held_back),
        "no eligible cluster has free capacity for the replicas",
    )
    why, command = f"`failover sync` cannot fix this yet: {reason}", f"failover explain {name}"
    if (borrower := _borrower(fleet, application, capacity)) is not None:
        why = f"replicas that {borrower.name} keeps in case its outage recurs use their capacity"
        command = f"failover sync {borrower.name}"
    elif not part.plan.held_back:
        why += _delisting_note(fleet, application)
    return [
        replace(one, sentence=f"{one.sentence}; {why}", command=command) if one in waiting else one
        for one in differences
    ]


def _delisting_note(fleet: FleetView, owner: Application) -> str:
    """Names another application that uses the owner's capacity for the clients of a delisted cluster; "" if none does."""
    short = {
        name
        for one in baseline_of(fleet, owner).values()
        for name, row in one.clusters.items()
        if row.added < 0
    }
    for other in (one for one in fleet.policy.applications if short and one.tier < owner.tier):
        if any(name == other.name for _, name in fleet.snapshot.away):
            continue  # its failback may free the capacity
        for workload in other.workloads:
            delisted = delisted_clusters(fleet, other, workload) - published_in(fleet, other)
            replicas = baseline_of(fleet, other).get(workload.ref) if delisted else None
            if replicas is not None and any(replicas.at(name).added > 0 for name in short):
                return (
                    f", because the policy has taken {join_abbreviated(sorted(delisted))} out of the DNS names of "
                    f"{other.name}, which then needs more replicas elsewhere; add capacity, or undo that edit and sync"
                )
    return ""


def _borrower(fleet: FleetView, owner: Application, capacity: FleetCapacity) -> Application | None:
    """An application whose `sync` would return shed replicas to the owner, sooner than automation does."""
    idle = fleet.snapshot.suspected.difference(name for name, _ in fleet.snapshot.busy)
    for other in fleet.policy.applications:
        if other.name in idle and other.on_shortage is OnShortage.SHED and other.tier < owner.tier:
            savepoint = capacity.savepoint()
            (part,) = plan_failbacks(fleet, [other], capacity)
            capacity.rollback(savepoint)
            if any(row.owner == owner.name for row in part.plan.sheds):
                return other
    return None


def rebalancing_helps(
    fleet: FleetView, application: Application, clusters: Collection[ClusterName], capacity: FleetCapacity
) -> bool:
    """Whether `failover rebalance` would add replicas in one of these clusters, or empty it."""
    moves = fleet.policy.guards.rebalance_moves
    (part,) = plan_rebalance(fleet, (application,), usable_capacity(fleet, ()), capacity.refusals, moves)
    return any(
        isinstance(step, ScaleStep)
        and step.cluster in clusters
        and (step.after > step.before or not step.after)
        for step in part.steps
    )
