"""Plans a deploy: applies an application's objects to each of its clusters, and divides the replicas among the clusters.

A deploy adds replicas before removing any (I10), and moves replicas between clusters only if their count changed. An
unreachable cluster delays no other cluster: its objects stay pending (`OWED`).

A `Release` holds the objects of the version to deploy, and `readings` those found in each cluster. `holds` says which clusters
are skipped, and why. Clusters are updated in groups called waves; each must prove healthy (soak) before the next begins.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from failover.model.ids import ClusterName
from failover.model.objects import (
    ClusterObjects,
    ObjectAction,
    ObjectRef,
    ObjectSyncStatus,
    Release,
    object_of,
)
from failover.model.plan import ApplicationPlan, ObjectRow, Placement
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep, Step, WaitReadyStep
from failover.model.text import counted, join_abbreviated
from failover.planner.clients.delisted import takeover_minimum, takeover_replicas
from failover.planner.desired.names import AfterPlan, duties_of
from failover.planner.desired.versions import with_newer_version
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import Eligibility
from failover.planner.objects.cluster_work import webhook_wait_step, work_in_cluster
from failover.planner.objects.division import divide
from failover.planner.objects.division_result import ReplicaDivision, notes_of
from failover.planner.objects.holds import Holds, held_back, is_named, with_servers_down
from failover.planner.objects.jobs import once_jobs, without_writer_jobs
from failover.planner.objects.object_steps import (
    ClusterSteps,
    ObjectWork,
    has_fleet_wide_hook,
    order_cluster_steps,
)
from failover.planner.objects.other_autoscalers import LEFTOVER, kept_by_autoscalers
from failover.planner.objects.promotion import UNPROMOTED, held_until_promoted
from failover.planner.objects.replica_steps import grow_steps, shrink_steps, wait_for_grown, watched_in
from failover.planner.objects.rollout import (
    SOAK,
    can_disrupt,
    closing_waits,
    describe_waves,
    first_cluster,
    in_waves,
    last_waits,
    waves_of,
)
from failover.planner.objects.webhook_workloads import link_webhook_waits
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.records.ramp import Ramp, plan_ramp, ramp_steps
from failover.planner.records.record_changes import current_set
from failover.planner.steps.builder import ApplicationSteps, Builder, ids
from failover.planner.together.groups import groups_of

ObjectsByCluster = Mapping[ClusterName, ClusterObjects]
WorkByCluster = Mapping[ClusterName, Sequence[ObjectWork]]


def plan_deploy(
    fleet: FleetView, applications: Sequence[Application], free: FreeCapacity, targets: Eligibility
) -> list[ApplicationSteps]:
    """Returns one plan part per application. All new replicas are placed together, because the applications share the free
    capacity.
    """
    releases = {release.application: release for release in fleet.snapshot.releases}
    refused = {one.name: refusal for one in applications if (refusal := _refusal(fleet, one, releases))}
    known = {one.name: (one, releases[one.name]) for one in applications if one.name not in refused}
    readings = {name: _objects_by_cluster(fleet, release) for name, (_, release) in known.items()}
    holds = {
        name: {
            **held_until_promoted(fleet, release, readings[name]),
            **held_back(fleet, one, release, readings[name]),
        }
        for name, (one, release) in known.items()
    }
    divisions = divide(fleet, known, free, targets, holds)
    return [
        _plan_application(fleet, *known[one.name], readings[one.name], divisions[one.name], holds[one.name])
        if one.name in known
        else ApplicationSteps(
            plan=ApplicationPlan(application=one.name, mode=one.mode, left_out=refused[one.name])
        )
        for one in applications
    ]


def _refusal(fleet: FleetView, application: Application, with_release: Collection[str]) -> Refusal | None:
    """Refuse a deploy without manifests, or one that would roll back a version deployed after the store's restored backup."""
    name, request = application.name, fleet.request
    if name not in with_release:
        sentence = f"{name} has no manifests that can be deployed: see `failover validate`"
        return Refusal(code="no-manifests", sentence=sentence, application=name, overridable=False)
    newer = [] if request.creates_only else with_newer_version(fleet, application)
    is_older = not request.by_person or any(
        fleet.snapshot.other_versions[one, name].older_in_manifests for one in newer
    )
    if newer and is_older:
        sentence = (
            f"this deploy would roll back application {name} in {join_abbreviated(newer)}: the store was restored "
            "from a backup, and a newer version was deployed after that backup was taken"
        )
        refusal = Refusal(code="version", sentence=sentence, application=name, overridable=request.by_person)
        return None if fleet.overridden(refusal) else refusal
    return None


# -- one application ---------------------------------------------------------------------------------------------------


def _plan_application(
    fleet: FleetView,
    application: Application,
    release: Release,
    readings: ObjectsByCluster,
    divisions: Sequence[ReplicaDivision],
    holds: Holds,
) -> ApplicationSteps:
    divisions, sized = kept_by_autoscalers(fleet, application, divisions, readings)
    serving = {name for item in divisions for name in item.serving}
    readable = [name for name, reading in readings.items() if reading.taken_mono is not None]
    open_ = [name for name in readable if name not in holds] or readable
    first = first_cluster(fleet, application, [name for name in open_ if name in serving] or open_)
    bound = serving and any(group.writers for group in groups_of(fleet, application, release.workloads))
    once = once_jobs(fleet, release, readings, first)
    if (refusal := _refuse_first_scale_down(application, divisions, readings) or once.refusal) is not None:
        return ApplicationSteps(
            plan=ApplicationPlan(application=application.name, mode=application.mode, left_out=refusal)
        )
    rows: list[ObjectRow] = []
    work: dict[ClusterName, list[ObjectWork]] = {}
    notes = [refusal.sentence for _, refusal in sorted(holds.items())]
    for cluster, reading in readings.items():
        wanted = once.wanted_in(cluster, release.clusters[cluster])
        if bound and cluster not in serving:
            wanted = without_writer_jobs(wanted, reading)
        found, work[cluster] = work_in_cluster(
            fleet, application, release, wanted, reading, once, held=cluster in holds
        )
        notes += _pending_notes(reading, found)
        rows += found
    names = _plan_dns_changes(
        fleet, application, release, divisions, [name for name in readable if name not in holds], rows
    )
    steps, told = _steps(fleet, application, release, readings, divisions, work, holds, names)
    notes += (*names.notes, *(refusal.sentence for refusal in names.held_back))
    notes += (*told, *_replica_set_warnings(steps), *_replacement_warnings(fleet, rows))
    added = sum(max(0, item.after[name] - item.before[name]) for item in divisions for name in item.after)
    wanted_more = added + sum(item.unplaced for item in divisions)
    if added < wanted_more:
        notes.append(
            f"{wanted_more - added} of {wanted_more} new replicas cannot be placed in any cluster yet"
        )
    notes += (*notes_of(fleet, application, divisions), *_describe_rewrites(release, rows))
    notes += (refusal.sentence for refusal in sized)
    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        on_new_nodes=sum(sum(item.on_new_nodes.values()) for item in divisions),
        notes=tuple(notes),
        records=tuple(change for _, change in names.net),
        record_zones=tuple(zone for zone, _ in names.net),
        placements=tuple(_row(fleet, item, name) for item in divisions for name in sorted(item.after)),
        lost=wanted_more,
        replaced=added,
        unplaced=wanted_more - added,
        demand=sum(item.total for item in divisions),
        capacity_after=sum(sum(item.after.values()) for item in divisions),
        objects=tuple(rows),
        release=release.version,
        awaits_promotion=tuple(name for name, one in sorted(holds.items()) if one.code == UNPROMOTED),
        held_back=(
            *(refusal for _, refusal in sorted(holds.items()) if refusal.code != UNPROMOTED),
            *(one for one in sized if one.code == LEFTOVER),
        ),
    )
    return ApplicationSteps(plan=part, steps=steps)


def _refuse_first_scale_down(
    application: Application, divisions: Sequence[ReplicaDivision], readings: ObjectsByCluster
) -> Refusal | None:
    """Refuses to lower the total of a workload that another tool has deployed, unless the policy says how `replicas` counts.

    Its manifest is usually that of one cluster: read as a total, `replicas: 4` would turn 4, 4 and 4 replicas into 2, 1 and 1.
    """
    for item in divisions:
        before, after = sum(item.before.values()), sum(item.after.values())
        if after >= before or item.workload.replicas is not None:
            continue
        ref = object_of(item.workload.ref)
        running = [name for name, count in item.before.items() if count and name in readings]
        if not any(_is_deployed_by_others(application, ref, readings[name]) for name in running):
            continue
        counts = join_abbreviated(f"{item.before[name]} in {name}" for name in running)
        sentence = (
            f"this deploy would scale {ref} from {before} to {after} replicas ({counts} now). If the manifest's "
            "count is for one cluster, add `replicas: each` to the Application. Otherwise write the total of "
            f"{before} into the manifest, and add `replicas: divided` if it is meant to be lower"
        )
        return Refusal(
            code="fewer-replicas", sentence=sentence, application=application.name, overridable=False
        )
    return None


def _is_deployed_by_others(application: Application, ref: ObjectRef, reading: ClusterObjects) -> bool:
    """Whether the object exists, and neither the journal nor its label says that failover deployed it for the application."""
    state = next((state for state in reading.states if state.ref == ref), None)
    if state is None or not state.exists or state.application == application.name:
        return False
    return not any(row.ref == ref and row.uid == state.uid for row in reading.owned)


def _plan_dns_changes(
    fleet: FleetView,
    application: Application,
    release: Release,
    divisions: Sequence[ReplicaDivision],
    reached: Sequence[ClusterName],
    rows: Sequence[ObjectRow],
) -> Ramp:
    """Plans the DNS changes of a manual deploy: adds the clusters that will serve, and removes those emptied or no longer listed
    for a DNS name.
    """
    if not fleet.request.by_person or not application.dns or not reached:
        return Ramp()
    after = {
        (name, item.workload.ref): 0 if name in item.standby else count
        for item in divisions
        for name, count in item.after.items()
    }
    rolling = {row.cluster for row in rows if row.applied and row.object.workload}
    renewed = [
        name
        for name in reached
        if name in rolling or (name, application.name) in fleet.snapshot.other_versions
    ]
    # After a deploy that stopped before DNS, the probes cannot pass while the certificate waits for the name.
    retries = (application.name, release.version) in fleet.snapshot.unproven
    creates = any(name.zone in fleet.zones and current_set(fleet, name) is None for name in application.dns)
    forced = retries and SOAK in fleet.request.overrides
    tried = (reached if retries else rolling) if creates or forced else ()
    duties = duties_of(fleet, application, AfterPlan(replicas=after, renewed=renewed, tried=tried))
    emptied = {
        name for item in divisions for name, count in item.after.items() if item.before[name] and not count
    }
    departed = fleet.entries.keys() - {cluster for name in application.dns for cluster in name.clusters}
    staying = {name for (name, _), count in after.items() if count} - departed
    if any(
        after.get((name, one.ref), 0) < takeover_minimum(application, count)
        for one in application.workloads
        for name, count in takeover_replicas(fleet, application, one, staying).items()
    ):  # a `sync` adds the replicas for their clients first
        departed = {name for name in departed if name not in application.clusters or not fleet.carries(name)}
    return plan_ramp(fleet, application, duties, emptied | departed)


def _steps(
    fleet: FleetView,
    application: Application,
    release: Release,
    readings: ObjectsByCluster,
    divisions: Sequence[ReplicaDivision],
    work: WorkByCluster,
    holds: Holds,
    names: Ramp,
) -> tuple[tuple[Step, ...], list[str]]:
    """Returns an application's deploy steps, and notes on their order.

    Replicas are added once their objects exist, and removed once every wave has served. The deploy ends when the last clusters
    have rolled out the version.
    """
    served = {
        name: webhook_wait_step(fleet, release, name, items)
        for name, items in work.items()
        if name not in holds
    }
    objects = _ordered_cluster_steps(
        work, {name: wait for name, wait in served.items() if readings[name].taken_mono is not None}
    )
    grow = grow_steps(fleet, application, divisions, objects)
    watched = {
        name: watched_in(fleet, release, reading, objects[name], divisions, grow)
        for name, reading in readings.items()
        if reading.taken_mono is not None and name not in holds
    }
    changed = [
        name
        for name in watched
        if _has_a_version(application, readings[name], work[name])
        and any(map(can_disrupt, objects[name].steps))
    ]
    lacking = [name for name in watched if name not in changed and objects[name].applies]
    one_by_one = any(one.replaced for one in objects.values())
    waves = waves_of(fleet, application, release, changed, lacking, one_by_one=one_by_one, held=holds)
    objects, soaks = in_waves(fleet, application, waves, objects, watched)
    ready = wait_for_grown(application, grow)
    shrink = shrink_steps(application, divisions, objects, (*ids(ready), *ids(soaks[-1:])))
    soaked = {name for wave in waves[:-1] for name in wave}
    failing = [name for name in watched if fleet.kind(name).no_longer_serves and objects[name].applies]
    unseen = {
        name: one
        for name, one in watched.items()
        if name not in soaked and not fleet.kind(name).no_longer_serves and not fleet.request.creates_only
    }
    shrunk = {name: ids(one for one in shrink if one.cluster == name) for name in unseen}
    last = last_waits(application, unseen, {} if names.stages else shrunk)
    before_names = (
        *ids(ready),
        *ids(soaks),
        *ids(last),
        *(end for one in objects.values() for end in one.ends),
    )
    records = ramp_steps(
        fleet, Builder(application=application.name), names, before_names, then_shrinks=bool(shrink)
    )
    shrink = [replace(step, needs=(*step.needs, *ids(records[-1:]))) for step in shrink]
    told = [describe_waves(waves, soaks, watched)] if waves else []
    told += _describe_waits(last, failing)
    made = (step for _, one in sorted(objects.items()) for step in one.steps)
    waits = {one.served for one in objects.values()}
    end: list[Step] = [*last, *records, *shrink] if records else [*shrink, *last]
    passed = soaked.union(unseen if records else ())
    end += closing_waits(fleet, application, watched, passed, ids((*soaks, *records, *shrink)))
    return link_webhook_waits((*made, *soaks, *grow, *ready, *end), waits), told


def _describe_waits(waits: Sequence[WaitReadyStep], failing: Sequence[ClusterName]) -> Iterator[str]:
    """Says what the deploy waits for before it ends."""
    refs = {str(object_of(ref)) for wait in waits for _, ref, _ in wait.targets}
    refs |= {str(ref) for wait in waits for _, ref in wait.objects}
    if refs:
        where = join_abbreviated((name for wait in waits for name in wait.clusters), 3)
        yield f"the deploy ends once the rollout of {join_abbreviated(sorted(refs), 3)} is complete in {where}"
    if failing:
        yield f"the deploy does not wait for the rollout in {join_abbreviated(failing)}, where no client is served"


def _describe_rewrites(release: Release, rows: Sequence[ObjectRow]) -> Iterator[str]:
    """Says where an applied object departs from its manifest."""
    applied = {row.object for row in rows if row.applied}
    for item in next(iter(release.clusters.values()), ()):
        if item.traits.rewritten and item.ref in applied:
            yield f"{item.ref}: {item.traits.rewritten}"


def _replacement_warnings(fleet: FleetView, rows: Sequence[ObjectRow]) -> Iterator[str]:
    """Warns of the interruption, and names each `--replace` that replaces nothing."""
    if not fleet.request.replace:
        return
    replaced = {row.object for row in rows if row.applied and row.standing is ObjectSyncStatus.REFUSED}
    if pods := sorted(str(ref) for ref in replaced if ref.workload or ref.kind == "DaemonSet"):
        yield (
            f"{join_abbreviated(pods)}: deleted and recreated in one cluster at a time. In each "
            "cluster, the workload is down until its new pods are ready"
        )
    for name in fleet.request.replace:
        named = [row for row in rows if is_named(row.object, [name])]
        if named and not any(row.standing is ObjectSyncStatus.REFUSED for row in named):
            yield f"`--replace {name}` is not needed: no immutable field of that object changes"


def _replica_set_warnings(steps: Iterable[Step]) -> list[str]:
    """Warns about changed ReplicaSets: a ReplicaSet does not replace its pods, so the new version goes untested."""
    changed = (one for one in steps if isinstance(one, ObjectStep) and one.action is ObjectAction.APPLY)
    kept = sorted({str(step.object) for step in changed if step.uid and step.object.kind == "ReplicaSet"})
    return (
        [
            (
                f"{join_abbreviated(kept)}: a ReplicaSet does not update its running "
                "pods; delete the pods to start the new version"
            )
        ]
        if kept
        else []
    )


def _objects_by_cluster(fleet: FleetView, release: Release) -> dict[ClusterName, ClusterObjects]:
    """Returns the objects read from each cluster of the release. An unreachable cluster has no object states."""
    seen = {one.cluster: one for one in fleet.snapshot.objects}
    found = {
        name: seen.get(name, ClusterObjects(cluster=name, taken_mono=None))
        for name in sorted(release.clusters)
    }
    return {
        name: with_servers_down(fleet, release, reading)
        if fleet.control_is_up(name)
        else replace(reading, taken_mono=None, states=())
        for name, reading in found.items()
    }


def _has_a_version(application: Application, reading: ClusterObjects, work: Sequence[ObjectWork]) -> bool:
    """Whether the cluster holds objects of the application already, other than a namespace that was created for it."""
    changed = (one.change.object for one in work if one.change is not None and one.change.uid)
    owned = (row.ref for row in reading.owned if row.application == application.name)
    return any(owned) or any(ref.kind != "Namespace" for ref in changed)


def _pending_notes(reading: ClusterObjects, rows: Sequence[ObjectRow]) -> list[str]:
    pending = [row for row in rows if row.standing is ObjectSyncStatus.OWED]
    if not pending:
        return []
    if why := pending[0].detail:
        return [
            f"{join_abbreviated(str(row.object) for row in pending)} cannot be updated in {reading.cluster}: {why}"
        ]
    lacks = counted(len(pending), "object")
    return [
        (
            f"{reading.cluster} cannot be read now: the deploy of {lacks} is pending, and "
            "completes once the cluster is reachable and stable"
        )
    ]


def _ordered_cluster_steps(
    work: WorkByCluster, served: Mapping[ClusterName, WaitReadyStep | None]
) -> dict[ClusterName, ClusterSteps]:
    """The steps of each cluster. A hook that runs once in the fleet, such as a migration, comes before those of all clusters."""
    found = {
        name: order_cluster_steps(items, served=served.get(name))
        for name, items in work.items()
        if has_fleet_wide_hook(items)
    }
    after = tuple(step for steps in found.values() for step in steps.hooks)
    return {
        name: found.get(name) or order_cluster_steps(items, after=after, served=served.get(name))
        for name, items in work.items()
    }


def _row(fleet: FleetView, item: ReplicaDivision, cluster: ClusterName) -> Placement:
    """Return the plan's row with a workload's replicas in one cluster, before and after the deploy."""
    state = fleet.real_state(cluster, item.workload.ref)
    before, after = item.before[cluster], item.after[cluster]
    word = (
        f"gets {after - before} more"
        if after > before
        else f"removes {before - after}"
        if after < before
        else "stays"
    )
    return Placement(
        workload=item.workload.ref,
        cluster=cluster,
        before=before,
        after=after,
        ready=min(state.ready, state.wanted) if state is not None else 0,
        reason=f"{word}: {item.meaning}",
        own=after if item.written is not None and len(item.after) == len(item.workload.placement) else None,
    )
