"""Compares the Kubernetes objects in an application's manifests with those in a cluster, to plan a deploy.

Each comparison has three inputs: the manifest (`wanted`), the live object (`state`), and the entry in the ledger, failover's
record of what it has applied (`owned`). The result is the object's `standing`, for example missing, the same, different, or not
managed by failover. `OWED` means that the object could not be read and its apply is still pending.
"""

from collections.abc import Iterable
from dataclasses import replace

from failover.model.deletion import holds_data, is_namespace_or_crd
from failover.model.ids import ApplicationName
from failover.model.objects import (
    ClusterObjects,
    JobScope,
    ObjectState,
    ObjectSyncStatus,
    OwnedObject,
    Progress,
    Readiness,
    WantedObject,
)
from failover.model.plan import ApplicationPlan, ObjectRow, Plan
from failover.model.text import join_abbreviated


def classify_object(
    wanted: WantedObject, state: ObjectState | None, owned: OwnedObject | None
) -> ObjectSyncStatus:
    """Classifies one desired object. The UID decides whether failover manages the object; labels are only a hint."""
    if state is None:
        return ObjectSyncStatus.UNKNOWN if is_applied(wanted, owned) else ObjectSyncStatus.OWED
    if wanted.traits.job is not None and (found := _classify_job(wanted, state, owned)):
        return found[0]
    if not state.exists:
        return ObjectSyncStatus.REFUSED if state.refused else ObjectSyncStatus.MISSING
    if owned is None or owned.uid != state.uid:
        # Applications share namespaces: one that exists is used. Labels that it lacks need an adoption.
        is_used = wanted.ref.kind == "Namespace" and not state.differs
        return ObjectSyncStatus.SAME if is_used else ObjectSyncStatus.NOT_OURS
    if state.refused:
        return ObjectSyncStatus.REFUSED
    if state.conflicts:
        return ObjectSyncStatus.CONFLICT
    return ObjectSyncStatus.DIFFERS if state.differs else ObjectSyncStatus.SAME


def _classify_job(
    wanted: WantedObject, state: ObjectState, owned: OwnedObject | None
) -> tuple[ObjectSyncStatus, str] | None:
    """Return the status and explanation of a Job that failover created from the current manifest; None for any other Job."""
    if owned is None or owned.digest != wanted.digest or (state.exists and state.uid != owned.uid):
        return None
    if state.exists:
        found = state.readiness or Readiness(progress=Progress.READY)
        return (
            ObjectSyncStatus.FAILED if found.progress is Progress.FAILED else ObjectSyncStatus.SAME
        ), found.detail
    if owned.outcome is Progress.FAILED:
        return ObjectSyncStatus.FAILED, "the Job failed, and has been cleaned up"
    if owned.outcome is Progress.UNKNOWN or (owned.outcome is None and wanted.traits.job is JobScope.ONCE):
        return ObjectSyncStatus.FAILED, "the Job no longer exists, and its outcome is unknown"
    return ObjectSyncStatus.SAME, ""


def is_applied(wanted: WantedObject, owned: OwnedObject | None) -> bool:
    """Whether no apply is pending, because the ledger records this version as applied.

    Always true for a Namespace, which is shared and has no ledger row, and for an object that only a deploy applies.
    """
    return (
        wanted.ref.kind == "Namespace"
        or wanted.needs_a_deploy
        or (owned is not None and owned.digest == wanted.digest)
    )


def is_replaceable(item: WantedObject, state: ObjectState) -> bool:
    """Whether an immutable field changes, and recreating the object would lose no data or webhook."""
    if not state.immutable or state.deletes_claims or item.traits.serves:
        return False
    return not (holds_data(item.ref) or is_namespace_or_crd(item.ref) or item.ref.kind == "PersistentVolume")


def rows_of(
    application: ApplicationName, wanted: Iterable[WantedObject], seen: ClusterObjects
) -> tuple[ObjectRow, ...]:
    """Returns a row for each of an application's objects in one cluster: desired objects in order, then managed objects no longer
    desired.
    """
    states = {state.ref: state for state in seen.states}
    owned = {row.ref: row for row in seen.owned if row.application == application}
    gone = {state.ref.name for state in seen.states if state.ref.kind == "Namespace" and not state.exists}
    rows, obstacles = [], dict(seen.obstacles)
    for item in wanted:
        state = states.get(item.ref) if seen.taken_mono is not None else None
        managed = owned.pop(item.ref, None)
        if item.traits.job is JobScope.EACH and item.ref.namespace in gone:
            managed = None  # its work went with the namespace
        standing = classify_object(item, state, managed)
        detail = _detail(application, standing, state)
        if standing is ObjectSyncStatus.OWED:
            detail = obstacles.get(item.ref, "")
        elif (
            state is not None
            and item.traits.job is not None
            and (found := _classify_job(item, state, managed))
        ):
            detail = found[1]
        elif (
            state is not None
            and state.created_for == application
            and (managed is None or managed.uid != state.uid)
        ):
            standing, detail = (
                ObjectSyncStatus.DIFFERS,
                "the object was created for this application, so the application adopts it",
            )
        rows.append(
            ObjectRow(
                cluster=seen.cluster,
                object=item.ref,
                standing=standing,
                digest=item.digest,
                detail=detail,
                replaceable=state is not None and is_replaceable(item, state),
            )
        )
    left = sorted(owned.values(), key=lambda row: row.ref.rank)
    return (
        *rows,
        *(ObjectRow(cluster=seen.cluster, object=row.ref, standing=ObjectSyncStatus.EXTRA) for row in left),
    )


def without_unchanged_rows(plan: Plan) -> Plan:
    """Returns the plan to store with a run, without the rows of unchanged objects, which may number 100,000. The hash stays the
    same.

    Workload rows stay, because a guard uses them to check that a manifest names the workload of a scale step.
    """
    return replace(plan, applications=tuple(map(_without_settled, plan.applications)))


def _without_settled(part: ApplicationPlan) -> ApplicationPlan:
    rows = tuple(row for row in part.objects if not _is_settled(row))
    return part if len(rows) == len(part.objects) else replace(part, objects=rows)


def _is_settled(row: ObjectRow) -> bool:
    return row.standing is ObjectSyncStatus.SAME and not (row.applied or row.detail or row.object.workload)


def _detail(application: ApplicationName, standing: ObjectSyncStatus, state: ObjectState | None) -> str:
    """Return the explanation shown beside an object's status, such as the fields that differ."""
    if state is None:
        return ""
    if standing is ObjectSyncStatus.REFUSED:
        return state.refused
    if standing is ObjectSyncStatus.CONFLICT:
        return join_abbreviated(f"{item.field} belongs to {item.manager}" for item in state.conflicts)
    if standing is ObjectSyncStatus.NOT_OURS and state.ref.kind == "Namespace":
        return (
            f"the namespace existed already; `failover deploy {application} --adopt` adopts it "
            f"and sets the fields {join_abbreviated(state.differs or ())}"
        )
    if standing is ObjectSyncStatus.NOT_OURS:
        if state.application == application:
            why = "the object has failover's label but is not recorded in the journal, possibly because the journal was lost"
        else:
            why = f"it belongs to {state.application}" if state.application else "failover did not create it"
        return f"{why}; `failover deploy {application} --adopt` adopts the object{_describe_adoption(state)}"
    return join_abbreviated(state.differs or ())


def _describe_adoption(state: ObjectState) -> str:
    """Every field that an adoption changes, or the reason why the server would refuse it."""
    if state.refused:
        return f", but {state.refused}"
    fields = state.differs if state.adoption is None else state.adoption
    return f", and changes {', '.join(fields)}" if fields else ""
