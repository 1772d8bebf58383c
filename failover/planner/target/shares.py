"""Adjusts the replica counts of a failback or `sync`, so that each cluster has enough replicas for its share of the clients.

For example, three clusters normally run 4 replicas each; that is their baseline (`resting`). If `east` returns while `central`
is still lost, `east` gets half of the clients and needs 6. `Target.goal` holds the planned counts, and `reached` are the
clusters to which DNS will send clients.
"""

from collections.abc import Collection
from fractions import Fraction
from math import ceil

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.model.values import replace
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import Service, service_at
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import candidates
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.target import Target, Targets, failback_clusters, takeover_of
from failover.planner.together.groups import published_in


def service_of(
    fleet: FleetView, application: Application, target: Target, reached: Collection[ClusterName]
) -> Service:
    """Returns how well the target's replicas serve clients if DNS gives the `reached` clusters their baseline weights."""
    clients, baseline = clients_in(fleet, application), target.replicas.resting
    need = need_of(fleet, application, target.workload, resting=baseline)
    need = replace(need, demand=min(need.demand, target.replicas.total))
    ready = {name: goal - min(goal, target.stuck.get(name, 0)) for name, goal in target.goal.items()}
    present = {name: baseline.get(name, 0) for name in reached}
    return service_at(
        clients, need, ready, clients.baseline_shares(present, beside=reached), floor=application.floor
    )


def replace_delisted(
    fleet: FleetView,
    application: Application,
    targets: Targets,
    reached: Collection[ClusterName],
    capacity: FleetCapacity,
) -> None:
    """Adds replicas for the clients of clusters that the policy has taken out of DNS. Once those clients have moved, a count that a
    person sets stays.
    """
    for target in targets.values() if application.name not in fleet.unproven else ():
        wanted = takeover_of(fleet, application, target, reached)
        if not wanted or not (target.counted or failback_clusters(fleet)):
            continue
        moving = published_in(fleet, application).difference(reached)
        able = candidates(fleet, application, target.workload, capacity.refusals, {})
        for rule in target.workload.placement:
            name, state = rule.cluster, fleet.state(rule.cluster, target.ref)
            if state is None or name not in wanted or not (name in able or name in failback_clusters(fleet)):
                continue
            row = target.replicas.at(name)
            if name in target.stuck or (row.waived and not moving):
                continue
            limits = (rule.max_replicas, state.autoscaler.max_replicas if state.autoscaler else None)
            more = min(one for one in (wanted[name], *limits) if one is not None) - target.goal[name]
            if more > 0:
                fits = min(more, capacity.unclaimed_places(name, target.workload, state))
                target.goal[name] += capacity.take(name, target.workload, state, fits)
                if state.autoscaler is not None and not row.added:  # its minimum is raised for this run only
                    target.replicas = target.replicas.with_baseline({name: target.goal[name]})


def scale_to_client_share(
    fleet: FleetView,
    application: Application,
    targets: Targets,
    reached: Collection[ClusterName],
    capacity: FleetCapacity,
) -> None:
    """While other clusters get no clients, gives a joining or overloaded cluster the replicas for its share."""
    suspended = fleet.suspended(application)
    reached = [name for name in reached if name not in suspended]
    joining = failback_clusters(fleet) | (set(reached) - published_in(fleet, application))
    # Somebody may have taken a cluster out of DNS by hand.
    unreached = clients_in(fleet, application).normally_published.difference(reached)
    for target in targets.values():
        lacks_a_cluster = target.has_absent_baseline or any(
            target.replicas.at(name).resting for name in unreached
        )
        if target.single or not (lacks_a_cluster or suspended):
            continue
        if not (target.counted or failback_clusters(fleet)) or application.name in fleet.unproven:
            continue
        found = service_of(fleet, application, target, [name for name in reached if target.goal.get(name)])
        starved = found.starved()
        able = (
            candidates(fleet, application, target.workload, capacity.refusals, {})
            if starved or joining
            else {}
        )
        shares = {name: int(found.needed[name]) for name in joining & found.needed.keys()}
        for name, least in starved.items():
            at_usual_load = ceil(least / found.supply.load.utilisation)
            shares[name] = max(least, min(int(found.needed[name]), at_usual_load))
        for name, wanted in sorted(shares.items()):
            state = fleet.state(name, target.ref)
            if (
                state is None
                or name in target.stuck
                or not (name in able or name in failback_clusters(fleet))
            ):
                continue
            limit = next(rule.max_replicas for rule in target.workload.placement if rule.cluster == name)
            more = min(wanted, wanted if limit is None else limit) - target.goal[name]
            target.goal[name] += capacity.take(name, target.workload, state, max(0, more))


def prescale_autoscaled(
    fleet: FleetView,
    application: Application,
    targets: Targets,
    reached: Collection[ClusterName],
    capacity: FleetCapacity,
) -> None:
    """Scales an autoscaled workload up to its share in each cluster that a `sync` adds to DNS, where it has shrunk without
    clients.
    """
    joining = sorted(set(reached) - published_in(fleet, application))
    for target in targets.values():
        for name in (name for name in joining if target.goal.get(name) and not target.single):
            state = fleet.state(name, target.ref)
            if state is None or state.autoscaler is None or target.replicas.at(name).added:
                continue
            needed = service_of(fleet, application, target, reached).needed.get(name, Fraction())
            able = name in candidates(fleet, application, target.workload, capacity.refusals, {})
            if able and target.goal[name] < int(needed):
                more = min(ceil(needed), state.autoscaler.max_replicas) - target.goal[name]
                target.goal[name] += capacity.take(name, target.workload, state, max(0, more))
                target.replicas = target.replicas.with_baseline({name: target.goal[name]})
