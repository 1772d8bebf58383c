"""What limits the new replicas of a workload in a cluster, besides free resources: rules about nodes, and quotas."""

from failover.model.codec import later
from failover.model.values import value_type

__all__ = ["ANYWHERE", "QuotaAllowance", "Scheduling"]


@value_type
class QuotaAllowance:
    """A ResourceQuota, and how many more replicas it allows while no other workload of the namespace uses it up."""

    name: str
    replicas: int


@value_type
class Scheduling:
    """Where Kubernetes lets the new replicas of one workload run.

    * `pool`: the ID of the set of nodes that the workload's rules select (see `NodeState.pools`); None for all nodes that no
    taint reserves.
    * `apart`: if replicas must not share a node or zone, how many more can get their own; otherwise None.
    * `because`: the fields of the pod template that set these rules.
    """

    pool: int | None = None
    apart: int | None = None
    because: str = ""
    quotas: tuple[QuotaAllowance, ...] = ()
    nodes: frozenset[str] | None = later(None)
    """In place of `pool`, for a workload that does not exist yet: the names of the nodes that its rules allow."""
    at_most: int | None = later(None)
    """How many more replicas the `DoNotSchedule` topology spread constraints allow on the existing nodes; None without such
    constraints.
    """


ANYWHERE = Scheduling()
"""No rules about nodes, and no quota."""
