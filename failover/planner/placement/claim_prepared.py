"""Lets an evacuation claim prepared replicas: it counts them as its own additions.

While a cluster is only suspected, a preparation starts replicas for it in other clusters. The evacuation then lists these
replicas as displaced, and waits until they are ready. Its *sources* are the clusters that it empties.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.plan import RunKind
from failover.planner.fleet_view import FleetView
from failover.planner.losses import PlacementRequest
from failover.planner.stuck import replicas_in


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimedReplicas:
    """Prepared replicas in one cluster. `state`: the workload as it was without them; `after`: replicas with them.

    `credited`: the cluster's replicas count towards the floor.
    """

    state: WorkloadState
    after: int
    credited: bool

    @property
    def replicas(self) -> int:
        return self.after - self.state.wanted


def claim_prepared(
    fleet: FleetView, case: PlacementRequest, given_up: Mapping[ClusterName, int]
) -> dict[ClusterName, ClaimedReplicas]:
    """Claims one workload's prepared replicas, by cluster, for the lost replicas that the plan does not place itself.

    `given_up`: clusters in which the workload gives up replicas for another application.
    """
    if fleet.request.run_kind is RunKind.PREPARATION or case.single:
        return {}
    lost = _ran_in_sources(fleet, case)
    unclaimed = lost - case.loss.replicas
    found: dict[ClusterName, ClaimedReplicas] = {}
    for cluster in sorted(rule.cluster for rule in case.workload.placement):
        prepared = fleet.snapshot.prepared.get((cluster, case.workload.ref))
        state = fleet.state(cluster, case.workload.ref)
        if prepared is None or state is None or prepared.application != case.application.name:
            continue
        if cluster in given_up or cluster in case.stuck or not fleet.carries(cluster):
            continue
        if state.wanted < prepared.after:
            continue  # the prepared replicas were removed meanwhile
        # A cluster needs `case.least` replicas to serve. Claim them all: unclaimed replicas are removed later.
        at_least = case.least - prepared.before if lost else 0
        number = min(prepared.replicas, max(unclaimed, at_least))
        if number <= 0:
            continue
        unclaimed -= number
        found[cluster] = ClaimedReplicas(
            state=_without(state, number, prepared.minimum_before),
            after=state.wanted,
            credited=fleet.credited(cluster) and not fleet.application_broken(case.application, cluster),
        )
    return found


def running_beside_stuck(fleet: FleetView, case: PlacementRequest, counted: int) -> int:
    """Counts the prepared replicas that run in clusters where others cannot start. Excludes replicas already `counted`."""
    running = 0
    for cluster, waiting in case.stuck.items():
        prepared = fleet.snapshot.prepared.get((cluster, case.workload.ref))
        state = fleet.state(cluster, case.workload.ref)
        if prepared is not None and state is not None:
            running += max(0, min(prepared.replicas, state.wanted - replicas_in(waiting) - prepared.before))
    return max(0, min(running, _ran_in_sources(fleet, case) - counted)) if running else 0


def _ran_in_sources(fleet: FleetView, case: PlacementRequest) -> int:
    """Counts the workload's replicas in the sources, without prepared ones. Returns its demand if a source was never read.

    Skips a source that an earlier run has emptied: that run has claimed its replicas.
    """
    places = [
        rule.cluster
        for rule in case.workload.placement
        if rule.cluster in fleet.sources and (rule.cluster, case.application.name) not in fleet.snapshot.away
    ]
    if places and case.loss.unknown:
        return case.loss.demand
    total = 0
    for cluster in places:
        state = fleet.state(cluster, case.workload.ref)
        if state is not None:
            total += state.wanted - fleet.prepared(cluster, case.workload.ref)
    return total


def _without(state: WorkloadState, replicas: int, minimum_before: int | None) -> WorkloadState:
    """The workload as it was before these replicas were prepared."""
    wanted, autoscaler = state.wanted - replicas, state.autoscaler
    if autoscaler is not None and minimum_before is not None:
        autoscaler = replace(autoscaler, min_replicas=minimum_before)
    return replace(state, wanted=wanted, ready=min(state.ready, wanted), autoscaler=autoscaler)
