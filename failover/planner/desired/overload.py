"""Finds the clusters that get more clients than their ready replicas can carry, whatever the cause.

failover sees no request rates, so it compares with the **usual replicas**: those that served the clients when the fleet was last
in order. Suppose that two clusters get half of the clients each. With 10 and 2 replicas from the start, neither is overloaded: 2 have
proved to be enough. If they ran 6 and 6 before, the second one is overloaded.
"""

from collections.abc import Iterator, Mapping
from fractions import Fraction
from math import ceil

from failover.model.ids import ClusterName
from failover.model.policy import Application, WorkloadRef
from failover.model.ratios import product, quotient, sum_of
from failover.model.values import value_type
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.ready_threshold import MIN_READY_SHARE
from failover.planner.clients.service import Ready, service
from failover.planner.desired.names import has_current_inventory
from failover.planner.desired.replica_drift import OverloadedCluster, baseline_reflects_load
from failover.planner.fleet_view import FleetView
from failover.planner.records.clients import Shares
from failover.planner.target.target import Target, Targets


@value_type
class Load:
    """The clusters where one workload is overloaded, and its `usual` replicas by cluster, to remember for the next comparison."""

    overloaded: tuple[OverloadedCluster, ...]
    usual: Mapping[ClusterName, int]


def needed_replicas(
    demand: Fraction, usual: Ready, baseline_shares: Shares, shares: Shares
) -> dict[ClusterName, Fraction]:
    """Return the replicas that each cluster needs for its current share of the clients (`shares`).

    All clients together need `demand` replicas. That total is capped at the load that the `usual` replicas could carry with the
    traffic split of normal operation (`baseline_shares`).
    """
    limits = (
        quotient(count, product(MIN_READY_SHARE, baseline_shares[name]))
        for name, count in usual.items()
        if baseline_shares.get(name)
    )
    total = min(demand, Fraction(sum(usual.values())), *limits)
    return {name: product(share, total) for name, share in shares.items()}


def loads_of(fleet: FleetView, application: Application, targets: Targets) -> dict[WorkloadRef, Load]:
    """The load of each workload whose clients DNS divides among the clusters. There is none while a zone cannot be read."""
    found = ((ref, _load(fleet, application, target)) for ref, target in targets.items())
    return {ref: load for ref, load in found if load is not None}


def _load(fleet: FleetView, application: Application, target: Target) -> Load | None:
    """Compute one workload's `Load`. Its usual replicas are updated only while replicas and traffic are as in normal operation."""
    clients, baseline = clients_in(fleet, application), target.replicas.resting
    ready = dict(_ready_replicas(fleet, application, target))
    need = need_of(fleet, application, target.workload, resting=baseline)
    found = service(clients, need, ready, floor=application.floor)
    if not found.needed:
        return None
    serving = {
        name: number for name, count in found.ready.items() if (number := min(count, baseline.get(name, 0)))
    }
    # A baseline that grows while the fleet is out of order, as by a deploy during a loss, does not prove more clients.
    usual = serving | dict(fleet.snapshot.usual.get((application.name, target.ref), {}))
    baseline_shares = clients.baseline_shares(baseline)
    needed = needed_replicas(sum_of(found.needed.values()), usual, baseline_shares, found.shares)
    # A cluster without any ready replica has a condition of its own.
    overloaded = tuple(
        OverloadedCluster(cluster=name, ready=ready[name], needed=ceil(count), stuck=name in target.stuck)
        for name, count in sorted(needed.items())
        if 0 < ready.get(name, 0) < ceil(product(MIN_READY_SHARE, count))
        if baseline_reflects_load(target) and not _can_scale_itself(fleet, target, name)
    )
    in_order = (
        not overloaded
        and target.at_rest
        and found.shares == baseline_shares
        and all(serving.get(name) == baseline[name] for name in baseline_shares)
    )
    return Load(overloaded=overloaded, usual=serving if in_order else usual)


def _ready_replicas(
    fleet: FleetView, application: Application, target: Target
) -> Iterator[tuple[ClusterName, int]]:
    """The ready replicas of the clusters that are read and not lost. Replicas that are still starting serve nobody.

    A run may end without waiting for the replicas that it has added. Their number is then unknown until the next inventory.
    """
    busy = any(name == application.name for name, _ in fleet.snapshot.busy)
    for name in (rule.cluster for rule in target.workload.placement):
        if (state := fleet.state(name, target.ref)) is None or not (
            fleet.carries(name) and fleet.fresh(name)
        ):
            continue
        starting = state.ready + target.stuck.get(name, 0) < state.wanted
        if busy or not starting or has_current_inventory(fleet, application, name):
            yield name, state.ready


def _can_scale_itself(fleet: FleetView, target: Target, cluster: ClusterName) -> bool:
    """Whether the cluster's autoscaler is below its maximum and has all its replicas ready. It measures the real load, so those
    replicas are enough.
    """
    state = fleet.state(cluster, target.ref)
    return (
        state is not None
        and state.autoscaler is not None
        and state.wanted <= state.ready < state.autoscaler.max_replicas
    )
