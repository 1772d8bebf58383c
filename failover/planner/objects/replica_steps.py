"""Builds a deploy's scaling steps, and lists the workloads and objects that the deploy waits for in each cluster.

The counts come from divisions: a `ReplicaDivision` holds one workload's replicas per cluster, before and after the deploy. The
parameter `objects` holds each cluster's steps that apply the manifests, which the scaling steps depend on.
"""

from collections.abc import Iterable, Mapping, Sequence

from failover.model.ids import ClusterName, StepId
from failover.model.objects import ClusterObjects, Release, object_of
from failover.model.policy import Application
from failover.model.steps import ScaleStep, WaitReadyStep
from failover.planner.fleet_view import FleetView
from failover.planner.objects.division_result import ReplicaDivision
from failover.planner.objects.object_steps import ClusterSteps
from failover.planner.objects.rollout import WatchedObjects
from failover.planner.objects.webhook_workloads import is_webhook_workload
from failover.planner.steps.builder import Builder, ReadyTarget, Resize, ids


def grow_steps(
    fleet: FleetView,
    application: Application,
    divisions: Iterable[ReplicaDivision],
    objects: Mapping[ClusterName, ClusterSteps],
) -> list[ScaleStep]:
    """Adds replicas once the cluster's objects are applied. Servers of webhooks and replaced workloads start as soon as they can."""
    rows: list[Resize] = []
    replaced = {name: some.replaced for name, some in objects.items()}
    for item in divisions:
        ref, resident = item.workload.ref, is_webhook_workload(item.workload)
        for cluster, after in sorted(item.after.items()):
            state, before = fleet.real_state(cluster, ref), item.before[cluster]
            steps = objects.get(cluster, ClusterSteps())
            if state is None:
                continue
            if object_of(ref) in replaced.get(cluster, ()) and (number := max(before, after)):
                needs, reason = steps.before_replicas(ref), "restores the replicas of the recreated workload"
                rows.append(
                    Resize(cluster=cluster, workload=ref, before=0, after=number, reason=reason, needs=needs)
                )
            elif after > before:
                early = resident and steps.served is not None
                needs = steps.before_replicas(ref, resident=True) if early else steps.objects
                rows.append(Resize.of(cluster, state, after, f"desired replicas: {item.meaning}", needs))
    return Builder(application=application.name).grow(rows)


def wait_for_grown(application: Application, grow: Sequence[ScaleStep]) -> list[WaitReadyStep]:
    """Waits until the added replicas are ready; no step without any."""
    targets = {(step.cluster, step.workload): step.after for step in grow}
    rows = [(cluster, workload, number) for (cluster, workload), number in targets.items()]
    build = Builder(application=application.name)
    reason = "new replicas must be ready"
    return [build.wait_ready("deployed", rows, needs=ids(grow), reason=reason)] if grow else []


def shrink_steps(
    application: Application,
    divisions: Iterable[ReplicaDivision],
    objects: Mapping[ClusterName, ClusterSteps],
    needs: tuple[StepId, ...],
) -> list[ScaleStep]:
    """Takes surplus replicas away, after `needs` and the objects of their cluster."""
    surplus = (
        Resize(
            cluster=cluster,
            workload=division.workload.ref,
            before=division.before[cluster],
            after=after,
            needs=objects.get(cluster, ClusterSteps()).objects,
            reason="the fleet runs more replicas than desired",
        )
        for division in divisions
        for cluster, after in sorted(division.after.items())
        if after < division.before[cluster]
    )
    return Builder(application=application.name).release(surplus, needs)


def watched_in(
    fleet: FleetView,
    release: Release,
    reading: ClusterObjects,
    steps: ClusterSteps,
    divisions: Sequence[ReplicaDivision],
    grow: Sequence[ScaleStep],
) -> WatchedObjects:
    """Returns the objects whose rollout a deploy must watch in one cluster.

    These are the objects that the deploy touches, and those that an earlier deploy of this version left unready. Where the
    application stays at 0 replicas, its custom resources may lack their operator, and are not awaited.
    """
    cluster, owned = (
        reading.cluster,
        {row.ref for row in reading.owned if row.application == release.application},
    )
    grown = [step for step in grow if step.cluster == cluster]
    touched = {step.object for step in steps.applies} | {object_of(step.workload) for step in grown}
    touched |= {item.ref for item in release.clusters[cluster] if item.traits.template in touched}
    unproven = fleet.request.by_person and (release.application, release.version) in fleet.snapshot.unproven
    # A changed Service or Ingress can break requests without a rollout, so the check must pass on the pods that stay.
    rechecks = (
        fleet.request.by_person
        and fleet.policy.application(release.application).dns
        and not any(ref.workload for ref in touched)
        and any(ref.kind != "Namespace" for ref in touched)
    )
    running, rolling = list[ReadyTarget](), list[ReadyTarget]()
    for item in divisions:
        if (state := fleet.real_state(cluster, item.workload.ref)) is None:
            continue
        row = (cluster, state.ref, item.after.get(cluster, state.wanted))
        running += [row] if row[2] else []
        rolling += (
            [row]
            if object_of(state.ref) in touched
            or (unproven and (row[2] or state.rollout.blocks_deploy))
            or (rechecks and row[2] and not state.rollout.blocks_deploy)
            else []
        )
    if unproven:
        unready = (
            state.ref
            for state in reading.states
            if state.readiness is not None and state.readiness.blocks_deploy
        )
        touched |= owned.intersection(unready)
    idle = len(running) < len(divisions) and not any(
        item.after.get(cluster) for item in divisions if not is_webhook_workload(item.workload)
    )
    others = [
        item.ref
        for item in release.clusters[cluster]
        if item.ref.rolls_out and item.ref.workload is None and not (idle and item.ref.is_custom)
    ]
    return WatchedObjects(
        running=tuple(running),
        rolling=tuple(rolling),
        objects=tuple(ref for ref in others if ref in touched),
        daemons=tuple(
            ref for ref in others if ref.kind == "DaemonSet" and ref in owned and ref not in touched
        ),
        needs=(*steps.ends, *ids(grown)),
    )
