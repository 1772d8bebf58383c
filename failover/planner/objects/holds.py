"""Decides which clusters a deploy skips ("holds back"), and why. A cluster gets all objects of a version or none.

For example, if the API server of `west` rejects one object, `west` is skipped, and so are the clusters after it in the rollout.
A `Release` holds the version's objects, a `reading` those found in a cluster, and a row's `standing` says how the two compare.
"""

from collections.abc import Iterator, Mapping, Sequence

from failover.model.ids import ClusterName
from failover.model.objects import (
    WEBHOOK_CALL_FAILED,
    ClusterObjects,
    ObjectRef,
    ObjectState,
    ObjectSyncStatus,
    Progress,
    Release,
    WantedObject,
)
from failover.model.plan import ObjectRow
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.objects.comparison import is_replaceable, rows_of
from failover.planner.objects.creation import ADOPT
from failover.planner.objects.rollout import waves_of
from failover.planner.objects.webhook_workloads import webhook_servers

FORCE = "conflict"
"""The rule that a person overrides to adopt fields of another manager."""
Holds = Mapping[ClusterName, Refusal]


def is_named(ref: ObjectRef, names: Sequence[str]) -> bool:
    """Whether `--replace` names the object: `KIND/NAME` or `KIND/NAMESPACE/NAME`, the kind in any case, with or without group."""
    kinds = (ref.kind.lower(), f"{ref.kind}.{ref.group}".lower())
    parts = (name.partition("/") for name in names)
    return any(
        kind.lower() in kinds and rest in (ref.name, f"{ref.namespace}/{ref.name}") for kind, _, rest in parts
    )


def may_replace(fleet: FleetView, item: WantedObject, state: ObjectState) -> bool:
    """Whether the object may be deleted and recreated, and `--replace` names it."""
    return is_replaceable(item, state) and is_named(item.ref, fleet.request.replace)


def with_servers_down(fleet: FleetView, release: Release, reading: ClusterObjects) -> ClusterObjects:
    """Marks objects as untried instead of refused while the application's own webhook has no pod to answer.

    Otherwise no deploy could start or repair that webhook.
    """
    wanted = release.clusters[reading.cluster]
    if not (servers := webhook_servers(wanted)):
        return reading
    states = {state.ref: state for state in reading.states}

    def is_down(ref: ObjectRef) -> bool:
        if ref.workload is not None:
            return not ((state := fleet.state(reading.cluster, ref.workload)) and state.ready)
        return not ((seen := states.get(ref)) and seen.readiness and not seen.readiness.blocks_deploy)

    if not any(is_down(item.ref) for item in servers):
        return reading
    for item in wanted:
        if (state := states.get(item.ref)) is not None and WEBHOOK_CALL_FAILED in state.refused:
            differs = (
                (f"not validated until the webhook server {servers[0].ref} runs",) if state.exists else None
            )
            states[item.ref] = replace(state, refused="", differs=differs)
    return replace(reading, states=tuple(states.values()))


def held_back(
    fleet: FleetView,
    application: Application,
    release: Release,
    readings: Mapping[ClusterName, ClusterObjects],
) -> Holds:
    """Returns why each held cluster is skipped: an obstacle in that cluster, or in an earlier cluster of the rollout."""
    readable = {name: reading for name, reading in readings.items() if reading.taken_mono is not None}
    causes = {
        name: found
        for name, reading in readable.items()
        if (
            found := [
                *obstacles_in(fleet, release, reading),
                *_webhook_refusals(fleet, application, release, name),
            ]
        )
    }
    holds = {name: _refusal(application, name, found) for name, found in causes.items()}
    if not holds:
        return holds
    rows = {name: _differing_rows(release, reading) for name, reading in readable.items()}
    changed = [name for name, reading in readable.items() if _is_upgraded(reading, rows[name])]
    lacking = [name for name in readable if name not in changed and (rows[name] or name in holds)]
    first = None
    for wave in waves_of(
        fleet, application, release, changed, lacking, one_by_one=bool(fleet.request.replace)
    ):
        if first is not None:
            sentence = (
                f"this cluster comes after {first} in the rollout, and waits until {first} "
                "accepts the version (`--all-at-once` does not wait)"
            )
            later = [Refusal(code="earlier-cluster", sentence=sentence)]
            holds |= {name: _refusal(application, name, later) for name in wave if name not in holds}
        first = first or next((name for name in wave if name in causes), None)
    return holds


def _refusal(application: Application, cluster: ClusterName, causes: Sequence[Refusal]) -> Refusal:
    """Return the refusal to deploy the version to this cluster, quoting the first cause and counting the others."""
    more = f" (and {len(causes) - 1} more)" if len(causes) > 1 else ""
    return replace(
        causes[0],
        sentence=f"this version is not deployed to {cluster}: {causes[0].sentence}{more}",
        evidence=(f"cluster={cluster}",),
        application=application.name,
    )


def _differing_rows(release: Release, reading: ClusterObjects) -> list[ObjectRow]:
    wanted = release.clusters[reading.cluster]
    rows = rows_of(release.application, wanted, reading)
    return [
        row
        for row, item in zip(rows, wanted, strict=False)
        if row.standing is not ObjectSyncStatus.SAME
        and not (item.needs_a_deploy and row.standing is ObjectSyncStatus.MISSING)
    ]


def _is_upgraded(reading: ClusterObjects, rows: Sequence[ObjectRow]) -> bool:
    """Whether the version changes an object that the cluster has from an earlier one."""
    digests = {row.ref: row.digest for row in reading.owned}
    return any(
        row.standing is ObjectSyncStatus.DIFFERS or digests.get(row.object, row.digest) != row.digest
        for row in rows
    )


def obstacles_in(fleet: FleetView, release: Release, reading: ClusterObjects) -> Iterator[Refusal]:
    """Yields a refusal for each object that blocks the version in one cluster. For automation, objects already at that version
    block nothing.
    """
    wanted, states = release.clusters[reading.cluster], {state.ref: state for state in reading.states}
    digests = {row.ref: row.digest for row in reading.owned}
    for row, item in zip(rows_of(release.application, wanted, reading), wanted, strict=False):
        state = states.get(item.ref)
        if state is None or (
            state.exists and not fleet.request.by_person and digests.get(item.ref) == item.digest
        ):
            continue
        if cause := _object_refusal(fleet, row, item, state):
            yield cause


def _object_refusal(
    fleet: FleetView, row: ObjectRow, item: WantedObject, state: ObjectState
) -> Refusal | None:
    ref, overrides = item.ref, fleet.request.overrides
    if state.readiness is not None and state.readiness.progress is Progress.TERMINATING:
        sentence = f"{ref}: {state.readiness.detail}; deploy again once the object's deletion has finished"
        return Refusal(code="terminating", sentence=sentence)
    if row.standing is ObjectSyncStatus.NOT_OURS and ADOPT not in overrides:
        if ref.kind == "Namespace" or (state.differs == () and not state.refused):
            return None  # it serves as it is
        return Refusal(
            code="not-ours", sentence=f"{ref} is not managed by failover: {row.detail}", overridable=True
        )
    if row.standing is ObjectSyncStatus.REFUSED and may_replace(fleet, item, state):
        return None
    if state.immutable and item.traits.serves and row.standing is ObjectSyncStatus.REFUSED:
        remedy = "give the new workload another name, and prune the old one afterwards"
        sentence = (
            f"workload {ref} must be recreated to change an immutable field, but cannot be "
            f"deleted while {item.traits.serves[0]} calls it: {remedy}"
        )
        return Refusal(code="refused", sentence=sentence)
    if row.standing is ObjectSyncStatus.REFUSED or (
        row.standing is ObjectSyncStatus.NOT_OURS and state.refused
    ):
        return Refusal(code="refused", sentence=f"{ref} is refused: {state.refused}")
    if row.standing is ObjectSyncStatus.CONFLICT and FORCE not in overrides:
        sentence = f"{ref} has a conflict: {row.detail}; `--override conflict` takes ownership of the fields"
        return Refusal(code="conflict", sentence=sentence, overridable=True)
    return None


def _webhook_refusals(
    fleet: FleetView, application: Application, release: Release, cluster: ClusterName
) -> Iterator[Refusal]:
    """Yields a refusal for each webhook that would have no running server, which would fail or slow requests in the whole cluster."""
    for item in webhook_servers(release.clusters[cluster]):
        workload = next((one for one in application.workloads if one.ref == item.ref.workload), None)
        if workload is None:
            continue
        if item.replicas == 0:
            why = (
                ", but has 0 replicas: give it a replica, or first remove the webhook "
                "or APIService from the manifests and prune it"
            )
        elif all(rule.cluster != cluster for rule in workload.placement):
            why = ", but its placement leaves this cluster out: add the cluster to the placement"
        elif is_single_writer(fleet, workload) and len(release.clusters) > 1:
            why = (
                " in every cluster, but is limited to one cluster as a single writer: list "
                "the workload under `workloads` with `writers: many`"
            )
        else:
            continue
        yield Refusal(code="no-server", sentence=f"{item.ref} serves {item.traits.serves[0]}{why}")
