"""Checks the results of commands in a simulated fleet.

A deletion must never cascade to objects that failover does not manage (`foreign` objects), and exit code 0 must mean that a
command reached its goal. These are I41 and I42 in docs/development/invariants.md. Each class is an oracle, which watches the
simulation's events for violations.
"""

from typing import Any

from failover.lab.simulation import trace
from failover.lab.simulation.manifest_folder import ANNEX, NOTES, PLURALS, ManifestFolder
from failover.lab.simulation.simulated_targets import SimCluster, key_of
from failover.lab.simulation.world import SimulatedWorld
from failover.model.deletion import CLAIM
from failover.model.ids import ClusterName
from failover.model.objects import ObjectRef, ObjectSyncStatus
from failover.model.plan import RunKind

from .base import Oracle, Runs
from .objects import changed_object, is_path_of


class NothingForeignGoes(Oracle):
    """Checks that a deletion does not cascade to unmanaged objects or volume claims.

    Objects created after the run's own listing are exempt, because Kubernetes cannot delete a namespace on the condition that
    it is empty.
    """

    invariant, about = (
        "I41",
        "a deletion never cascades to a volume claim or to an object that is not managed by failover",
    )

    def see(self, event: trace.Event) -> None:
        """When a run deletes an object, check what else disappeared with that object."""
        if not isinstance(event, trace.Applied) or event.kind != "object" or event.after is not None:
            return
        cluster, run = self.world.clusters[ClusterName(event.target)], self.runs.of_intent(event.intent)
        only = "" if is_path_of(ANNEX, event.workload) else CLAIM
        listed = [at for at, kind in cluster.listings if kind == only]
        lost = [
            f"{item['kind']} {item['metadata']['name']}"
            for item in event.deleted
            if (made_at := cluster.foreign.get(item["metadata"]["uid"])) is not None
            and not any(run is not None and run.at <= at <= made_at for at in listed)
        ]
        self.must(
            not lost,
            event.at,
            f"the deletion {event.intent} cascades to objects in {event.target} that "
            f"are not managed by failover: {', '.join(lost)}",
        )


class ZeroMeansReached(Oracle):
    """Checks that a command with exit code 0 reached its goal.

    The objects in each cluster that answered must match the manifests, unless others changed either meanwhile. A move's plan
    must leave nothing out; I11 and I21 compare its numbers and steps with the fleet.
    """

    invariant, about = "I42", "a command that exits with 0 has reached the state that it was asked for"

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.ours: set[str] = set()
        """The UIDs of the objects that a run has created or changed, since the journal was last restored."""

    def see(self, event: trace.Event) -> None:
        """Track the objects that runs write, and check each command that exits with 0."""
        if (found := changed_object(event)) is not None:
            self.ours.add(found[1]["metadata"]["uid"])
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            self.ours.clear()
        if not isinstance(event, trace.CommandSucceeded):
            return
        what = f"the {event.plan.title} exits with 0"
        run = self.runs.by_id.get(event.run)
        self.must(
            run is None or run.closed == "done",
            event.at,
            f"{what}, but the run that the command started did not end as `done`",
        )
        if event.plan.run_kind.about_applications and event.plan.run_kind is not RunKind.SYNC:
            self._check_objects(event, what)
        elif event.plan.run_kind in (RunKind.EVACUATION, RunKind.DRAIN, RunKind.FAILBACK):
            for part in event.plan.applications:
                whole = part.left_out is None and not part.held_back and not part.unplaced
                self.must(
                    whole,
                    event.at,
                    f"{what}, but the command has not moved all replicas and traffic of application {part.application}",
                )

    def _check_objects(self, event: trace.CommandSucceeded, what: str) -> None:
        """Check that deployed objects match their manifests, or that objects to be removed are gone. `what` begins each message."""
        folder, rows = event.command.folder, [row for part in event.plan.applications for row in part.objects]
        silent = {
            row.cluster for row in rows if row.standing in (ObjectSyncStatus.OWED, ObjectSyncStatus.UNKNOWN)
        }
        pending = {row.cluster for row in rows if row.standing is ObjectSyncStatus.OWED}
        self.must(
            pending != set(self.world.clusters),
            event.at,
            f"{what}, but no cluster has received the command's changes yet",
        )
        staying = {(row.cluster, row.object) for row in rows if not row.applied and row.detail}
        if folder is None:
            return
        for name, cluster in self.world.clusters.items():
            if name in silent | self.world.ever_left_out or cluster.disturbed_at >= event.command.sent_at:
                continue
            if event.plan.run_kind is RunKind.DEPLOY:
                wrong = [
                    ref
                    for ref in PLURALS
                    if ref not in folder.missing and not _matches_manifest(cluster, folder, ref)
                ]
            else:
                may_stay = {ref for ref in (ANNEX, NOTES) if (name, ref) in staying and cluster.foreign}
                wrong = [
                    ref
                    for ref in PLURALS
                    if ref in folder.missing - may_stay and self._is_managed(cluster, ref)
                ]
            names = ", ".join(map(str, wrong))
            self.must(
                not wrong, event.at, f"{what}, but these objects in {name} differ from the manifests: {names}"
            )

    def _is_managed(self, cluster: SimCluster, ref: ObjectRef) -> bool:
        found = cluster.objects.find(key_of(ref))
        return found is not None and found["metadata"]["uid"] in self.ours


def _matches_manifest(cluster: SimCluster, folder: ManifestFolder, ref: ObjectRef) -> bool:
    """Whether the cluster has the object as its manifest says."""
    found = cluster.objects.find(key_of(ref))
    return found is not None and _contains(found, folder.contents(ref))


def _contains(found: Any, wanted: Any) -> bool:
    """Whether every wanted value is there. A server adds others."""
    if isinstance(wanted, dict):
        return isinstance(found, dict) and all(_contains(found.get(key), one) for key, one in wanted.items())
    if isinstance(wanted, list):
        return (
            isinstance(found, list)
            and len(found) == len(wanted)
            and all(map(_contains, found, wanted, strict=False))
        )
    return bool(found == wanted)


RESULTS = (NothingForeignGoes, ZeroMeansReached)
