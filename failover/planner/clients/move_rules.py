"""Decides how many replicas must be ready before traffic leaves a cluster, and whether it waits for them.

Waiting harms the clients that reach the dead address. Moving early harms the clients of clusters that are a few replicas short.
"""

from collections.abc import Collection
from fractions import Fraction
from math import ceil

from failover.model.policy import Application, OnShortage
from failover.model.values import value_type
from failover.planner.clients.floor import floor_replicas
from failover.planner.clients.replica_load import LoadSource, ReplicaLoad

REPLICA_WAIT_S = 90.0
"""How long clients wait for enough replicas. Then `onShortage` decides: all but `hold` move with what is ready."""


@value_type
class MoveRules:
    """The rules of one application's move.

    * `floor`: the percentage of the demand that must be ready elsewhere.
    * `holds`: below the floor the clients stay, however long that takes.
    * `failing_percent`: below 100, the rules follow from this partial outage, and not from the policy.
    """

    floor: int
    holds: bool
    failing_percent: int = 100

    @property
    def is_policy(self) -> bool:
        return self.failing_percent >= 100

    @property
    def patience_s(self) -> float:
        """How long the DNS change waits for enough ready replicas; 0 means until the step's deadline."""
        return 0.0 if self.holds else REPLICA_WAIT_S

    def ready_before_clients_move(self, demand: int, carrying: Fraction) -> Fraction:
        """`demand`: the replicas that clients need. `carrying`: those that carry them by a cautious estimate."""
        at_floor = floor_replicas(demand=demand, floor=self.floor)
        return at_floor if self.holds else min(at_floor, Fraction(ceil(carrying)))

    @property
    def why_partial(self) -> str:
        return f"more requests would fail than the {self.failing_percent} % that fail where the clients are"


def rules_of(application: Application) -> MoveRules:
    """The rules that the policy states."""
    return MoveRules(floor=application.floor, holds=application.on_shortage is OnShortage.HOLD)


def rules_for_outage(
    application: Application, loads: Collection[ReplicaLoad], *, lost: int, demand: int, failing_percent: int
) -> MoveRules:
    """The rules if the clusters with `lost` of the `demand`'s replicas fail this percentage of their requests.

    In a partial outage, traffic moves only once the share of missing replicas is at most the share of failing requests,
    whatever the policy says. For example, if half of the fleet fails 40 % of its requests, the floor is 80 %.

    Where the workloads' `loads` are known, idle capacity is not missed: at a utilisation of 30 %, that floor is 24 %. Only
    `onShortage: hold` still waits for all of it.
    """
    stated = rules_of(application)
    if failing_percent >= 100:
        return stated
    missing = lost * failing_percent // demand if demand else 0
    floor = 100 - missing
    is_known = loads and all(load.source is not LoadSource.ASSUMED for load in loads)
    if is_known and not stated.holds:
        # Replicas that collapse have to carry all clients, however many of those fail now.
        floors = (load.cautious_utilisation * (100 if load.collapses else floor) for load in loads)
        floor = min(100, ceil(max(floors)))
    return MoveRules(floor=floor, holds=True, failing_percent=failing_percent)
