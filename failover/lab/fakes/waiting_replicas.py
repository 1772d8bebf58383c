"""Reports which replicas of a fake cluster are not ready, with the reasons that a real scheduler, kubelet or API server would
give.
"""

from failover.lab.fakes.workloads import InMemoryWorkload, WorkloadHost
from failover.model.inventory import WaitCause, WaitingReplicas


def waiting_replicas(world: WorkloadHost, workload: InMemoryWorkload) -> tuple[WaitingReplicas, ...]:
    """The workload's replicas that are not ready, those that wait longest first."""
    if not workload.starting and workload.wanted <= workload.ready:
        return ()
    now = world.clock.now().mono
    found = [
        WaitingReplicas(
            replicas=count,
            cause=WaitCause.FAILING if world.faults.never_ready else WaitCause.STARTING,
            since_mono=min(now, ready_at - world.ready_s),
            reason="ImagePullBackOff" if world.faults.never_ready else "",
            message="Back-off pulling image" if world.faults.never_ready else "",
        )
        for ready_at, count in workload.starting
    ]
    unplaced = workload.wanted - workload.placed
    if unplaced > 0:
        found.append(_unplaced(world, unplaced, workload.unplaced_since))
    return tuple(sorted(found, key=lambda item: item.since_mono))


def _unplaced(world: WorkloadHost, replicas: int, since: float | None) -> WaitingReplicas:
    """Describe the replicas that have no node. A replica limit that the inventory does not show is reported as an exceeded quota."""
    placed = sum(item.placed for item in world.workloads.values())
    quota = bool(world.limits) and placed >= min(world.limits)
    why = "node(s) didn't match Pod's node affinity/selector" if world.faults.no_node else "Insufficient cpu"
    return WaitingReplicas(
        replicas=replicas,
        cause=WaitCause.QUOTA if quota else WaitCause.NO_NODE,
        since_mono=world.clock.now().mono if since is None else since,
        reason="FailedCreate" if quota else "Unschedulable",
        message=f"exceeded quota: pods, used: {placed}, limited: {min(world.limits)}"
        if quota
        else f"0/{world.nodes} nodes are available: {world.nodes} {why}",
    )
