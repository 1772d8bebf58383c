"""Plans the removal of an application's objects, backwards through the order of creation.

The snapshot holds exactly the objects that shall go. Those that failover adopted are let go of, and not deleted. A cluster that
cannot be asked delays no other: it is owed the removal.
"""

from collections.abc import Sequence
from dataclasses import replace

from failover.model.deletion import holds_data, outlasts_others
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.objects import ClusterObjects, ObjectAction, ObjectState, OwnedObject, Standing
from failover.model.plan import ApplicationPlan, ObjectRow, RunKind
from failover.model.policy import Application, Mode
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep, Phase
from failover.model.text import counted, some
from failover.planner.fleet_view import FleetView
from failover.planner.objects.object_steps import LANES, backwards
from failover.planner.records.record_changes import clusters_behind, zone_unreadable
from failover.planner.relocation import ApplicationSteps

DATA = "data"
"""The rule that a person overrides to delete what holds data."""


def plan_removal(fleet: FleetView) -> list[ApplicationSteps]:
    """One part for each application that the request names."""
    parts = [_part(fleet, name) for name in fleet.request.applications]
    return [_namespaces_last(part, [one for one in parts if one is not part]) for part in parts]


def _namespaces_last(part: ApplicationSteps, others: Sequence[ApplicationSteps]) -> ApplicationSteps:
    """Makes the part's namespaces and definitions wait until the other applications' objects in that cluster are removed."""
    steps = [
        replace(
            step, needs=(*step.needs, *(last for one in others for last in _last_steps(one, step.cluster)))
        )
        if isinstance(step, ObjectStep) and outlasts_others(step.object)
        else step
        for step in part.steps
    ]
    return replace(part, steps=tuple(steps))


def _last_steps(part: ApplicationSteps, cluster: ClusterName) -> tuple[StepId, ...]:
    """The steps after which an application has nothing left in a cluster but namespaces and definitions."""
    found = [
        step.id
        for step in part.steps
        if isinstance(step, ObjectStep) and step.cluster == cluster and not outlasts_others(step.object)
    ]
    return tuple(found[-LANES:])


def _part(fleet: FleetView, name: ApplicationName) -> ApplicationSteps:
    application = next((one for one in fleet.policy.applications if one.name == name), None)
    rows: list[ObjectRow] = []
    steps: list[ObjectStep] = []
    notes: list[str] = []
    kept: list[str] = []
    for look in fleet.snapshot.objects:
        owned = [row for row in look.owned if row.application == name]
        if not owned:
            continue
        if look.cluster not in fleet.entries:
            notes.append(f"{look.cluster} has left the fleet: {counted(len(owned), 'object')} stay there")
            continue
        if look.taken_mono is None or not fleet.control_is_up(look.cluster):
            notes.append(
                f"{look.cluster} cannot be asked now: {counted(len(owned), 'object')} there will be removed once it is back and stable"
            )
            rows += [ObjectRow(cluster=look.cluster, object=row.ref, standing=Standing.OWED) for row in owned]
            continue
        found, held = _in_cluster(fleet, look, owned)
        kept += held
        rows += found
        steps += backwards(_step(name, row, look) for row in found if row.applied)
    refusal = None
    if application is not None and fleet.request.run_kind is not RunKind.HANDOVER:
        refusal = _published(fleet, application, {row.cluster for row in rows if row.object.workload})
    refusal = refusal or _refusal_if_still_needed(fleet, name, rows)
    held_back = (_data_stays(name, kept),) if kept else ()
    part = ApplicationPlan(
        application=name,
        mode=application.mode if application is not None else Mode.RECOMMEND,
        left_out=refusal,
        notes=(*notes, *(refusal.sentence for refusal in held_back)),
        held_back=held_back,
        objects=tuple(rows),
    )
    return ApplicationSteps(plan=part, steps=() if refusal is not None else tuple(steps))


def _in_cluster(
    fleet: FleetView, look: ClusterObjects, owned: list[OwnedObject]
) -> tuple[list[ObjectRow], list[str]]:
    """The objects of one cluster, and those that stay because of their data."""
    states = {state.ref: state for state in look.states}
    rows: list[ObjectRow] = []
    kept: list[str] = []
    for row in sorted(owned, key=lambda one: one.ref.rank, reverse=True):
        state = states.get(row.ref)
        gone = state is None or not state.exists or state.uid != row.uid
        hands_over = fleet.request.run_kind is RunKind.HANDOVER or row.adopted
        if not gone and not hands_over and _loses_data(row, state) and not _with_data(fleet):
            kept.append(f"{row.ref} in {look.cluster}")
            rows.append(
                ObjectRow(
                    cluster=look.cluster, object=row.ref, standing=Standing.SAME, detail="it holds data"
                )
            )
            continue
        rows.append(
            ObjectRow(
                cluster=look.cluster,
                object=row.ref,
                standing=Standing.MISSING if gone else Standing.SAME,
                applied=True,
                action=ObjectAction.RELEASE if hands_over else ObjectAction.DELETE,
                detail=_detail(fleet, row, gone=gone),
            )
        )
    return rows, kept


def _detail(fleet: FleetView, row: OwnedObject, *, gone: bool) -> str:
    if gone:
        return "gone already"
    return "it was adopted" if row.adopted and fleet.request.run_kind is not RunKind.HANDOVER else ""


def _loses_data(row: OwnedObject, state: ObjectState | None) -> bool:
    return holds_data(row.ref) or (state is not None and state.deletes_claims)


def _with_data(fleet: FleetView) -> bool:
    """Whether the `data` rule is overridden. Also marks the override as used, so call it only for objects that hold data."""
    if DATA in fleet.request.overrides:
        fleet.overrides_used.add(DATA)
        return True
    return False


def _data_stays(name: ApplicationName, kept: list[str]) -> Refusal:
    return Refusal(
        code="data",
        sentence=f"{some(kept, 3)}: data would be lost, so it stays",
        application=name,
        overridable=True,
    )


def _step(name: ApplicationName, row: ObjectRow, look: ClusterObjects) -> ObjectStep:
    owned = next(one for one in look.owned if one.ref == row.object)
    what = str(row.object).replace("/", ".")
    return ObjectStep(
        id=StepId(f"{row.action}:{name}:{row.cluster}:{what}:{owned.uid[:8]}"),
        application=name,
        phase=Phase.RELEASE,
        cluster=row.cluster,
        object=row.object,
        api_version="",
        digest="",
        uid=owned.uid,
        reason=row.detail,
        action=row.action,
    )


def _published(fleet: FleetView, application: Application, clusters: set[ClusterName]) -> Refusal | None:
    """Why the objects must stay: names still send clients to these clusters, or a zone cannot be read."""
    found: list[str] = []
    for name in application.dns:
        if name.zone not in fleet.zones:
            refusal = replace(zone_unreadable(application.name, name.zone), overridable=True)
            if not fleet.overridden(refusal):
                return refusal
            continue
        if served := clusters_behind(fleet, name) & clusters:
            where = ", ".join(sorted(served))
            found.append(f"{absolute_name(name.name)} {name.record_type} (to {where})")
    if not found:
        return None
    refusal = Refusal(
        code="published",
        sentence=f"clients are still sent there by {'; '.join(found)}: remove these records from the policy and the zone first",
        application=application.name,
        overridable=True,
    )
    return None if fleet.overridden(refusal) else refusal


def _refusal_if_still_needed(
    fleet: FleetView, name: ApplicationName, rows: list[ObjectRow]
) -> Refusal | None:
    """Why the objects must stay: those of another application need them."""
    going = {(row.cluster, row.object) for row in rows if row.action is ObjectAction.DELETE and row.applied}
    users = {
        f"{one.user} of {one.by} needs {one.object}"
        for one in fleet.snapshot.needed
        if (one.cluster, one.object) in going
    }
    if not users:
        return None
    refusal = Refusal(
        code="needed",
        sentence=f"{some(sorted(users), 2)}: change or delete that first",
        application=name,
        overridable=True,
    )
    return None if fleet.overridden(refusal) else refusal
