"""Asks the planner whether a command would change anything, so that `status` offers none that does nothing."""

from collections.abc import Collection, Sequence

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.model.steps import ScaleStep
from failover.model.values import replace
from failover.planner.desired.difference import DriftItem
from failover.planner.failback.shared_capacity import plan_failbacks
from failover.planner.fleet_view import FleetView
from failover.planner.placement.plan_capacity import usable_capacity
from failover.planner.rebalance import plan_rebalance
from failover.planner.target.fleet_capacity import FleetCapacity

NEED_CAPACITY = frozenset({"too-few-replicas", "misplaced-replicas", "name-holds"})
"""Codes of drift that a `sync` cannot correct while capacity is lacking."""


def without_futile_sync(
    fleet: FleetView, application: Application, differences: Sequence[DriftItem], capacity: FleetCapacity
) -> Sequence[DriftItem]:
    """Return the drift. If a `sync` would do nothing, the affected entries say why, and suggest `failover explain` instead."""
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
    return [
        replace(
            one,
            sentence=f"{one.sentence}; `failover sync` cannot fix this yet: {reason}",
            command=f"failover explain {name}",
        )
        if one in waiting
        else one
        for one in differences
    ]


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
