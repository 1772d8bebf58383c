"""Plans the update of outdated clusters to an application's desired version, during a failback or a `sync`.

For example, `east` was down while `shop` was deployed, so it gets the new version before its traffic returns. The desired
version is the last one whose rollout succeeded, and a `Release` holds its objects for each cluster. Only missing objects and
those of another version are applied; fields edited by hand are left to a deploy.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import field

from failover.model.ids import ClusterName, StepId
from failover.model.objects import ClusterObjects, JobScope, Release, WantedObject
from failover.model.plan import ObjectRow
from failover.model.policy import Application, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.steps import ScaleStep, Step
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.planner.desired.names import ReplicaCounts
from failover.planner.desired.served_release import missed_release
from failover.planner.fleet_view import FleetView
from failover.planner.objects.cluster_work import webhook_wait_step, work_in_cluster
from failover.planner.objects.holds import obstacles_in
from failover.planner.objects.jobs import OnceJobs
from failover.planner.objects.object_steps import ClusterSteps, order_cluster_steps
from failover.planner.objects.promotion import awaiting_promotion
from failover.planner.objects.webhook_workloads import link_webhook_waits
from failover.planner.steps.builder import Builder
from failover.planner.together.groups import wanted

VERSION = "version"
"""The rule that a person overrides to leave a cluster with the version that it has."""


@value_type
class VersionUpdate:
    """The object changes for each cluster that lacks the desired version. `refusals`: why some clusters cannot get that version."""

    version: str = ""
    clusters: dict[ClusterName, ClusterSteps] = field(default_factory=dict)
    rows: tuple[ObjectRow, ...] = ()
    refusals: tuple[Refusal, ...] = ()

    @property
    def notes(self) -> tuple[str, ...]:
        if not self.clusters:
            return ()
        return (
            (
                f"the run first updates {join_abbreviated(self.clusters)} to version "
                f"{self.version}, the last version whose rollout succeeded"
            ),
        )


def desired_release(fleet: FleetView, application: Application) -> Release | None:
    """The last version whose rollout succeeded; None if there is none."""
    release = fleet.releases.get(application.name)
    return (
        release if release is not None and fleet.unproven.get(application.name) != release.version else None
    )


def why_other_version(fleet: FleetView, application: Application, cluster: ClusterName) -> str:
    """How the cluster differs from the desired version, whichever tool delivers it; "" if it is not known to differ."""
    if (cluster, application.name) in fleet.snapshot.other_versions:
        return f"{cluster} lacks the version of {application.name} that was deployed last"
    return str(missed_release(fleet, application, cluster) or "")


def refuse_missed_release(
    fleet: FleetView, application: Application, clusters: Iterable[ClusterName], *, updates: bool
) -> Refusal | None:
    """Refuse to return clients to another release, unless they fail where they are.

    `updates`: the plan first brings the objects that failover deploys to the desired version.
    """
    difference = missed_release if updates else why_other_version
    for cluster in () if fleet.request.at_once else sorted(clusters):
        if found := difference(fleet, application, cluster):
            sentence = f"clients would return to another release: {found}; deliver the same release to both, or add `--override version`"
            refusal = Refusal(
                code="version", sentence=sentence, application=application.name, overridable=True
            )
            return None if fleet.overridden(refusal) else refusal
    return None


def missing_objects_in(
    fleet: FleetView, application: Application, cluster: ClusterName
) -> list[WantedObject]:
    """Return the desired objects, except Jobs and hooks, that were found missing in the cluster since the application's last run."""
    changed, now = fleet.snapshot.changed_at.get(application.name), fleet.snapshot.now
    if changed is not None and any(
        seen.cluster == cluster and seen.taken_mono is not None and now.wall_of(seen.taken_mono) < changed
        for seen in fleet.snapshot.objects
    ):
        return []
    found = (item for _, item in fleet.creations.missing.get((cluster, application.name), ()))
    return [item for item in found if item.traits.job is None and item.traits.hook is None]


def plan_version_update(
    fleet: FleetView,
    application: Application,
    clusters: Iterable[ClusterName],
    growing: Collection[ClusterName],
) -> VersionUpdate:
    """Plan the update of these clusters to the desired version.

    `growing` clusters get more replicas in this plan. One that merely lacks objects is skipped, because they are created with
    its replicas, as in an incident.
    """
    release = desired_release(fleet, application)
    if release is None:
        return VersionUpdate()
    if newer := with_newer_version(fleet, application):
        return VersionUpdate(refusals=tuple(_refuse_missing_newer(fleet, application, newer, set(clusters))))
    readings = {reading.cluster: reading for reading in fleet.snapshot.objects}
    steps, rows, refusals = dict[ClusterName, ClusterSteps](), list[ObjectRow](), list[Refusal]()
    waiting = awaiting_promotion(fleet, application)
    for cluster in sorted(release.clusters.keys() & set(clusters)):
        behind = (cluster, application.name) in fleet.snapshot.other_versions
        if behind and cluster in waiting:
            continue
        if not behind and (cluster in growing or not missing_objects_in(fleet, application, cluster)):
            continue
        reading = readings.get(cluster, ClusterObjects(cluster=cluster, taken_mono=None))
        due = _objects_to_apply(release.clusters[cluster], reading, renews=behind)
        if (refusal := _refusal(fleet, replace(release, clusters={cluster: due}), reading)) is not None:
            refusals += [] if fleet.overridden(replace(refusal, code=VERSION)) else [refusal]
            continue
        found, work = work_in_cluster(fleet, application, release, due, reading, OnceJobs(), held=False)
        steps[cluster] = order_cluster_steps(work, served=webhook_wait_step(fleet, release, cluster, work))
        rows += (row for row in found if row.applied)
    return VersionUpdate(version=release.version, clusters=steps, rows=tuple(rows), refusals=tuple(refusals))


def with_newer_version(fleet: FleetView, application: Application) -> list[ClusterName]:
    """Return the clusters with a version that was deployed after the backup from which failover's store was restored."""
    others = fleet.snapshot.other_versions.items()
    return sorted(cluster for (cluster, name), other in others if name == application.name and other.newer)


def _refuse_missing_newer(
    fleet: FleetView, application: Application, newer: Sequence[ClusterName], clusters: set[ClusterName]
) -> Iterator[Refusal]:
    """Refuse clusters that lack a version deployed after the store's backup. The store does not have that version, and must not
    deploy its older one.
    """
    for cluster in sorted(clusters.difference(newer)):
        sentence = (
            f"cluster {cluster} lacks the version of {application.name} that was deployed to "
            f"{join_abbreviated(newer)}. The store lacks that version too, because it was restored from an older "
            f"backup: run `failover deploy {application.name}` with that version's manifests"
        )
        refusal = Refusal(code="version", sentence=sentence, application=application.name, overridable=True)
        if not fleet.overridden(refusal):
            yield refusal


def _objects_to_apply(
    items: Sequence[WantedObject], reading: ClusterObjects, *, renews: bool
) -> tuple[WantedObject, ...]:
    """Return the objects that are missing or of another version. Jobs and hooks count only if the version changes (`renews`)."""
    digests = {row.ref: row.digest for row in reading.owned}
    digests |= {state.ref: state.digest for state in reading.states if state.digest and state.ref in digests}
    absent = {state.ref for state in reading.states if not state.exists}
    return tuple(
        item
        for item in items
        if item.traits.job is not JobScope.ONCE
        and (renews or (item.traits.job is None and item.traits.hook is None))
        if item.ref in absent
        or (item.ref.kind != "Namespace" and digests.get(item.ref, item.digest) != item.digest)
    )


def _refusal(fleet: FleetView, due: Release, reading: ClusterObjects) -> Refusal | None:
    """Return why the cluster cannot be updated: its objects could not be read, or one cannot be applied. None if it can."""
    read = {state.ref for state in reading.states}
    unread = [str(item.ref) for item in due.clusters[reading.cluster] if item.ref not in read]
    code = VERSION
    if reading.taken_mono is None or unread:
        why = f"{join_abbreviated(unread) or 'its objects'} cannot be compared with the manifests"
    elif (obstacle := next(obstacles_in(fleet, due, reading), None)) is not None:
        why, code = obstacle.sentence, obstacle.code if obstacle.overridable else VERSION
    else:
        return None
    sentence = f"cluster {reading.cluster} cannot be updated to version {due.version} of application {due.application}: {why}"
    refusal = Refusal(code="version", sentence=sentence, application=due.application, overridable=True)
    return replace(refusal, code=code)


def version_update_steps(
    fleet: FleetView,
    application: Application,
    renewal: VersionUpdate,
    after: ReplicaCounts,
    grow: Sequence[Step],
) -> tuple[list[Step], list[Step]]:
    """Combine the version update `renewal` with the scale-up steps `grow`. `after` has the replica counts after the plan.

    Return two lists. The first has the object changes, then the scale-ups, each waiting for its objects. The second has the
    waits for the rollouts.
    """
    build = Builder(application=application.name)

    def with_objects(step: Step) -> Step:
        if (
            not isinstance(step, ScaleStep)
            or step.cluster not in renewal.clusters
            or step.after < step.before
        ):
            return step
        needs = renewal.clusters[step.cluster].before_replicas(
            step.workload, resident=step.workload in fleet.residents
        )
        return replace(step, needs=tuple(dict.fromkeys((*step.needs, *needs))))

    def count(cluster: ClusterName, ref: WorkloadRef) -> int:
        return after.get((cluster, ref), wanted(fleet, cluster, ref))

    waits: list[Step] = []
    for cluster, steps in renewal.clusters.items():
        changed = [step.object for step in steps.applies]
        targets = [
            (cluster, ref, 0) for one in changed if (ref := one.workload) is not None and count(cluster, ref)
        ]
        idle = application.workloads and not any(count(cluster, one.ref) for one in application.workloads)
        others = tuple(
            (cluster, one)
            for one in changed
            if one.rolls_out and one.workload is None and not (idle and one.is_custom)
        )
        grown: list[StepId] = [
            step.id for step in grow if isinstance(step, ScaleStep) and step.cluster == cluster
        ]
        reason = f"version {renewal.version} must be rolled out in {cluster}"
        wait = build.wait_ready(f"version-{cluster}", targets, needs=(*steps.ends, *grown), reason=reason)
        waits.append(replace(wait, rollout=True, objects=others))
    objects = [step for steps in renewal.clusters.values() for step in steps.steps]
    served = {steps.served for steps in renewal.clusters.values()}
    return list(link_webhook_waits((*objects, *map(with_objects, grow)), served)), waits
