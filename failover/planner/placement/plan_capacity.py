"""Computes the capacity that a plan may use: each cluster's free capacity, less the replicas about to start there."""

from collections import Counter

from failover.model.ids import ApplicationName
from failover.model.resources import Resources
from failover.planner.fleet_view import FleetView
from failover.planner.placement.free_capacity import FreeCapacity


def usable_capacity(fleet: FleetView, concerned: tuple[ApplicationName, ...]) -> FreeCapacity:
    """Returns each cluster's free capacity, less all unscheduled replicas, managed or not, and the replicas that unfinished runs
    will add.

    Capacity for replicas that a run has planned but not yet requested stays available to a plan for the same application, which
    replaces that part of the run. In a cluster that adds nodes, unschedulable replicas use up the new nodes' capacity.
    """
    assumed = {name: entry.assumed_free for name, entry in fleet.entries.items() if entry.assumed_free}
    if "no-capacity" in fleet.request.overrides:
        empty = [name for name, inventory in fleet.inventories.items() if inventory.capacity_unknown]
        assumed = dict.fromkeys(empty, _requests_in_sources(fleet)) | assumed
    free = FreeCapacity(fleet.inventories, assumed)
    coming = [
        (cluster, state, state.asked - state.counted if cluster in assumed else state.arriving)
        for (cluster, _), state in fleet.states.items()
        if state.exists
    ]
    coming += [
        (item.cluster, state, item.replicas)
        for item in fleet.snapshot.reserved
        if (state := fleet.state(item.cluster, item.workload)) is not None
        and (item.sent or item.application not in concerned)
    ]
    for cluster, state, replicas in coming:
        fits = min(replicas, free.places(cluster, state.requests, state.scheduling)) if replicas > 0 else 0
        if fits:
            free.take(cluster, state.requests, fits, state.scheduling)
    return free


def _requests_in_sources(fleet: FleetView) -> Resources:
    """Sums the resource requests of all replicas in the source clusters. `--override no-capacity` assumes that much free capacity."""
    asked: Counter[str] = Counter()
    for (cluster, _), state in fleet.states.items():
        if cluster in fleet.sources:
            asked.update({name: amount * state.wanted for name, amount in state.requests.amounts()})
    return Resources.of(asked)
