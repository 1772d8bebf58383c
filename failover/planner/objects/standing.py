"""What each object of an application is in a cluster: missing, as wanted, different, or not ours."""

from collections.abc import Iterable
from dataclasses import replace

from failover.model.ids import ApplicationName
from failover.model.objects import ClusterObjects, ObjectState, OwnedObject, Standing, WantedObject
from failover.model.plan import ApplicationPlan, ObjectRow, Plan
from failover.model.text import some


def standing_of(wanted: WantedObject, state: ObjectState | None, owned: OwnedObject | None) -> Standing:
    """What one wanted object is. The UID decides what is ours; labels are only a hint."""
    if state is None:
        return Standing.UNKNOWN if given(wanted, owned) else Standing.OWED
    if not state.exists:
        return Standing.REFUSED if state.refused else Standing.MISSING
    if owned is None or owned.uid != state.uid:
        # Applications share namespaces: one that exists is used, and belongs to no application.
        return Standing.SAME if wanted.ref.kind == "Namespace" else Standing.NOT_OURS
    if state.refused:
        return Standing.REFUSED
    if state.conflicts:
        return Standing.CONFLICT
    return Standing.DIFFERS if state.differs else Standing.SAME


def given(wanted: WantedObject, owned: OwnedObject | None) -> bool:
    """Whether the ledger says that this version was applied. A Namespace is used, and has no row."""
    return wanted.ref.kind == "Namespace" or (owned is not None and owned.digest == wanted.digest)


def rows_of(
    application: ApplicationName, wanted: Iterable[WantedObject], seen: ClusterObjects
) -> tuple[ObjectRow, ...]:
    """All objects of an application in one cluster: the wanted ones in their order, then what is ours and no longer wanted."""
    states = {state.ref: state for state in seen.states}
    owned = {row.ref: row for row in seen.owned if row.application == application}
    rows = []
    for item in wanted:
        state = states.get(item.ref) if seen.taken_mono is not None else None
        standing = standing_of(item, state, owned.pop(item.ref, None))
        rows.append(
            ObjectRow(
                cluster=seen.cluster,
                object=item.ref,
                standing=standing,
                digest=item.digest,
                detail=_detail(application, standing, state),
            )
        )
    left = sorted(owned.values(), key=lambda row: row.ref.rank)
    return (
        *rows,
        *(ObjectRow(cluster=seen.cluster, object=row.ref, standing=Standing.EXTRA) for row in left),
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
    return row.standing is Standing.SAME and not (row.applied or row.detail or row.object.workload)


def _detail(application: ApplicationName, standing: Standing, state: ObjectState | None) -> str:
    if state is None:
        return ""
    if standing is Standing.REFUSED:
        return state.refused
    if standing is Standing.CONFLICT:
        return some(f"{item.field} belongs to {item.manager}" for item in state.conflicts)
    if standing is Standing.NOT_OURS:
        if state.application == application:
            why = "it has our label, and the journal does not know it, as if that was lost"
        else:
            why = f"it belongs to {state.application}" if state.application else "failover did not create it"
        return f"{why}; `failover deploy {application} --adopt` takes it over"
    return some(state.differs or ())
