"""Decides how many replicas must be ready before traffic leaves a dead cluster.

Waiting harms the clients that reach the dead address. Moving early harms the clients of clusters that are a few replicas short.
"""

from collections.abc import Collection
from fractions import Fraction
from math import ceil

from failover.model.policy import Application, OnShortage
from failover.model.values import replace
from failover.planner.clients.floor import floor_replicas
from failover.planner.clients.replica_load import LoadSource, ReplicaLoad

REPLICA_WAIT_S = 90.0
"""How long clients wait for enough replicas. Then `onShortage` decides: all but `hold` move with what is ready."""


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
    application: Application, loads: Collection[ReplicaLoad], *, lost: int, demand: int, failing_percent: int
) -> Application:
    """Return the application with its `floor` set for a partial outage, or unchanged if every request fails.

    The floor is the percentage of the `demand`, the replicas that clients need, that must be ready before traffic moves. `lost`
    of those replicas are in the failing clusters, which fail `failing_percent` of their requests.

    Whatever the policy's `floor` and `onShortage` say, traffic moves only once the share of missing replicas is at most the
    share of failing requests. For example, if half of the fleet fails 40 % of its requests, the floor is 80 %.

    Where the workloads' `loads` are known, idle capacity is not missed: at a utilisation of 30 %, that floor is 24 %. Only
    `onShortage: hold` still waits for all of it.
    """
    if failing_percent >= 100:
        return application
    missing = lost * failing_percent // demand if demand else 0
    floor = 100 - missing
    is_known = loads and all(load.source is not LoadSource.ASSUMED for load in loads)
    if is_known and application.on_shortage is not OnShortage.HOLD:
        # Replicas that collapse have to carry all clients, however many of those fail now.
        floors = (load.cautious_utilisation * (100 if load.collapses else floor) for load in loads)
        floor = min(100, ceil(max(floors)))
    return replace(application, floor=floor, on_shortage=OnShortage.HOLD)
