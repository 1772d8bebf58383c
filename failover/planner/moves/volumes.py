"""Keeps a single writer, a workload that must never run twice, in the cluster that has its PersistentVolumeClaims.

failover copies no data, so elsewhere the workload would start with empty volumes or old data (invariant I47). It moves only if
the policy declares its volumes shared or replicated, or restored (see `restores`), or a person overrides the rule.
"""

from collections.abc import Iterable

from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload
from failover.model.reasons import ACCEPT_LOSS, RESTORE_FIRST, STARTS_EMPTY, Refusal
from failover.model.text import short_duration
from failover.planner.fleet_view import FleetView

RULES = (STARTS_EMPTY, "single-writer")
"""Overriding either rule lets the single writer move."""


def has_local_data(fleet: FleetView, workload: Workload) -> bool:
    """Whether the workload has volumes that do not move with it. A claim of the same name in another cluster is a different
    volume.
    """
    states = (fleet.state(rule.cluster, workload.ref) for rule in workload.placement)
    return not workload.volumes_follow and any(
        state and (state.claims or state.claim_templates) for state in states
    )


def stays_with_its_data(fleet: FleetView, workload: Workload) -> bool:
    """Whether the workload, which must be a single writer, has local data and no override lets it move."""
    if needs_accepted_loss(fleet, workload):
        return True
    return has_local_data(fleet, workload) and set(RULES).isdisjoint(fleet.request.overrides)


def can_back_up(fleet: FleetView, cluster: ClusterName) -> bool:
    """Whether a workload can be stopped in the cluster, and a Job can run there."""
    inventory = fleet.inventories.get(cluster)
    return fleet.control_is_up(cluster) and inventory is not None and bool(inventory.nodes_ready)


def needs_accepted_loss(fleet: FleetView, workload: Workload) -> bool:
    """Whether only a reported backup could move the workload, and no person has accepted that."""
    data, request = fleet.snapshot.volumes.get(workload.ref), fleet.request
    if data is None or data.holder is None or request.accepts_loss or RESTORE_FIRST in request.overrides:
        return False
    return not can_back_up(fleet, data.holder)


def loss_refusal(fleet: FleetView, application: Application, workload: Workload) -> Refusal:
    """Says what `--accept-loss` would cost."""
    holder = fleet.snapshot.volumes[workload.ref].holder
    sentence = (
        f"{holder} cannot back up {workload.ref} now, so it moves only with "
        f"`failover evacuate {holder} --accept-loss`: {describe_loss(fleet, workload)}"
    )
    return Refusal(code=ACCEPT_LOSS, sentence=sentence, application=application.name)


def describe_loss(fleet: FleetView, workload: Workload) -> str:
    """What the best standby would lose of a workload with `volumes: restored`, as a clause."""
    data, now = fleet.snapshot.volumes[workload.ref], fleet.snapshot.now.wall
    standbys = [
        rule.cluster for rule in workload.placement if rule.cluster not in (data.holder, *fleet.sources)
    ]
    points = {name: data.recovery_point(name, now) for name in standbys}
    times = [point.backup.recovery_point for point in points.values() if point.backup]
    if not times:
        return (
            "; ".join(f"{name} has no backup to restore: {point.problem}" for name, point in points.items())
            or "it has no standby"
        )
    age = short_duration(max(0.0, (now - max(times)).total_seconds()))
    return f"its writes after {max(times):%Y-%m-%d %H:%M:%S}Z ({age} ago) would be lost"


def lacks_backup(fleet: FleetView, workload: Workload, cluster: ClusterName) -> bool:
    """Whether the workload needs a restore, and the cluster is a worse choice: it has no backup to restore, or has old
    data.
    """
    data = fleet.snapshot.volumes.get(workload.ref)
    if data is None or cluster == data.holder:
        return False
    return cluster in data.old_data or not data.recovery_point(cluster, fleet.snapshot.now.wall).backup


def refusal_for_data(
    fleet: FleetView, application: Application, moving: Iterable[Workload]
) -> Refusal | None:
    """Refuses, unless overridden, if any of the single writers in `moving` would leave its volumes behind."""
    refs = [str(one.ref) for one in moving if has_local_data(fleet, one)]
    if named := [rule for rule in RULES if refs and rule in fleet.request.overrides]:
        fleet.overrides_used.update(named)
    if named or not refs:
        return None
    sentence = (
        f"{', '.join(refs)} is not moved, because in another cluster it would start with empty "
        "volumes or old data. If its volumes are shared or replicated, declare that with "
        "`volumes` in its `workloads` entry in the policy"
    )
    evidence = tuple(f"workload={ref}" for ref in refs)
    return Refusal(
        code="starts-empty",
        sentence=sentence,
        evidence=evidence,
        application=application.name,
        overridable=True,
    )


def clusters_with_its_data(
    fleet: FleetView, application: Application, workload: Workload
) -> list[ClusterName]:
    """The clusters that are seen to have the volumes of a single writer that runs nowhere."""
    states = {
        rule.cluster: state
        for rule in workload.placement
        if (state := fleet.state(rule.cluster, workload.ref))
    }
    if (data := fleet.snapshot.volumes.get(workload.ref)) and data.holder:
        return [data.holder]
    if not (workload.recovery or stays_with_its_data(fleet, workload)):
        return []
    found = [name for name, state in states.items() if state.has_volumes]
    # A cluster that it was moved away from has the older data.
    return [name for name in found if (name, application.name) not in fleet.snapshot.away] or found


def empty_volume_warning(workload: Workload, cluster: str) -> str:
    return (
        f"{workload.ref} starts with empty volumes or old data in {cluster}: its volumes do not move with it"
    )
