"""Compares two harms: clients that reach a dead address, and clients of clusters that are a few replicas short."""

from fractions import Fraction
from math import ceil, floor

from failover.model.policy import Application, OnShortage
from failover.planner.clients.floor import floor_replicas

LEAST_READY = Fraction(2, 3)
"""Of the demand: with fewer replicas than this, the clusters that stay could break under the clients of the lost one."""

PATIENCE_S = 90.0
"""How long clients wait for that many replicas. Then `onShortage` decides: all but `hold` move with what is ready."""


def ready_before_clients_move(application: Application, demand: int, failing: Fraction) -> Fraction:
    """Replicas that must be ready before the addresses of a dead cluster leave the names.

    `failing`: the share of clients that reach a dead address now. They move once the share of missing replicas is smaller
    than that and `LEAST_READY` of the demand is ready, or once the floor is reached. `hold` always waits for the floor.
    """
    at_floor = floor_replicas(demand=demand, floor=application.floor)
    if application.on_shortage is OnShortage.HOLD:
        return at_floor
    fewer_missing_than_failing = floor(demand * (1 - failing)) + 1
    return min(at_floor, Fraction(max(fewer_missing_than_failing, ceil(demand * LEAST_READY))))


def patience_s(application: Application) -> float:
    """How long clients wait for these replicas; 0: until the step's deadline."""
    return 0.0 if application.on_shortage is OnShortage.HOLD else PATIENCE_S
