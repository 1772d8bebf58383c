"""Counts the replacement replicas that a delivery tool has removed, and lets `failover sync` put them back where they were.

For example, an evacuation scales `west` from 4 to 6, and Argo CD restores the 4 from Git. Two replicas are then missing.
"""

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.planner.fleet_view import FleetView
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.target import Target, Targets, may_grow
from failover.planner.together.groups import wanted


def reverted_replicas(fleet: FleetView, target: Target) -> dict[ClusterName, int]:
    """The reverted replicas of each cluster, as far as a move still needs them and no autoscaler has made up for them."""
    rows = target.replicas.clusters
    if not any(one.reverted_from for one in rows.values()):
        return {}
    running = {name: max(target.change(name), 0) + wanted(fleet, name, target.ref) for name in target.goal}
    found, missing = {}, target.needed - sum(running.values())
    for name in sorted(target.goal.keys() & rows.keys()):
        if (number := min(missing, rows[name].reverted_from - running[name])) > 0:
            found[name], missing = number, missing - number
    return found


def restore_reverted(
    fleet: FleetView, application: Application, targets: Targets, capacity: FleetCapacity
) -> None:
    """Adds the reverted replicas to the targets, as far as they fit and the placement allows."""
    for target in targets.values():
        for name, number in reverted_replicas(fleet, target).items():
            if not may_grow(fleet, application, target, name, capacity):
                continue
            state = fleet.states[name, target.ref]
            limit = next(rule.max_replicas for rule in target.workload.placement if rule.cluster == name)
            allowed = number if limit is None else max(0, min(number, limit - state.wanted))
            if fits := capacity.take(name, target.workload, state, allowed):
                target.goal[name] = max(target.goal[name], state.wanted + fits)
