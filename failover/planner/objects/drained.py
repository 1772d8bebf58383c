"""Keeps a deploy from placing replicas in a drained cluster, even if the drain did not involve the application.

For example, `east` is drained, and then `shop` is deployed for the first time. No record says that `shop` left `east`, but it
should not start there.
"""

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.planner.fleet_view import FleetView


def empty_drained_clusters(fleet: FleetView, application: Application) -> frozenset[ClusterName]:
    """Return the drained clusters that a deploy keeps empty, although the application was never moved from them.

    Return none if a workload has no other cluster. A drain of only some applications does not count. Nor does a cluster
    with recorded baseline replicas: it has lost the workload, and no failback would bring that back.
    """

    def runs(one: Application, cluster: ClusterName) -> bool:
        states = (fleet.state(cluster, ref) for ref in one.workloads_at(cluster))
        return (cluster, one.name) not in fleet.snapshot.away and any(
            state and state.wanted for state in states
        )

    drains = (one.plan for one in fleet.snapshot.displacements if one.plan.run_kind is RunKind.DRAIN)
    drained = {name for plan in drains for name in plan.sources}.intersection(application.clusters)
    records = (fleet.moves.records.get(one.ref, {}) for one in application.workloads)
    drained -= {name for rows in records for name, one in rows.items() if one.resting.replicas}
    found = frozenset(
        name
        for name in drained
        if (name, application.name) not in fleet.snapshot.away
        and not any(runs(one, name) for one in fleet.policy.applications)
    )
    placements = ({rule.cluster for rule in one.placement} - found for one in application.workloads)
    return found if found and all(any(map(fleet.carries, others)) for others in placements) else frozenset()
