"""Pauses KEDA's ScaledJobs and scale-to-zero ScaledObjects in standby and drained clusters, and resumes them where the application
serves.

These event consumers start pods when events arrive, so scaling them to 0 does not stop them, and 0 replicas may only mean that
there is no load. They share the step and state types of CronJobs. A `part` holds one application's plan steps.
"""

from collections.abc import Iterator, Sequence

from failover.model.cron_jobs import CronJobStep
from failover.model.ids import ClusterName, StepId
from failover.model.objects import ObjectRef, Release
from failover.model.plan import ApplicationPlan
from failover.model.policy import Application
from failover.model.steps import ObjectStep, Phase, ProveGoneStep, ScaleStep, Step, WaitObjectStep
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.planner.clients.needs import clients_in
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.objects.serving import is_in_service, replicas_after, serving_clusters
from failover.planner.objects.webhook_workloads import is_webhook_workload
from failover.planner.steps.builder import ApplicationSteps, ids
from failover.planner.together.groups import scales_to_zero


@value_type
class ConsumerMove:
    """The clusters in which one ScaledJob or ScaledObject has to be resumed, and those in which it has to be paused."""

    ref: ObjectRef
    resumes: tuple[ClusterName, ...]
    pauses: tuple[ClusterName, ...]


def consumer_refs(release: Release) -> list[ObjectRef]:
    found = (
        item.ref for items in release.clusters.values() for item in items if item.traits.pauses_in_standby
    )
    return list(dict.fromkeys(found))


def consumer_moves(fleet: FleetView, application: Application, part: ApplicationSteps) -> list[ConsumerMove]:
    """Return the ScaledJobs and ScaledObjects to resume or pause, given the changes in `part`.

    A pause that a person has set is kept. Nothing is paused unless a serving cluster has the object.
    """
    release = fleet.releases.get(application.name)
    if release is None or not (refs := consumer_refs(release)):
        return []
    active, busy = _active_and_busy(fleet, application, release, part.plan)
    applied = {(one.cluster, one.object) for one in part.steps if isinstance(one, ObjectStep)}
    moves = []
    for ref in refs:
        running, paused = set[ClusterName](), set[ClusterName]()
        for name in filter(fleet.control_is_up, release.clusters):
            seen = fleet.inventories.get(name)
            state = seen.cron_job(ref) if seen is not None else None
            if state is not None and state.exists:
                if (state.marked or (name, ref) in applied) and not state.by_others:
                    (paused if state.suspended else running).add(name)
            elif (name, ref) in applied:
                paused.add(name)  # It is created paused.
        pauses = running - active - busy if active & (running | paused) else set()
        if paused & active or pauses:
            moves.append(
                ConsumerMove(ref=ref, resumes=tuple(sorted(paused & active)), pauses=tuple(sorted(pauses)))
            )
    return moves


def _active_and_busy(
    fleet: FleetView, application: Application, release: Release, part: ApplicationPlan
) -> tuple[set[ClusterName], set[ClusterName]]:
    """Returns the clusters that serve after the plan, and those where a pause would stop replicas that the plan leaves running.

    An empty cluster counts as serving if its placement group serves, unless a writer binds the application elsewhere.
    """
    states = (
        (one.ref, fleet.state(rule.cluster, one.ref))
        for one in application.workloads
        for rule in one.placement
    )
    idling = {ref for ref, state in states if state is not None and scales_to_zero(state)}
    steady = [
        one.ref for one in application.workloads if one.ref not in idling and not is_webhook_workload(one)
    ]
    clients = clients_in(fleet, application).after(zip(part.record_zones, part.records, strict=False))
    active = set(serving_clusters(fleet, application, release, part, steady))
    if application.beside is None and not any(is_single_writer(fleet, one) for one in application.workloads):
        rules = [*application.placement, *(rule for one in application.workloads for rule in one.placement)]
        groups = {rule.group for rule in rules if rule.cluster in active}
        alike = (rule.cluster for rule in rules if rule.group in groups and rule.weight)
        active |= {name for name in alike if is_in_service(fleet, application, part, name)}
    active |= {name for name in clients.shares({}) if is_in_service(fleet, application, part, name)}
    replicas = replicas_after(fleet, part)
    return active, {name for name in release.clusters if any(replicas(name, ref) for ref in idling)}


def with_consumer_move(
    part: ApplicationSteps, move: ConsumerMove, steady: tuple[StepId, ...]
) -> ApplicationSteps:
    """Add the resume and pause steps to `part`.

    Resumes come early and delay none of its steps; they wait for `steady`, the steps that await a new database primary. Pauses
    follow once clients have left.
    """

    def step(cluster: ClusterName, word: str, needs: Sequence[StepId]) -> CronJobStep:
        return CronJobStep(
            id=StepId(f"{word}:{cluster}:{move.ref.kind}.{move.ref.namespace}.{move.ref.name}"),
            application=part.plan.application,
            phase=Phase.RELEASE if word == "pause" else Phase.CAPACITY,
            cluster=cluster,
            object=move.ref,
            suspend=word == "pause",
            needs=tuple(dict.fromkeys(needs)),
            reason=f"{word}s {move.ref} in {cluster}",
        )

    resumes = [step(name, "resume", (*ids(_setup_steps(part.steps, name)), *steady)) for name in move.resumes]
    pauses = [
        step(name, "pause", (*ids(_steps_before_pause(part.steps, name)), *ids(resumes)))
        for name in move.pauses
    ]
    told = [f"resumed in {join_abbreviated(move.resumes)}"] * bool(resumes) + [
        f"paused in {join_abbreviated(move.pauses)}"
    ] * bool(pauses)
    plan = replace(part.plan, notes=(*part.plan.notes, f"{move.ref} is {', and then '.join(told)}"))
    return replace(part, plan=plan, steps=(*part.steps, *resumes, *pauses))


def _setup_steps(steps: Sequence[Step], cluster: ClusterName) -> Iterator[Step]:
    """The steps that bring the application's objects and replicas to a cluster."""
    for one in steps:
        grows = isinstance(one, ScaleStep) and one.after > one.before
        if isinstance(one, ObjectStep | WaitObjectStep | ScaleStep) and one.cluster == cluster:
            yield from [one] * (grows or not isinstance(one, ScaleStep))


def _steps_before_pause(steps: Sequence[Step], cluster: ClusterName) -> list[Step]:
    """Return the steps that a pause waits for: the cluster's scale-downs or, without any, the application's other steps.

    An idle workload must be able to start while clients still come.
    """
    own = (one for one in steps if isinstance(one, ScaleStep) and one.cluster == cluster)
    released: list[Step] = [one for one in own if one.phase is Phase.RELEASE]
    return released or [one for one in steps if not isinstance(one, ProveGoneStep | CronJobStep)]
