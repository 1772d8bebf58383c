"""Plans pre-scaling that replaces no lost replicas, but scales up the clusters that have too many clients.

No evacuation follows. Either a DNS provider's own health checks have redirected the clients, or requests fail in the cluster
(a rise, which `planner/overload/` decides). The replicas use only free capacity, and stay within the placement's `max` and the autoscalers' limits.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from fractions import Fraction
from math import ceil

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.overloads import RiseRule, WorkloadPlace
from failover.model.plan import ApplicationPlan, Placement, Plan
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy, Workload, WorkloadRef
from failover.model.replicas import ReplicaMode
from failover.model.snapshot import Snapshot
from failover.model.values import replace
from failover.model.verdict import VerdictKind
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.replica_load import GUESS_ERROR
from failover.planner.clients.service import replicas_for_shares
from failover.planner.failback.rows import capacity_of, placement_rows
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.moves.client_shares import replicas_for_peaks
from failover.planner.moves.losses import candidates
from failover.planner.placement.eligibility import cordon_of
from failover.planner.presence import Presence, presence_in
from failover.planner.steps.assumptions import assumptions_of
from failover.planner.steps.builder import ApplicationSteps, Builder, Resize
from failover.planner.steps.split import split_large_steps
from failover.planner.target.baseline_recording import baseline_rows
from failover.planner.target.changes import changes_of, shrink_steps
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.target import Targets, current_targets

REDIRECTED = "clients"
REASONS = {
    REDIRECTED: "the DNS provider's health checks send this cluster more clients",
    RiseRule.RISE: "requests fail in this cluster, which may have too few replicas",
    RiseRule.TAKEN_BACK: "takes back the replicas that were added while requests failed",
    RiseRule.STEP_DOWN: "removes replicas that were added while requests failed; they return if requests fail again",
}
"""By the `rule` of a placement row."""

Goals = Callable[[FleetView, Application, Workload, FleetCapacity], dict[ClusterName, int]]


def workloads_that_may_rise(
    fleet: FleetView, application: Application, cluster: ClusterName
) -> Iterator[tuple[Workload, WorkloadState, int | None]]:
    """The workloads that automation may give more replicas in this cluster, each with its state and its highest count."""
    # The overload may fail the cluster's own probe, which would rule it out as a target for replacements.
    runs = fleet.serves(cluster) or fleet.kind(cluster) is VerdictKind.DATA_PLANE_DOWN
    if not (runs and fleet.fresh(cluster)) or presence_in(fleet, application, cluster) is Presence.AWAY:
        return
    if cordon_of(fleet.entries[cluster], fleet.snapshot.cordons) is not None:
        return
    for workload in application.workloads:
        rule = next((rule for rule in workload.placement if rule.cluster == cluster), None)
        state = fleet.state(cluster, workload.ref)
        if rule is None or state is None or not state.wanted or state.unscalable:
            continue
        is_single = workload.has_single_writer(by_volume=workload.ref in fleet.with_single_volume)
        # Each replica of a claim template leaves a volume behind. During a rollout, the new version may be what fails.
        if is_single or workload.mode is ReplicaMode.EACH or state.claim_templates or state.has_old_pods:
            continue
        limits = (rule.max_replicas, state.autoscaler.max_replicas if state.autoscaler else None)
        yield workload, state, min((limit for limit in limits if limit is not None), default=None)


def replicas_for_rate(
    fleet: FleetView, application: Application, workload: Workload, cluster: ClusterName
) -> int:
    """The replicas for a surge that Prometheus reports; 0 if the cluster's baseline carries its requests.

    For example, 150 requests a second at 25 for a replica need 6. A margin of a quarter makes that 8.
    `requestsPerReplica` describes the workload with the most replicas, and the others grow in proportion.
    """
    rate = fleet.snapshot.requests_per_s.get((application.name, cluster))
    if not (rate and application.load.requests_per_replica):
        return 0
    largest = max(
        (need_of(fleet, application, own) for own in application.workloads), key=lambda need: need.demand
    )
    busy = Fraction(rate / application.load.requests_per_replica)
    if not largest.demand or busy <= largest.resting.get(cluster, 0):
        return 0
    return ceil(busy * GUESS_ERROR * need_of(fleet, application, workload).demand / largest.demand)


def plan_rise(
    snapshot: Snapshot, policy: Policy, request: PlanRequest, counts: Mapping[WorkloadPlace, int]
) -> Plan:
    """The request's sources are the clusters in which requests fail. They keep their clients, and get these counts."""

    def goals(
        fleet: FleetView, application: Application, workload: Workload, _: FleetCapacity
    ) -> dict[ClusterName, int]:
        return {
            cluster: counts.get((application.name, cluster, workload.ref), 0) for cluster in fleet.sources
        }

    reason = f"requests fail in {', '.join(request.sources)}, which may need more replicas for its load"
    return _plan_additions(view_fleet(snapshot, policy, request), goals, RiseRule.RISE, reason)


def plan_take_back(
    snapshot: Snapshot, policy: Policy, request: PlanRequest, counts: Mapping[WorkloadPlace, int]
) -> Plan:
    """Lowers the request's sources to these counts, but never below their baseline."""
    fleet, parts, rule = view_fleet(snapshot, policy, request), [], RiseRule.TAKEN_BACK
    for application in fleet.policy.applications:
        if application.name not in request.applications:
            continue
        targets, build, steps = (
            current_targets(fleet, application, frozenset()),
            Builder(application=application.name),
            [],
        )
        lowered = set()
        for target in targets.values():
            for cluster in fleet.sources & target.goal.keys():
                if (count := counts.get((application.name, cluster, target.ref))) is not None:
                    target.goal[cluster] = min(
                        target.goal[cluster], max(count, target.replicas.at(cluster).resting)
                    )
                    lowered.add((cluster, target.ref))
            for change in changes_of(fleet, target):
                if change.shrinks and (change.cluster, target.ref) in lowered:
                    steps += shrink_steps(build, change, (), REASONS[rule])
        demand, capacity = capacity_of(fleet, application, targets)
        plan = ApplicationPlan(
            application=application.name,
            mode=application.mode,
            placements=rows_with_rule(fleet, targets, lowered, rule),
            demand=demand,
            capacity_after=capacity,
        )
        parts.append(split_large_steps(fleet, ApplicationSteps(plan=plan, steps=tuple(steps))))
    return _assemble(
        fleet, parts, f"{', '.join(request.sources)} gives back the replicas that were added for its failures"
    )


def rows_with_rule(
    fleet: FleetView,
    targets: Targets,
    places: Collection[tuple[ClusterName, WorkloadRef]],
    rule: RiseRule | None,
) -> tuple[Placement, ...]:
    """The placement rows of the targets. Those of `places` get the rule."""
    rows = (
        row
        for target in targets.values()
        for row in placement_rows(fleet, target)
        if row.cluster in target.goal
    )
    return tuple(
        replace(row, rule=rule.value, reason=REASONS[rule])
        if rule and (row.cluster, row.workload) in places
        else row
        for row in rows
    )


def plan_for_redirected(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    """The request's sources are the clusters that the provider withholds, although they pass their probes."""
    reason = f"the DNS provider's health checks fail for {', '.join(request.sources)}"
    return _plan_additions(view_fleet(snapshot, policy, request), _redirected_goals, REDIRECTED, reason)


def _redirected_goals(
    fleet: FleetView, application: Application, workload: Workload, capacity: FleetCapacity
) -> dict[ClusterName, int]:
    """The replicas for the clients that the name servers really send. An autoscaler measures those itself."""
    clients, need = clients_in(fleet, application), need_of(fleet, application, workload)
    planned, real = clients.shares(need.resting), clients.observed.shares(need.resting)
    needed, peaks = replicas_for_shares(clients.observed, need), replicas_for_peaks(clients.observed, need)
    return {
        cluster: max(needed.get(cluster, 0), peaks.get(cluster, 0))
        for cluster, (_, state) in candidates(fleet, application, workload, capacity.refusals, {}).items()
        if state.autoscaler is None and real.get(cluster, 0) > planned.get(cluster, 0)
    }


def _plan_additions(fleet: FleetView, goals: Goals, rule: str, reason: str) -> Plan:
    request, capacity, parts = fleet.request, FleetCapacity(fleet), []
    for application in sorted(fleet.policy.applications, key=lambda application: application.tier):
        if application.name in request.applications:
            resizes = list(_additions(fleet, application, goals, capacity, REASONS[rule]))
            parts.append(_part(fleet, application, resizes, str(rule)))
    return _assemble(fleet, parts, reason)


def _assemble(fleet: FleetView, parts: Sequence[ApplicationSteps], reason: str) -> Plan:
    request, generation = fleet.request, fleet.policy.generation
    plans, steps = tuple(part.plan for part in parts), tuple(step for part in parts for step in part.steps)
    concerned = fleet.sources.union(row.cluster for plan in plans for row in plan.placements)
    verdicts = tuple((name, fleet.kind(name)) for name in sorted(concerned))
    return Plan(
        run_kind=request.run_kind,
        domain=request.domain,
        sources=request.sources,
        policy_generation=generation,
        verdicts=verdicts,
        applications=plans,
        steps=steps,
        reasons=(reason,),
        assumptions=assumptions_of(generation, verdicts, steps, fleet.sources),
        resting=baseline_rows(fleet, plans, steps),
    )


def _additions(
    fleet: FleetView, application: Application, goals: Goals, capacity: FleetCapacity, reason: str
) -> Iterator[Resize]:
    """Raises each workload towards its goals. A cluster that is empty, or has been left, stays as it is."""
    for workload in application.workloads:
        wanted = goals(fleet, application, workload, capacity)
        for rule in workload.placement:
            cluster, state = rule.cluster, fleet.state(rule.cluster, workload.ref)
            if (
                not state
                or not state.wanted
                or state.unscalable
                or presence_in(fleet, application, cluster) is Presence.AWAY
            ):
                continue
            limits = (
                wanted.get(cluster, 0),
                rule.max_replicas,
                state.autoscaler.max_replicas if state.autoscaler else None,
            )
            missing = min(limit for limit in limits if limit is not None) - state.wanted
            if missing > 0 and (fits := capacity.take(cluster, workload, state, missing)):
                yield Resize.of(cluster, state, state.wanted + fits, reason)


def _part(fleet: FleetView, application: Application, resizes: list[Resize], rule: str) -> ApplicationSteps:
    after = {(resize.cluster, resize.workload): resize.after for resize in resizes}
    placements = tuple(
        Placement(
            workload=ref,
            cluster=name,
            before=state.wanted,
            after=after.get((name, ref), state.wanted),
            ready=state.ready,
            reason=REASONS[rule] if (name, ref) in after else "",
            rule=rule if (name, ref) in after else "",
        )
        for ref in dict.fromkeys(resize.workload for resize in resizes)
        for name in application.clusters
        if (state := fleet.state(name, ref)) is not None
    )
    # An overloaded cluster lacks what it gets. A withheld one has lost the use of its replicas.
    added = sum(resize.after - resize.before for resize in resizes)
    lost = (
        added
        if rule == RiseRule.RISE
        else sum(row.before for row in placements if row.cluster in fleet.sources)
    )
    plan = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        placements=placements,
        lost=lost,
        replaced=min(added, lost),
        unplaced=max(0, lost - added),
    )
    steps = tuple(Builder(application=application.name).grow(resizes))
    return split_large_steps(fleet, ApplicationSteps(plan=plan, steps=steps))
