"""Plans pre-scaling for the clients that a DNS provider's own health checks send away from clusters that pass their probes.

No evacuation follows, so the replicas go where the name servers really send those clients. They use only free capacity.
"""

from collections.abc import Iterator

from failover.model.plan import ApplicationPlan, Placement, Plan
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy, Workload
from failover.model.snapshot import Snapshot
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import replicas_for_shares
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.moves.losses import candidates
from failover.planner.steps.assumptions import assumptions_of
from failover.planner.steps.builder import ApplicationSteps, Builder, Resize
from failover.planner.steps.split import split_large_steps
from failover.planner.target.baseline_recording import baseline_rows
from failover.planner.target.fleet_capacity import FleetCapacity

REASON = "the DNS provider's health checks send this cluster more clients"


def plan_for_redirected(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    """The request's sources are the clusters that the provider withholds."""
    fleet = view_fleet(snapshot, policy, request)
    capacity = FleetCapacity(fleet)
    chosen = (one for one in fleet.policy.applications if one.name in request.applications)
    parts = [_part(fleet, one, capacity) for one in sorted(chosen, key=lambda one: one.tier)]
    plans, steps = tuple(one.plan for one in parts), tuple(step for one in parts for step in one.steps)
    concerned = fleet.sources.union(row.cluster for one in plans for row in one.placements)
    verdicts = tuple((name, fleet.kind(name)) for name in sorted(concerned))
    return Plan(
        run_kind=request.run_kind,
        domain=request.domain,
        sources=request.sources,
        policy_generation=policy.generation,
        verdicts=verdicts,
        applications=plans,
        steps=steps,
        reasons=(f"the DNS provider's health checks fail for {', '.join(request.sources)}",),
        assumptions=assumptions_of(policy.generation, verdicts, steps, fleet.sources),
        resting=baseline_rows(fleet, plans, steps),
    )


def _part(fleet: FleetView, application: Application, capacity: FleetCapacity) -> ApplicationSteps:
    rows = [row for one in application.workloads for row in _additions(fleet, application, one, capacity)]
    after = {(row.cluster, row.workload): row.after for row in rows}
    placements = tuple(
        Placement(
            workload=ref,
            cluster=name,
            before=state.wanted,
            after=after.get((name, ref), state.wanted),
            ready=state.ready,
            reason=REASON if (name, ref) in after else "",
        )
        for ref in dict.fromkeys(row.workload for row in rows)
        for name in application.clusters
        if (state := fleet.state(name, ref)) is not None
    )
    lost = sum(row.before for row in placements if row.cluster in fleet.sources)
    added = sum(row.after - row.before for row in rows)
    plan = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        placements=placements,
        lost=lost,
        replaced=added,
        unplaced=max(0, lost - added),
    )
    steps = tuple(Builder(application=application.name).grow(rows))
    return split_large_steps(fleet, ApplicationSteps(plan=plan, steps=steps))


def _additions(
    fleet: FleetView, application: Application, workload: Workload, capacity: FleetCapacity
) -> Iterator[Resize]:
    """An autoscaler measures the new clients itself, and a cluster that awaits its failback stays as it is."""
    clients, need = clients_in(fleet, application), need_of(fleet, application, workload)
    planned, real = clients.shares(need.resting), clients.observed.shares(need.resting)
    needed = replicas_for_shares(clients.observed, need)
    for name, (rule, state) in candidates(fleet, application, workload, capacity.refusals, {}).items():
        if (
            state.autoscaler is not None
            or not state.wanted
            or (name, application.name) in fleet.snapshot.away
        ):
            continue
        wanted = needed.get(name, 0) if real.get(name, 0) > planned.get(name, 0) else 0
        wanted = wanted if rule.max_replicas is None else min(wanted, rule.max_replicas)
        if wanted > state.wanted and (fits := capacity.take(name, workload, state, wanted - state.wanted)):
            yield Resize.of(name, state, state.wanted + fits, REASON)
