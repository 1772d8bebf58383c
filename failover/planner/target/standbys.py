"""Starts an empty standby cluster if the other clusters may not run the replicas for the clients of a delisted cluster."""

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.planner.clients.delisted import exceeds_maximums
from failover.planner.clients.needs import clients_in
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import candidates
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.shares import replace_delisted
from failover.planner.target.target import Target, Targets
from failover.planner.together.groups import group_by_workload, published_in


def start_standby(
    fleet: FleetView, application: Application, targets: Targets, capacity: FleetCapacity
) -> None:
    """Gives the first standby that can run the whole application the replicas for its share of the clients."""
    groups = group_by_workload(fleet, application)
    if application.name in fleet.unproven or any(one.writers for one in groups.values()):
        return
    parts = [one for one in targets.values() if not one.single and one.replicas.total]
    if not all(one.counted for one in parts) or not exceeds_maximums(fleet, application):
        return
    listed = clients_in(fleet, application).normally_published
    rank = {rule.cluster: rule.group for one in parts for rule in one.workload.placement}
    standbys = [
        name for name in rank if name in listed and not any(one.replicas.at(name).resting for one in parts)
    ]
    if any(one.goal.get(name) for one in parts for name in standbys):
        return
    least = {one.ref: groups[one.ref].least[one.ref] if one.ref in groups else 1 for one in parts}
    for name in sorted(standbys, key=rank.__getitem__):
        savepoint = capacity.savepoint()
        if all(_reserve(fleet, application, one, name, least[one.ref], capacity) for one in parts):
            for one in parts:
                one.goal[name] = least[one.ref]
            replace_delisted(fleet, application, targets, {name, *published_in(fleet, application)}, capacity)
            return
        capacity.rollback(savepoint)


def _reserve(
    fleet: FleetView,
    application: Application,
    target: Target,
    cluster: ClusterName,
    replicas: int,
    capacity: FleetCapacity,
) -> bool:
    able = candidates(fleet, application, target.workload, capacity.refusals, {})
    return cluster in able and capacity.take(cluster, target.workload, able[cluster][1], replicas) == replicas
