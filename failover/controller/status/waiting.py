"""The part of the status that says why replicas wait, in the words of their cluster."""

from datetime import timedelta
from typing import Any

from failover.controller.state.observed import ObservedFleet
from failover.model.codec import to_plain
from failover.model.ids import ClusterName
from failover.model.inventory import WaitCause, WaitingReplicas
from failover.model.objects import Progress
from failover.model.policy import Application
from failover.model.time import Now
from failover.status import document

STOPPED = (Progress.FAILED, Progress.PAUSED, Progress.TERMINATING)


def waiting_rows(
    application: Application, cluster: ClusterName, world: ObservedFleet, now: Now
) -> list[document.WaitingRow]:
    """The application's replicas that something keeps from starting there. Those that only take their time are left out."""
    seen = world.inventories.get(cluster)
    states = [seen.workload(workload.ref) for workload in application.workloads] if seen else []
    return [
        {
            "workload": to_plain(state.ref),
            "replicas": min(item.replicas, state.wanted - state.ready),
            "cause": item.cause.value,
            "since": _since(item, now),
            "reason": item.reason,
            "message": item.message,
        }
        for state in states
        if state is not None and state.wanted > state.ready
        for item in state.waiting or ()
        if item.cause is not WaitCause.STARTING
    ]


def _since(item: WaitingReplicas, now: Now) -> Any:
    """In whole seconds, as clusters tell it: otherwise each reading would change the document a little."""
    return to_plain((now.wall_of(item.since_mono) + timedelta(seconds=0.5)).replace(microsecond=0))


def rollout_rows(
    application: Application, cluster: ClusterName, world: ObservedFleet
) -> list[document.RolloutRow]:
    """The application's workloads whose rollout will not go on by itself."""
    seen = world.inventories.get(cluster)
    states = [seen.workload(workload.ref) for workload in application.workloads] if seen else []
    return [
        {"workload": str(state.ref), "progress": state.rollout.progress.value, "detail": state.rollout.detail}
        for state in states
        if state is not None and state.exists and state.rollout.progress in STOPPED
    ]
