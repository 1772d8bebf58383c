"""Guards for one change of a Kubernetes object: failover changes only objects that it manages, and deletes only on a person's
command.
"""

from collections.abc import Iterator

from failover.execution.guards.admission import is_automatic
from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.rules import refuse
from failover.execution.guards.scale_rules import control_plane_refusals
from failover.model.changes import CronJobChange, ObjectChange, ScaleChange
from failover.model.deletion import holds_data, is_namespace_or_crd
from failover.model.ids import ClusterName
from failover.model.journal import Run
from failover.model.objects import ObjectAction, ObjectSyncStatus, OwnedObject
from failover.model.plan import RunKind
from failover.model.reasons import Refusal


def object_refusals(change: ObjectChange, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """Refusals of one change of an object."""
    yield from control_plane_refusals(change.cluster, run, situation)
    if bool(change.uid) != bool(change.resource_version):
        yield refuse(
            "absolute",
            f"a change of {change.object} must specify both its UID and its resourceVersion, or neither",
        )
    if change.action is not ObjectAction.APPLY:
        yield from _removal_refusals(change, run, situation)
    elif change.uid and not _is_managed(change, situation):
        yield refuse(
            "not-ours",
            f"{change.object} in {change.cluster} was not created by failover: `failover deploy --adopt` adopts it",
            f"uid={change.uid}",
            application=change.application,
        )
    if change.force and "not-ours" not in run.plan.overrides:
        yield refuse(
            "conflict",
            f"fields of {change.object} in {change.cluster} belong to another field manager",
            application=change.application,
        )


def cron_job_refusals(change: CronJobChange, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """Refusals of a CronJob change. Suspending needs no verdict, because the CronJob was just read successfully."""
    if not change.suspend:
        yield from control_plane_refusals(change.cluster, run, situation)
    if change.object not in situation.owned_objects.get(change.cluster, {}):
        sentence = f"{change.object} in {change.cluster} was not created by failover: `failover deploy --adopt` adopts it"
        yield refuse("not-ours", sentence)


def _is_managed(change: ObjectChange, situation: GuardContext) -> bool:
    return _ownership_record(change, situation) is not None or (
        change.created_for_it and change.object.kind == "Namespace"
    )


def _ownership_record(change: ObjectChange, situation: GuardContext) -> OwnedObject | None:
    owned = situation.owned_objects.get(ClusterName(change.cluster), {}).get(change.object)
    return owned if owned is not None and owned.uid == change.uid else None


def _removal_refusals(change: ObjectChange, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """Refuses a removal unless failover manages the object and a person ordered exactly this, now or while the cluster was
    unreachable.
    """
    cluster, row = ClusterName(change.cluster), _ownership_record(change, situation)
    if row is None:
        sentence = f"{change.object} in {cluster} is not managed by failover, and is left unchanged"
        yield refuse("not-ours", sentence, f"uid={change.uid}", application=change.application)
        return
    if change.action is ObjectAction.REPLACE:
        loses_data = holds_data(change.object) or is_namespace_or_crd(change.object)
        if run.plan.run_kind is not RunKind.DEPLOY or is_automatic(run.actor) or loses_data:
            sentence = (
                f"cannot replace {change.object} in {cluster}: only a manual deploy may "
                "replace objects, and never an object that holds data"
            )
            yield refuse("absence", sentence, application=change.application)
        return
    if row.application != change.application:
        sentence = (
            f"cannot delete {change.object} in {cluster}: it belongs to another application, "
            f"{row.application}, and no person has ordered its deletion"
        )
        yield refuse("absence", sentence, application=change.application)
    ordered = situation.deletions.get(change.application)
    said = ordered is not None and ordered.orders(cluster, change.cluster_uid, row)
    if not run.plan.run_kind.removes_objects or (is_automatic(run.actor) and not said):
        sentence = f"cannot delete {change.object} in {cluster}: no person has ordered its deletion"
        yield refuse("absence", sentence, application=change.application)
    deletes = change.action is ObjectAction.DELETE and holds_data(change.object)
    if deletes and not (ordered is not None and ordered.with_data) and "data" not in run.plan.overrides:
        yield refuse(
            "data",
            f"{change.object} in {cluster} holds data, so deleting it requires `--with-data`",
            application=change.application,
        )


def absence_refusal(change: ScaleChange, run: Run) -> Iterator[Refusal]:
    """Refuse a deploy's scale-down of a workload that is not in its manifests: removing a file must not stop anything."""
    if run.plan.run_kind is not RunKind.DEPLOY or change.after >= change.before:
        return
    named = any(
        row.cluster == change.cluster
        and row.object.workload == change.workload
        and row.standing is not ObjectSyncStatus.EXTRA
        for part in run.plan.applications
        for row in part.objects
    )
    if not named:
        yield refuse(
            "absence",
            f"cannot scale down {change.workload}: a deploy never stops a workload that is missing from the manifests",
        )
