"""Plans the removal of applications' Kubernetes objects for a delete, prune or handover, in reverse order of creation.

The planner's input (`fleet.snapshot.objects`) lists exactly the objects to remove, in one `reading` per cluster. Each object
gets a `RemovalDecision`, called its `fate`, which the plan shows. An application is left out if the removal is unsafe, for
example while DNS still sends clients to it. An unreachable cluster delays no other cluster: its removal stays pending.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import groupby

from failover.model.deletion import holds_data, runs_pods
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.objects import ClusterObjects, ObjectAction, ObjectRef, ObjectSyncStatus
from failover.model.plan import ApplicationPlan, ObjectRow, RunKind
from failover.model.policy import Application, Mode
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep, Phase
from failover.model.text import counted, join_abbreviated
from failover.planner.fleet_view import FleetView
from failover.planner.objects.object_steps import PARALLEL_CHAINS
from failover.planner.objects.removal_decisions import RemovalDecision, decide_removals
from failover.planner.records.record_changes import clusters_behind, zone_unreadable
from failover.planner.steps.builder import ApplicationSteps

DATA = "data"
"""The rule that a person overrides to delete objects that hold data."""

DecisionsByCluster = Mapping[ClusterName, Sequence[RemovalDecision]]

WEBHOOKS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
"""These kinds are deleted first, because a webhook with a failed server blocks the deletion of other objects."""
DELETED_JUST_BEFORE = {"APIService": "Deployment"}
"""An APIService is deleted after the objects that it serves, and just before the workload behind it."""
DELETED_JUST_AFTER = {
    "PersistentVolume": "PersistentVolumeClaim",
    "VolumeAttributesClass": "PersistentVolumeClaim",
}
"""Kubernetes keeps these kinds, through a finalizer, as long as a PersistentVolumeClaim uses them."""


def plan_removal(fleet: FleetView) -> list[ApplicationSteps]:
    """Returns the plan and the steps for each requested application. An application that is left out keeps its objects and their
    namespace.
    """
    names = fleet.request.applications
    fates = _decisions_by_cluster(fleet, names)
    parts = {name: _part(fleet, name, fates) for name in names}
    busy = {name for name, _ in fleet.snapshot.busy}
    going = [name for name in names if parts[name].left_out is None and name not in busy]
    if len(going) < len(names):
        fates = _decisions_by_cluster(fleet, going)
        parts |= {name: _part(fleet, name, fates) for name in going}
    steps: dict[ApplicationName, list[ObjectStep]] = {name: [] for name in names}
    for cluster, found in fates.items():
        for step in in_deletion_order(_step(cluster, fate) for fate in found if fate.action is not None):
            steps[step.application].append(step)
    return [ApplicationSteps(plan=parts[name], steps=tuple(steps[name])) for name in names]


def _decisions_by_cluster(fleet: FleetView, applications: Collection[ApplicationName]) -> DecisionsByCluster:
    """Return the removal decisions for these applications' objects in each reachable cluster."""
    request = fleet.request
    return {
        reading.cluster: decide_removals(
            reading, set(applications), request.run_kind, with_data=DATA in request.overrides
        )
        for reading in fleet.snapshot.objects
        if reading.cluster in fleet.entries
        and reading.taken_mono is not None
        and fleet.control_is_up(reading.cluster)
    }


def _part(fleet: FleetView, name: ApplicationName, fates: DecisionsByCluster) -> ApplicationPlan:
    """Returns one application's plan: what happens to each object, and the refusal if the removal is unsafe."""
    application = next((one for one in fleet.policy.applications if one.name == name), None)
    rows: list[ObjectRow] = []
    notes: list[str] = []
    kept: list[str] = []
    for reading in fleet.snapshot.objects:
        owned = [row for row in reading.owned if row.application == name]
        if not owned:
            continue
        if reading.cluster not in fleet.entries:
            notes.append(
                f"cluster {reading.cluster} has left the fleet, so failover does not delete the "
                f"application's {counted(len(owned), 'object')} in that cluster"
            )
            continue
        if reading.cluster not in fates:
            why = dict(reading.obstacles).get(owned[0].ref, "")
            notes.append(
                f"cluster {reading.cluster} cannot be read now{f' ({why})' if why else ''}: {counted(len(owned), 'object')} "
                "will be removed once the cluster is readable and stable"
            )
            rows += [
                ObjectRow(cluster=reading.cluster, object=row.ref, standing=ObjectSyncStatus.OWED, detail=why)
                for row in owned
            ]
            continue
        own = [fate for fate in fates[reading.cluster] if fate.owned.application == name]
        own.sort(key=lambda fate: fate.owned.ref.rank, reverse=True)
        rows += [fate.row(reading) for fate in own]
        kept += [
            f"{fate.owned.ref} in {reading.cluster}" for fate in own if fate.data and fate.action is None
        ]
        if any(fate.data and fate.action is not None for fate in own):
            fleet.overrides_used.add(DATA)
    refusal = None
    if application is not None and fleet.request.run_kind is not RunKind.HANDOVER:
        passed = {
            (reading.cluster, ref) for reading in fleet.snapshot.objects for ref in reading.removal.heirs
        }
        stopped = {
            row.cluster for row in rows if row.object.workload and (row.cluster, row.object) not in passed
        }
        refusal = _refusal_if_in_dns(fleet, application, stopped)
    held_back: tuple[Refusal, ...] = (_data_loss_refusal(name, kept),) if kept else ()
    held_back += _unconfirmed_creations(fleet, name)
    return ApplicationPlan(
        application=name,
        mode=application.mode if application is not None else Mode.RECOMMEND,
        left_out=refusal
        or _refusal_if_still_needed(fleet, name, rows)
        or _refusal_if_behind(fleet, name, rows)
        or _refusal_if_unread(fleet, name, rows)
        or _refusal_if_operator_goes(name, fates),
        notes=(*notes, *(refusal.sentence for refusal in held_back)),
        held_back=held_back,
        objects=tuple(rows),
    )


def _unconfirmed_creations(fleet: FleetView, name: ApplicationName) -> tuple[Refusal, ...]:
    """Reports objects whose create request got no answer, so that the command does not exit with 0 (I42).

    Without a UID, an object can be neither deleted nor scheduled for later deletion.
    """
    objects = [
        f"{row.ref} in {reading.cluster}"
        for reading in fleet.snapshot.objects
        for row in reading.removal.unanswered
        if row.application == name and reading.cluster in fleet.entries
    ]
    sentence = (
        f"{join_abbreviated(objects, 3)} may exist, because the cluster did not answer the request to create it: "
        "repeat this command once the cluster answers"
    )
    return (Refusal(code="outcome-unknown", sentence=sentence, application=name),) if objects else ()


def _data_loss_refusal(name: ApplicationName, kept: list[str]) -> Refusal:
    return Refusal(
        code="data",
        sentence=f"{join_abbreviated(kept, 3)}: not deleted, because data would be lost",
        application=name,
        overridable=True,
    )


def _step(cluster: ClusterName, fate: RemovalDecision) -> ObjectStep:
    """Returns the step that carries out one removal decision."""
    owned = fate.owned
    assert fate.action is not None
    what = str(owned.ref).replace("/", ".")
    return ObjectStep(
        id=StepId(f"{fate.action}:{owned.application}:{cluster}:{what}:{owned.uid[:8]}"),
        application=owned.application,
        phase=Phase.RELEASE,
        cluster=cluster,
        object=owned.ref,
        api_version="",
        digest="",
        uid=owned.uid,
        reason=fate.detail,
        action=fate.action,
        heir=fate.heir,
    )


def _refusal_if_operator_goes(name: ApplicationName, fates: DecisionsByCluster) -> Refusal | None:
    """Refuses the removal if an object is kept for its data and could not be deleted later without its operator."""
    for cluster, found in fates.items():
        own = [fate for fate in found if fate.owned.application == name]
        if not any(runs_pods(one.owned.ref) and one.action is ObjectAction.DELETE for one in own):
            continue
        for fate in own:
            if fate.data and fate.action is None and fate.state.finalizers and not holds_data(fate.owned.ref):
                sentence = (
                    f"{fate.owned.ref} in {cluster} would be kept, because {fate.detail}. Its finalizer "
                    f"{fate.state.finalizers[0]} may need a workload that this command deletes, so a later deletion "
                    "could hang. `--with-data` deletes both the object and the workload"
                )
                return Refusal(code="data", sentence=sentence, application=name, overridable=True)
    return None


def _needed_refusal(fleet: FleetView, name: ApplicationName, sentence: str) -> Refusal | None:
    refusal = Refusal(code="needed", sentence=sentence, application=name, overridable=True)
    return None if fleet.overridden(refusal) else refusal


def _inventories_with_deletions(fleet: FleetView, rows: list[ObjectRow]) -> list[ClusterObjects]:
    deleted = [
        row for row in rows if row.action is ObjectAction.DELETE and row.standing is ObjectSyncStatus.SAME
    ]
    clusters = {row.cluster for row in deleted}
    return [reading for reading in fleet.snapshot.objects if reading.cluster in clusters]


def _refusal_if_behind(fleet: FleetView, name: ApplicationName, rows: list[ObjectRow]) -> Refusal | None:
    """Refuses a prune while pods of an earlier version may still run."""
    facts = [
        sentence
        for reading in _inventories_with_deletions(fleet, rows)
        for application, sentence in reading.removal.behind
        if application == name
    ]
    if not facts:
        return None
    sentence = (
        "pods of an earlier version may still need the objects to be deleted: "
        f"{join_abbreviated(facts, 2)}; run `failover deploy {name}` first"
    )
    return _needed_refusal(fleet, name, sentence)


def _refusal_if_unread(fleet: FleetView, name: ApplicationName, rows: list[ObjectRow]) -> Refusal | None:
    """Refuses the removal if the objects may have moved to manifests that cannot be read."""
    unread = {one for reading in _inventories_with_deletions(fleet, rows) for one in reading.removal.unread}
    if not unread:
        return None
    sentence = (
        "the objects to be deleted may still be needed by application "
        f"{join_abbreviated(sorted(unread), 3)}, whose manifests cannot be read: see `failover "
        "validate`"
    )
    return _needed_refusal(fleet, name, sentence)


def _refusal_if_in_dns(
    fleet: FleetView, application: Application, clusters: set[ClusterName]
) -> Refusal | None:
    """Refuses the removal if DNS still sends clients to these clusters, or a zone cannot be read."""
    found: list[str] = []
    for name in application.dns:
        if name.zone not in fleet.zones:
            refusal = replace(zone_unreadable(application.name, name.zone), overridable=True)
            if not fleet.overridden(refusal):
                return refusal
            continue
        if served := clusters_behind(fleet, name) & clusters:
            where = ", ".join(sorted(served))
            found.append(f"{name.label} (to {where})")
    if not found:
        return None
    sentence = (
        f"DNS still sends clients to the application through {'; '.join(found)}: "
        "remove these records from the policy and the zone first"
    )
    refusal = Refusal(code="published", sentence=sentence, application=application.name, overridable=True)
    return None if fleet.overridden(refusal) else refusal


def _refusal_if_still_needed(
    fleet: FleetView, name: ApplicationName, rows: list[ObjectRow]
) -> Refusal | None:
    """Refuses the removal if another application's objects need these objects."""
    going = {(row.cluster, row.object) for row in rows if row.action is ObjectAction.DELETE and row.applied}
    users = {
        f"{one.user} of {one.by} needs {one.object}"
        for one in fleet.snapshot.needed
        if (one.cluster, one.object) in going
    }
    if not users:
        return None
    sentence = f"{join_abbreviated(sorted(users), 2)}: change or delete the dependent objects first"
    return _needed_refusal(fleet, name, sentence)


def in_deletion_order(steps: Iterable[ObjectStep]) -> tuple[ObjectStep, ...]:
    """Returns one cluster's removal steps in reverse order of creation, across all applications of the command.

    Each stage begins when the objects of the previous stage are gone.
    """
    ordered: list[ObjectStep] = []
    before: tuple[StepId, ...] = ()
    ranked = sorted(steps, key=lambda step: (_stage(step.object), step.object.rank), reverse=True)
    for _, stage in groupby(ranked, key=lambda step: _stage(step.object)):
        lanes: list[StepId] = []
        for number, step in enumerate(stage):
            ordered.append(
                replace(
                    step, needs=before if number < PARALLEL_CHAINS else (lanes[number - PARALLEL_CHAINS],)
                )
            )
            lanes.append(step.id)
        before = tuple(lanes[-PARALLEL_CHAINS:])
    return tuple(ordered)


def _stage(ref: ObjectRef) -> float:
    """Return the object's deletion stage. The highest stage is deleted first."""
    if ref.kind in WEBHOOKS:
        return float("inf")
    if ref.kind in DELETED_JUST_BEFORE:
        return _stage_of(DELETED_JUST_BEFORE[ref.kind], "apps") + 0.5
    return _stage_of(DELETED_JUST_AFTER[ref.kind], "") - 0.5 if ref.kind in DELETED_JUST_AFTER else ref.stage


def _stage_of(kind: str, group: str) -> int:
    return ObjectRef(group=group, kind=kind, namespace="", name="").stage
