"""Decides how many replicas must be ready before traffic leaves a dead cluster.

Waiting harms the clients that reach the dead address. Moving early harms the clients of clusters that are a few replicas short.
"""

from fractions import Fraction
from math import ceil

from failover.model.policy import Application, OnShortage
from failover.model.values import replace
from failover.planner.clients.floor import floor_replicas

MIN_READY_SHARE = Fraction(2, 3)
"""The least share of the demand that must be ready. With less, the lost cluster's traffic could overload the remaining clusters."""

REPLICA_WAIT_S = 90.0
"""How long clients wait for that many replicas. Then `onShortage` decides: all but `hold` move with what is ready."""


def ready_before_clients_move(application: Application, demand: int, carrying: Fraction) -> Fraction:
    """Return the replicas that must be ready before an evacuation removes a dead cluster's addresses from DNS.

    `demand` is the replicas that clients need, and `carrying` those that carry them by a cautious estimate. The policy's `floor`
    caps the wait. `onShortage: hold` always waits for it.
    """
    at_floor = floor_replicas(demand=demand, floor=application.floor)
    return at_floor if application.on_shortage is OnShortage.HOLD else min(at_floor, Fraction(ceil(carrying)))


def patience_s(application: Application) -> float:
    """Return how long the DNS change waits for enough ready replicas; 0 means until the step's deadline."""
    return 0.0 if application.on_shortage is OnShortage.HOLD else REPLICA_WAIT_S


def with_floor_for_partial_outage(
    application: Application, *, lost: int, demand: int, failing_percent: int
) -> Application:
    """Return the application with its `floor` set for a partial outage, or unchanged if every request fails.

    The floor is the percentage of the `demand`, the replicas that clients need, that must be ready before traffic moves. `lost`
    of those replicas are in the failing clusters, which fail `failing_percent` of their requests.

    Whatever the policy's `floor` and `onShortage` say, traffic moves only once the share of missing replicas is at most the
    share of failing requests. For example, if half of the fleet fails 40 % of its requests, the floor is 80 %.
    """
    if failing_percent >= 100:
        return application
    missing = lost * failing_percent // demand if demand else 0
    return replace(application, floor=100 - missing, on_shortage=OnShortage.HOLD)
