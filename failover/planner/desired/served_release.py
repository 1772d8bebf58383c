"""Compares a cluster's images with those that serve an application's clients.

Where another tool delivers a workload, its desired version is whatever clients get: during a release, or with a canary region,
the images of any serving cluster. A workload that failover deploys has its own desired version (`versions.py`), and its
manifests may give each cluster other images.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from enum import Enum, auto

from failover.model.ids import ClusterName
from failover.model.image_history import RELEASE_TAKES, ImageHistory
from failover.model.images import ContainerImage, Images, differing_image
from failover.model.policy import Application, Workload, WorkloadRef
from failover.planner.fleet_view import FleetView
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.together.groups import published_in


@dataclass(frozen=True, slots=True, kw_only=True)
class ImageDifference:
    """A workload whose images match those of none of the `serving` clusters. `served`: the image in the first of them."""

    workload: Workload
    cluster: ClusterName
    image: ContainerImage
    serving: tuple[ClusterName, ...]
    served: ContainerImage

    def __str__(self) -> str:
        return f"{self.workload.ref} has image {self.image} in {self.cluster}, but {self.served} in {self.serving[0]}"


class DifferenceAge(Enum):
    RELEASING = auto()
    UNKNOWN = auto()
    LASTING = auto()


def serving_clusters(fleet: FleetView, application: Application) -> frozenset[ClusterName]:
    """The clusters that run the application and, if it has DNS names, get its clients."""
    return frozenset(
        name
        for name in (published_in(fleet, application) if application.dns else application.clusters)
        if (name, application.name) not in fleet.snapshot.away
        if any((state := fleet.state(name, ref)) and state.wanted for ref in application.workloads_at(name))
    )


def image_history(fleet: FleetView, cluster: ClusterName, ref: WorkloadRef) -> ImageHistory | None:
    return fleet.snapshot.images.get(cluster, {}).get(ref)


def _images_in(fleet: FleetView, cluster: ClusterName, ref: WorkloadRef) -> list[Images]:
    """The template's images and, during a rollout, those of the old pods."""
    if (state := fleet.state(cluster, ref)) is None or not state.images:
        return []
    known = image_history(fleet, cluster, ref)
    return [state.images, known.ran] if state.has_old_pods and known and known.ran else [state.images]


def image_differences(
    fleet: FleetView, application: Application, cluster: ClusterName, serving: Collection[ClusterName]
) -> Iterator[ImageDifference]:
    for workload in application.workloads:
        ref = workload.ref
        if workload.released is not None and (cluster, application.name) not in fleet.snapshot.other_versions:
            continue
        for ours in _images_in(fleet, cluster, ref):
            running = tuple(
                sorted(name for name in serving if (state := fleet.state(name, ref)) and state.wanted)
            )
            pairs = [
                differing_image(ours, one) for name in running for one in _images_in(fleet, name, ref) or [()]
            ]
            if pairs and all(pairs) and (first := pairs[0]):
                yield ImageDifference(
                    workload=workload, cluster=cluster, image=first[0], serving=running, served=first[1]
                )
                break


def age_of(fleet: FleetView, found: ImageDifference) -> DifferenceAge:
    """A release is under way if the cluster got new images lately, or a serving cluster had the cluster's images lately."""
    now, ref = fleet.snapshot.now.wall, found.workload.ref
    own, others = (
        image_history(fleet, found.cluster, ref),
        [image_history(fleet, name, ref) for name in found.serving],
    )
    if own is None or not all(others):
        return DifferenceAge.UNKNOWN
    recent = [
        images
        for one in others
        if one
        for images in one.recent(now)
        if not differing_image(own.images, images)
    ]
    recent += own.recent(now) if now - own.since < RELEASE_TAKES else ()
    return (
        DifferenceAge.RELEASING if any(recent) else DifferenceAge.UNKNOWN if recent else DifferenceAge.LASTING
    )


def missed_release(
    fleet: FleetView, application: Application, cluster: ClusterName
) -> ImageDifference | None:
    """The difference that keeps clients from returning to this cluster, in a workload that failover does not deploy.

    There is none while no other cluster is known to serve: any release is better than none.
    """
    if not any(_images_in(fleet, cluster, ref) for ref in application.workloads_at(cluster)):
        return None
    serving = [
        name
        for name in fleet.once(serving_clusters, application) - {cluster}
        if fleet.carries(name) and fleet.fresh(name) and not fleet.application_broken(application, name)
        if any((state := fleet.state(name, ref)) and state.ready for ref in application.workloads_at(name))
    ]
    found = image_differences(fleet, application, cluster, serving)
    return next((one for one in found if one.workload.released is None and not _was_ahead(fleet, one)), None)


def release_left_behind(fleet: FleetView, application: Application) -> str:
    """Describes a difference between a cluster that awaits failback and the serving ones; "" without one."""
    for cluster in application.clusters if fleet.snapshot.away else ():
        if (cluster, application.name) in fleet.snapshot.away and cluster in fleet.snapshot.images:
            for found in image_differences(
                fleet, application, cluster, fleet.once(serving_clusters, application)
            ):
                if found.workload.released is None:
                    return str(found)
            for ref in application.deleted:
                if (state := fleet.read_state(cluster, ref)) is not None and state.exists:
                    return f"{ref} was in {cluster}, but has been deleted or renamed in the other clusters"
    return ""


def _was_ahead(fleet: FleetView, found: ImageDifference) -> bool:
    """Whether the cluster already served the latest release when its clients left: as a canary, or beside a stale standby."""
    ref = found.workload.ref
    own, others = (
        image_history(fleet, found.cluster, ref),
        (image_history(fleet, name, ref) for name in found.serving),
    )
    return (
        own is not None
        and own.served
        and all(
            one is not None and one.since < own.since and not _has_replaced(one, own.images) for one in others
        )
    )


def _has_replaced(history: ImageHistory, images: Images) -> bool:
    return any(earlier and not differing_image(earlier, images) for earlier, _ in history.earlier)


def with_release_note(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Notes each cluster in which the plan gives clients another release than they had."""
    plan = part.plan
    if plan.left_out is not None or not fleet.sources or not plan.placements or not fleet.snapshot.images:
        return part
    application = next((one for one in fleet.policy.applications if one.name == plan.application), None)
    if application is None:
        return part
    before = fleet.once(serving_clusters, application)
    after = {
        row.cluster for row in plan.placements if row.after and (fleet.returns or fleet.carries(row.cluster))
    }
    if application.dns:
        after &= published_in(fleet, application, zip(plan.record_zones, plan.records, strict=False))
    notes = []
    for cluster in sorted(after - before):
        found = image_differences(fleet, application, cluster, before)
        if kept := next((one for one in found if one.workload.released is None or not plan.release), None):
            notes.append(f"clients get another release: {kept}")
    return replace(part, plan=replace(plan, notes=(*plan.notes, *notes))) if notes else part
