"""Says whether a workload's replica count applies to the whole fleet or to each cluster, and what its manifest says about
replicas.

With `replicas: 6` and the clusters `east` and `west` at equal weights, the mode `divided` runs 3 in each, and the mode `each`
runs 6 in each.
"""

from enum import StrEnum

from failover.model.codec import later
from failover.model.values import value_type


class ReplicaMode(StrEnum):
    """A workload's number of replicas is divided over the clusters, or runs in each cluster that serves."""

    DIVIDED = "divided"
    EACH = "each"


@value_type
class ReleasedWorkload:
    """The facts about a workload that failover reads from one version (`release`) of the application's manifests.

    * `replicas`: the manifest's replica count; None if an autoscaler sets it.
    * `mode`: how that count applies to clusters, unless the policy sets a mode.
    * `single_writer`: the workload mounts a volume that only one node may write.
    * `selected`: a Service in the manifests selects the workload's pods.
    """

    replicas: int | None
    mode: ReplicaMode
    single_writer: bool
    selected: bool
    resident: bool = later(False)
    """The workload serves or supports a webhook or an APIService, so every cluster that has it runs a replica.

    `later(False)` makes False the default, and leaves that value out of the stored JSON.
    """
