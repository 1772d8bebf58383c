"""What limits the new replicas of a workload in a cluster, besides free resources: rules about nodes, and quotas."""

from dataclasses import dataclass

from failover.model.codec import later

__all__ = ["ANYWHERE", "QuotaRoom", "Scheduling"]


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaRoom:
    """A ResourceQuota, and how many more replicas it allows while no other workload of the namespace uses it up."""

    name: str
    replicas: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Scheduling:
    """Where Kubernetes lets the new replicas of one workload run.

    `pool`: the nodes that its rules name (`NodeState.pools`); None: all that no taint reserves. `apart`: how many more
    find a node, or a zone, that has none yet; None: they may share one. `because`: the template's fields that say so.
    """

    pool: int | None = None
    apart: int | None = None
    because: str = ""
    quotas: tuple[QuotaRoom, ...] = ()
    nodes: frozenset[str] | None = later(None)
    """In place of `pool`, for a workload that does not exist yet: the names of the nodes that its rules allow."""
    at_most: int | None = later(None)
    """How many more its `DoNotSchedule` topology spread constraints allow on the nodes that exist; None without any."""


ANYWHERE = Scheduling()
"""No rules about nodes, and no quota."""
