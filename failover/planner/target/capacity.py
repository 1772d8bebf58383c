"""Keeps the baseline that an edit of the placement gives a workload within the capacity of each cluster.

Weights may give a full cluster more replicas than fit beside the baselines of other workloads. Those could then never return.
"""

from dataclasses import replace

from failover.model.ids import ClusterName
from failover.model.policy import Workload
from failover.model.resources import places_on, total
from failover.planner.fleet_view import FleetView
from failover.planner.losses import asked_by
from failover.planner.target.division import filled
from failover.planner.target.room import Room

Baseline = dict[ClusterName, int]


def within_capacity(fleet: FleetView, workload: Workload, before: Baseline, after: Baseline) -> Baseline:
    """The baseline `after`, with the replicas that do not fit moved to other clusters that run the workload.

    No cluster is cut below its baseline `before`, or below its minimum. Replicas that fit nowhere stay where the weights put them.
    """
    room, rules = Room(fleet), [rule for rule in workload.placement if after.get(rule.cluster)]
    if all(after[rule.cluster] <= before.get(rule.cluster, 0) for rule in rules):
        return after
    capacity = {rule.cluster: _capacity(fleet, room, workload, rule.cluster) for rule in rules}
    kept, open_rules = dict(after), []
    for rule in rules:
        name = rule.cluster
        if (fits := capacity[name]) is not None:
            kept[name] = min(after[name], max(fits, before.get(name, 0), rule.min_replicas, 1))
            open_rules.append(replace(rule, max_replicas=min(fits, rule.max_replicas or fits)))
    whole = sum(after.values())
    fitted = filled(whole, open_rules, kept)
    cut = [replace(rule, max_replicas=after[rule.cluster]) for rule in rules]
    return filled(whole, cut, fitted)


def _capacity(fleet: FleetView, room: Room, workload: Workload, cluster: ClusterName) -> int | None:
    """How many replicas fit there once all other workloads are back at their baselines; None if the cluster was never read."""
    state = fleet.state(cluster, workload.ref)
    if state is None or fleet.inventories[cluster].capacity_unknown:
        return None
    pending = [
        other.requests
        for ref, records in fleet.moves.records.items()
        if ref != workload.ref and cluster in records and (other := fleet.state(cluster, ref)) is not None
        for _ in range(records[cluster].resting.replicas - other.wanted)
    ]
    taken = places_on(total(pending), asked_by(workload, state)) if pending else 0
    free = room.places(cluster, workload, state) + room.held_by_substitutes(cluster, workload, state)
    return max(0, state.wanted + free - taken)
