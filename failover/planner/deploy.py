"""Plans a deploy: every cluster of an application gets its objects, and the replicas of its workloads are divided among them.

It adds before it takes away (I10), and moves replicas between clusters only where their number changed. A cluster that
cannot be asked delays no other: it is owed its objects.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from failover.model.ids import ClusterName, StepId
from failover.model.inventory import WorkloadState
from failover.model.objects import ClusterObjects, ObjectState, Release, Standing, WantedObject
from failover.model.plan import ApplicationPlan, ObjectRow, Placement
from failover.model.policy import Application, PlacementRule, Workload, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep, Phase, ScaleStep, Step
from failover.model.text import counted, some
from failover.planner.fleet_view import FleetView
from failover.planner.losses import Loss, PlacementRequest, Targets, candidates, is_single_writer
from failover.planner.objects.creation import ADOPT
from failover.planner.objects.object_steps import in_order, needed_by_replicas, object_step
from failover.planner.objects.rollout import staged
from failover.planner.objects.standing import rows_of
from failover.planner.placement.adapter import JointPlacement, place_jointly
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.relocation import ApplicationSteps
from failover.planner.steps.builder import Builder, ids

FORCE = "conflict"
"""The rule that a person overrides to take over fields of another manager."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Division:
    """How many replicas of a workload each cluster gets. `before`, `after`: by cluster. `place`: asks for more, None for none."""

    workload: Workload
    total: int
    before: Mapping[ClusterName, int]
    after: Mapping[ClusterName, int]
    place: PlacementRequest | None = None


def plan_deploy(
    fleet: FleetView, applications: Sequence[Application], free: FreeCapacity, targets: Targets
) -> list[ApplicationSteps]:
    """One part for each application. New replicas of all of them are placed together, because they share the room."""
    releases = {release.application: release for release in fleet.snapshot.releases}
    known = [one for one in applications if one.name in releases]
    divisions = {one.name: _divisions(fleet, one, releases[one.name], targets) for one in known}
    cases = [item.place for found in divisions.values() for item in found if item.place is not None]
    placed = place_jointly(fleet, cases, free, targets)
    return [
        _part(fleet, one, releases[one.name], [_with_places(item, placed) for item in divisions[one.name]])
        if one.name in releases
        else _without_manifests(one)
        for one in applications
    ]


def _without_manifests(application: Application) -> ApplicationSteps:
    refusal = Refusal(
        code="no-manifests",
        sentence=f"{application.name} has no manifests that can be deployed: see `failover validate`",
        application=application.name,
        overridable=False,
    )
    return ApplicationSteps(
        plan=ApplicationPlan(application=application.name, mode=application.mode, left_out=refusal)
    )


# -- replicas ----------------------------------------------------------------------------------------------------------


def _divisions(
    fleet: FleetView, application: Application, release: Release, targets: Targets
) -> list[Division]:
    totals = {
        ref: item.replicas
        for wanted in release.clusters.values()
        for item in wanted
        if (ref := item.ref.workload) is not None
    }
    if fleet.request.creates_only:
        return [
            _started(fleet, application, one)
            for one in application.workloads
            if one.ref in totals and totals[one.ref] is None and not is_single_writer(fleet, one)
        ]
    return [
        _started(fleet, application, workload)
        if totals[workload.ref] is None
        else _division(fleet, application, workload, totals[workload.ref] or 0, targets)
        for workload in application.workloads
        if workload.ref in totals
    ]


def _started(fleet: FleetView, application: Application, workload: Workload) -> Division:
    """An autoscaler sizes the workload. It does nothing at 0 replicas, so a new one gets its first."""
    before, after = {}, {}
    for rule in workload.placement:
        state = fleet.state(rule.cluster, workload.ref)
        if state is not None:
            lacking = fleet.creations.missing.get((rule.cluster, application.name), ())
            new = any(item.ref.workload == workload.ref for _, item in lacking)
            before[rule.cluster] = state.wanted
            after[rule.cluster] = max(state.wanted, int(new))
    return Division(workload=workload, total=sum(after.values()), before=before, after=after)


def _division(
    fleet: FleetView, application: Application, workload: Workload, total: int, targets: Targets
) -> Division:
    """What runs stays where it is. Only the difference to `total` is placed, or taken away."""
    states = {
        rule.cluster: state
        for rule in workload.placement
        if (state := fleet.state(rule.cluster, workload.ref)) is not None
        and (rule.cluster, application.name) not in fleet.snapshot.away  # a failback decides about these
    }
    # What a cluster that no longer serves still asks for helps no client.
    before = {name: state.wanted for name, state in states.items() if not fleet.kind(name).no_longer_serves}
    more = total - sum(before.values())
    if more <= 0:
        return Division(
            workload=workload, total=total, before=before, after=_less(workload, before, -more, fleet)
        )
    single = is_single_writer(fleet, workload)
    found = {
        name: place
        for name, place in candidates(fleet, application, workload, targets, {}).items()
        if name in before
    }
    place = PlacementRequest(
        application=application,
        workload=workload,
        loss=Loss(replicas=more, demand=total, kept=total - more, unknown=False),
        single=single,
        candidates=_one_of(found, before) if single else found,
    )
    return Division(workload=workload, total=total, before=before, after=before, place=place)


def _one_of(
    found: dict[ClusterName, tuple[PlacementRule, WorkloadState]], before: Mapping[ClusterName, int]
) -> dict[ClusterName, tuple[PlacementRule, WorkloadState]]:
    """A single writer grows where it runs; one that runs nowhere starts in the first cluster of its placement."""
    running = [name for name, replicas in before.items() if replicas]
    order = sorted(
        found, key=lambda name: (name not in running, found[name][0].group, -found[name][0].weight)
    )
    return {name: found[name] for name in order[:1]} if not running or order[:1] == running else {}


def _with_places(item: Division, placed: JointPlacement) -> Division:
    if item.place is None:
        return item
    totals = placed.totals.get(item.place.key, {})
    after = {name: max(replicas, totals.get(name, 0)) for name, replicas in item.before.items()}
    return replace(item, after=after)


def _less(
    workload: Workload, before: Mapping[ClusterName, int], fewer: int, fleet: FleetView
) -> dict[ClusterName, int]:
    """The replicas after `fewer` were taken away, one by one where a cluster is furthest above its share."""
    after = dict(before)
    rules = {rule.cluster: rule for rule in workload.placement}
    open_to = [name for name in after if fleet.control_is_up(name) and fleet.fresh(name)]
    for _ in range(fewer):
        able = [name for name in open_to if after[name] > rules[name].min_replicas] or [
            name for name in open_to if after[name]
        ]
        if not able:
            break
        fullest = max(able, key=lambda name: (_pressure(rules[name], after[name]), name))
        after[fullest] -= 1
    return after


def _pressure(rule: PlacementRule, replicas: int) -> tuple[int, float]:
    """Clusters of later groups give first, then those with the most replicas for their weight."""
    return rule.group, replicas / rule.weight if rule.weight else float("inf")


# -- one application ---------------------------------------------------------------------------------------------------


def _part(
    fleet: FleetView, application: Application, release: Release, divisions: Sequence[Division]
) -> ApplicationSteps:
    seen = {one.cluster: one for one in fleet.snapshot.objects}
    rows: list[ObjectRow] = []
    steps: dict[ClusterName, tuple[ObjectStep, ...]] = {}
    notes: list[str] = []
    for cluster, wanted in sorted(release.clusters.items()):
        look = seen.get(cluster, ClusterObjects(cluster=cluster, taken_mono=None))
        if not fleet.control_is_up(cluster):
            look = replace(look, taken_mono=None, states=())
        found = rows_of(application.name, wanted, look)
        if fleet.request.creates_only:
            found = found[: len(wanted)]  # it says nothing about the rest
        owed = sum(row.standing is Standing.OWED for row in found)
        if owed and look.taken_mono is not None:
            lost = some(str(row.object) for row in found if row.standing is Standing.OWED)
            notes.append(
                f"the controller no longer has the contents of {lost}, so {cluster} keeps what it has"
            )
        elif owed:
            notes.append(
                f"{cluster} cannot be asked now: it is owed {counted(owed, 'object')}, and gets what it lacks once it is back and "
                "stable"
            )
        changed = _changes(fleet, application, found, wanted, look)
        steps[cluster] = in_order(changed)
        applied = {step.object for step in changed}
        rows += [replace(row, applied=row.object in applied) for row in found]
    steps, waves, told = staged(fleet, application, release, steps)
    notes += [told] if told else []
    notes += _keep_their_pods(made for some in steps.values() for made in some)
    made: list[Step] = [*(step for cluster in sorted(steps) for step in steps[cluster]), *waves]
    scaled = _scale_steps(application, divisions, steps, fleet)
    added = sum(max(0, item.after[name] - item.before[name]) for item in divisions for name in item.after)
    wanted_more = sum(item.place.loss.replicas for item in divisions if item.place is not None)
    if added < wanted_more:
        notes.append(f"{wanted_more - added} of {wanted_more} new replicas have no place yet")
    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        notes=tuple(notes),
        placements=tuple(_row(fleet, item, name) for item in divisions for name in sorted(item.after)),
        lost=wanted_more,
        replaced=added,
        unplaced=wanted_more - added,
        demand=sum(item.total for item in divisions),
        capacity_after=sum(sum(item.after.values()) for item in divisions),
        objects=tuple(rows),
        release=release.version,
    )
    return ApplicationSteps(plan=part, steps=(*made, *scaled))


def _keep_their_pods(steps: Iterable[ObjectStep]) -> list[str]:
    """A ReplicaSet replaces no pod by itself, so its new version is not tried."""
    kept = sorted({str(step.object) for step in steps if step.uid and step.object.kind == "ReplicaSet"})
    return [f"{some(kept)}: its pods stay as they are; delete them to start new ones"] if kept else []


def _changes(
    fleet: FleetView,
    application: Application,
    rows: Sequence[ObjectRow],
    wanted: Sequence[WantedObject],
    look: ClusterObjects,
) -> list[ObjectStep]:
    """The changes of objects in one cluster. What is not ours, or another manager's, only at a person's word."""
    states = {state.ref: state for state in look.states}
    found = []
    for row, item in zip(rows, wanted, strict=False):  # what is extra comes after the wanted ones
        why = _why(fleet, row, states.get(row.object))
        if why:
            state = states.get(row.object)
            found.append(
                object_step(
                    application.name,
                    row,
                    item,
                    uid=state.uid if state is not None and state.exists else "",
                    force=row.standing in (Standing.NOT_OURS, Standing.CONFLICT),
                    reason=why,
                )
            )
    return found


def _why(fleet: FleetView, row: ObjectRow, state: ObjectState | None) -> str:
    """Why an object is applied; "" if it is not."""
    if state is None:
        return ""
    match row.standing:
        case Standing.MISSING:
            return "it is missing"
        case _ if fleet.request.creates_only:
            return ""
        case Standing.DIFFERS:
            return f"it differs: {row.detail}"
        case Standing.NOT_OURS if _asked(fleet, ADOPT):
            return "it is adopted"
        case Standing.CONFLICT if _asked(fleet, FORCE):
            return f"it differs, and its fields are taken over: {row.detail}"
    return ""


def _asked(fleet: FleetView, rule: str) -> bool:
    """Whether a person overrode this rule. It then refused something: only such objects ask."""
    if rule in fleet.request.overrides:
        fleet.overrides_used.add(rule)
        return True
    return False


def _row(fleet: FleetView, item: Division, cluster: ClusterName) -> Placement:
    state = fleet.state(cluster, item.workload.ref)
    before, after = item.before[cluster], item.after[cluster]
    word = (
        f"gets {after - before} more"
        if after > before
        else f"gives up {before - after}"
        if after < before
        else "stays"
    )
    return Placement(
        workload=item.workload.ref,
        cluster=cluster,
        before=before,
        after=after,
        ready=min(state.ready, state.wanted) if state is not None else 0,
        reason=f"{word}: {item.total} in all clusters",
    )


def _scale_steps(
    application: Application,
    divisions: Iterable[Division],
    objects: Mapping[ClusterName, tuple[ObjectStep, ...]],
    fleet: FleetView,
) -> tuple[Step, ...]:
    """Replicas that are added, once their objects stand; then, when those are ready, the ones that are too many."""
    build = Builder(application=application.name)
    grow: list[ScaleStep] = []
    shrink: list[tuple[ClusterName, WorkloadRef, int, int]] = []
    for item in divisions:
        for cluster, after in sorted(item.after.items()):
            state, before = fleet.state(cluster, item.workload.ref), item.before[cluster]
            if after > before and state is not None:
                grow += build.grow(
                    cluster,
                    state,
                    after=after,
                    needs=needed_by_replicas(objects.get(cluster, ()), item.workload.ref),
                    reason=f"{item.total} replicas in all clusters",
                )
            elif after < before:
                shrink.append((cluster, item.workload.ref, before, after))
    steps: list[Step] = [*grow]
    needs: tuple[StepId, ...] = ()
    if grow:
        targets = {(step.cluster, step.workload): step.after for step in grow}
        ready = build.wait_ready(
            "deployed",
            [(cluster, workload, number) for (cluster, workload), number in targets.items()],
            needs=ids(grow),
            reason="new replicas must be ready",
        )
        steps.append(ready)
        needs = (ready.id,)
    return (
        *steps,
        *(
            build.scale(
                cluster,
                workload,
                before=before,
                after=after,
                phase=Phase.RELEASE,
                needs=needs,
                reason="fewer replicas are wanted in all clusters",
            )
            for cluster, workload, before, after in shrink
        ),
    )
