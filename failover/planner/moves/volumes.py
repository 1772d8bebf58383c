"""Keeps a single writer, a workload that must never run twice, in the cluster that has its PersistentVolumeClaims.

failover copies no data, so elsewhere the workload would start with empty volumes or old data (invariant I47). It moves only if
the policy declares its volumes shared or replicated, or a person overrides the rule.
"""

from collections.abc import Iterable

from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload
from failover.model.reasons import STARTS_EMPTY, Refusal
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
    return has_local_data(fleet, workload) and set(RULES).isdisjoint(fleet.request.overrides)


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
    if not stays_with_its_data(fleet, workload):
        return []
    found = [name for name, state in states.items() if state.has_volumes]
    # A cluster that it was moved away from has the older data.
    return [name for name in found if (name, application.name) not in fleet.snapshot.away] or found


def empty_volume_warning(workload: Workload, cluster: str) -> str:
    return (
        f"{workload.ref} starts with empty volumes or old data in {cluster}: its volumes do not move with it"
    )
