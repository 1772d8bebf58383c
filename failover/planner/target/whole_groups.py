"""Adjusts the replica counts of a failback or `sync`, so that a cluster runs all workloads of a group or none.

A group is a set of workloads that must run together (`together` in the policy). If `web` calls `api`, a cluster that keeps
`web` must keep a replica of `api` too. `Target.goal` holds the planned counts, and the baseline (`resting`) those of normal
operation. `homes` are the clusters being failed back to.
"""

from collections.abc import Collection

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.planner.desired.names import has_current_inventory
from failover.planner.fleet_view import FleetView
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.target import Target, Targets, failback_clusters, may_change
from failover.planner.together.groups import Group, groups_of
from failover.planner.together.partially_running import MissingByCluster, partial_clusters


def partially_running_now(fleet: FleetView, application: Application) -> MissingByCluster:
    """Returns the clusters that run only part of the application, among those that are known and not moved away from."""
    if not application.together and not application.predates_together:
        return {}
    known = {
        name
        for name in application.clusters
        if (name, application.name) not in fleet.snapshot.away
        and fleet.carries(name)
        and has_current_inventory(fleet, application, name)
    }
    return partial_clusters(
        application, lambda name, ref: fleet.states.get((name, ref)) if name in known else None
    )


def complete_groups(
    fleet: FleetView, application: Application, targets: Targets, capacity: FleetCapacity
) -> Refusal | None:
    """Adds a group's missing workloads to its baseline clusters. Refuses a failback to a cluster that cannot get one of them."""
    homes, refusal = failback_clusters(fleet), None
    incomplete = (
        {}
        if homes or fleet.request.run_kind is RunKind.PREPARATION
        else partially_running_now(fleet, application)
    )
    for group in groups_of(fleet, application):
        members = [targets[ref] for ref in group.least]
        for cluster in (name for name in group.clusters if name in homes or name in incomplete):
            if not all(targets[one.ref].goal.get(cluster) for one in group.writers):
                for target in (one for one in members if cluster in one.goal):  # it would serve nobody
                    target.goal[cluster] = min(target.goal[cluster], target.replicas.at(cluster).current)
            elif (
                any(one.goal.get(cluster) and one.replicas.at(cluster).resting for one in members)
                or cluster in incomplete
            ):
                refusal = _complete_group(fleet, group, cluster, targets, capacity) or refusal
    return refusal if homes else None


def _complete_group(
    fleet: FleetView, group: Group, cluster: ClusterName, targets: Targets, capacity: FleetCapacity
) -> Refusal | None:
    for ref in group.carried:
        target, state = targets[ref], fleet.state(cluster, ref)
        if state is None:
            name = group.application.name
            remedy = (
                "let your delivery tool create it there first"
                if target.workload.released is None
                else f"`failover deploy {name}` creates it"
            )
            why = fleet.unread(cluster, ref) or f"the workload does not exist in that cluster; {remedy}"
            sentence = f"cluster {cluster} cannot serve application {name} without workload {ref}: {why}"
            return Refusal(code="no-target", sentence=sentence, application=name)
        lacking = group.least[ref] - target.goal.get(cluster, group.least[ref])
        if (
            lacking <= 0
            or cluster in target.no_room
            or (cluster not in fleet.sources and capacity.refusals.get(cluster))
        ):
            continue
        fits = capacity.take(cluster, target.workload, state, lacking)
        target.goal[cluster] += fits
        if fits < lacking and cluster in failback_clusters(fleet):
            name = group.application.name
            sentence = (
                f"cluster {cluster} cannot serve application {name}: the cluster has no "
                f"free capacity for the required workload {ref}"
            )
            return Refusal(code="no-target", sentence=sentence, application=name)
        if fits < lacking:
            target.no_room[cluster] = lacking - fits
            target.unplaced += lacking - fits
        if any(targets[other].replicas.at(cluster).resting for other in group.least):
            baseline = max(target.replicas.at(cluster).resting, target.goal[cluster])
            target.replicas = target.replicas.with_baseline({cluster: baseline})
    return None


def keep_groups_whole(
    fleet: FleetView, application: Application, targets: Targets, published: Collection[ClusterName]
) -> None:
    """Makes each cluster with replacement replicas keep a whole group or none of it. `published`: clusters that keep their
    clients.
    """
    for group in groups_of(fleet, application):
        members = [targets[ref] for ref in group.least]
        for cluster in group.clusters:
            if not may_change(fleet, cluster) or not any(
                one.change(cluster) < 0 or _has_added_replicas(one, cluster) for one in members
            ):
                continue
            writers = [targets[one.ref] for one in group.writers]
            left = any(one.change(cluster) < 0 and not one.goal[cluster] for one in writers)
            stays = cluster in published or (not left and _is_needed(group, cluster, members))
            for target in (one for one in members if not one.single):
                current = target.replicas.at(cluster).current
                if not stays and (left or cluster in target.goal):
                    target.goal[cluster] = 0
                elif stays and cluster in target.goal:
                    bound = any(one.goal.get(cluster) for one in writers) and not any(
                        one.change(cluster) > 0 for one in writers
                    )
                    least = (
                        current
                        if bound and _has_added_replicas(writers[0], cluster)
                        else group.least[target.ref]
                    )
                    target.goal[cluster] = max(target.goal[cluster], min(current, least))


def _has_added_replicas(target: Target, cluster: ClusterName) -> bool:
    return cluster in target.goal and target.replicas.at(cluster).added > 0


def _is_needed(group: Group, cluster: ClusterName, members: Collection[Target]) -> bool:
    """Whether the group has baseline replicas in the cluster, or a workload's total needs the replicas there."""
    if any(one.replicas.at(cluster).resting and one.goal.get(cluster) for one in members):
        return True
    divided = [one for one in members if one.ref not in group.each]
    if not all(one.counted for one in members) and not any(one.change(cluster) for one in members):
        return True
    if not any(not one.single for one in divided):
        return any(one.goal.get(cluster) for one in members)
    return any(one.goal.get(cluster) for one in divided)
