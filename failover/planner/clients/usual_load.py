"""The load by which replicas are sized for days: in a deploy, a rebalancing, a `sync` or a failback.

A reading of the moment does not do for that. It is low at night, and it wavers between a plan's review and its start.
"""

from fractions import Fraction
from math import ceil

from failover.model.policy import Application
from failover.model.ratios import product
from failover.planner.clients.replica_load import ASSUMED_LOAD, LoadSource, ReplicaLoad


def usual_load(application: Application) -> ReplicaLoad:
    """The load in the busy hour, as stated or else assumed, with a margin if the replicas collapse."""
    stated, load = application.load, ASSUMED_LOAD
    if stated.utilisation:
        utilisation = Fraction(stated.utilisation).limit_denominator(1000)
        load = ReplicaLoad(utilisation=utilisation, source=LoadSource.POLICY)
    return load.cautious if stated.collapses else load


def least_replicas(application: Application, usual: Fraction | int) -> int:
    """The fewest replicas that carry the clients whom `usual` replicas serve. At a utilisation of 40 %, 4 do for 10."""
    return ceil(product(usual_load(application).utilisation, usual))
