"""Keeps "residents" running: workloads that serve a webhook or an APIService, and their helpers.

Every cluster with the webhook configuration or APIService runs a replica of each resident. In a standby cluster that replica
serves no client, so plans count the cluster as empty but never remove the replica.
"""

from collections.abc import Collection, Iterable, Mapping

from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.inventory import WorkloadState
from failover.model.objects import WantedObject, WebhookRole
from failover.model.plan import ApplicationPlan
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.steps import Phase, ScaleField, ScaleStep, Step, WaitReadyStep
from failover.model.values import replace

WorkloadAt = tuple[ClusterName, WorkloadRef]
StatesByPlace = Mapping[WorkloadAt, WorkloadState]
KEEP_REASON = "the API server needs this workload for a webhook or APIService"


def is_webhook_workload(workload: Workload) -> bool:
    """Whether the workload is a resident. A single writer never is, because it cannot run in every cluster."""
    released = workload.released
    return released is not None and released.resident and not workload.has_single_writer(by_volume=False)


def companions(application: Application, resident: Workload) -> list[Workload]:
    """Returns the ordinary workloads that the policy's `together` ties to a resident. Their replicas show whether a cluster serves
    clients.
    """
    clusters = {rule.cluster for rule in resident.placement}
    return [
        one
        for one in (application.workloads if application.together else ())
        if one.released is not None and not one.released.resident and one.released.replicas != 0
        if not one.has_single_writer(by_volume=False) and {rule.cluster for rule in one.placement} == clusters
    ]


def on_standby(application: Application, states: StatesByPlace) -> list[WorkloadAt]:
    """The residents that run in a cluster without their companions, while these run elsewhere."""
    found: list[WorkloadAt] = []
    for resident in filter(is_webhook_workload, application.workloads):
        others = companions(application, resident)
        clusters = [rule.cluster for rule in resident.placement]
        known = {name: [states.get((name, one.ref)) for one in others] for name in clusters}
        empty = [name for name, some in known.items() if all(one and not one.wanted for one in some)]
        if len(empty) < len(clusters):
            found += [
                (name, resident.ref)
                for name in empty
                if (own := states.get((name, resident.ref))) and own.wanted
            ]
    return found


def as_empty(state: WorkloadState) -> WorkloadState:
    """Returns the state with 0 replicas, which is how plans count a resident in a standby cluster."""
    return replace(state, wanted=0, ready=0, pods=0, on_nodes=0, refused=0, waiting=())


def keep_webhook_replicas(
    residents: Collection[WorkloadRef], part: ApplicationPlan, steps: tuple[Step, ...]
) -> tuple[ApplicationPlan, tuple[Step, ...]]:
    """Returns an application's plan (`part`) and steps, changed so that no step stops a resident's last replica in a cluster."""
    last = {
        step.id: step
        for step in steps
        if isinstance(step, ScaleStep) and step.field is ScaleField.REPLICAS
        if not step.after and step.workload in residents
    }
    if not last:
        return part, steps
    dropped = {name: step.needs for name, step in last.items() if step.before <= 1}
    kept = tuple(
        replace(step, after=1, reason=f"{step.reason}; one replica stays, because {KEEP_REASON}")
        if isinstance(step, ScaleStep) and step.id in last
        else step
        for step in steps
        if step.id not in dropped
    )
    places = dict.fromkeys((step.cluster, step.workload) for step in last.values())
    rows = tuple(
        replace(row, after=1, reason=f"keeps one: {KEEP_REASON}")
        if (row.cluster, row.workload) in places
        else row
        for row in part.placements
    )
    notes = (f"workload {ref} keeps a replica in cluster {cluster}: {KEEP_REASON}" for cluster, ref in places)
    return (
        replace(part, placements=rows, notes=(*part.notes, *notes)),
        tuple(replace(step, needs=_bypass_dropped(step.needs, dropped)) for step in kept),
    )


def _bypass_dropped(
    needs: Iterable[StepId], dropped: Mapping[StepId, tuple[StepId, ...]]
) -> tuple[StepId, ...]:
    """Returns `needs`, with each dropped step replaced by that step's own dependencies."""
    found = (_bypass_dropped(dropped[one], dropped) if one in dropped else (one,) for one in needs)
    return tuple(dict.fromkeys(one for some in found for one in some))


def webhook_servers(wanted: Iterable[WantedObject]) -> list[WantedObject]:
    """The objects whose pods the API server calls."""
    return [item for item in wanted if item.traits.webhook is WebhookRole.SERVER]


def first_replica(application: ApplicationName, cluster: ClusterName, workload: WorkloadRef) -> ScaleStep:
    """Starts a resident in a cluster where the plan gives it no share."""
    return ScaleStep(
        id=StepId(f"scale:{application}:{cluster}:{str(workload).replace('/', '.')}:1"),
        application=application,
        phase=Phase.CAPACITY,
        cluster=cluster,
        workload=workload,
        before=0,
        after=1,
        reason=KEEP_REASON,
    )


def wait_for_servers(
    application: ApplicationName, cluster: ClusterName, servers: Collection[WantedObject], *, changed: bool
) -> WaitReadyStep:
    """Waits for a ready replica of each server; for the whole rollout if one is `changed` or is a DaemonSet."""
    daemons = tuple((cluster, item.ref) for item in servers if item.ref.workload is None)
    return WaitReadyStep(
        id=StepId(f"ready:{application}:webhooks-{cluster}"),
        application=application,
        phase=Phase.CAPACITY,
        targets=tuple((cluster, ref, 1) for item in servers if (ref := item.ref.workload) is not None),
        objects=daemons,
        rollout=changed or bool(daemons),
        reason=f"the application's webhook servers must run in {cluster} first",
    )


def link_webhook_waits(steps: Iterable[Step], waits: Collection[StepId | None]) -> tuple[Step, ...]:
    """Returns the steps, with each of `waits` depending on the steps that start its webhook servers."""
    steps = tuple(steps)
    grown = [one for one in steps if isinstance(one, ScaleStep) and one.after > one.before]

    def linked(wait: WaitReadyStep) -> WaitReadyStep:
        places = {(cluster, ref) for cluster, ref, _ in wait.targets}
        more = (one.id for one in grown if (one.cluster, one.workload) in places)
        return replace(wait, needs=(*wait.needs, *more))

    return tuple(linked(one) if isinstance(one, WaitReadyStep) and one.id in waits else one for one in steps)
