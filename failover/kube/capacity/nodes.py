"""Parses nodes: whether they accept pods, their allocatable resources and their free capacity."""

from collections.abc import Mapping
from dataclasses import dataclass
from sys import intern

from failover.kube.capacity.quantities import amounts, millicores, whole_units
from failover.kube.reading.shapes import Node, NodeMetrics, Taint
from failover.model.inventory import NodeState
from failover.model.resources import CPU, MEMORY, PODS, Resources, minus

PODS_DEFAULT = 110

BLOCKING_TAINT_EFFECTS = ("NoSchedule", "NoExecute")
"""Effects of taints that new pods must tolerate."""
UNHEALTHY_TAINT_PREFIXES = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
"""Taints that Kubernetes sets while something is wrong with a node. Any other taint reserves it for some workloads."""


@dataclass(frozen=True, slots=True)
class ReadyNode:
    """A node that accepts pods. `whole`: its allocatable resources, used or not. `taints`: only those that block scheduling."""

    whole: Resources
    labels: Mapping[str, str]
    taints: tuple[Taint, ...]

    @property
    def reserved(self) -> bool:
        """Whether the node only accepts workloads that tolerate its taints."""
        return bool(self.taints)


def ready_node(node: Node) -> ReadyNode | None:
    """Parses a node; None if the node accepts no pods. Raises KeyError or ValueError if its capacity cannot be read."""
    taints = tuple(
        taint
        for taint in (node.spec.taints if node.spec is not None else None) or ()
        if taint.effect in BLOCKING_TAINT_EFFECTS
    )
    if not takes_pods(node) or any(
        (taint.key or "").startswith(UNHEALTHY_TAINT_PREFIXES) for taint in taints
    ):
        return None
    labels = {intern(key): intern(value) for key, value in (node.metadata.labels or {}).items()}
    return ReadyNode(allocatable(node), labels, taints)


def takes_pods(node: Node) -> bool:
    """Whether the node is ready and not cordoned."""
    conditions = (node.status.conditions if node.status is not None else None) or ()
    ready = any(one.type == "Ready" and one.status == "True" for one in conditions)
    return ready and not (node.spec is not None and node.spec.unschedulable)


def allocatable(node: Node) -> Resources:
    """A node's whole capacity for pods. Raises KeyError if it names no cpu or no memory."""
    found = (node.status.allocatable if node.status is not None else None) or {}
    if CPU not in found or MEMORY not in found:
        raise KeyError(f"no allocatable {MEMORY if CPU in found else CPU}")
    return Resources.of({**amounts(found), PODS: whole_units(found.get(PODS, PODS_DEFAULT))})


def free_nodes(nodes: Mapping[str, ReadyNode], used: Mapping[str, Resources]) -> tuple[NodeState, ...]:
    """Allocatable resources of each node minus the requests of its pods, at least 0."""
    return tuple(
        NodeState(
            name=name,
            free=minus(node.whole, used[name], 1) if name in used else node.whole,
            whole=node.whole,
        )
        for name, node in sorted(nodes.items())
    )


def cpu_in_use(metrics: NodeMetrics) -> int:
    """Millicores. Raises KeyError or ValueError for an object that is not valid."""
    return millicores(metrics.usage[CPU])
