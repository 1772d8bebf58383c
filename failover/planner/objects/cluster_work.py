"""Finds the applies and waits that bring one cluster's Kubernetes objects to a given version of an application.

A `Release` holds that version's objects. Each object gets an `ObjectRow` for the printed plan, whose `standing` says how the
cluster compares with the manifest, and an `ObjectWork` if it must be applied or awaited. `reading` is what was read from the
cluster, and `owned` is failover's record of an object that it manages.
"""

from collections.abc import Sequence

from failover.model.ids import ClusterName
from failover.model.objects import (
    REGISTRATION_KINDS,
    ClusterObjects,
    JobScope,
    ObjectState,
    ObjectSyncStatus,
    OwnedObject,
    Progress,
    Readiness,
    Release,
    WantedObject,
)
from failover.model.plan import ObjectRow
from failover.model.policy import Application
from failover.model.steps import WaitReadyStep
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.objects.comparison import rows_of
from failover.planner.objects.creation import ADOPT
from failover.planner.objects.holds import FORCE, may_replace
from failover.planner.objects.jobs import OnceJobs, is_due, job_work
from failover.planner.objects.object_steps import (
    ObjectWork,
    object_step,
    wait_step,
)
from failover.planner.objects.webhook_workloads import wait_for_servers, webhook_servers

MANAGED_JOB_STANDINGS = (
    ObjectSyncStatus.MISSING,
    ObjectSyncStatus.SAME,
    ObjectSyncStatus.DIFFERS,
    ObjectSyncStatus.FAILED,
)
UNKNOWN_JOB_RESULT = Readiness(
    progress=Progress.UNKNOWN, detail="the Job was cleaned up before its result was seen"
)


def webhook_wait_step(
    fleet: FleetView, release: Release, cluster: ClusterName, work: Sequence[ObjectWork]
) -> WaitReadyStep | None:
    """The wait for the servers of a cluster's webhooks; None if they run, and neither they nor their registrations change."""
    if not (servers := webhook_servers(release.clusters[cluster])):
        return None
    changed = [one.change for one in work if one.change is not None and one.wanted.traits.serves]
    registers = any(one.wanted.ref.kind in REGISTRATION_KINDS for one in work)
    states = (fleet.real_state(cluster, ref) for item in servers if (ref := item.ref.workload) is not None)
    if not (
        changed or registers or any(one and (not one.wanted or (work and not one.ready)) for one in states)
    ):
        return None
    return wait_for_servers(release.application, cluster, servers, changed=any(one.uid for one in changed))


def work_in_cluster(
    fleet: FleetView,
    application: Application,
    release: Release,
    wanted: Sequence[WantedObject],
    reading: ClusterObjects,
    once: OnceJobs,
    *,
    held: bool,
) -> tuple[list[ObjectRow], list[ObjectWork]]:
    """Return the plan rows for one cluster's objects, and the work that the objects need.

    Changing an object not managed by failover, or another manager's fields, needs an override. With `held`, the cluster is held
    back and gets no change, but a Job that runs there `once` for the whole fleet is still awaited.
    """
    named = {item.ref for item in release.clusters[reading.cluster]}
    found = rows_of(application.name, wanted, reading)
    extra = (
        [] if fleet.request.creates_only else [row for row in found[len(wanted) :] if row.object not in named]
    )
    states = {state.ref: state for state in reading.states}
    owned = {row.ref: row for row in reading.owned}
    upgrades = any(
        row.standing is ObjectSyncStatus.DIFFERS and item.traits.hook is None and item.ref.kind != "Namespace"
        for row, item in zip(found, wanted, strict=False)
    )
    rows, work = list[ObjectRow](), list[ObjectWork]()
    for row, item in zip(found, wanted, strict=False):
        state, one = states.get(item.ref), None
        if item.ref in once.assumed:
            one = ObjectWork(
                wanted=item,
                wait=replace(wait_step(application.name, reading.cluster, item.ref), assumed=True),
            )
        elif row.standing is not ObjectSyncStatus.FAILED and not is_due(
            item, installed=item.ref in owned, upgrades=upgrades
        ):
            if state is None or not state.exists:
                continue
            row = replace(row, standing=ObjectSyncStatus.SAME, detail="")
        elif state is not None and item.ref.is_job and row.standing in MANAGED_JOB_STANDINGS:
            one = job_work(fleet, application.name, row, item, state, owned.get(item.ref))
        elif state is not None and not held:
            one = _object_work(fleet, application, row, item, state, owned.get(item.ref))
        if held and one is not None and (one.change is not None or item.traits.job is not JobScope.ONCE):
            one = None
        work += [one] if one is not None else []
        rows.append(_with_result(row, one, state, owned.get(item.ref)))
    return [*rows, *extra], work


def _object_work(
    fleet: FleetView,
    application: Application,
    row: ObjectRow,
    item: WantedObject,
    state: ObjectState,
    owned: OwnedObject | None,
) -> ObjectWork | None:
    """Return the work for an object other than a Job; None if the object needs no change."""
    if row.standing is ObjectSyncStatus.REFUSED and may_replace(fleet, item, state):
        change = object_step(application.name, row, item, reason=_replacement_reason(state))
        return ObjectWork(wanted=item, change=change, replaces=state.uid)
    if not (why := _apply_reason(fleet, row, outdated=owned is not None and owned.digest != item.digest)):
        return None
    force = row.standing in (ObjectSyncStatus.NOT_OURS, ObjectSyncStatus.CONFLICT)
    return ObjectWork(
        wanted=item,
        change=object_step(application.name, row, item, uid=state.uid, force=force, reason=why),
        untried=state.differs is None or bool(state.refused_until_changed),
    )


def _replacement_reason(state: ObjectState) -> str:
    return f"deleted and created again, because immutable fields change: {join_abbreviated(state.immutable)}"


def _with_result(
    row: ObjectRow, work: ObjectWork | None, state: ObjectState | None, owned: OwnedObject | None
) -> ObjectRow:
    """The row with the object's readiness, and with what the plan does about it."""
    if state is None:
        return row
    readiness = state.readiness
    if not state.exists and owned is not None and row.standing is ObjectSyncStatus.SAME:
        ended = owned.outcome is Progress.READY
        readiness = Readiness(progress=Progress.READY) if ended else UNKNOWN_JOB_RESULT
    detail = (
        _replacement_reason(state)
        if work is not None and work.replaces and not row.object.is_job
        else row.detail
    )
    return replace(
        row, applied=work is not None and work.change is not None, readiness=readiness, detail=detail
    )


def _apply_reason(fleet: FleetView, row: ObjectRow, *, outdated: bool) -> str:
    """Why an object is applied; "" if it is not. `outdated`: it was last applied in another version."""
    match row.standing:
        case ObjectSyncStatus.MISSING:
            return "the object is missing"
        case _ if fleet.request.creates_only and not fleet.request.renews:
            return ""
        case ObjectSyncStatus.DIFFERS:
            return f"the object differs from its manifest: {row.detail}"
        case ObjectSyncStatus.SAME if outdated and row.object.kind != "Namespace":
            return "the object already matches the version being deployed, and is applied again to update its recorded version"
        case ObjectSyncStatus.NOT_OURS if _use_override(fleet, ADOPT):
            return "the existing object is adopted, so that failover manages it"
        case ObjectSyncStatus.CONFLICT if _use_override(fleet, FORCE):
            return f"the object differs from its manifest, and failover takes ownership of the conflicting fields: {row.detail}"
    return ""


def _use_override(fleet: FleetView, rule: str) -> bool:
    """Whether a person overrode this rule. Also marks the override as used, so call this only for an object that the rule refuses."""
    if rule in fleet.request.overrides:
        fleet.overrides_used.add(rule)
        return True
    return False
