"""Whether a workload's replica count applies to the whole fleet or to each cluster, and what its manifest says about replicas."""

from dataclasses import dataclass
from enum import StrEnum

from failover.model.codec import later


class ReplicaMode(StrEnum):
    """A workload's number of replicas is divided over the clusters, or runs in each cluster that serves."""

    DIVIDED = "divided"
    EACH = "each"


@dataclass(frozen=True, slots=True, kw_only=True)
class ReleasedWorkload:
    """A workload as a version of the manifests has it. `replicas`: None where an autoscaler owns them. `mode`: the default."""

    replicas: int | None
    mode: ReplicaMode
    single_writer: bool
    selected: bool
    resident: bool = later(False)
    """The workload serves or supports a webhook or an APIService, so every cluster that has it runs a replica."""
