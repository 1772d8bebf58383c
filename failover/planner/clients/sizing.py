"""Says how many replicas a cluster needs for days: after a deploy, a rebalancing, a `sync` or a failback.

The invariant: **while nothing is broken, no replica gets more clients than one has been seen to carry.** A stated load allows
one step beyond that, and the next once the new counts have served for `UsualReplicas.PROOF_S`.

A reading of the moment does not do here. It is low at night, and it wavers between a plan's review and its start.
"""

from enum import Enum, auto
from fractions import Fraction
from math import ceil

from failover.model.policy import Application
from failover.model.ratios import product
from failover.planner.clients.replica_load import ASSUMED_LOAD, LoadSource, ReplicaLoad

STEP_SHARE = Fraction(1, 4)
"""One watched step removes this part of a cluster's replicas."""
PROVEN_LOAD = ReplicaLoad(utilisation=Fraction(1))
"""Replicas that carry no more than they have been seen to."""


class Purpose(Enum):
    ESTIMATE = auto()
    """The best guess, for a warning, or for a choice between two evils."""
    PLANNED = auto()
    """A change that nothing forces, and that therefore takes no risk."""


def replicas_needed(
    application: Application,
    usual: Fraction | int,
    purpose: Purpose = Purpose.ESTIMATE,
    *,
    proven: Fraction | None = None,
) -> int:
    """The fewest replicas that carry the clients whom `usual` replicas serve. `proven`: the fewest seen to, if that is less.

    For example, 12 replicas serve these clients:

    | stated utilisation | ESTIMATE | PLANNED |
    |--------------------|----------|---------|
    | none               | 8        | 12      |
    | 40 %               | 5        | 9       |
    | 90 %               | 11       | 11      |
    """
    load = usual_load(application)
    estimated = product(load.utilisation, usual)
    if purpose is Purpose.ESTIMATE:
        return ceil(estimated)
    seen = Fraction(usual) if proven is None else proven
    if load.source is LoadSource.ASSUMED:
        return ceil(seen)
    return ceil(max(estimated, seen * (1 - STEP_SHARE)))


def usual_load(application: Application) -> ReplicaLoad:
    """The load in the busy hour, as stated or else assumed, with a margin if the replicas collapse."""
    stated, load = application.load, ASSUMED_LOAD
    if stated.utilisation:
        utilisation = Fraction(stated.utilisation).limit_denominator(1000)
        load = ReplicaLoad(utilisation=utilisation, source=LoadSource.POLICY)
    return load.cautious if stated.collapses else load
