"""Plans the creation of an application's missing Kubernetes objects in clusters that are about to receive its replicas.

For example, `east` is lost and `west` has no Deployment `web`. The planner treats `west` as having it with 0 replicas, and
creates the objects before the first step that scales it up. They come from a `Release`, one version of the application's
manifests. Workloads that serve the application's Kubernetes webhooks start first.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import field

from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.inventory import WorkloadState
from failover.model.objects import (
    REGISTRATION_KINDS,
    ClusterObjects,
    ObjectRef,
    ObjectSyncStatus,
    Release,
    WantedObject,
)
from failover.model.plan import ApplicationPlan, ObjectRow, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import WorkloadRef
from failover.model.scheduling import ANYWHERE, Scheduling
from failover.model.snapshot import Snapshot
from failover.model.steps import ObjectStep, ScaleStep, Step
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.planner.objects.comparison import rows_of
from failover.planner.objects.object_steps import (
    ClusterSteps,
    ObjectWork,
    object_step,
    order_cluster_steps,
)
from failover.planner.objects.webhook_workloads import (
    first_replica,
    link_webhook_waits,
    wait_for_servers,
    webhook_servers,
)

States = dict[tuple[ClusterName, WorkloadRef], WorkloadState]
ApplicationAt = tuple[ClusterName, ApplicationName]
ADOPT = "not-ours"
"""The rule that a person overrides to adopt an object that failover did not create."""


@value_type
class WebhookServers:
    """The workloads that serve an application's webhooks in one cluster. `stopped`: the servers, and workloads they need, at 0
    replicas.
    """

    servers: tuple[WantedObject, ...]
    stopped: tuple[WorkloadRef, ...]


@value_type
class CreatableObjects:
    """`missing`: the absent objects that can be created in each cluster. `impossible`: why creation is impossible in other
    clusters.
    """

    missing: Mapping[ApplicationAt, tuple[tuple[ObjectRow, WantedObject], ...]] = field(default_factory=dict)
    impossible: Mapping[ApplicationAt, str] = field(default_factory=dict)
    scheduling: Mapping[tuple[ClusterName, ObjectRef], Scheduling] = field(default_factory=dict)
    """The node scheduling rules of the missing workloads that have such rules."""
    webhooks: Mapping[ApplicationAt, WebhookServers] = field(default_factory=dict)


def creations(snapshot: Snapshot, states: States, request: PlanRequest, max_age_s: float) -> CreatableObjects:
    """Returns the objects that could be created in each cluster. An object counts as missing only if a recent read shows that.

    Only a deploy may create a version that has not run anywhere yet. Its reads always count: they were made for this plan, and
    are as old as the slowest cluster's answer.
    """
    deploys = request.run_kind is RunKind.DEPLOY
    missing: dict[ApplicationAt, tuple[tuple[ObjectRow, WantedObject], ...]] = {}
    impossible: dict[ApplicationAt, str] = {}
    recent = [
        seen
        for seen in snapshot.objects
        if seen.taken_mono is not None and (deploys or snapshot.now.mono - seen.taken_mono <= max_age_s)
    ]
    for release in snapshot.releases:
        proven = deploys or _runs_somewhere(release, states)
        for seen in recent:
            lacking, why = _missing_objects(release, seen, deploys=deploys, adopts=ADOPT in request.overrides)
            place = (seen.cluster, release.application)
            if why or (lacking and not proven):
                impossible[place] = (
                    why
                    or f"version {release.version} of {release.application} has a workload that is not known to be ready in any cluster"
                )
            elif lacking:
                missing[place] = lacking
    rules = {
        (seen.cluster, one.ref): one.scheduling
        for seen in recent
        for one in seen.states
        if one.scheduling is not ANYWHERE
    }
    webhooks = {
        (cluster, release.application): _webhooks(
            cluster, wanted, states, missing.get((cluster, release.application), ())
        )
        for release in snapshot.releases
        if webhook_servers(next(iter(release.clusters.values()), ()))
        for cluster, wanted in release.clusters.items()
    }
    return CreatableObjects(missing=missing, impossible=impossible, scheduling=rules, webhooks=webhooks)


def _webhooks(
    cluster: ClusterName,
    wanted: Sequence[WantedObject],
    states: States,
    lacking: Iterable[tuple[ObjectRow, WantedObject]],
) -> WebhookServers:
    """Return the application's webhook servers in one cluster, without workloads that neither exist nor can be created there."""
    coming = {item.ref for _, item in lacking}

    def replicas(item: WantedObject, ref: WorkloadRef) -> int | None:
        state = states.get((cluster, ref))
        return 0 if item.ref in coming else state.wanted if state is not None and state.exists else None

    counts = {
        ref: replicas(item, ref) for item in wanted if item.traits.webhook and (ref := item.ref.workload)
    }
    return WebhookServers(
        servers=tuple(
            item
            for item in webhook_servers(wanted)
            if (ref := item.ref.workload) is None or counts[ref] is not None
        ),
        stopped=tuple(ref for ref, number in counts.items() if number == 0),
    )


def _missing_objects(
    release: Release, seen: ClusterObjects, *, deploys: bool, adopts: bool
) -> tuple[tuple[tuple[ObjectRow, WantedObject], ...], str]:
    """What a cluster lacks of a release, and why it cannot get it ("" if it can).

    A cluster that has the workloads gets no Job: it may hold another version, for which that Job is not meant. A deploy
    decides by itself which clusters it holds back.
    """
    wanted = release.clusters.get(seen.cluster, ())
    wanted = tuple(item for item in wanted if deploys or not item.needs_a_deploy)
    rows = rows_of(release.application, wanted, seen)[: len(wanted)]
    runs_it = all(row.standing is not ObjectSyncStatus.MISSING for row in rows if row.object.workload)
    lacking = tuple(
        (row, item)
        for row, item in zip(rows, wanted, strict=True)
        if row.standing is ObjectSyncStatus.MISSING and (item.traits.job is None or not runs_it)
    )
    if deploys:
        return lacking, ""
    refused = [(row.object, row.detail) for row in rows if row.standing is ObjectSyncStatus.REFUSED]
    refs = {row.object for row, _ in lacking}
    refused += [
        (one.ref, one.refused_until_changed)
        for one in seen.states
        if one.refused_until_changed and one.ref in refs
    ]
    foreign = [
        row for row in rows if row.standing is ObjectSyncStatus.NOT_OURS and row.object.kind != "Namespace"
    ]
    if refused:
        return lacking, f"{seen.cluster} refuses {refused[0][0]}: {refused[0][1]}"
    gone = {ref.name for ref in refs if ref.kind == "Namespace"}
    unread = (ObjectSyncStatus.UNKNOWN, ObjectSyncStatus.OWED)
    if unknown := [row.object for row in rows if row.standing in unread and row.object.namespace in gone]:
        return (
            lacking,
            (
                f"cannot recreate {unknown[0]} in cluster {seen.cluster}, where its namespace is "
                "missing: the object's state or contents are unavailable"
            ),
        )
    if lacking and foreign and not adopts:
        return (
            lacking,
            f"{join_abbreviated(str(row.object) for row in foreign)} in {seen.cluster} is not managed by failover",
        )
    return lacking, ""


def _runs_somewhere(release: Release, states: States) -> bool:
    """Whether each workload of the release is ready in some cluster. An unproven version must not spread."""
    ready = {ref for (_, ref), state in states.items() if state.ready}
    workloads = {
        ref
        for wanted in release.clusters.values()
        for item in wanted
        if (ref := item.ref.workload) is not None
    }
    return workloads <= ready


def with_empty_workloads(states: States, made: CreatableObjects) -> States:
    """Returns the states, adding each workload that could be created as if it existed with 0 replicas."""
    more = {
        (cluster, ref): WorkloadState(
            ref=ref,
            exists=True,
            requests=item.requests,
            scheduling=made.scheduling.get((cluster, item.ref), ANYWHERE),
        )
        for (cluster, _), lacking in made.missing.items()
        for _, item in lacking
        if (ref := item.ref.workload) is not None
    }
    return {**states, **more} if more else states


# -- the steps ---------------------------------------------------------------------------------------------------------


def create_before_scale(
    made: CreatableObjects,
    part: ApplicationPlan,
    steps: tuple[Step, ...],
    residents: Collection[WorkloadRef] = (),
) -> tuple[ApplicationPlan, tuple[Step, ...]]:
    """Return one application's plan and steps, extended to create each cluster's missing objects before it gets replicas.

    Webhook servers start first. `made`: the objects that can be created. `residents`: the webhook servers and the workloads
    they need, which may run in every cluster.
    """
    grown = [
        one for one in steps if isinstance(one, ScaleStep) and one.after > one.before and one.owner is None
    ]
    created: dict[ClusterName, ClusterSteps] = {}
    rows: list[ObjectRow] = []
    starts: list[Step] = []
    for cluster in sorted(
        {step.cluster for step in grown} - {one.cluster for one in steps if isinstance(one, ObjectStep)}
    ):
        lacking = made.missing.get((cluster, part.application), ())
        webhooks, served = made.webhooks.get((cluster, part.application)), None
        if webhooks is not None and _webhooks_start_first(webhooks, lacking, residents):
            served = wait_for_servers(part.application, cluster, webhooks.servers, changed=False)
            planned = {step.workload for step in grown if step.cluster == cluster}
            idle = (ref for ref in webhooks.stopped if ref in residents and ref not in planned)
            starts += (first_replica(part.application, cluster, ref) for ref in idle)
        if not lacking and served is None:
            continue
        work = [
            ObjectWork(
                wanted=item,
                change=object_step(part.application, row, item, reason=f"the object is missing in {cluster}"),
            )
            for row, item in lacking
        ]
        created[cluster] = order_cluster_steps(work, awaits_jobs=False, served=served)
        rows += [replace(row, applied=True) for row, _ in lacking]
    if not created:
        return part, steps
    waiting = tuple(_after_objects(step, created, residents) for step in (*starts, *steps))
    before = tuple(step for cluster in created for step in created[cluster].steps)
    waits = {one.served for one in created.values()}
    return replace(part, objects=(*part.objects, *rows)), link_webhook_waits((*before, *waiting), waits)


def _webhooks_start_first(
    webhooks: WebhookServers,
    lacking: Iterable[tuple[ObjectRow, WantedObject]],
    residents: Collection[WorkloadRef],
) -> bool:
    """Whether a webhook server or its registration must be started or created first. Single writers have their own start order."""
    refs = [ref for item in webhooks.servers if (ref := item.ref.workload) is not None]
    comes = any(item.traits.serves or item.ref.kind in REGISTRATION_KINDS for _, item in lacking)
    stopped = any(ref in webhooks.stopped for ref in refs)
    return bool(webhooks.servers) and (comes or stopped) and all(ref in residents for ref in refs)


def _after_objects(
    step: Step, created: Mapping[ClusterName, ClusterSteps], residents: Collection[WorkloadRef]
) -> Step:
    """Make a scale-up step wait for the objects that are created in its cluster. Other steps stay unchanged."""
    if not isinstance(step, ScaleStep) or step.cluster not in created or step.after <= step.before:
        return step
    needs = created[step.cluster].before_replicas(step.workload, resident=step.workload in residents)
    return replace(step, needs=_merge_needs(step.needs, needs))


def _merge_needs(needs: tuple[StepId, ...], more: Iterable[StepId]) -> tuple[StepId, ...]:
    return tuple(dict.fromkeys((*needs, *more)))
