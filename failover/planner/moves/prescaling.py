"""Plans pre-scaling ("preparation"): extra replicas in other clusters before a loss is confirmed, and their removal after a false
alarm.

Pre-scaling is the part of an evacuation that takes nothing away. It uses only free capacity, sheds nothing, starts no single
writer and changes no DNS record.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from math import ceil

from failover.model.ids import ApplicationName, ClusterName, RunId, StepId
from failover.model.overloads import RiseRule
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy, TrafficOrder, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.snapshot import Snapshot
from failover.model.steps import Phase, ScaleStep, Step
from failover.model.text import join_abbreviated
from failover.model.verdict import VerdictKind
from failover.planner.clients.needs import clients_in, outlook_of
from failover.planner.clients.sizing import STEP_SHARE
from failover.planner.failback.rows import capacity_of
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.moves.claim_retention import keeps_its_replicas, with_claims_kept
from failover.planner.moves.losses import is_single_writer
from failover.planner.moves.scale_up import replicas_for_rate, rows_with_rule
from failover.planner.objects.webhook_workloads import keep_webhook_replicas
from failover.planner.steps.assumptions import assumptions_of
from failover.planner.steps.builder import ApplicationSteps, Builder, Resize
from failover.planner.steps.split import split_large_steps
from failover.planner.target.baseline_recording import baseline_rows
from failover.planner.target.changes import changes_of, shrink_steps
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.replica_targets import grow_targets, shrink_targets
from failover.planner.target.shares import service_of
from failover.planner.target.target import Target, Targets, may_change
from failover.planner.together.groups import published_in


def only_additions(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Reduce one application's evacuation plan to the steps that add its own replicas, within its autoscalers' limits."""
    if part.plan.left_out is not None:
        return part
    application = next(one for one in fleet.policy.applications if one.name == part.plan.application)
    many = {one.ref for one in application.workloads if not is_single_writer(fleet, one)}
    if application.traffic is not TrafficOrder.ADAPTIVE:
        # After a false alarm these replicas could not be removed. Only adaptive traffic needs them before the verdict.
        many -= {workload.ref for workload in application.workloads if keeps_its_replicas(fleet, workload)}
    adds = [
        _within_autoscaler(fleet, step)
        for step in part.steps
        if isinstance(step, ScaleStep)
        and step.phase is Phase.CAPACITY
        and step.owner is None
        and step.workload in many
        and step.after > step.before
    ]
    steps = [step for step in adds if step.after > step.before]
    ends = {(step.cluster, step.workload): step.after for step in steps}
    placements = tuple(
        replace(row, after=max(row.before, ends.get((row.cluster, row.workload), row.before)))
        for row in part.plan.placements
    )
    replaced = min(part.plan.replaced, sum(row.after - row.before for row in placements))
    plan = replace(
        part.plan,
        placements=placements,
        sheds=(),
        records=(),
        record_zones=(),
        replaced=replaced,
        unplaced=max(0, part.plan.lost - replaced),
    )
    return ApplicationSteps(
        plan=plan, steps=_with_needs_among((*steps, *_hold_suspended(fleet, application)))
    )


def _hold_suspended(fleet: FleetView, application: Application) -> Iterator[ScaleStep]:
    """Raise the autoscalers' minimums in suspended clusters. Without clients they would shrink, and be too small for the restore."""
    build, reason = (
        Builder(application=application.name),
        "keeps the replicas that the returning clients will need",
    )
    for cluster in sorted(fleet.sources):
        suspension = fleet.snapshot.suspensions.get((application.name, cluster))
        if suspension is None or not suspension.active or not may_change(fleet, cluster):
            continue
        for ref in application.workloads_at(cluster):
            state, record = fleet.state(cluster, ref), fleet.moves.records.get(ref, {}).get(cluster)
            if state is None or state.autoscaler is None or not state.wanted or (record and record.limits):
                continue
            if state.scale_down_deletes_claims:  # the minimum could not be lowered again
                continue
            kept = min(
                max(state.wanted, record.resting.replicas if record else 0), state.autoscaler.max_replicas
            )
            if kept > state.autoscaler.min_replicas:
                yield build.scale_minimum(Resize.of(cluster, state, kept, reason), Phase.CAPACITY)


def _within_autoscaler(fleet: FleetView, step: ScaleStep) -> ScaleStep:
    """The step without a change of `maxReplicas`, which only a confirmed loss may raise."""
    state = fleet.state(step.cluster, step.workload)
    autoscaler = state.autoscaler if state is not None else None
    if autoscaler is None or step.after <= autoscaler.max_replicas:
        return step
    after = autoscaler.max_replicas
    name = StepId(f"{step.id.rpartition(':')[0]}:{after}")
    return replace(step, id=name, after=after, autoscaler_max=None, autoscaler_max_before=None)


def _with_needs_among(steps: Iterable[ScaleStep]) -> tuple[Step, ...]:
    steps = tuple(steps)
    known = {step.id for step in steps}
    return tuple(replace(step, needs=tuple(need for need in step.needs if need in known)) for step in steps)


# -- after a false alarm -----------------------------------------------------------------------------------------------


def end_prescaling(
    snapshot: Snapshot,
    policy: Policy,
    runs: Sequence[tuple[RunId, Plan]],
    only: Collection[ApplicationName] = (),
) -> Plan:
    """Plan the removal of the replicas that these pre-scaling runs added.

    `only` limits the plan to some applications. An application is left out, with a reason, while one of its pre-scaled clusters cannot be changed.
    """
    known = {entry.name for entry in policy.fleet.clusters}
    sources = tuple(sorted({name for _, plan in runs for name in plan.sources if name in known}))
    request = PlanRequest(run_kind=RunKind.PREPARATION, domain=runs[0][1].domain, sources=())
    fleet = view_fleet(snapshot, policy, request)
    names = snapshot.suspected.intersection(name for _, plan in runs for name in plan.changed)
    drilled = all(plan.starts_standby for _, plan in runs)
    scaled_up = {place for _, plan in runs for place in plan.risen_places}
    parts, stepping = list[ApplicationSteps](), list[ApplicationSteps]()
    for application in fleet.policy.applications:
        if application.name not in names or (only and application.name not in only):
            continue
        risen = [cluster for name, cluster in scaled_up if name == application.name]
        part, leaves_some = _plan_scale_down(fleet, application, risen, drilled=drilled)
        parts.append(split_large_steps(fleet, with_claims_kept(fleet, part)))
        if leaves_some and parts[-1].plan.left_out is None:
            stepping.append(parts[-1])
    # A step down leaves the pre-scaling in force, so it cannot share a run with applications whose pre-scaling ends.
    parts = stepping or parts
    applications, steps = (
        tuple(part.plan for part in parts),
        tuple(step for part in parts for step in part.steps),
    )
    concerned = {row.cluster for part in applications for row in part.placements}
    verdicts = tuple((name, fleet.kind(name)) for name in sorted(concerned.union(sources)))
    return Plan(
        run_kind=RunKind.PREPARATION,
        domain=request.domain,
        sources=sources,
        policy_generation=policy.generation,
        verdicts=verdicts,
        applications=applications,
        steps=steps,
        reasons=(
            f"the drill of the standby in {request.domain} is over"
            if drilled
            else f"no request fails in {request.domain} any more: the replicas that were added there are removed in steps"
            if scaled_up
            else f"{request.domain} serves again: the replicas that were added elsewhere during its suspected outage are removed",
        ),
        assumptions=assumptions_of(policy.generation, verdicts, steps, frozenset(sources)),
        undoes=() if stepping else tuple(run for run, _ in runs),
        resting=baseline_rows(fleet, applications, steps),
    )


def _plan_scale_down(
    fleet: FleetView, application: Application, scaled_up: Collection[ClusterName], *, drilled: bool
) -> tuple[ApplicationSteps, bool]:
    """The removal, and whether later steps have more to remove. `scaled_up`: the clusters that had a rise."""
    build, published = Builder(application=application.name), published_in(fleet, application)
    targets = shrink_targets(
        fleet, application, grow_targets(fleet, application, FleetCapacity(fleet)), published, published
    )
    standbys = _keep_serving_standbys(fleet, application, targets, published)
    cause = "a drill" if drilled else "an overload" if scaled_up else "an outage that was not confirmed"
    for target in (
        targets.values() if drilled else ()
    ):  # a drill's replicas replace none that are stuck elsewhere
        for name in target.goal.keys() - published:
            if not target.replicas.at(name).resting and may_change(fleet, name):
                target.goal[name] = 0
    unfinished = _limit_to_one_step(fleet, application, targets, published)
    # A lost cluster has no target. Unless the application has left it, no failback removes its replicas either.
    lost = [
        name
        for name in application.clusters
        if fleet.kind(name).no_longer_serves and (name, application.name) not in fleet.snapshot.away
    ]
    unreachable = {
        name
        for one in targets.values()
        for name in (*one.goal, *lost)
        if fleet.spare(name, one.ref) or one.replicas.at(name).limits
        if not may_change(fleet, name) or fleet.kind(name) not in (VerdictKind.HEALTHY, VerdictKind.DEGRADED)
    }
    steps = tuple(
        step
        for target in targets.values()
        for change in changes_of(fleet, target)
        if change.shrinks
        for step in shrink_steps(build, change, (), f"removes replicas that were pre-scaled for {cause}")
    )
    # The last step is watched like the others, because it returns to the count that once failed.
    risen = published & set(scaled_up)
    watched = {
        (step.cluster, step.workload)
        for step in steps
        if isinstance(step, ScaleStep) and step.cluster in risen
    }
    rows = rows_with_rule(fleet, targets, unfinished | watched, RiseRule.STEP_DOWN)
    demand, capacity = capacity_of(fleet, application, targets)
    refusal = _unreachable_refusal(application.name, unreachable) if unreachable else None
    # A standby's clients are all extra. If that held the removal back, `status` would never offer the `sync`.
    refusal = refusal or _refuse_if_still_loaded(fleet, application, set(scaled_up) - standbys)
    refusal = refusal or _refuse_if_still_needed(fleet, application, targets, published)
    if unfinished and not steps:
        refusal = refusal or _refuse_failed_count(application.name, {cluster for cluster, _ in unfinished})
    plan = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        left_out=refusal,
        placements=rows,
        demand=demand,
        capacity_after=capacity,
    )
    plan, kept_steps = keep_webhook_replicas(fleet.residents, plan, () if refusal else steps)
    return ApplicationSteps(plan=plan, steps=kept_steps), bool(unfinished)


def _limit_to_one_step(
    fleet: FleetView, application: Application, targets: Targets, published: Collection[ClusterName]
) -> set[tuple[ClusterName, WorkloadRef]]:
    """Lets each risen cluster in DNS lose at most a quarter of their replicas, and returns where some are left to remove.

    Nothing but errors tells whether the load is still there. So 8 replicas become 6, and then 4.
    """
    risen = {cluster for cluster in published if (application.name, cluster) in fleet.snapshot.risen}
    unfinished = set()
    for target in targets.values():
        for cluster in target.goal.keys() & risen:
            current = target.replicas.at(cluster).current - target.stuck.get(cluster, 0)
            kept = max(
                current - ceil(current * STEP_SHARE), _above_failed_count(fleet, application, target, cluster)
            )
            if min(kept, current) > target.goal[cluster]:
                target.goal[cluster] = min(kept, current)
                unfinished.add((cluster, target.ref))
    return unfinished


def _above_failed_count(
    fleet: FleetView, application: Application, target: Target, cluster: ClusterName
) -> int:
    """The fewest replicas that have not failed under the cluster's clients. 0 if the failed count deserves another try."""
    failed = fleet.snapshot.failed_counts.get((application.name, cluster, target.ref))
    if failed is None:
        return 0
    too_few = failed.too_few_for(float(outlook_of(fleet, application).shares.get(cluster, 0)))
    usual = fleet.snapshot.usual.get((application.name, target.ref)) or target.replicas.resting
    # The usual count has served these clients before, so its first failure may have been a passing surge.
    # A standby has no such count.
    return 0 if failed.times == 1 and 0 < usual.get(cluster, 0) <= too_few else too_few + 1


def _refuse_failed_count(application: ApplicationName, clusters: Collection[ClusterName]) -> Refusal:
    return Refusal(
        code="capacity-floor",
        sentence=f"requests have lately failed in {join_abbreviated(sorted(clusters))} with fewer replicas than run now",
        application=application,
        overridable=False,
    )


def _keep_serving_standbys(
    fleet: FleetView, application: Application, targets: Targets, published: Collection[ClusterName]
) -> set[ClusterName]:
    """Returns the standbys that are still in DNS. They keep their replicas, because this plan moves no clients.

    A `sync` does both.
    """
    clients = clients_in(fleet, application)
    usual = {name for one in targets.values() for name in clients.baseline_shares(one.replicas.resting)}
    standbys = set(published) - usual if clients.known else set()
    for target in targets.values():
        for name in target.goal.keys() & standbys:
            target.goal[name] = max(target.goal[name], target.replicas.at(name).current)
    return standbys


def _refuse_if_still_needed(
    fleet: FleetView, application: Application, targets: Targets, published: Collection[ClusterName]
) -> Refusal | None:
    """Refuse a removal that would fall below the floor, for example after somebody has removed other clusters from DNS.

    Like the guard of each removal, it counts no replicas in a cluster that cannot be read.
    """
    for target in targets.values():
        losing = [
            one.cluster for one in changes_of(fleet, target) if one.shrinks and one.cluster in published
        ]
        # Replicas that cannot start are removed first.
        stuck = {name: max(0, count + target.change(name)) for name, count in target.stuck.items()}
        stuck |= {name: goal for name, goal in target.goal.items() if not fleet.fresh(name)}
        if losing and not service_of(fleet, application, replace(target, stuck=stuck), published).keeps(
            application.floor
        ):
            return Refusal(
                code="capacity-floor",
                sentence=f"the pre-scaled replicas of {target.ref} in {join_abbreviated(losing)} are still needed for the traffic that DNS sends there",
                application=application.name,
                overridable=False,
            )
    return None


def _refuse_if_still_loaded(
    fleet: FleetView, application: Application, scaled_up: Collection[ClusterName]
) -> Refusal | None:
    """Refuse a removal that would bring an overload back."""
    outlook = outlook_of(fleet, application)
    loaded = sorted(
        cluster
        for cluster in scaled_up
        if outlook.has_extra_clients(cluster)
        or any(replicas_for_rate(fleet, application, workload, cluster) for workload in application.workloads)
    )
    if loaded:
        return Refusal(
            code="capacity-floor",
            sentence=f"the replicas that were added in {join_abbreviated(loaded)} are still needed for the load there",
            application=application.name,
            overridable=False,
        )
    return None


def _unreachable_refusal(application: ApplicationName, clusters: Iterable[ClusterName]) -> Refusal:
    names = ", ".join(sorted(clusters))
    return Refusal(
        code="control-plane",
        sentence=f"{names} cannot be changed now, so the replicas that were added there for a suspected outage keep running",
        application=application,
        overridable=False,
    )
