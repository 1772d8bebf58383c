"""Adds the workloads that were actually deployed to a policy, with the defaults derived from their manifests.

A "release" is the recorded version of an application's manifests that `failover deploy` deployed. A failover must move the
release's workloads, even if the manifests folder has since changed, or cannot be read or rendered.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from failover.model.objects import Release, Traits, WantedObject
from failover.model.policy import Application, Policy, Workload, WorkloadRef, Writers
from failover.model.replicas import ReleasedWorkload, ReplicaMode


def with_releases(policy: Policy, releases: Iterable[Release]) -> Policy:
    """Returns the policy with the releases' workloads and defaults added, or the same object if they add nothing."""
    by_name = {release.application: release for release in releases}
    if not by_name:
        return policy
    named = {workload.ref for application in policy.applications for workload in application.workloads}
    applications = tuple(
        _with_release(one, by_name[one.name], named) if one.name in by_name else one
        for one in policy.applications
    )
    return policy if applications == policy.applications else replace(policy, applications=applications)


def _with_release(application: Application, release: Release, named: Collection[WorkloadRef]) -> Application:
    """Adds a release's workloads to its application, except those that have moved to another application.

    `named`: the workloads of all applications.
    """
    items = release.workloads
    unnamed = [
        _default_workload(application, ref) for ref in items if ref not in named and application.placement
    ]
    predates = not release.knows_together and not application.together_said
    several = len(items) > 1 and not predates
    workloads = tuple(
        replace(one, released=_released_workload(items[one.ref], several=several))
        if one.ref in items
        else one
        for one in (*application.workloads, *unnamed)
    )
    return replace(
        application,
        workloads=workloads,
        together=application.together and not predates,
        predates_together=predates and (application.together or application.predates_together),
    )


def _default_workload(application: Application, ref: WorkloadRef) -> Workload:
    single = ref.object_kind == "StatefulSet" and application.replicas is not ReplicaMode.EACH
    return Workload(
        ref=ref,
        placement=application.placement,
        writers=Writers.SINGLE if single else Writers.MANY,
        writers_said=application.replicas is ReplicaMode.EACH,
        replicas=application.replicas,
    )


def default_mode(replicas: int | None, traits: Traits, *, several: bool) -> ReplicaMode:
    """Returns how to apply a workload's replica count if the policy does not say: in full in EACH cluster, or DIVIDED among them.

    The default is EACH if the manifest omits `replicas`, or if it asks for 1 replica and the application has `several`
    workloads.
    """
    return (
        ReplicaMode.EACH if traits.replicas_left_out or (several and replicas == 1) else ReplicaMode.DIVIDED
    )


def _released_workload(item: WantedObject, *, several: bool) -> ReleasedWorkload:
    return ReleasedWorkload(
        replicas=item.replicas,
        mode=default_mode(item.replicas, item.traits, several=several),
        single_writer=item.traits.single_writer,
        selected=item.traits.selected,
        resident=item.traits.webhook is not None,
    )
