"""Finds the clusters that serve an application after a plan is carried out, as opposed to its standby clusters.

The policy's placement ranks clusters in groups. If `shop` prefers `east` and keeps warm replicas in its fallback `west`, only
`east` serves; once `east` is drained, `west` does. `part` is the plan for the application, and `release` is a version of its
manifests, rendered for each cluster.
"""

from collections.abc import Callable, Sequence

from failover.model.ids import ClusterName
from failover.model.objects import Release
from failover.model.plan import ApplicationPlan
from failover.model.policy import Application, WorkloadRef
from failover.planner.fleet_view import FleetView
from failover.planner.objects.drained import empty_drained_clusters


def replicas_after(fleet: FleetView, part: ApplicationPlan) -> Callable[[ClusterName, WorkloadRef], int]:
    """Returns a function that gives a workload's replica count in a cluster after the plan."""
    after = {(row.cluster, row.workload): row.after for row in part.placements}

    def replicas(cluster: ClusterName, ref: WorkloadRef) -> int:
        state = fleet.state(cluster, ref)
        return after.get((cluster, ref), state.wanted if state is not None else 0)

    return replicas


def is_in_service(
    fleet: FleetView, application: Application, part: ApplicationPlan, cluster: ClusterName
) -> bool:
    """Whether the cluster is neither lost nor drained after the plan."""
    if cluster in fleet.sources:
        return fleet.returns
    grows = any(row.cluster == cluster and row.after > row.before for row in part.placements)
    away = (cluster, application.name) in fleet.snapshot.away or cluster in empty_drained_clusters(
        fleet, application
    )
    return (grows or not away) and not fleet.kind(cluster).no_longer_serves


def serving_clusters(
    fleet: FleetView,
    application: Application,
    release: Release,
    part: ApplicationPlan,
    refs: Sequence[WorkloadRef],
) -> list[ClusterName]:
    """Returns the serving clusters, in order of preference.

    These are the clusters in service that run any of the workloads `refs` after the plan, from the first placement group that
    has such a cluster. Later groups are standby clusters. If no cluster runs `refs`, all clusters in service are considered.
    """
    replicas = replicas_after(fleet, part)
    placed = (*application.placement, *(rule for one in application.workloads for rule in one.placement))
    rules = {rule.cluster: rule for rule in reversed(placed)}
    held = [name for name in dict.fromkeys(rule.cluster for rule in placed) if name in release.clusters]
    running = [name for name in held if any(replicas(name, ref) for ref in refs)]
    found = sorted(
        (name for name in running or held if is_in_service(fleet, application, part, name)),
        key=lambda name: (rules[name].group, -rules[name].weight),
    )
    return [name for name in found if rules[name].group == rules[found[0]].group]
