"""Asks the planner whether a command would change anything, so that `status` offers none that does nothing."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.model.steps import ScaleStep
from failover.planner.failback.jointly import plan_returns
from failover.planner.fleet_view import FleetView
from failover.planner.intended.difference import Difference
from failover.planner.placement.free_room import free_room
from failover.planner.rebalance import plan_rebalance
from failover.planner.target.room import Room

NEED_CAPACITY = frozenset({"too-few-replicas", "misplaced-replicas", "name-holds"})
"""Codes of drift that a `sync` cannot correct while capacity is lacking."""


def without_futile_sync(
    fleet: FleetView, application: Application, differences: Sequence[Difference], room: Room
) -> Sequence[Difference]:
    """Return the drift. If a `sync` would do nothing, the affected entries say why, and suggest `failover explain` instead."""
    name, sync = application.name, f"failover sync {application.name}"
    waiting = [one for one in differences if one.code in NEED_CAPACITY and one.command == sync]
    if not waiting:
        return differences
    savepoint = room.savepoint()
    (part,) = plan_returns(fleet, [application], room)
    room.rollback(savepoint)
    if part.steps or part.plan.left_out is not None:  # a refusal says what to do
        return differences
    reason = next(
        (one.sentence for one in part.plan.held_back),
        "no eligible cluster has free capacity for the replicas",
    )
    return [
        replace(
            one,
            sentence=f"{one.sentence}; a sync cannot help yet: {reason}",
            command=f"failover explain {name}",
        )
        if one in waiting
        else one
        for one in differences
    ]


def rebalancing_helps(
    fleet: FleetView, application: Application, clusters: Collection[ClusterName], room: Room
) -> bool:
    """Whether `failover rebalance` would add replicas in one of these clusters."""
    moves = fleet.policy.guards.rebalance_moves
    (part,) = plan_rebalance(fleet, (application,), free_room(fleet, ()), room.refusals, moves)
    return any(
        isinstance(step, ScaleStep) and step.cluster in clusters and step.after > step.before
        for step in part.steps
    )
