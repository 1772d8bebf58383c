"""What limits the new replicas of a workload in a cluster, besides free resources: rules about nodes, and quotas."""

from dataclasses import dataclass

from failover.model.codec import later

__all__ = ["ANYWHERE", "QuotaAllowance", "Scheduling"]


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaAllowance:
    """A ResourceQuota, and how many more replicas it allows while no other workload of the namespace uses it up."""

    name: str
    replicas: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Scheduling:
    """Where Kubernetes lets the new replicas of one workload run.

    `pool`: the nodes that the workload's rules select (`NodeState.pools`); None for all that no taint reserves. `apart`: how
    many more replicas can get a node or zone to themselves; None if they may share one. `because`: the template fields that set
    these rules.
    """

    pool: int | None = None
    apart: int | None = None
    because: str = ""
    quotas: tuple[QuotaAllowance, ...] = ()
    nodes: frozenset[str] | None = later(None)
    """In place of `pool`, for a workload that does not exist yet: the names of the nodes that its rules allow."""
    at_most: int | None = later(None)
    """How many more its `DoNotSchedule` topology spread constraints allow on the nodes that exist; None without any."""


ANYWHERE = Scheduling()
"""No rules about nodes, and no quota."""
