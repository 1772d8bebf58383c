"""Withholds a new version from clusters with 0 replicas until the version's Argo Rollouts are promoted elsewhere.

A Rollout at 0 replicas passes timed pauses by itself, and never learns of an abort in another cluster.
"""

from collections.abc import Iterator, Mapping

from failover.model.ids import ClusterName
from failover.model.objects import ClusterObjects, ObjectRef, Release
from failover.model.policy import Application, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.text import join_abbreviated
from failover.planner.fleet_view import FleetView

UNPROMOTED = "unpromoted"
"""The refusal code of a cluster that awaits promotion. The deploy still counts as complete."""


def _staged_rollouts(release: Release) -> Iterator[tuple[WorkloadRef, set[ObjectRef | None]]]:
    """Yield each Argo Rollout that needs a promotion, with the objects that can hold its pod template."""
    for item in next(iter(release.clusters.values()), ()):
        if item.traits.has_steps and (ref := item.ref.workload) is not None:
            yield ref, {item.ref, item.traits.template}


def _empty_and_running(
    fleet: FleetView, release: Release, ref: WorkloadRef
) -> tuple[list[ClusterName], list[ClusterName]]:
    """The clusters that have the Rollout without replicas, and those that run it."""
    states = {name: one for name in release.clusters if (one := fleet.real_state(name, ref)) and one.exists}
    return [name for name in states if not states[name].wanted], [
        name for name in states if states[name].wanted
    ]


def _is_unpromoted(fleet: FleetView, cluster: ClusterName, ref: WorkloadRef) -> bool:
    state = fleet.real_state(cluster, ref)
    return state is not None and state.unpromoted


def awaiting_promotion(fleet: FleetView, application: Application) -> set[ClusterName]:
    """The clusters without replicas of a Rollout whose canary is open or was aborted in another cluster."""
    release, found = fleet.releases.get(application.name), set[ClusterName]()
    for ref, _ in _staged_rollouts(release) if release is not None else ():
        assert release is not None
        empty, running = _empty_and_running(fleet, release, ref)
        found.update(empty if any(_is_unpromoted(fleet, name, ref) for name in running) else ())
    return found


def held_until_promoted(
    fleet: FleetView, release: Release, readings: Mapping[ClusterName, ClusterObjects]
) -> dict[ClusterName, Refusal]:
    """The clusters without replicas that a deploy would give a template which has not been promoted yet."""

    def changes(cluster: ClusterName, holders: set[ObjectRef | None]) -> bool:
        digests = {row.ref: row.digest for row in readings[cluster].owned}
        items = (item for item in release.clusters[cluster] if item.ref in holders)
        return any(digests.get(item.ref, item.digest) != item.digest for item in items)

    found = {}
    for ref, holders in _staged_rollouts(release):
        empty, running = _empty_and_running(fleet, release, ref)
        trying = [
            name
            for name in running
            if fleet.carries(name) and (changes(name, holders) or _is_unpromoted(fleet, name, ref))
        ]
        for name in (
            one for one in empty if trying and readings[one].taken_mono is not None and changes(one, holders)
        ):
            sentence = (
                f"cluster {name} has no replicas of {ref} on which to test the new version. The controller updates "
                f"{name} after the new version is promoted in {join_abbreviated(trying)}"
            )
            found[name] = Refusal(code="unpromoted", sentence=sentence, application=release.application)
    return found
