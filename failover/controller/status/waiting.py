"""Builds the status rows that explain why replicas do not start, quoting the reasons that Kubernetes gives."""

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
    """Returns the application's replicas that are blocked from starting in the cluster. Omits those that are merely still
    starting.
    """
    seen = world.inventories.get(cluster)
    states = [seen.workload(workload.ref) for workload in application.workloads] if seen else []
    return [
        {
            "workload": to_plain(state.ref),
            "replicas": min(item.replicas, state.unready),
            "cause": item.cause.value,
            "since": _since(item, now),
            "reason": item.reason,
            "message": item.message,
        }
        for state in states
        if state is not None and state.unready
        for item in state.waiting or ()
        if item.cause is not WaitCause.STARTING
    ]


def _since(item: WaitingReplicas, now: Now) -> Any:
    """Returns the start time in whole seconds, as Kubernetes reports it. Otherwise each read would slightly change the status."""
    return to_plain((now.wall_of(item.since_mono) + timedelta(seconds=0.5)).replace(microsecond=0))


def rollout_rows(
    application: Application, cluster: ClusterName, world: ObservedFleet
) -> list[document.RolloutRow]:
    """Returns the application's workloads whose rollout has failed, is paused or is terminating."""
    seen = world.inventories.get(cluster)
    states = [seen.workload(workload.ref) for workload in application.workloads] if seen else []
    return [
        {"workload": str(state.ref), "progress": state.rollout.progress.value, "detail": state.rollout.detail}
        for state in states
        if state is not None and state.exists and state.rollout.progress in STOPPED
    ]
