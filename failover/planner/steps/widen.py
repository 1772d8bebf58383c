"""Combines the plan of a run in progress with a newer plan, when the outage has spread or got worse.

For example, `west` fails while `east` is being evacuated. The run then continues with a "widened" plan: the old steps that may
have taken effect, followed by the steps of the new plan. `Plan.resting` holds the baseline replicas, to which a failback
returns.
"""

from collections.abc import Sequence

from failover.model.baseline_records import BaselineReplicas
from failover.model.ids import ClusterName, StepId, ZoneName
from failover.model.plan import ApplicationPlan, Placement, Plan
from failover.model.policy import WorkloadRef
from failover.model.records import RecordChange
from failover.model.step_share import movable_replicas, running_replicas
from failover.model.steps import ChangeRecordsStep, ScaleField, ScaleStep, Step, is_shed
from failover.model.values import replace
from failover.planner.steps.split import split_scale_step

Scaled = tuple[ClusterName, WorkloadRef, ScaleField]


def widen(former: Plan, kept: frozenset[StepId], latest: Plan, *, share: float = 1.0) -> Plan:
    """Returns the plan `latest`, preceded by the steps of `former` that have or may have taken effect (`kept`).

    A later failback needs these steps to know what the run added. A new step that changes the same object or record set waits
    for the kept one and starts from its result. Summaries count from the start of the former plan. Steps are split again by
    `share`, the part of a workload that one step may move, because the workload may have a different size now.
    """
    latest = _with_freed_capacity_used(former, kept, latest)
    named = {step.id for step in latest.steps}
    steps = [step for step in former.steps if step.id in kept and step.id not in named]
    known = kept | named
    old = [replace(step, needs=tuple(need for need in step.needs if need in known)) for step in steps]
    parts = {part.application: part for part in former.applications if part.left_out is None}
    applications = tuple(
        _merged(parts[part.application], part) if part.application in parts else part
        for part in latest.applications
    )
    split = (link for step in latest.steps for link in _split(step, applications, share))
    return replace(
        latest,
        steps=(*old, *(_after_kept_steps(step, steps) for step in split)),
        applications=applications,
        resting=_original_baseline(former, latest),
    )


def _with_freed_capacity_used(former: Plan, kept: frozenset[StepId], latest: Plan) -> Plan:
    """Adds the former plan's scale-ups for which replicas were already shed. The inventories of `latest` may not show that capacity."""
    freeing = {step.id for step in former.scales if is_shed(step) and step.id in kept}
    planned = {(step.application, step.cluster) for step in latest.scales}
    parts, added = {part.application: part for part in latest.applications}, list[Step]()
    for step in former.scales if freeing else ():
        part, more = parts.get(step.application), step.after - step.before
        if part is None or part.left_out or not 0 < more <= part.unplaced or step.id in kept:
            continue
        if step.cluster in latest.sources or (step.application, step.cluster) in planned:
            continue
        rows = tuple(
            replace(row, after=step.after, reason=step.reason)
            if (row.cluster, row.workload, row.after) == (step.cluster, step.workload, step.before)
            else row
            for row in part.placements
        )
        if step.needs and freeing.issuperset(step.needs) and rows != part.placements:
            freeing.add(step.id)
            added.append(step)
            sheds = (
                row
                for one in former.applications
                for row in one.sheds
                if (row.cluster, row.made_room_for) == (step.cluster, step.workload)
            )
            parts[step.application] = replace(
                part,
                placements=rows,
                sheds=tuple(dict.fromkeys((*part.sheds, *sheds))),
                replaced=part.replaced + more,
                unplaced=part.unplaced - more,
                capacity_after=part.capacity_after + more,
            )
    return replace(latest, applications=tuple(parts.values()), steps=(*added, *latest.steps))


def _original_baseline(former: Plan, latest: Plan) -> tuple[BaselineReplicas, ...] | None:
    """Returns the baseline replicas recorded when the run began. Only an edit of the placement divides them again."""
    if former.resting is None:
        return None
    known = {(row.cluster, row.workload) for row in former.resting}
    newer = {(row.cluster, row.workload): row for row in latest.resting or ()}
    placements = {(row.workload, row.placement) for row in former.resting}
    edited = {row.workload for row in newer.values() if (row.workload, row.placement) not in placements}
    return (
        *(
            replace(new, found=row.found)
            if row.workload in edited and (new := newer.get((row.cluster, row.workload)))
            else row
            for row in former.resting
        ),
        *(row for row in latest.resting or () if (row.cluster, row.workload) not in known),
    )


def _split(step: Step, applications: tuple[ApplicationPlan, ...], share: float) -> list[Step]:
    if share >= 1 or not isinstance(step, ScaleStep):
        return [step]
    limit = movable_replicas(running_replicas(applications, step.workload), share)
    return [*split_scale_step(step, limit)] if limit else [step]


def _after_kept_steps(step: Step, kept: Sequence[Step]) -> Step:
    """The step, made to wait for kept steps that change the same object."""
    if isinstance(step, ScaleStep):
        earlier = [
            item.id for item in kept if isinstance(item, ScaleStep) and _scale_key(item) == _scale_key(step)
        ]
        return replace(step, needs=(*step.needs, *earlier[-1:]))
    if isinstance(step, ChangeRecordsStep):
        return _after_records(step, [item for item in kept if isinstance(item, ChangeRecordsStep)])
    return step


def _scale_key(step: ScaleStep) -> Scaled:
    return (step.cluster, step.workload, step.field)


def _after_records(step: ChangeRecordsStep, kept: Sequence[ChangeRecordsStep]) -> ChangeRecordsStep:
    """The step, starting from the result of kept changes that the zone did not show yet when the new plan was made."""
    changes, needs = [], list(step.needs)
    for change in step.changes:
        for item in kept:
            first = next((one for one in item.changes if one.after.key == change.after.key), None)
            if item.zone == step.zone and first is not None and first.before == change.before:
                change = replace(change, before=first.after)
                needs.append(item.id)
        changes.append(change)
    return replace(step, changes=tuple(changes), needs=tuple(dict.fromkeys(needs)))


def _merged(former: ApplicationPlan, latest: ApplicationPlan) -> ApplicationPlan:
    """Returns an application's latest plan, with its replica and DNS changes counted from the start of the former plan."""
    if latest.left_out is not None:
        return latest
    starts = {(row.workload, row.cluster): row.before for row in former.placements if row.after != row.before}
    rows = tuple(
        _counted_from(row, starts.get((row.workload, row.cluster), row.before)) for row in latest.placements
    )
    records = _merged_record_changes(former, latest)
    done = sum(
        start.before - then.before
        for start, then in zip(latest.placements, rows, strict=True)
        if start.before > then.before
    )
    return replace(
        latest,
        placements=rows,
        records=tuple(change for _, change in records),
        record_zones=_zones(records),
        lost=latest.lost + done,
        replaced=latest.replaced + done,
    )


def _zones(records: Sequence[tuple[ZoneName | None, RecordChange]]) -> tuple[ZoneName, ...]:
    """One zone for each record set; none if an older plan did not store them."""
    found = tuple(zone for zone, _ in records if zone is not None)
    return found if len(found) == len(records) else ()


def _merged_record_changes(
    former: ApplicationPlan, latest: ApplicationPlan
) -> tuple[tuple[ZoneName | None, RecordChange], ...]:
    """Record changes of both plans, counted from the former plan's start. Each provider is taken separately: one may
    lag behind.
    """
    first = {(zone, change.after.key): change for zone, change in former.zoned_records()}
    changed = tuple(
        (zone, replace(change, before=first[zone, change.after.key].before))
        if (zone, change.after.key) in first
        else (zone, change)
        for zone, change in latest.zoned_records()
    )
    again = {(zone, change.after.key) for zone, change in changed}
    carried = (
        (zone, change) for zone, change in former.zoned_records() if (zone, change.after.key) not in again
    )
    return (*carried, *changed)


def _counted_from(row: Placement, start: int) -> Placement:
    """The row, counted from the former plan's start if the workload has grown since."""
    return replace(row, before=start) if start < row.before else row
