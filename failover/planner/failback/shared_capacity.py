"""Plans the failback or the `sync` of several applications together, so that none blocks capacity that another needs.

For example, during an outage `shop` ran replacement replicas in `west`, and `reports` was scaled down to make them fit. Once
`shop`, the giver, removes them, the same plan scales `reports` back up to its baseline, its normal count. A part holds one
application's steps, and an earlier tier means a higher priority.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from failover.model.ids import ClusterName
from failover.model.plan import Shed
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.resources import minus, replicas_that_fit, total
from failover.model.steps import Phase, ScaleStep
from failover.model.values import replace
from failover.planner.failback.failback import ApplicationFailback, plan_failback
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer, replica_requests
from failover.planner.steps.builder import ApplicationSteps, Builder, ids
from failover.planner.target.changes import changes_of
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.target import Target, clusters_crowded_by, current_targets


def plan_failbacks(
    fleet: FleetView, applications: Iterable[Application], capacity: FleetCapacity | None = None
) -> list[ApplicationSteps]:
    """Return one part of the plan for each application, in the given order. Earlier tiers get the free capacity first."""
    capacity, applications = capacity or FleetCapacity(fleet), list(applications)
    found = {
        one.name: plan_failback(fleet, one, capacity)
        for one in sorted(applications, key=lambda one: one.tier)
    }
    if not fleet.sources and (first := _break_capacity_deadlock(fleet, list(found.values()))) is not None:
        found[first[0].name] = plan_failback(fleet, first[0], capacity, first[1])
    returns = [found[one.name] for one in applications]
    waiting = list(_waiting_for_capacity(fleet, returns))
    parts = [hand_over_capacity(fleet, one, waiting, capacity) for one in returns]
    regained = [row for part in parts for row in part.plan.sheds if row.cluster in fleet.sources]
    return [_with_regained(part, regained, one.withheld) for part, one in zip(parts, returns, strict=True)]


def _with_regained(
    part: ApplicationSteps, regained: Sequence[Shed], withheld: Collection[ClusterName]
) -> ApplicationSteps:
    """Count replicas as placed if they get the capacity of another application's replacement replicas.

    These replicas start after the plan has moved the clients, so their cluster may need a later `sync` to get traffic.
    """
    plan = part.plan
    placed = min(
        plan.unplaced, sum(row.after - row.before for row in regained if row.owner == plan.application)
    )
    if not placed or plan.left_out is not None:
        return part
    late = sorted({row.cluster for row in regained if row.owner == plan.application}.intersection(withheld))
    refusals = (
        Refusal(
            code="capacity-floor",
            sentence=f"cluster {name} gets its replicas back only at the end of this run, too late to be added to DNS; run "
            f"`failover sync {plan.application}` afterwards to send traffic to that cluster",
            application=plan.application,
        )
        for name in late
    )
    plan = replace(plan, lost=plan.lost - placed, unplaced=plan.unplaced - placed)
    return replace(part, plan=replace(plan, held_back=(*plan.held_back, *refusals)))


def _break_capacity_deadlock(
    fleet: FleetView, returns: Sequence[ApplicationFailback]
) -> tuple[Application, frozenset[ClusterName]] | None:
    """Break a deadlock in which applications wait for the capacity of each other's replacement replicas.

    Returns the lowest-priority application and the clusters in which it must scale down, or None.
    """
    for one in sorted(returns, key=lambda one: -one.application.tier):
        if one.part.plan.left_out or any(isinstance(step, ScaleStep) for step in one.part.steps):
            continue
        waiting = [
            target for target in one.targets.values() if target.no_room and not target.has_absent_baseline
        ]
        clusters = frozenset(
            name
            for target in waiting
            for name in target.goal
            if target.replicas.at(name).added > 0
            for ref, records in fleet.moves.records.items()
            if (record := records.get(name)) is not None and record.set_to < record.resting.replicas
            if (name, record.resting.application) not in fleet.snapshot.away and ref != target.ref
        ).union(*(clusters_crowded_by(fleet, target) for target in waiting))
        if clusters:
            return one.application, clusters
    return None


def _waiting_for_capacity(
    fleet: FleetView, returns: Sequence[ApplicationFailback]
) -> Iterator[tuple[Application, Target]]:
    """Yield the workloads of applications that are below their baseline in some cluster, even outside the plan. Earlier tiers come
    first.
    """
    planned = {one.application.name: one.targets for one in returns if one.part.plan.left_out is None}
    busy = {name for name, _ in fleet.snapshot.busy}
    short = {
        record.resting.application
        for records in fleet.moves.records.values()
        for record in records.values()
        if record.set_to < record.resting.replicas
    }
    for application in sorted(fleet.policy.applications, key=lambda one: one.tier):
        if application.name in short - busy - fleet.unproven.keys():
            targets = planned.get(application.name) or current_targets(fleet, application, homes=frozenset())
            yield from (
                (application, one) for one in targets.values() if not is_single_writer(fleet, one.workload)
            )


def hand_over_capacity(
    fleet: FleetView,
    giver: ApplicationFailback,
    waiting: Sequence[tuple[Application, Target]],
    capacity: FleetCapacity,
) -> ApplicationSteps:
    """Return the giver's part, plus final steps that scale other workloads up into the capacity that its replacement replicas
    free.
    """
    part = giver.part
    leaving = [one for target in giver.targets.values() for one in changes_of(fleet, target) if one.added < 0]
    if part.plan.left_out is not None or not leaving or not waiting:
        return part
    rows, notes = list[Shed](), list[str]()
    for cluster in sorted(
        {
            one.cluster
            for one in leaving
            if not capacity.refusals.get(one.cluster) or one.cluster in fleet.sources
        }
    ):
        gone = [one for one in leaving if one.cluster == cluster and one.state.autoscaler is None]
        freed = total([one.state.requests for one in gone for _ in range(-one.added)])
        for owner, target in waiting if gone else ():
            state = fleet.state(cluster, target.ref)
            lacking = target.replicas.at(cluster).resting - target.goal.get(cluster, 0)
            if owner.together and len(owner.workloads) > 1 and not target.goal.get(cluster):
                continue  # one part alone would serve nobody; a `sync` brings all of them
            if state is None or cluster not in target.goal or cluster in target.stuck or lacking <= 0:
                continue
            requests, before = replica_requests(target.workload, state), target.goal[cluster]
            fits = min(lacking, replicas_that_fit(freed, requests))
            if (
                target.replicas.derived
            ):  # These never ran, so a rule or a quota may keep them out whatever is freed.
                fits = min(fits, capacity.places_at_most(cluster, target.workload, state))
            freed = minus(freed, requests, fits)
            fits += capacity.take(cluster, target.workload, state, lacking - fits)
            if fits < lacking:
                notes.append(
                    f"application {owner.name} needs {lacking} more replicas of {target.ref} to return to its "
                    f"normal count in cluster {cluster}, which has capacity for {fits} of them"
                )
            if fits:
                target.goal[cluster] += fits
                rows.append(
                    Shed(
                        owner=owner.name,
                        workload=target.ref,
                        cluster=cluster,
                        before=before,
                        after=before + fits,
                        made_room_for=gone[0].state.ref,
                    )
                )
    build = Builder(application=giver.application.name)
    removals = [step for step in part.steps if isinstance(step, ScaleStep) and step.phase is Phase.RELEASE]
    steps = (
        build.regain(
            row,
            needs=ids(step for step in removals if step.cluster == row.cluster),
            reason=f"scales application {row.owner} back up, using the capacity freed by scaling down {row.made_room_for}",
        )
        for row in rows
    )
    return ApplicationSteps(
        plan=replace(part.plan, sheds=tuple(rows), notes=(*part.plan.notes, *notes)),
        steps=(*part.steps, *steps),
    )
