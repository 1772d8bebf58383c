"""What each object of an application is in a cluster: missing, as wanted, different, or not ours."""

from collections.abc import Iterable
from dataclasses import replace

from failover.model.ids import ApplicationName
from failover.model.objects import (
    ClusterObjects,
    JobScope,
    ObjectStanding,
    ObjectState,
    OwnedObject,
    Progress,
    Readiness,
    WantedObject,
)
from failover.model.plan import ApplicationPlan, ObjectRow, Plan
from failover.model.text import some


def standing_of(wanted: WantedObject, state: ObjectState | None, owned: OwnedObject | None) -> ObjectStanding:
    """What one wanted object is. The UID decides what is ours; labels are only a hint."""
    if state is None:
        return ObjectStanding.UNKNOWN if given(wanted, owned) else ObjectStanding.OWED
    if wanted.traits.job is not None and (found := _of_job(wanted, state, owned)):
        return found[0]
    if not state.exists:
        return ObjectStanding.REFUSED if state.refused else ObjectStanding.MISSING
    if owned is None or owned.uid != state.uid:
        # Applications share namespaces: one that exists is used. Labels that it lacks need an adoption.
        is_used = wanted.ref.kind == "Namespace" and not state.differs
        return ObjectStanding.SAME if is_used else ObjectStanding.NOT_OURS
    if state.refused:
        return ObjectStanding.REFUSED
    if state.conflicts:
        return ObjectStanding.CONFLICT
    return ObjectStanding.DIFFERS if state.differs else ObjectStanding.SAME


def _of_job(
    wanted: WantedObject, state: ObjectState, owned: OwnedObject | None
) -> tuple[ObjectStanding, str] | None:
    """Standing and detail of a Job that was created as the manifest is now; None for any other."""
    if owned is None or owned.digest != wanted.digest or (state.exists and state.uid != owned.uid):
        return None
    if state.exists:
        found = state.readiness or Readiness(progress=Progress.READY)
        return (
            ObjectStanding.FAILED if found.progress is Progress.FAILED else ObjectStanding.SAME
        ), found.detail
    if owned.outcome is Progress.FAILED:
        return ObjectStanding.FAILED, "it failed, and has cleaned itself up"
    if owned.outcome is Progress.UNKNOWN or (owned.outcome is None and wanted.traits.job is JobScope.ONCE):
        return ObjectStanding.FAILED, "it is gone, and its outcome is unknown"
    return ObjectStanding.SAME, ""


def given(wanted: WantedObject, owned: OwnedObject | None) -> bool:
    """Whether the ledger says that this version was applied. A Namespace is used, and has no row. No cluster is owed an
    object that only a deploy brings.
    """
    return (
        wanted.ref.kind == "Namespace"
        or wanted.needs_a_deploy
        or (owned is not None and owned.digest == wanted.digest)
    )


def rows_of(
    application: ApplicationName, wanted: Iterable[WantedObject], seen: ClusterObjects
) -> tuple[ObjectRow, ...]:
    """All objects of an application in one cluster: the wanted ones in their order, then what is ours and no longer wanted."""
    states = {state.ref: state for state in seen.states}
    owned = {row.ref: row for row in seen.owned if row.application == application}
    gone = {state.ref.name for state in seen.states if state.ref.kind == "Namespace" and not state.exists}
    rows = []
    for item in wanted:
        state = states.get(item.ref) if seen.taken_mono is not None else None
        ours = owned.pop(item.ref, None)
        if item.traits.job is JobScope.EACH and item.ref.namespace in gone:
            ours = None  # its work went with the namespace
        standing = standing_of(item, state, ours)
        detail = _detail(application, standing, state)
        if state is not None and item.traits.job is not None and (found := _of_job(item, state, ours)):
            detail = found[1]
        elif (
            state is not None and state.created_for == application and (ours is None or ours.uid != state.uid)
        ):
            standing, detail = ObjectStanding.DIFFERS, "it was created for this application, which adopts it"
        rows.append(
            ObjectRow(
                cluster=seen.cluster,
                object=item.ref,
                standing=standing,
                digest=item.digest,
                detail=detail,
            )
        )
    left = sorted(owned.values(), key=lambda row: row.ref.rank)
    return (
        *rows,
        *(ObjectRow(cluster=seen.cluster, object=row.ref, standing=ObjectStanding.EXTRA) for row in left),
    )


def without_settled(plan: Plan) -> Plan:
    """The plan as a run keeps it: without objects of which there is nothing to say. There may be 100,000. Its hash is the same.

    Workloads stay: a guard looks there whether a manifest names what a scale step changes.
    """
    return replace(plan, applications=tuple(map(_without_settled, plan.applications)))


def _without_settled(part: ApplicationPlan) -> ApplicationPlan:
    rows = tuple(row for row in part.objects if not _is_settled(row))
    return part if len(rows) == len(part.objects) else replace(part, objects=rows)


def _is_settled(row: ObjectRow) -> bool:
    return row.standing is ObjectStanding.SAME and not (row.applied or row.detail or row.object.workload)


def _detail(application: ApplicationName, standing: ObjectStanding, state: ObjectState | None) -> str:
    if state is None:
        return ""
    if standing is ObjectStanding.REFUSED:
        return state.refused
    if standing is ObjectStanding.CONFLICT:
        return some(f"{item.field} belongs to {item.manager}" for item in state.conflicts)
    if standing is ObjectStanding.NOT_OURS and state.ref.kind == "Namespace":
        return f"it existed already; `failover deploy {application} --adopt` sets {some(state.differs or ())}"
    if standing is ObjectStanding.NOT_OURS:
        if state.application == application:
            why = "it has our label, and the journal does not know it, as if that was lost"
        else:
            why = f"it belongs to {state.application}" if state.application else "failover did not create it"
        return f"{why}; `failover deploy {application} --adopt` adopts it{_adoption(state)}"
    return some(state.differs or ())


def _adoption(state: ObjectState) -> str:
    """Every field that an adoption changes, or the reason why the server would refuse it."""
    if state.refused:
        return f", but {state.refused}"
    fields = state.differs if state.adoption is None else state.adoption
    return f", and changes {', '.join(fields)}" if fields else ""
