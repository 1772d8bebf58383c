"""Infers the demand, an input of the estimate, from the **usual replicas**: those that served when all was last in order.

Suppose that two clusters get half of the clients each, at a utilisation of two thirds. With 6 and 6 usual replicas the demand
is 12. With 10 and 2 it is at most 2 / (1/2 * 2/3) = 6, because 2 have proved to be enough for half of the clients.
"""

from collections.abc import Collection
from fractions import Fraction

from failover.model.ids import ClusterName
from failover.model.ratios import product, quotient, sum_of
from failover.planner.clients.estimate import Shares
from failover.planner.clients.replica_load import ReplicaLoad
from failover.planner.clients.service import Need, Ready, Service
from failover.planner.records.clients import Clients


def usual_demand(clients: Clients, need: Need, found: Service, usual: Ready) -> Fraction:
    """The demand by these `usual` replicas, at most the known one. Clients stay when the policy delists their cluster."""
    shares = clients.baseline_shares(need.resting)
    unlisted = (usual.keys() & need.resting.keys()) - clients.listed - shares.keys()
    left = sum(need.resting[name] for name in unlisted - found.shares.keys())
    demand = min(Fraction(need.demand), sum_of(found.needed.values()) + left)
    return min(demand, proven_demand(usual, shares, need.load, unlisted))


def proven_demand(
    usual: Ready, baseline_shares: Shares, load: ReplicaLoad, unlisted: Collection[ClusterName] = ()
) -> Fraction:
    """The highest demand that the `usual` replicas can have carried. Each `unlisted` cluster had an average share of it."""
    shares = baseline_shares
    if unlisted:
        average = Fraction(1, len(shares) + len(unlisted))
        shares = {name: share * len(shares) * average for name, share in shares.items()}
        shares |= dict.fromkeys(unlisted, average)
    limits = (
        quotient(count, product(load.utilisation, shares[name]))
        for name, count in usual.items()
        if shares.get(name)
    )
    return min([Fraction(sum(usual.values())), *limits])
