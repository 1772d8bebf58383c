"""The planner's entry point: turns a snapshot of the fleet, the policy and a request into a plan for any kind of run.

A `part` is one application's share of the plan. `sources` are the clusters that the run leaves, or that a failback returns to.
A plan passes through four stages:

1. `plan` chooses the planner for the kind of run.
2. That planner makes the parts.
3. `_checked_part` completes each part by itself, and may refuse it.
4. `_assemble` adds the steps that depend on several parts, and joins them.
"""

from collections.abc import Iterable, Sequence

from failover.model.ids import Domain, DomainKind
from failover.model.objects import ObjectSyncStatus
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy
from failover.model.reasons import Refusal
from failover.model.snapshot import Snapshot
from failover.model.steps import ObjectStep
from failover.model.suspensions import Suspensions
from failover.model.team_steps import TeamStep
from failover.model.values import replace
from failover.model.verdict import VerdictKind
from failover.planner.clients.client_impact import refuse_if_more_clients_fail
from failover.planner.clients.failing_checks import plan_with_failing_last, refuse_if_check_fails
from failover.planner.databases.deciding import situations_of
from failover.planner.databases.deposed import plan_rejoin
from failover.planner.databases.leaving import plan_with_followers
from failover.planner.databases.parts import with_databases
from failover.planner.databases.together import sort_by_dependencies
from failover.planner.desired.missing_workloads import with_missing_workloads
from failover.planner.desired.served_release import with_release_note
from failover.planner.failback.at_once import plan_return_at_once
from failover.planner.failback.returning_moves import (
    applications_of,
    narrow_to_moved_sources,
    returning_applications,
    with_undone_moves,
)
from failover.planner.failback.shared_capacity import plan_failbacks
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.moves.claim_retention import with_claims_kept
from failover.planner.moves.connections import with_connection_drain
from failover.planner.moves.empty_starts import without_empty_starts
from failover.planner.moves.failing_source import (
    moves_only_clients,
    with_replicas_left,
)
from failover.planner.moves.in_vain import refuse_if_in_vain
from failover.planner.moves.joint_moves import plan_moves
from failover.planner.moves.prescaling import only_additions
from failover.planner.moves.restores import with_restores
from failover.planner.objects.creation import create_before_scale
from failover.planner.objects.cron_jobs import with_cron_jobs
from failover.planner.objects.deploy import plan_deploy
from failover.planner.objects.removal import plan_removal
from failover.planner.objects.webhook_workloads import keep_webhook_replicas
from failover.planner.placement.eligibility import target_refusals
from failover.planner.placement.plan_capacity import usable_capacity
from failover.planner.placement.unknown_capacity import with_unknown_capacity
from failover.planner.rebalance import plan_rebalance
from failover.planner.records.address_plans import address_plan, restored_by_person
from failover.planner.records.zone_repair import plan_zone_run
from failover.planner.scope import affected_applications, run_refusals
from failover.planner.steps.assumptions import assumptions_of, steady_sources
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.steps.shed import renumber_shed_steps
from failover.planner.steps.split import split_large_steps
from failover.planner.summary import summarize_plan
from failover.planner.target.baseline_recording import baseline_rows
from failover.planner.target.lost_moves import drained_by_lost_move, only_recorded
from failover.planner.target.unread_demand import assumed_demands, with_assumption_noted, with_demands
from failover.planner.team_steps.ordering import with_team_steps

PlanRefusals = tuple[Refusal, ...]


def plan(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    """Plan what the request asks for. Pure: the same input gives the same bytes."""
    if request.run_kind.about_database:
        return _plan_database_run(snapshot, policy, request)
    if request.run_kind is RunKind.ADDRESS_RESTORE:  # a saved plan of a failback
        return _plan_applications(snapshot, policy, replace(request, run_kind=RunKind.FAILBACK))
    if request.run_kind.about_names:
        return plan_zone_run(view_fleet(snapshot, policy, request))
    return _plan_applications(snapshot, policy, request)


def _plan_applications(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    fleet = view_fleet(snapshot, policy, request)
    # A drain that cannot reach its sources is planned as if it were asked to keep their replicas.
    leaves_replicas = moves_only_clients(fleet) and not request.keep_running
    if leaves_replicas:
        fleet = view_fleet(fleet.snapshot, policy, replace(request, keep_running=True))
    if assumed := assumed_demands(fleet):
        fleet = with_demands(fleet, assumed)
    refusals = run_refusals(fleet)

    if request.run_kind is RunKind.FAILBACK:
        return _plan_return(fleet, snapshot.suspensions, refusals)
    if request.run_kind.removes_objects:
        return _assemble(fleet, (), plan_removal(fleet), refusals)
    concerned = () if refusals else affected_applications(fleet)
    if request.run_kind is RunKind.SYNC:
        return _plan_sync(fleet, concerned)
    if request.run_kind is RunKind.DEPLOY:
        return _assemble(fleet, concerned, _plan_deploy_parts(fleet, concerned), refusals)

    parts = [
        with_assumption_noted(_checked_part(fleet, part), assumed) for part in _moved_parts(fleet, concerned)
    ]
    if not refusals:
        parts = with_databases(fleet, parts)
    if leaves_replicas:
        parts = [with_replicas_left(fleet, part) for part in parts]
        return replace(_assemble(fleet, concerned, parts, refusals), keep_running=False)
    return _assemble(fleet, concerned, parts, refusals)


# -- the planners ------------------------------------------------------------------------------------------------------


def _moved_parts(fleet: FleetView, concerned: tuple[Application, ...]) -> list[ApplicationSteps]:
    """The parts of an evacuation, a steering, a drain, a rebalancing or pre-scaling."""
    request = fleet.request
    if request.run_kind is RunKind.REBALANCE:
        moves = request.moves or fleet.policy.guards.rebalance_moves
        return plan_rebalance(fleet, concerned, usable_capacity(fleet, ()), target_refusals(fleet), moves)
    parts = plan_with_followers(
        fleet, concerned, lambda view, applications: plan_with_failing_last(view, applications, plan_moves)
    )
    if request.run_kind is RunKind.PREPARATION:
        return [only_additions(fleet, part) for part in parts]
    return parts


def _plan_database_run(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    """Plans a database's rejoin, or its switchover together with the move of the applications `beside` it."""
    database = next(
        situation for situation in situations_of(snapshot, policy) if situation.name == request.database
    )
    assert request.member is not None
    if request.run_kind is RunKind.REJOIN:
        return plan_rejoin(database, request.member, discards=request.accepts_loss)

    region_of, record = policy.fleet.region_of, database.state.record
    former_writers = (database.state.writer, *(deposed.cluster for deposed in record.deposed), record.demoted)
    lost_regions = [
        region_of[cluster]
        for cluster in former_writers
        if cluster and database.is_lost(cluster) and region_of[cluster] != region_of[request.member]
    ]
    if lost_regions and not database.writes(request.member):
        # An evacuation, so that one failback undoes the moves of the database and of its applications.
        domain = Domain(kind=DomainKind.REGION, name=lost_regions[0])
        lost = sorted(
            entry.name for entry in policy.fleet.clusters_in(domain) if database.is_lost(entry.name)
        )
        evacuation = replace(request, run_kind=RunKind.EVACUATION, domain=domain, sources=tuple(lost))
        return _plan_applications(snapshot, policy, evacuation)
    if database.manual and any(
        (request.member, application.name) in snapshot.away for application in database.beside
    ):
        # Its failback has waited for this word.
        domain = Domain(kind=DomainKind.REGION, name=region_of[request.member])
        sources = tuple(sorted(entry.name for entry in policy.fleet.clusters_in(domain)))
        failback = replace(request, run_kind=RunKind.FAILBACK, domain=domain, sources=sources)
        return _plan_applications(snapshot, policy, failback)
    # The applications follow the writer as in a `sync`.
    sync = _plan_applications(snapshot, policy, replace(request, run_kind=RunKind.SYNC))
    return replace(sync, run_kind=RunKind.SWITCH)


def _plan_deploy_parts(fleet: FleetView, concerned: tuple[Application, ...]) -> list[ApplicationSteps]:
    parts = plan_deploy(fleet, concerned, usable_capacity(fleet, ()), target_refusals(fleet))
    parts = [with_claims_kept(fleet, _mark_matching_objects(fleet, part)) for part in parts]
    return [split_large_steps(fleet, part) for part in parts]


def _plan_return(fleet: FleetView, suspensions: Suspensions, refusals: PlanRefusals) -> Plan:
    """Plans a failback. If it only has suspended addresses to restore, it needs no stable period and waits for no run."""
    failback = _plan_failback(fleet, refusals)
    moved = {name for move in fleet.displacements() for name in applications_of(move)}
    if not (parts := list(restored_by_person(fleet, suspensions, moved))):
        return failback
    restore = address_plan(fleet, parts, fleet.request.domain)
    if not failback.applications and moved.isdisjoint(fleet.request.applications or moved):
        return restore
    return replace(
        failback,
        applications=(*failback.applications, *restore.applications),
        steps=(*failback.steps, *restore.steps),
        overridden=restore.overridden,
    )


def _plan_failback(fleet: FleetView, refusals: PlanRefusals) -> Plan:
    """Plans the return of everything that finished runs moved off the sources."""
    displacements = fleet.displacements()
    fleet = narrow_to_moved_sources(fleet, displacements)
    returning = returning_applications(fleet, displacements)
    if not (refusals or returning or any(decision.asked for decision in fleet.decisions.values())):
        sentence = f"nothing to fail back: {fleet.request.domain} has no finished evacuation, drain or traffic move left to undo"
        refusals = (Refusal(code="nothing-to-fail-back", sentence=sentence, overridable=False),)
    applications = [fleet.policy.application(name) for name in returning]
    # A return at once changes only DNS, so it needs no API server.
    urgent = [part for application in applications if (part := plan_return_at_once(fleet, application))]
    if refusals and not urgent:
        return _assemble(fleet, (), [], refusals)
    parts = with_databases(fleet, urgent or _returned_parts(fleet, applications))
    parts, undone = with_undone_moves(fleet, displacements, returning, parts)
    return replace(_assemble(fleet, applications, parts, ()), undoes=undone)


def _plan_sync(fleet: FleetView, concerned: tuple[Application, ...]) -> Plan:
    """Plans the correction of all drift. An application without drift is in the plan only if the request names it."""
    parts = [_note_unfinished_rollout(fleet, part) for part in _returned_parts(fleet, concerned)]
    if not fleet.request.applications:
        parts = [
            part
            for part in parts
            if part.steps or part.plan.left_out or part.plan.held_back or part.plan.unplaced
        ]
    return _assemble(fleet, concerned, with_databases(fleet, parts), ())


def _returned_parts(fleet: FleetView, applications: Iterable[Application]) -> list[ApplicationSteps]:
    """The parts of a failback or a `sync`."""
    return [_checked_part(fleet, part) for part in plan_failbacks(fleet, applications)]


def combined_domain(domains: Sequence[Domain]) -> Domain:
    """One domain that names several, for display."""
    if len(domains) == 1:
        return domains[0]
    if len({domain.kind for domain in domains}) == 1:
        return Domain(kind=domains[0].kind, name=",".join(domain.name for domain in domains))
    return Domain(kind=DomainKind.FLEET, name=",".join(str(domain) for domain in domains))


# -- each part by itself -----------------------------------------------------------------------------------------------


def _checked_part(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    # The rules about data come first, because they may take steps away.
    part = without_empty_starts(fleet, part)
    # `with_restores` adds stops later, and checks all of them then.
    if not fleet.policy.application(part.plan.application).restored_workloads:
        part = with_claims_kept(fleet, part)
    # Objects are created before the first of the steps into which a scale-up was split.
    part = split_large_steps(fleet, part)
    part = _with_objects(fleet, part)
    # The first refusal stands, so the one that names a cause comes before those that name an effect.
    part = refuse_if_check_fails(fleet, part)
    part = refuse_if_more_clients_fail(fleet, part)
    return refuse_if_in_vain(fleet, part)


def _mark_matching_objects(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Marks the unmanaged objects that already match the application's manifests."""
    foreign = {
        (row.cluster, row.object) for row in part.plan.objects if row.standing is ObjectSyncStatus.NOT_OURS
    }
    if not foreign:
        return part
    equal = foreign & {
        (reading.cluster, state.ref)
        for reading in fleet.snapshot.objects
        for state in reading.states
        if state.differs == () and not state.refused
    }
    rows = (replace(row, equal=(row.cluster, row.object) in equal) for row in part.plan.objects)
    return replace(part, plan=replace(part.plan, objects=tuple(rows)))


def _with_objects(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Adds steps that create missing objects before a cluster is scaled up, and keeps the application's webhooks running."""
    made, steps = keep_webhook_replicas(fleet.residents, part.plan, part.steps)
    made, steps = create_before_scale(fleet.creations, made, steps, fleet.residents)
    return ApplicationSteps(plan=made, steps=steps)


def _note_unfinished_rollout(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    name = part.plan.application
    if name not in fleet.unproven:
        return part
    sentence = (
        f"the rollout of version {fleet.unproven[name]} has not succeeded: `failover deploy {name}` "
        f"continues the rollout, `failover deploy {name} --previous` rolls back"
    )
    held_back = (*part.plan.held_back, Refusal(code="unproven", sentence=sentence, application=name))
    return replace(part, plan=replace(part.plan, held_back=held_back, notes=(*part.plan.notes, sentence)))


# -- all parts together ------------------------------------------------------------------------------------------------


def _with_joint_steps(
    fleet: FleetView, parts: list[ApplicationSteps], *, is_refused: bool
) -> list[ApplicationSteps]:
    parts = [with_connection_drain(fleet, with_release_note(fleet, part)) for part in parts]
    if not (is_refused or fleet.request.run_kind.removes_objects):
        parts = with_restores(fleet, parts)
        parts = with_cron_jobs(fleet, parts)
    # A team's steps come last, because they are ordered against all others.
    if not is_refused:
        parts = with_team_steps(fleet, parts)
    return with_missing_workloads(fleet, parts)


def _assemble(
    fleet: FleetView,
    concerned: Iterable[Application],
    parts: list[ApplicationSteps],
    refusals: tuple[Refusal, ...],
) -> Plan:
    """Joins the applications' parts into one `Plan`, and adds the verdicts, assumptions and reasons."""
    request = fleet.request
    parts = _with_joint_steps(fleet, parts, is_refused=bool(refusals))
    drained = drained_by_lost_move(fleet, parts)
    parts = [only_recorded(part) if part.plan.application in drained else part for part in parts]
    steps = renumber_shed_steps(step for part in parts for step in part.steps)
    if any(part.plan.database for part in parts) or any(isinstance(step, TeamStep) for step in steps):
        steps = sort_by_dependencies(steps)
    named = fleet.sources.union(cluster for application in concerned for cluster in application.clusters)
    if request.run_kind.removes_objects:
        named = frozenset(step.cluster for step in steps if isinstance(step, ObjectStep))
    verdicts = tuple((cluster, fleet.kind(cluster)) for cluster in sorted(named))
    applications = tuple(with_unknown_capacity(fleet, part.plan) for part in parts)
    return Plan(
        run_kind=request.run_kind,
        domain=request.domain,
        sources=tuple(sorted(fleet.sources)),
        policy_generation=fleet.policy.generation,
        verdicts=verdicts,
        applications=applications,
        steps=steps,
        reasons=summarize_plan(fleet, parts, refusals),
        assumptions=assumptions_of(
            fleet.policy.generation, verdicts, steps, steady_sources(fleet.sources, request.failing_percent)
        ),
        refusals=refusals,
        hypothetical=bool(request.assume_down),
        overrides=tuple(sorted(set(request.overrides))),
        overridden=tuple(sorted(fleet.overrides_used)),
        failing_percent=request.failing_percent,
        previous=request.previous,
        connection_drain_s=request.connection_drain_s,
        keep_running=request.keep_running,
        resting=baseline_rows(fleet, applications, steps, drained),
        reached=tuple(
            name
            for name, kind in verdicts
            if kind is VerdictKind.UNKNOWN
            and name in fleet.verdicts
            and (
                fleet.verdicts[name].serves or (fleet.verdicts[name].blocked and fleet.trusted_by_hand(name))
            )
        ),
    )
