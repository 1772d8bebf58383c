"""Rates the readiness of a cluster's nodes and workloads from its inventory, the listing read from its API server.

The ratings have the form of probe results, but are informational: a cluster's health verdict uses only the probes of its
endpoint and API server. Only the controller reads inventories, because that needs credentials.
"""

from collections.abc import Sequence

from failover.model.errors import LocalFault, TargetError, Throttled
from failover.model.inventory import ClusterInventory
from failover.model.observation import Outcome, ProbeResult
from failover.model.policy import WorkloadRef

DETAIL_MAX = 256


def nodes_result(seen: ClusterInventory) -> ProbeResult:
    """`ok` while at least half of the nodes are ready and schedulable, so that draining one node is no alarm."""
    enough = seen.nodes_total > 0 and seen.nodes_ready * 2 >= seen.nodes_total
    return ProbeResult(
        outcome=Outcome.OK if enough else Outcome.WRONG_ANSWER,
        detail=f"{seen.nodes_ready} of {seen.nodes_total} nodes are ready and schedulable",
    )


def workloads_result(refs: Sequence[WorkloadRef], seen: ClusterInventory) -> ProbeResult:
    """Returns `ok` if all desired replicas of these workloads are ready.

    A missing workload counts as 0 desired replicas. The detail names it, because without manifests the cluster cannot receive
    its replicas.
    """
    states = [(ref, seen.workload(ref)) for ref in refs]
    absent = [str(ref) for ref, state in states if state is None or not state.exists]
    wanted = sum(state.wanted for _, state in states if state is not None)
    ready = sum(min(state.ready, state.wanted) for _, state in states if state is not None)
    detail = f"{ready} of {wanted} replicas are ready"
    if absent:
        detail += f"; {', '.join(absent)} does not exist in this cluster"
    outcome = Outcome.OK if ready >= wanted else Outcome.WRONG_ANSWER
    return ProbeResult(outcome=outcome, detail=detail[:DETAIL_MAX])


def read_error_result(error: TargetError) -> ProbeResult:
    """Classifies a failed inventory read as a local fault or an API server error. The result says nothing about nodes or
    workloads.
    """
    local = isinstance(error, LocalFault | Throttled)
    return ProbeResult(
        outcome=Outcome.LOCAL if local else Outcome.SERVER_ERROR, detail=str(error)[:DETAIL_MAX]
    )
