"""Shows what a move still has to change.

A move's plan includes the pre-scaling and the suspensions that it takes over, so that its failback undoes them too.
"""

from collections.abc import Mapping

from failover.model.ids import ClusterName, ZoneName
from failover.model.inventory import ClusterInventory
from failover.model.plan import ApplicationPlan, Placement, Plan
from failover.model.records import RecordChange, ZoneState
from failover.model.steps import ChangeRecordsStep, ScaleStep, Step
from failover.model.values import replace
from failover.planner.databases.deciding import LEAVING_RUNS
from failover.planner.explain import with_parts


def remaining_changes(
    plan: Plan, inventories: Mapping[ClusterName, ClusterInventory], zones: Mapping[ZoneName, ZoneState]
) -> Plan:
    """The plan without the replicas and DNS changes that are already in place. It is for display, and must never run."""
    if plan.run_kind not in LEAVING_RUNS:
        return plan
    held = {(name, *one.key): one for name, zone in zones.items() for one in zone.record_sets}
    states = {(name, one.ref): one for name, seen in inventories.items() for one in seen.workloads}

    def is_made(zone: ZoneName | None, change: RecordChange) -> bool:
        return zone is not None and change.after.same_data(held.get((zone, *change.after.key)))

    def reached(row: Placement | ScaleStep) -> int:
        if (state := states.get((row.cluster, row.workload))) is None:
            return row.before
        limits = state.autoscaler if isinstance(row, ScaleStep) and row.autoscaler else None
        return max(row.before, min(row.after, limits.min_replicas if limits else state.wanted))

    def rest_of(part: ApplicationPlan) -> ApplicationPlan:
        records = [(zone, one) for zone, one in part.zoned_records() if not is_made(zone, one)]
        added = (
            f"{row.workload} is already scaled from {row.before} to {reached(row)} in {row.cluster}"
            for row in part.placements
            if reached(row) > row.before
        )
        changed = (
            f"{one.after.label} already points to {', '.join(one.after.answered)}, and stays so until the failback"
            for zone, one in part.zoned_records()
            if is_made(zone, one)
        )
        return replace(
            part,
            placements=tuple(replace(row, before=reached(row)) for row in part.placements),
            records=tuple(one for _, one in records),
            record_zones=tuple(zone for zone, _ in records if zone is not None),
            notes=(*added, *dict.fromkeys(changed), *part.notes),
        )

    steps = list[Step]()
    for step in plan.steps:
        if isinstance(step, ChangeRecordsStep):
            steps.append(
                replace(step, changes=tuple(one for one in step.changes if not is_made(step.zone, one)))
            )
        elif not isinstance(step, ScaleStep) or reached(step) == step.before:
            steps.append(step)
        elif reached(step) < step.after:
            steps.append(replace(step, before=reached(step)))
    parts = tuple(one if one.left_out else rest_of(one) for one in plan.applications)
    return replace(with_parts(plan, parts), steps=tuple(steps))
