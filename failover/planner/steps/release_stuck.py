"""Finds the replacement replicas that a plan should remove ("release") because they cannot start.

For example, an evacuation added two replicas in `west`, where they stay Pending. Once `central` runs two more instead, `west`
is scaled back. A `case` is one workload's placement request.
"""

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.values import value_type
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import PlacementRequest
from failover.planner.moves.stuck import replicas_in, waiting_reason
from failover.planner.target.cluster_replicas import cluster_replicas


@value_type
class StuckRelease:
    """A cluster that shrinks to `after` replicas, because the rest cannot start there. `why`: in the words of its scheduler."""

    cluster: ClusterName
    state: WorkloadState
    after: int
    why: str

    @property
    def reason(self) -> str:
        return (
            f"removes {self.state.wanted - self.after} replicas that are replaced in other "
            f"clusters because they cannot start here: {self.why}"
        )


def stuck_to_release(fleet: FleetView, case: PlacementRequest, capacity: int) -> tuple[StuckRelease, ...]:
    """Returns the scale-downs of stuck replicas that are not needed once `capacity` replicas are ready.

    Only replicas that runs added are removed, never those that the application's owner asked for. Autoscaled workloads are left
    to the failback. If the workload is still short of replicas, each cluster keeps that many stuck ones, because they may yet
    start.
    """
    if not fleet.unplanned or case.single or not case.stuck:
        return ()
    missing = max(0, case.loss.demand - capacity)
    found = []
    for cluster, rows in sorted(case.stuck.items()):
        state = fleet.states[cluster, case.workload.ref]
        if state.autoscaler is not None:
            continue
        replicas = min(
            replicas_in(rows) - missing, added_by_runs(fleet, case, cluster), state.wanted - case.least
        )
        if replicas > 0:
            found.append(
                StuckRelease(
                    cluster=cluster, state=state, after=state.wanted - replicas, why=waiting_reason(rows[0])
                )
            )
    return tuple(found)


def added_by_runs(fleet: FleetView, case: PlacementRequest, cluster: ClusterName) -> int:
    """Returns how many replicas failover's runs have added to the workload in the cluster."""
    seen, now = fleet.inventories.get(cluster), fleet.snapshot.now
    found = cluster_replicas(fleet.moves, case.application.name, case.workload, cluster, seen, now)
    return max(0, found.added) if found is not None else 0
