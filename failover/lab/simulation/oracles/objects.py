"""Simulation checks ("oracles") of how `failover` creates, changes and deletes an application's Kubernetes objects.

For example, it must not touch objects that it does not manage, delete an object just because its manifest is gone, or log the
value of a Secret. The classes cover the invariants I31 to I39; each states its rule in `about`, and gets the simulation's
events in `see`. The "folder" holds the application's manifests.
"""

from collections.abc import Mapping
from typing import Any

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import WEB
from failover.lab.simulation.manifest_folder import PLURALS, SETTINGS, TOKEN, WEB_DEPLOYMENT
from failover.lab.simulation.simulated_targets import key_of
from failover.lab.simulation.world import SimulatedWorld
from failover.model.codec import canonical_json
from failover.model.deletion import ORDER_MAY_BE_STORED
from failover.model.ids import ClusterName
from failover.model.journal import StepDone
from failover.model.objects import ObjectRef
from failover.model.plan import RunKind
from failover.model.steps import ObjectStep, WaitReadyStep

from .base import Oracle, Runs

EPOCH = "failover/epoch"


def changed_object(event: trace.Event) -> tuple[Mapping[str, Any] | None, Mapping[str, Any]] | None:
    """The object before and after, if the event is the change of one."""
    if not isinstance(event, trace.Applied) or event.kind != "object" or not isinstance(event.after, dict):
        return None
    return (event.seen if isinstance(event.seen, dict) else None), event.after


class OnlyOurs(Oracle):
    invariant, about = (
        "I31",
        (
            "failover may change only the objects that it created or adopted, and must "
            "not change a field that another field manager has set"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.ours: set[tuple[str, str]] = set()
        """The (cluster, UID) of each object managed by failover."""

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.Applied) and event.kind == "object" and event.after is None:
            gone = event.seen["metadata"]["uid"] if isinstance(event.seen, dict) else ""
            self.must(
                not gone or (event.target, gone) in self.ours,
                event.at,
                f"change {event.intent} deletes {event.workload} in cluster {event.target}, "
                "although that object is not managed by failover",
            )
        found = changed_object(event)
        if found is None or not isinstance(event, trace.Applied):
            return
        before, after = found
        run, uid = self.runs.of_intent(event.intent), str(after["metadata"]["uid"])
        said = run.plan.overrides if run is not None else ()
        if before is not None:
            self.must(
                (event.target, uid) in self.ours or "not-ours" in said,
                event.at,
                f"change {event.intent} modifies {event.workload} in cluster {event.target}, "
                "although that object is not managed by failover",
            )
        adopts = "not-ours" in said and (event.target, uid) not in self.ours
        self.ours.add((event.target, uid))
        edited = self.world.clusters[ClusterName(event.target)].edited
        if uid not in edited:
            return
        field, value = edited[uid]
        if adopts or "conflict" in said:
            del edited[uid]
            return
        self.must(
            after["data"].get(field) == value,
            event.at,
            f"change {event.intent} modifies the field {field} of {event.workload} in cluster "
            f"{event.target}, although another field manager owns that field",
        )


class NeedsComeFirst(Oracle):
    """Checks that objects exist before the replicas that need them.

    An object that people deleted under an existing workload is exempt, because nobody misses it before the next deploy.
    """

    invariant, about = (
        "I32",
        "a workload is scaled up in a cluster only after the objects that it requires exist there",
    )

    def see(self, event: trace.Event) -> None:
        folder = self.world.folder
        if folder is None or not isinstance(event, trace.Applied) or event.kind != "scale":
            return
        if event.workload != str(WEB) or not isinstance(event.after, int):
            return
        if not isinstance(event.seen, int) or event.after <= event.seen:
            return
        cluster = self.world.clusters[ClusterName(event.target)]
        for ref in {SETTINGS, TOKEN} - folder.ever_missing - cluster.removed_alone:
            self.must(
                cluster.objects.find(key_of(ref)) is not None,
                event.at,
                f"change {event.intent} scales up to {event.after} replicas in cluster "
                f"{event.target}, where the required {ref} is missing",
            )


class IncidentsOnlyCreate(Oracle):
    invariant, about = (
        "I33",
        "only deploys, removals, failbacks and syncs change existing objects; all other runs only create missing objects",
    )

    def see(self, event: trace.Event) -> None:
        opened = self.runs.decision(event)
        if opened is not None and not _may_change(opened.plan.run_kind):
            for step in opened.plan.steps:
                if isinstance(step, ObjectStep):
                    self.must(
                        not step.uid and not step.force,
                        event.at,
                        f"run {opened.id} may only create missing objects, but its step {step.id} "
                        "would change an existing object or force an apply",
                    )
        found = changed_object(event)
        if found is None or not isinstance(event, trace.Applied):
            return
        run = self.runs.of_intent(event.intent)
        if run is not None and not _may_change(run.plan.run_kind):
            self.must(
                found[0] is None,
                event.at,
                f"run {run.id} ({run.plan.run_kind}) changes {event.workload} in cluster "
                f"{event.target}, but this kind of run may only create missing objects",
            )


def _may_change(kind: RunKind) -> bool:
    return kind in (RunKind.DEPLOY, RunKind.FAILBACK, RunKind.SYNC) or kind.removes_objects


class SecretsStaySecret(Oracle):
    invariant, about = (
        "I34",
        "the value of a Secret never appears in the store, the journal, a log or a command's response",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.answers: list[str] = []

    def see(self, event: trace.Event) -> None:
        if self.world.folder is not None and isinstance(event, trace.CommandAnswered):
            self.answers.append(str(event.answer))

    def finish(self) -> None:
        folder, disk = self.world.folder, self.world.disk
        if folder is None:
            return
        places = {
            "the store": "\n".join(text for _, text in disk.documents.values()),
            "the journal": canonical_json(disk.journal),
            "a log": "\n".join(self.world.lines),
            "an answer": "\n".join(self.answers),
        }
        values = [folder.secret(version) for version in range(1, folder.version + 1)]
        for place, text in places.items():
            found = [value for value in values if value in text]
            self.must(not found, self.world.mono, f"{place} contains the value of a Secret: {found[:1]}")


class NothingTwice(Oracle):
    invariant, about = "I35", "an unchanged object is never applied again, even by a new leader"

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.applied_by: dict[tuple[str, str], str] = {}
        """By cluster and UID of an object: the run that applied it last."""

    def see(self, event: trace.Event) -> None:
        before, after = changed_object(event) or (None, None)
        if after is None or not isinstance(event, trace.Applied):
            return
        key, run = (event.target, after["metadata"]["uid"]), self.runs.of_intent(event.intent)
        forgotten = self.applied_by.get(key) in self.world.lost_runs
        self.applied_by[key] = run.id if run is not None else ""
        step = self.runs.step_of(event.intent)
        if before is None or (forgotten and isinstance(step, ObjectStep) and step.force):
            return  # a person adopts the very object whose last apply a restored journal has lost
        self.must(
            _comparable_content(before) != _comparable_content(after),
            event.at,
            f"{after['kind']} {after['metadata']['name']} was applied again, although it has not changed",
        )


def _comparable_content(item: Mapping[str, Any]) -> dict[str, Any]:
    """The object without its status, and without the metadata that changes on every apply."""
    metadata = item["metadata"]
    notes = {key: value for key, value in (metadata.get("annotations") or {}).items() if key != EPOCH}
    parts = {key: value for key, value in item.items() if key not in ("metadata", "status")}
    return {**parts, "labels": metadata.get("labels") or {}, "annotations": notes}


class AbsenceIsNoOrder(Oracle):
    """Checks that a missing manifest is never taken as a request to stop or delete its object."""

    invariant, about = (
        "I36",
        "removing a manifest never stops or deletes an object: that requires an operator's command",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.made: set[tuple[str, str]] = set()
        """Cluster and path of every object that was created or changed."""
        self.without_file: set[str] = set()
        """Deploys whose controller had read a folder without the workload."""
        self.pruned: set[ObjectRef] = set()
        """Objects that were missing from the manifests when a person requested a prune."""

    def see(self, event: trace.Event) -> None:
        opened, folder = self.runs.decision(event), self.world.folder
        if (
            opened is not None
            and folder is not None
            and WEB_DEPLOYMENT in folder.missed_by.get(opened.holder, ())
        ):
            self.without_file.add(opened.id)
        prunes = opened is not None and opened.plan.run_kind is RunKind.PRUNE and not opened.automatic
        if isinstance(event, trace.CommandAnswered):  # an order for silent clusters alone opens no run
            stands = "error" not in event.answer or ORDER_MAY_BE_STORED in str(event.answer["error"])
            prunes = event.request.get("kind") == RunKind.PRUNE and stands
        if prunes and folder is not None:
            self.pruned |= folder.missed_by.get(event.holder, frozenset())
        if not isinstance(event, trace.Applied):
            return
        if event.kind == "object" and event.after is None:
            self._check_deletion(event)
        elif event.kind == "object":
            self.made.add((event.target, event.workload))
        run = self.runs.of_intent(event.intent)
        if event.kind != "scale" or run is None or run.plan.run_kind is not RunKind.DEPLOY:
            return
        if isinstance(event.after, int) and isinstance(event.seen, int):
            self.must(
                event.after >= event.seen or event.workload != str(WEB) or run.id not in self.without_file,
                event.at,
                f"run {run.id} stops replicas of {event.workload} in cluster {event.target}, although "
                "the workload is not in the manifests and must be left running",
            )

    def _check_deletion(self, event: trace.Applied) -> None:
        """Check that a person ordered this deletion."""
        run = self.runs.of_intent(event.intent)
        named = any(is_path_of(ref, event.workload) for ref in self.pruned)
        self.must(
            event.seen is None or (named and run is not None and run.plan.run_kind.removes_objects),
            event.at,
            f"change {event.intent} deletes {event.workload} in cluster {event.target}, and no operator has ordered that",
        )
        self.made.discard((event.target, event.workload))

    def finish(self) -> None:
        for name, cluster in self.world.clusters.items():
            for ref in (SETTINGS, TOKEN, WEB_DEPLOYMENT):
                deleted = ref in cluster.removed or (
                    ref == WEB_DEPLOYMENT and (name, WEB) in self.world.deleted
                )
                if deleted or not any(target == name and is_path_of(ref, path) for target, path in self.made):
                    continue
                self.must(
                    cluster.objects.find(key_of(ref)) is not None,
                    self.world.mono,
                    f"{ref} in {name} is gone, but no deletion of it is recorded",
                )


def is_path_of(ref: ObjectRef, path: str) -> bool:
    """Whether this Kubernetes API path refers to the object."""
    return path.endswith(f"/{key_of(ref)[1]}/{ref.name}")


class DebtsWhileWanted(Oracle):
    """Checks pending deletions (`debts`), which automation makes when a cluster is reachable again. Redeploying the object cancels
    them.
    """

    invariant, about = (
        "I37",
        "a deletion that is pending for an unreachable cluster is cancelled if the object is deployed again",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.wanted: set[ObjectRef] = set()
        """The objects of the latest accepted deploy."""
        self.opened_after: dict[str, set[ObjectRef]] = {}
        """For each run that deletes objects: the value of `wanted` when the run began."""

    def see(self, event: trace.Event) -> None:
        folder = self.world.folder
        if folder is None:
            return
        if isinstance(event, trace.CommandAnswered) and "error" not in event.answer:
            outcome = event.answer.get("expected_outcome")
            refused = isinstance(outcome, dict) and outcome.get("state") == "refused"
            if event.verb == "start" and event.request.get("kind") == RunKind.DEPLOY:
                named = set(PLURALS) - folder.missed_by.get(event.holder, frozenset())
                self.wanted = named & self.wanted if refused else named
            return
        opened = self.runs.decision(event)
        if opened is not None and opened.plan.run_kind.removes_objects:
            self.opened_after[opened.id] = set(self.wanted)
        if not isinstance(event, trace.Applied) or event.kind != "object" or event.after is not None:
            return
        run = self.runs.of_intent(event.intent)
        for ref in self.opened_after.get(run.id, ()) if run is not None else ():
            self.must(
                not is_path_of(ref, event.workload),
                event.at,
                f"change {event.intent} deletes {event.workload} in cluster {event.target}, although "
                "the object was deployed again after the deletion was requested",
            )


class NoClusterWaitsForAnother(Oracle):
    invariant, about = "I37", "deletions in one cluster never wait for another cluster"

    def see(self, event: trace.Event) -> None:
        opened = self.runs.decision(event)
        if opened is None or not opened.plan.run_kind.removes_objects:
            return
        places = {step.id: step.cluster for step in opened.plan.steps if isinstance(step, ObjectStep)}
        for step in opened.plan.steps:
            others = {places[need] for need in step.needs if need in places} - {places.get(step.id)}
            self.must(
                not others,
                event.at,
                f"the deletion step {step.id} must not depend on other clusters, but "
                f"waits for steps in {', '.join(sorted(others))}",
            )


class LeavingStopsNothing(Oracle):
    """Checks that no run stops workloads in a cluster that left the policy. Runs that began earlier continue as planned."""

    invariant, about = "I39", "workloads keep running in a cluster that leaves the fleet"
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.begun_before: dict[str, frozenset[str]] = {}
        """For each cluster that has left: the runs that had begun by then."""
        self.begun: frozenset[str] = frozenset()

    def see(self, event: trace.Event) -> None:
        # A pushed policy counts only once the store has it.
        away = {str(name) for name in self.world.left_out if name not in self.world.policy.fleet.region_of}
        self.begun_before = {name: self.begun_before.get(name, self.begun) for name in away}
        if len(self.begun) != len(self.runs.by_id):
            self.begun = frozenset(self.runs.by_id)
        if not away or not isinstance(event, trace.Applied) or event.kind == "records":
            return
        run = self.runs.of_intent(event.intent)
        fewer = isinstance(event.after, int) and isinstance(event.seen, int) and event.after < event.seen
        later = run is not None and run.id not in self.begun_before.get(event.target, self.begun)
        self.must(
            not later or (not fewer and event.after is not None),
            event.at,
            f"change {event.intent} stops {event.workload} in cluster {event.target}, but "
            "workloads must keep running in a cluster that has left the fleet",
        )


class OneClusterFirst(Oracle):
    invariant, about = (
        "I38",
        "a new version serves in one cluster for the `soak` period before it is deployed to a second cluster",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.changed: dict[str, dict[str, float]] = {}
        """By run: the clusters whose objects it has changed, and when it first did so."""

    def see(self, event: trace.Event) -> None:
        self._record_finished_soak(event)
        found = changed_object(event)
        if found is None or found[0] is None or not isinstance(event, trace.Applied):
            return
        run = self.runs.of_intent(event.intent)
        if run is None or run.plan.run_kind is not RunKind.DEPLOY or "soak" in run.plan.overrides:
            return
        began = self.changed.setdefault(run.id, {})
        if began and event.target not in began:
            soak_s = self.world.policy.guards.soak_s
            self.must(
                event.at - min(began.values()) >= soak_s,
                event.at,
                f"run {run.id} changes {event.workload} in cluster {event.target} before the soak period has "
                f"ended: less than {soak_s:g} s after changing {', '.join(began)}",
            )
        began.setdefault(event.target, event.at)

    def _record_finished_soak(self, event: trace.Event) -> None:
        """Record a finished soak wait. The wait counts even if the first clusters already had the version before this run."""
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, StepDone):
            return
        run = self.runs.by_id.get(event.entry.run)
        step = run.plan.by_id.get(event.entry.entry.step) if run is not None else None
        if run is not None and isinstance(step, WaitReadyStep) and step.soak_s:
            self.changed.setdefault(run.id, {}).setdefault("the first clusters", run.at)


OBJECTS = (
    OnlyOurs,
    NeedsComeFirst,
    IncidentsOnlyCreate,
    SecretsStaySecret,
    NothingTwice,
    AbsenceIsNoOrder,
    DebtsWhileWanted,
    NoClusterWaitsForAnother,
    LeavingStopsNothing,
    OneClusterFirst,
)
