"""Decides where the Jobs and hooks of a deploy run: in each cluster, once in the fleet, or only at an install or an upgrade."""

from collections.abc import Mapping, Sequence
from dataclasses import field

from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import (
    ClusterObjects,
    JobScope,
    ObjectRef,
    ObjectState,
    ObjectSyncStatus,
    OwnedObject,
    Progress,
    Release,
    WantedObject,
)
from failover.model.plan import ObjectRow
from failover.model.reasons import Refusal
from failover.model.values import replace, value_type
from failover.planner.fleet_view import FleetView
from failover.planner.objects.object_steps import ObjectWork, object_step, wait_step


@value_type
class OnceJobs:
    """Says in which cluster each Job runs that must run only once in the fleet, such as a database migration.

    `assumed`: Jobs that a person says have succeeded. `refusal`: why the deploy waits for a person.
    """

    clusters: dict[ObjectRef, ClusterName] = field(default_factory=dict)
    assumed: frozenset[ObjectRef] = frozenset()
    refusal: Refusal | None = None

    def wanted_in(self, cluster: ClusterName, wanted: Sequence[WantedObject]) -> tuple[WantedObject, ...]:
        """The objects of a cluster, without the Jobs that run in another."""
        return tuple(
            item
            for item in wanted
            if item.traits.job is not JobScope.ONCE or self.clusters.get(item.ref) == cluster
        )


def once_jobs(
    fleet: FleetView,
    release: Release,
    readings: Mapping[ClusterName, ClusterObjects],
    first: ClusterName | None,
) -> OnceJobs:
    """Assigns each once-per-fleet Job to the cluster that already got this version of the Job, or else to `first`. For manual
    deploys only.
    """
    wanted = [
        item for items in release.clusters.values() for item in items if item.traits.job is JobScope.ONCE
    ]
    if not wanted or not fleet.request.by_person:
        return OnceJobs()
    versions = {(item.ref, item.digest) for item in wanted}
    clusters: dict[ObjectRef, ClusterName] = {}
    assumed, refusal = set[ObjectRef](), None
    for ref in dict.fromkeys(item.ref for item in wanted):
        given = [
            (name, row)
            for name, row in fleet.snapshot.jobs
            if row.ref == ref and (ref, row.digest) in versions
        ]
        outcomes = {_outcome(row, readings.get(name)): name for name, row in given}
        if found := outcomes.get(Progress.READY) or outcomes.get(Progress.PENDING):
            clusters[ref] = found
        elif (unknown := outcomes.get(Progress.UNKNOWN)) and fleet.overridden(_unproven_job_refusal(ref)):
            clusters[ref] = unknown
            assumed.add(ref)
        elif unknown and not fleet.overridden(
            waits := _unknown_outcome_refusal(release.application, ref, unknown)
        ):
            refusal = refusal or waits
        elif first is not None:
            clusters[ref] = first
    return OnceJobs(clusters=clusters, assumed=frozenset(assumed), refusal=refusal)


def _outcome(row: OwnedObject, reading: ClusterObjects | None) -> Progress:
    """How a Job has ended: as its cluster says now, or else as a run saw it."""
    for state in reading.states if reading is not None else ():
        if state.exists and state.uid == row.uid and state.readiness is not None:
            return state.readiness.progress
    return row.outcome or Progress.UNKNOWN


def _unproven_job_refusal(ref: ObjectRef) -> Refusal:
    return Refusal(
        code="job-unproven", sentence=f"failover could not confirm that {ref} succeeded", overridable=True
    )


def _unknown_outcome_refusal(application: ApplicationName, ref: ObjectRef, cluster: ClusterName) -> Refusal:
    return Refusal(
        code="job-unknown",
        sentence=f"{ref} was started in {cluster}, and its outcome is unknown. Check whether the Job completed its work: "
        "`--override job-unknown` runs it again, `--override job-unproven` counts it as succeeded",
        evidence=(f"cluster={cluster}",),
        application=application,
        overridable=True,
    )


def without_writer_jobs(wanted: Sequence[WantedObject], reading: ClusterObjects) -> tuple[WantedObject, ...]:
    """Drop the per-cluster Jobs for a cluster where the application has 0 replicas because its single writer runs elsewhere.

    A single writer is a workload, such as a database, that runs in only one cluster, so a Job here could not reach it. A hook
    that runs before the first install is kept, because it needs no writer.
    """
    installed = {row.ref for row in reading.owned}
    return tuple(
        item
        for item in wanted
        if item.traits.job is not JobScope.EACH
        or (
            (hook := item.traits.hook) is not None
            and hook.before
            and hook.install
            and item.ref not in installed
        )
    )


def is_due(item: WantedObject, *, installed: bool, upgrades: bool) -> bool:
    """Whether this deploy applies the object, which may be a hook for only installs or only upgrades.

    `installed`: the object was applied in the cluster before. `upgrades`: the deploy changes other existing objects there.
    """
    hook = item.traits.hook
    if hook is None or (hook.install and hook.upgrade):
        return True
    return not installed if hook.install else upgrades


def job_work(
    fleet: FleetView,
    application: ApplicationName,
    row: ObjectRow,
    item: WantedObject,
    state: ObjectState,
    owned: OwnedObject | None,
) -> ObjectWork | None:
    """Returns the steps for a managed or missing Job, or None if the Job is done. Automation starts only missing Jobs."""
    running = state.exists and state.readiness is not None and state.readiness.progress is Progress.PENDING
    once, wait = item.traits.job is JobScope.ONCE, wait_step(application, row.cluster, item.ref)
    if row.standing is ObjectSyncStatus.SAME:
        unrecorded = once and state.exists and owned is not None and owned.outcome is not Progress.READY
        return (
            ObjectWork(wanted=item, wait=wait)
            if fleet.request.by_person and (running or unrecorded)
            else None
        )
    if row.standing is not ObjectSyncStatus.MISSING and not fleet.request.by_person:
        return None
    reason = (
        "the Job is missing"
        if row.standing is ObjectSyncStatus.MISSING
        else f"the Job runs again: {row.detail}"
    )
    return ObjectWork(
        wanted=item,
        change=object_step(application, row, item, reason=reason),
        replaces=state.uid if state.exists else "",
        wait=replace(wait, reason="the previous Job must finish first") if once and running else None,
    )
