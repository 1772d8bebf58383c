"""Plans pre-scaling that replaces no lost replicas, but scales up the clusters that have too many clients.

No evacuation follows. Either a DNS provider's own health checks have redirected the clients, or the cluster fails under its
load. The replicas use only free capacity, and stay within the placement's `max` and the autoscalers' limits.
"""

from collections.abc import Callable, Iterator
from fractions import Fraction
from math import ceil

from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import ApplicationPlan, Placement, Plan
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy, Workload
from failover.model.snapshot import Snapshot
from failover.model.suspensions import AddressReason, Suspension
from failover.model.verdict import VerdictKind
from failover.planner.clients.needs import clients_in, need_of, outlook_of
from failover.planner.clients.outlook import ROUNDING
from failover.planner.clients.replica_load import GUESS_ERROR
from failover.planner.clients.service import replicas_for_shares
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.moves.client_shares import replicas_for_peaks
from failover.planner.moves.losses import candidates
from failover.planner.placement.eligibility import cordon_of
from failover.planner.steps.assumptions import assumptions_of
from failover.planner.steps.builder import ApplicationSteps, Builder, Resize
from failover.planner.steps.split import split_large_steps
from failover.planner.target.baseline_recording import baseline_rows
from failover.planner.target.fleet_capacity import FleetCapacity

REASONS = {
    "clients": "the DNS provider's health checks send this cluster more clients",
    "overload": "the application fails under its load in this cluster",
}
"""By the `rule` of a placement row."""
RELAPSE_FACTOR = 2
"""Nothing measures how much a cluster lacks that fails only under load. Empty caches often halve its capacity."""

Goals = Callable[[FleetView, Application, Workload, FleetCapacity], dict[ClusterName, int]]


# -- which clusters fail under their load ------------------------------------------------------------------------------


def overloaded_shares(fleet: FleetView, application: Application) -> dict[ClusterName, Fraction]:
    """The clusters that fail under their load, each with the share of the application's demand that it needs.

    For example, three clusters run 4 replicas each, so the demand is 12. A cluster needs:

    * 2/3 of that if it fails under the clients of a neighbour: the replicas that serve both shares at their usual load.
    * 150 / 25 * 5/4 / 12 = 5/8 in a surge of 150 requests a second, if a replica carries 25. The 5/4 is a margin.
    * twice its usual 1/3 if it failed again after its address had returned, and passes without clients.
    * 1/2 if it has recovered, and cannot return because it would inherit clients of a cluster that stays out.
    """
    outlook, snapshot = outlook_of(fleet, application), fleet.snapshot
    overloaded, needed = outlook.overloaded(), {}
    for cluster in application.clusters:
        place, shares = (application.name, cluster), []
        if cluster in overloaded:
            shares.append(outlook.now().clusters[cluster].clients)
        if cluster in outlook.errors and (
            surge := _surge_share(fleet, application, cluster, beyond_ready=True)
        ):
            shares.append(surge * GUESS_ERROR)
        if has_relapsed(snapshot.suspensions.get(place)) and place not in snapshot.services:
            shares.append(RELAPSE_FACTOR * outlook.usual_shares.get(cluster, Fraction()))
        if cluster in fleet.suspended(application) and place not in snapshot.services:
            returned = outlook.cautious.with_shares(outlook.with_returned({cluster: 100})).clusters.get(
                cluster
            )
            if (
                returned
                and returned.overloaded
                and returned.clients > ROUNDING * outlook.usual_shares[cluster]
            ):
                shares.append(returned.clients)
        if any(shares) and fleet.kind(cluster) is not VerdictKind.DOWN:
            needed[cluster] = max(shares)
    return needed


def has_relapsed(suspension: Suspension | None) -> bool:
    """Whether the address is out of DNS because some of its requests failed, soon after an earlier return."""
    if suspension is None or not suspension.active or suspension.percent:
        return False
    return suspension.cause is AddressReason.OUTLIER and suspension.relapses > 0


def has_unusual_load(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether the cluster still has other clusters' clients, or more requests than its baseline replicas carry."""
    outlook = outlook_of(fleet, application)
    has_others = outlook.shares.get(cluster, 0) > ROUNDING * outlook.usual_shares.get(cluster, 0)
    return has_others or bool(_surge_share(fleet, application, cluster, beyond_ready=False))


def _surge_share(
    fleet: FleetView, application: Application, cluster: ClusterName, *, beyond_ready: bool
) -> Fraction:
    """The share of the demand that carries the cluster's requests. 0 if its baseline replicas do, or, with `beyond_ready`,
    its ready ones. A cluster that merely lacks pods has no surge.
    """
    rate = fleet.snapshot.requests_per_s.get((application.name, cluster))
    if not (rate and application.load.requests_per_replica and application.workloads):
        return Fraction()
    # `requestsPerReplica` describes the workload with the most replicas.
    needs = {workload.ref: need_of(fleet, application, workload) for workload in application.workloads}
    largest = max(needs, key=lambda ref: needs[ref].demand)
    need, state = needs[largest], fleet.state(cluster, largest)
    busy = Fraction(rate / application.load.requests_per_replica)
    available = max(need.resting.get(cluster, 0), state.ready if state and beyond_ready else 0)
    return busy / need.demand if need.demand and busy > available else Fraction()


def scaled_up_places(plan: Plan) -> set[tuple[ApplicationName, ClusterName]]:
    """The places that this plan scales up because they fail under their load."""
    parts = (part for part in plan.applications if part.left_out is None)
    return {
        (part.application, row.cluster) for part in parts for row in part.placements if row.rule == "overload"
    }


# -- the plans ---------------------------------------------------------------------------------------------------------


def plan_for_overloaded(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    """The request's sources are the clusters that fail under their load. They keep their clients, and get the replicas."""
    reason = f"{', '.join(request.sources)} needs more replicas for its load"
    return _plan(view_fleet(snapshot, policy, request), _overloaded_goals, "overload", reason)


def _overloaded_goals(
    fleet: FleetView, application: Application, workload: Workload, _: FleetCapacity
) -> dict[ClusterName, int]:
    need, goals = need_of(fleet, application, workload), {}
    if need.each or workload.has_single_writer(by_volume=workload.ref in fleet.with_single_volume):
        return {}
    for cluster, share in fleet.once(overloaded_shares, application).items():
        # The overload may fail the cluster's own probe, which would rule it out as a target for replacements.
        runs = fleet.serves(cluster) or fleet.kind(cluster) is VerdictKind.DATA_PLANE_DOWN
        cordoned = cordon_of(fleet.entries[cluster], fleet.snapshot.cordons) is not None
        if cluster in fleet.sources and runs and fleet.fresh(cluster) and not cordoned:
            goals[cluster] = ceil(share * need.demand)
    return goals


def plan_for_redirected(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    """The request's sources are the clusters that the provider withholds, although they pass their probes."""
    reason = f"the DNS provider's health checks fail for {', '.join(request.sources)}"
    return _plan(view_fleet(snapshot, policy, request), _redirected_goals, "clients", reason)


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


def _plan(fleet: FleetView, goals: Goals, rule: str, reason: str) -> Plan:
    request, generation, capacity = fleet.request, fleet.policy.generation, FleetCapacity(fleet)
    parts = []
    for application in sorted(fleet.policy.applications, key=lambda application: application.tier):
        if application.name in request.applications:
            resizes = list(_additions(fleet, application, goals, capacity, REASONS[rule]))
            parts.append(_part(fleet, application, resizes, rule))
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
    """Raises each workload towards its goals. An empty cluster, or one that awaits its failback, stays as it is."""
    for workload in application.workloads:
        wanted = goals(fleet, application, workload, capacity)
        for rule in workload.placement:
            cluster, state = rule.cluster, fleet.state(rule.cluster, workload.ref)
            if (
                not state
                or not state.wanted
                or state.unscalable
                or (cluster, application.name) in fleet.snapshot.away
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
        added if rule == "overload" else sum(row.before for row in placements if row.cluster in fleet.sources)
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
