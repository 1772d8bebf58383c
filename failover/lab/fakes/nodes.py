"""The scheduler of the fake in-memory cluster: places replicas on equal nodes, and computes the free capacity that the controller
sees.
"""

from collections import Counter
from collections.abc import Mapping

from failover.model.inventory import NodeState
from failover.model.policy import WorkloadRef
from failover.model.resources import CPU, Resources, total
from failover.model.values import value_type


@value_type
class NodeReport:
    """The state of the nodes after placing all wanted replicas. `requested`: the total requests of those replicas, whether they
    fit or not.
    """

    nodes: tuple[NodeState, ...]
    allocatable: Resources
    requested: Resources


def report_nodes(
    nodes: int, size: Resources, requests: Mapping[WorkloadRef, Resources], wanted: Mapping[WorkloadRef, int]
) -> NodeReport:
    """Place the wanted replicas on `nodes` nodes of this size, and return what an inventory reports."""
    amounts: dict[str, int] = {}
    for ref, replicas in wanted.items():
        for name, amount in requests[ref].amounts():
            amounts[name] = amounts.get(name, 0) + amount * replicas
    return NodeReport(
        nodes=tuple(
            NodeState(name=f"node-{number}", free=Resources.of(free), whole=size)
            for number, (free, _) in enumerate(place_on_nodes(nodes, size, requests, wanted))
        ),
        allocatable=total([size] * nodes),
        requested=Resources.of(amounts),
    )


def place_on_nodes(
    nodes: int,
    size: Resources,
    requests: Mapping[WorkloadRef, Resources],
    *batches: Mapping[WorkloadRef, int],
) -> list[tuple[dict[str, int], Counter[WorkloadRef]]]:
    """Place replicas, batch after batch, each on the fitting node with the most free CPU. Returns each node's free
    resources and its replicas.
    """
    found = [(size.by_name(), Counter[WorkloadRef]()) for _ in range(nodes)]
    for batch in batches:
        for ref, count in batch.items():
            asked = list(requests[ref].by_name().items())
            for _ in range(count):
                fitting = [
                    node for node in found if all(node[0].get(name, 0) >= amount for name, amount in asked)
                ]
                if not fitting:
                    break
                free, held = max(fitting, key=lambda node: node[0][CPU])
                held[ref] += 1
                for name, amount in asked:
                    free[name] = free.get(name, 0) - amount
    return found
