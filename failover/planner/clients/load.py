"""Estimates the load: how many replicas all clients of a workload need together.

failover sees no request rates, so it goes by the **usual replicas**: those that served the clients when the fleet was last in
order. Suppose that two clusters get half of the clients each. With 6 and 6 usual replicas the load is 12. With 10 and 2 it is at
most 6, because 2 have proved to be enough for half of the clients.
"""

from collections.abc import Collection
from fractions import Fraction
from math import ceil

from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload
from failover.model.ratios import product, quotient, sum_of
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.ready_threshold import MIN_READY_SHARE
from failover.planner.clients.service import Need, Ready, Service, service
from failover.planner.fleet_view import FleetView
from failover.planner.records.clients import Clients, Shares


def least_replicas(load: Fraction) -> int:
    """With fewer ready replicas than this, a cluster that gets this load is overloaded."""
    return ceil(product(MIN_READY_SHARE, load))


def client_load(
    fleet: FleetView, application: Application, workload: Workload, baseline: Ready | None = None
) -> Fraction:
    """The workload's load; 0 if DNS does not tell where its clients go. `baseline` defaults to the recorded one."""
    clients, need = clients_in(fleet, application), need_of(fleet, application, workload, resting=baseline)
    found = service(clients, need, need.resting, floor=application.floor)
    serving = {name: count for name, count in found.ready.items() if count}
    usual = fleet.snapshot.usual.get((application.name, workload.ref), {})
    return load_with(clients, need, found, usual or serving) if found.needed else Fraction()


def load_with(clients: Clients, need: Need, found: Service, usual: Ready) -> Fraction:
    """The load by these `usual` replicas, at most the demand. Clients stay when the policy takes their cluster out of DNS."""
    shares = clients.baseline_shares(need.resting)
    unlisted = (usual.keys() & need.resting.keys()) - clients.listed - shares.keys()
    left = sum(need.resting[name] for name in unlisted - found.shares.keys())
    demand = min(Fraction(need.demand), sum_of(found.needed.values()) + left)
    return min(demand, proven_load(usual, shares, unlisted))


def proven_load(usual: Ready, baseline_shares: Shares, unlisted: Collection[ClusterName] = ()) -> Fraction:
    """The highest load that the `usual` replicas can have carried. Each `unlisted` cluster had an average share of it."""
    shares = baseline_shares
    if unlisted:
        average = Fraction(1, len(shares) + len(unlisted))
        shares = {name: share * len(shares) * average for name, share in shares.items()}
        shares |= dict.fromkeys(unlisted, average)
    limits = (
        quotient(count, product(MIN_READY_SHARE, shares[name]))
        for name, count in usual.items()
        if shares.get(name)
    )
    return min([Fraction(sum(usual.values())), *limits])
