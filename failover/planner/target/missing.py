"""Lets `failover sync` place a workload's missing replicas, and move stuck replicas, which cannot start, to other clusters.

The functions adjust each workload's `Target`, whose `goal` is the replica count that each cluster should have. The baseline
(`resting`) is the count in normal operation. `no_room` counts the baseline replicas that do not fit in their cluster.
"""

from collections.abc import Collection

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.model.values import replace
from failover.planner.clients.sizing import replicas_needed
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import candidates
from failover.planner.target.division import fill_by_weight
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.late_starts import awaits_start
from failover.planner.target.target import Target, Targets, client_weights, may_change
from failover.planner.together.groups import group_by_workload, runs_in_each


def may_redistribute(fleet: FleetView, application: Application, target: Target) -> bool:
    """Whether a `sync` may decide how many replicas of this workload each cluster runs."""
    states = (fleet.state(name, target.ref) for name in target.goal)
    return (
        target.counted
        and application.name not in fleet.unproven
        and not target.single
        and not runs_in_each(fleet, target.workload)
        and not any(state is not None and state.autoscaler is not None for state in states)
    )


def place_missing(
    fleet: FleetView, application: Application, targets: Targets, capacity: FleetCapacity
) -> None:
    """Adds replacement replicas until each workload has its total. Replicas that were shed for a move wait for that move's
    failback.
    """
    for target in targets.values():
        missing = target.needed - sum(target.goal.values())
        if missing > 0 and (may_redistribute(fleet, application, target) or awaits_start(fleet, target)):
            missing -= _add_replicas(fleet, application, targets, target, missing, capacity)
            shed = (
                min(
                    count,
                    capacity.held_by_replacements(name, target.workload, fleet.states[name, target.ref]),
                )
                for name, count in target.no_room.items()
                if fleet.snapshot.away
            )
            target.unplaced = max(0, missing - sum(shed))


def move_stuck(
    fleet: FleetView, application: Application, targets: Targets, capacity: FleetCapacity
) -> Targets:
    """Returns targets that move stuck replicas, and their baseline, to other clusters. If not all fit, returns `targets`
    unchanged.

    A cluster left with too few replicas for its clients gives up the whole application, and so is removed from DNS.
    """
    if not any(one.stuck for one in targets.values()):
        return targets
    found, savepoint = {ref: one.copy() for ref, one in targets.items()}, capacity.savepoint()
    given_up = {
        name
        for one in targets.values()
        for name, stuck in one.stuck.items()
        if application.dns and may_redistribute(fleet, application, one) and may_change(fleet, name)
        if one.replicas.at(name).current - stuck < replicas_needed(application, one.replicas.at(name).resting)
        if not any(
            other.single and other.goal.get(name) for other in targets.values() if application.together
        )
    }
    for target in (one for one in found.values() if not one.single):
        divided, before = may_redistribute(fleet, application, target), dict(target.goal)
        for name in filter(lambda name: may_change(fleet, name), before):
            running = target.replicas.at(name).current - target.stuck.get(name, 0)
            if name in given_up and (name, target.ref) not in fleet.keep_one:
                target.goal[name] = 0
            elif name in target.stuck and divided:
                target.goal[name] = min(before[name], max(running, 1))
        moved = sum(before.values()) - sum(target.goal.values()) if divided else 0
        if _add_replicas(fleet, application, found, target, moved, capacity, given_up) < moved:
            capacity.rollback(savepoint)
            return targets
        _move_baseline(target, before)
    return found


def _move_baseline(target: Target, before: dict[ClusterName, int]) -> None:
    """Moves the baseline along with the replicas. Otherwise the next `sync` would move the replicas back."""
    baseline = target.replicas.resting
    lowered = {
        name: goal for name, goal in target.goal.items() if goal < min(before[name], baseline.get(name, 0))
    }
    moved = sum(min(before[name], baseline[name]) - goal for name, goal in lowered.items())
    baseline |= {
        name: baseline[name] - min(before[name], baseline[name]) + goal for name, goal in lowered.items()
    }
    for name, goal in target.goal.items():
        more = min(moved, max(0, goal - before[name]))
        baseline[name], moved = baseline.get(name, 0) + more, moved - more
    target.replicas = target.replicas.with_baseline(baseline)


def _add_replicas(
    fleet: FleetView,
    application: Application,
    targets: Targets,
    target: Target,
    replicas: int,
    capacity: FleetCapacity,
    closed: Collection[ClusterName] = (),
) -> int:
    """Adds replicas in clusters that get clients and run the rest of the workload's group. Returns how many fit.

    Only replacements for a lost or drained cluster may use capacity that another workload needs to return to its baseline.
    """
    if not replicas:
        return 0
    workload, goal = target.workload, target.goal
    group = group_by_workload(fleet, application).get(target.ref)
    weights = client_weights(fleet, application, target)
    open_to = {
        name: (rule, state)
        for name, (rule, state) in candidates(fleet, application, workload, capacity.refusals, {}).items()
        if name in goal and name not in target.stuck and name not in closed
        if group is None or any(targets[ref].goal.get(name) for ref in group.least)
    }
    places = capacity.places if target.has_absent_baseline else capacity.unclaimed_places
    rules = [
        replace(
            rule,
            group=rule.group if weights.get(name) else rule.group + 100,
            max_replicas=min(
                goal[name] + places(name, workload, state),
                goal[name] + replicas if rule.max_replicas is None else rule.max_replicas,
            ),
        )
        for name, (rule, state) in open_to.items()
    ]
    before = sum(goal.values())
    for name, number in fill_by_weight(before + replicas, rules, goal).items():
        if number > goal[name]:
            goal[name] += capacity.take(name, workload, open_to[name][1], number - goal[name])
    return sum(goal.values()) - before
