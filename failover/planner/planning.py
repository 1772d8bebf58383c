"""The planner's entry point: turns a snapshot of the fleet, the policy and a request into a plan for any kind of run.

A `part` is one application's share of the plan. `sources` are the clusters that the run leaves, or that a failback returns to.
"""

from collections.abc import Iterable, Sequence
from functools import partial
from itertools import starmap

from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.objects import ObjectSyncStatus
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, OnShortage, Policy
from failover.model.reasons import SOURCE_UNREACHABLE, Refusal, if_rebuilt
from failover.model.snapshot import Displacement, Snapshot
from failover.model.steps import ChangeRecordsStep, ObjectStep, ScaleStep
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
from failover.planner.failback.shared_capacity import plan_failbacks
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.moves.claim_retention import with_claims_kept
from failover.planner.moves.client_shares import (
    RequestsByApplication,
    with_client_minimums,
    with_misplaced_replicas,
    with_replicas_for_peaks,
)
from failover.planner.moves.connections import with_connection_drain
from failover.planner.moves.empty_starts import without_empty_starts
from failover.planner.moves.failing_source import (
    moves_only_clients,
    unreachable_sources,
    with_replicas_left,
)
from failover.planner.moves.in_vain import refuse_if_in_vain
from failover.planner.moves.losses import Eligibility, placement_requests
from failover.planner.moves.prescaling import only_additions
from failover.planner.moves.relocation import plan_relocation
from failover.planner.moves.restores import with_restores
from failover.planner.moves.shed_limits import with_shed_limits
from failover.planner.objects.creation import create_before_scale
from failover.planner.objects.cron_jobs import with_cron_jobs
from failover.planner.objects.deploy import plan_deploy
from failover.planner.objects.removal import plan_removal
from failover.planner.objects.webhook_workloads import keep_webhook_replicas
from failover.planner.placement.adapter import JointPlacement
from failover.planner.placement.eligibility import target_refusal, target_refusals
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.placement.plan_capacity import usable_capacity
from failover.planner.placement.unknown_capacity import with_unknown_capacity
from failover.planner.rebalance import plan_rebalance
from failover.planner.records.address_plans import address_plan, restored_by_person
from failover.planner.records.record_changes import clusters_behind
from failover.planner.records.zone_repair import plan_zone_run
from failover.planner.steps.assumptions import assumptions_of, steady_sources
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.steps.shed import renumber_shed_steps
from failover.planner.steps.split import split_large_steps
from failover.planner.summary import summarize_plan
from failover.planner.target.baseline_recording import baseline_rows
from failover.planner.target.lost_moves import drained_by_lost_move, only_recorded, stranded_writers
from failover.planner.target.unread_demand import assumed_demands, with_assumption_noted, with_demands
from failover.planner.team_steps.ordering import with_team_steps
from failover.planner.together.groups import published_in
from failover.planner.together.placing import Cases, place_together


def plan(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    """Plan what the request asks for. Pure: the same input gives the same bytes.

    All lost replicas are placed together, tier by tier, because they compete for the same free capacity.
    """
    if request.run_kind.about_database:
        return _plan_database_run(snapshot, policy, request)
    if request.run_kind is RunKind.ADDRESS_RESTORE:  # a saved plan of a failback
        request = replace(request, run_kind=RunKind.FAILBACK)
    fleet = view_fleet(snapshot, policy, request)
    if request.run_kind.about_names:
        return plan_zone_run(fleet)
    if leaves_replicas := moves_only_clients(fleet) and not request.keep_running:
        fleet = view_fleet(fleet.snapshot, policy, replace(request, keep_running=True))
    if assumed := assumed_demands(fleet):
        fleet = with_demands(fleet, assumed)
    refusals = _run_refusals(fleet)
    if request.run_kind is RunKind.FAILBACK:
        return _plan_return(fleet, snapshot.suspensions, refusals)
    if request.run_kind.removes_objects:
        return _assemble(fleet, (), plan_removal(fleet), refusals)
    concerned = () if refusals else _affected_applications(fleet)
    if request.run_kind is RunKind.SYNC:
        return _plan_sync(fleet, concerned)
    if request.run_kind is RunKind.DEPLOY:
        return _assemble(fleet, concerned, _plan_deploy_parts(fleet, concerned), refusals)
    if request.run_kind is RunKind.REBALANCE:
        free, moves = usable_capacity(fleet, ()), request.moves or policy.guards.rebalance_moves
        parts = plan_rebalance(fleet, concerned, free, target_refusals(fleet), moves)
    else:
        parts = plan_with_followers(
            fleet, concerned, lambda view, some: plan_with_failing_last(view, some, _plan_move)
        )
    if request.run_kind is RunKind.PREPARATION:
        parts = [only_additions(fleet, part) for part in parts]
    parts = [with_assumption_noted(_finalize_part(fleet, part), assumed) for part in parts]
    parts = parts if refusals else with_databases(fleet, parts)
    if leaves_replicas:
        parts = [with_replicas_left(fleet, part) for part in parts]
        return replace(_assemble(fleet, concerned, parts, refusals), keep_running=False)
    return _assemble(fleet, concerned, parts, refusals)


def _plan_database_run(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> Plan:
    """Plans a database switchover or rejoin.

    Applications with `beside` follow the writer as in a `sync`. Those in a lost region are evacuated instead, so that one
    failback undoes both moves.
    """
    found = next(one for one in situations_of(snapshot, policy) if one.name == request.database)
    assert request.member is not None
    if request.run_kind is RunKind.REJOIN:
        return plan_rejoin(found, request.member, discards=request.accepts_loss)
    region_of, record = policy.fleet.region_of, found.state.record
    left = (found.state.writer, *(one.cluster for one in record.deposed), record.demoted)
    regions = [
        region_of[one]
        for one in left
        if one and found.is_lost(one) and region_of[one] != region_of[request.member]
    ]
    if regions and not found.writes(request.member):
        lost = tuple(
            sorted(name for name, region in region_of.items() if region == regions[0] and found.is_lost(name))
        )
        domain = Domain(kind=DomainKind.REGION, name=regions[0])
        return plan(
            snapshot, policy, replace(request, run_kind=RunKind.EVACUATION, domain=domain, sources=lost)
        )
    if found.manual and any((request.member, one.name) in snapshot.away for one in found.beside):
        # Its failback has waited for this word.
        domain = Domain(kind=DomainKind.REGION, name=region_of[request.member])
        sources = tuple(sorted(one.name for one in policy.fleet.clusters_in(domain)))
        return plan(
            snapshot, policy, replace(request, run_kind=RunKind.FAILBACK, domain=domain, sources=sources)
        )
    return replace(plan(snapshot, policy, replace(request, run_kind=RunKind.SYNC)), run_kind=RunKind.SWITCH)


def _plan_deploy_parts(fleet: FleetView, concerned: tuple[Application, ...]) -> list[ApplicationSteps]:
    parts = plan_deploy(fleet, concerned, usable_capacity(fleet, ()), target_refusals(fleet))
    parts = [with_claims_kept(fleet, _mark_matching_objects(fleet, part)) for part in parts]
    return [split_large_steps(fleet, part) for part in parts]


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


def _finalize_part(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Splits the steps to respect `sharePerStep` and adds the objects that they need. Refuses the part if data or more clients
    would be lost, or if it is in vain.
    """
    part = without_empty_starts(fleet, part)
    # `with_restores` adds stops, and checks all of them then.
    if not fleet.policy.application(part.plan.application).restored_workloads:
        part = with_claims_kept(fleet, part)
    checked = refuse_if_check_fails(fleet, _with_objects(fleet, split_large_steps(fleet, part)))
    return refuse_if_in_vain(fleet, refuse_if_more_clients_fail(fleet, checked))


def _with_objects(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Adds steps that create missing objects before a cluster is scaled up, and keeps the application's webhooks running."""
    made, steps = keep_webhook_replicas(fleet.residents, part.plan, part.steps)
    made, steps = create_before_scale(fleet.creations, made, steps, fleet.residents)
    return ApplicationSteps(plan=made, steps=steps)


def _plan_move(fleet: FleetView, concerned: tuple[Application, ...]) -> list[ApplicationSteps]:
    """Plans the applications together. A drain waits for slowly starting replicas rather than leave their application out."""
    parts = _plan_jointly(fleet, concerned)
    if fleet.request.run_kind is RunKind.DRAIN and fleet.has_waiting_replicas and (left := _left_out(parts)):
        waiting = _plan_jointly(replace(fleet, awaited=left), concerned)
        return waiting if _left_out(waiting) < left else parts
    return parts


def _left_out(parts: Iterable[ApplicationSteps]) -> frozenset[ApplicationName]:
    return frozenset(one.plan.application for one in parts if one.plan.left_out)


ROUNDS_MAX = 40
"""The number of rounds that leave out one refused application at a time. Later rounds leave out all refused applications."""


def _plan_jointly(fleet: FleetView, concerned: tuple[Application, ...]) -> list[ApplicationSteps]:
    """Plans all affected applications together.

    Leaving an application out frees its planned capacity, so the others are placed again. The last application of the lowest
    tier is left out first, because earlier ones may then fit.
    """
    targets = target_refusals(fleet)
    free = usable_capacity(fleet, tuple(application.name for application in concerned))
    cases = {application.name: placement_requests(fleet, application, targets) for application in concerned}
    settled: dict[ApplicationName, ApplicationSteps] = {}
    for attempt in range(len(concerned) + 1):
        rest = [application for application in concerned if application.name not in settled]
        placed, parts = _place_for_clients(fleet, rest, cases, free, targets)
        refused = [one for one in rest if parts[one.name].plan.left_out is not None]
        taking = [one for one in refused if any(case.key in placed.totals for case in cases[one.name])]
        if not taking:
            settled |= parts
            break
        last = max(taking, key=lambda one: (one.tier, concerned.index(one)))
        for one in refused if attempt >= ROUNDS_MAX else [last]:
            settled[one.name] = parts[one.name]
    return [settled[application.name] for application in concerned]


def _place_for_clients(
    fleet: FleetView,
    applications: Sequence[Application],
    cases: Cases,
    free: FreeCapacity,
    targets: Eligibility,
) -> tuple[JointPlacement, dict[ApplicationName, ApplicationSteps]]:
    """Places by the policy's weights. If a cluster then has too few replicas for its clients, places again with that minimum.

    A placement that sheds is repeated with limits, because only now is it known where the clients will go.
    """

    def relocate(
        asked: RequestsByApplication, placed: JointPlacement
    ) -> dict[ApplicationName, ApplicationSteps]:
        return {
            one.name: plan_relocation(fleet, one, asked[one.name], placed, targets) for one in applications
        }

    def place(cases: Cases) -> tuple[JointPlacement, dict[ApplicationName, ApplicationSteps]]:
        asked, placed = place_together(fleet, cases, free, targets)
        parts = relocate(asked, placed)
        raised, placed = with_replicas_for_peaks(fleet, asked, placed, parts, free, targets)
        return placed, parts if raised == asked else relocate(raised, placed)

    asked = {one.name: cases[one.name] for one in applications}
    placed, parts = place(asked)
    for revise in (with_client_minimums, partial(with_misplaced_replicas, targets=targets)):
        again = {
            name: some
            if parts[name].without_room
            else tuple(revise(fleet, case, parts[name]) for case in some)
            for name, some in asked.items()
        }
        if again != asked:
            second = place(again)
            pairs = [(one, parts[name]) for name, one in second[1].items()]
            if not fleet.unplanned or (
                any(starmap(_differs, pairs)) and not any(starmap(_costs_more, pairs))
            ):
                asked, (placed, parts) = again, second
    if not placed.sheds:
        return placed, parts
    for borrower in applications:
        if borrower.on_shortage is OnShortage.SHED:
            name = borrower.name
            asked[name] = with_shed_limits(fleet, borrower, asked[name], parts[name].plan)
    return place(asked)


def _differs(second: ApplicationSteps, first: ApplicationSteps) -> bool:
    return [row.after for row in second.plan.placements] != [row.after for row in first.plan.placements]


def _costs_more(second: ApplicationSteps, first: ApplicationSteps) -> bool:
    """Whether more replicas wait for new nodes, find no place, or are shed. After a loss, that outweighs a better division."""
    shed_first, shed = (sum(row.before - row.after for row in one.plan.sheds) for one in (first, second))
    return (
        second.plan.on_new_nodes > first.plan.on_new_nodes
        or second.without_room > first.without_room
        or shed > shed_first
    )


def _plan_return_parts(fleet: FleetView, applications: Iterable[Application]) -> list[ApplicationSteps]:
    """Plans each application's part of a failback or a `sync`, in steps that respect `sharePerStep`."""
    return [_finalize_part(fleet, part) for part in plan_failbacks(fleet, applications)]


def combined_domain(domains: Sequence[Domain]) -> Domain:
    """One domain that names several, for display."""
    if len(domains) == 1:
        return domains[0]
    if len({domain.kind for domain in domains}) == 1:
        return Domain(kind=domains[0].kind, name=",".join(domain.name for domain in domains))
    return Domain(kind=DomainKind.FLEET, name=",".join(str(domain) for domain in domains))


def _plan_return(fleet: FleetView, suspensions: Suspensions, refusals: tuple[Refusal, ...]) -> Plan:
    """Plans a failback. If it only has suspended addresses to restore, it needs no stable period and waits for no run."""
    made = _plan_failback(fleet, refusals)
    moved = {name for item in fleet.displacements() for name in _applications_of(item)}
    if not (parts := list(restored_by_person(fleet, suspensions, moved))):
        return made
    restore = address_plan(fleet, parts, fleet.request.domain)
    if not made.applications and moved.isdisjoint(fleet.request.applications or moved):
        return restore
    return replace(
        made,
        applications=(*made.applications, *restore.applications),
        steps=(*made.steps, *restore.steps),
        overridden=restore.overridden,
    )


def _plan_failback(fleet: FleetView, refusals: tuple[Refusal, ...]) -> Plan:
    """Plans the return of everything that finished runs moved off the sources. `undoes` names the runs that it
    reverts completely.
    """
    displacements = fleet.displacements()
    fleet = _narrow_to_moved_sources(fleet, displacements)
    concerned = {
        application.name: (application, found)
        for application in fleet.policy.applications
        if (not fleet.request.applications or application.name in fleet.request.applications)
        and (found := tuple(item for item in displacements if application.name in _applications_of(item)))
    }
    for application in fleet.policy.applications:
        asked = not fleet.request.applications or application.name in fleet.request.applications
        if asked and any(name in fleet.sources for _, name in stranded_writers(fleet, application)):
            concerned.setdefault(application.name, (application, ()))
    returning = [one for one in fleet.decisions.values() if one.asked]
    for name in (one.name for decision in returning for one in decision.situation.beside):
        concerned.setdefault(name, (fleet.policy.application(name), ()))
    if not refusals and not concerned and not returning:
        refusals = (
            Refusal(
                code="nothing-to-fail-back",
                sentence=f"nothing to fail back: {fleet.request.domain} has no finished evacuation, drain or traffic move left to undo",
                overridable=False,
            ),
        )
    applications = [application for application, _ in concerned.values()]
    urgent = [part for one in applications if (part := plan_return_at_once(fleet, one))]
    if refusals and not urgent:
        return _assemble(fleet, (), [], refusals)
    parts = with_databases(fleet, urgent or _plan_return_parts(fleet, applications))
    back = {part.plan.application for part in parts if part.plan.left_out is None} & concerned.keys()
    undoes = tuple(
        item.run
        for item in displacements
        if fleet.sources.issuperset(item.plan.sources)
        and _applications_of(item) & {one.name for one in fleet.policy.applications}
        <= {name for name in back if item in concerned[name][1]}
    )
    for number, part in enumerate(parts):
        if (name := part.plan.application) in back:
            moves = (item for item in concerned[name][1] if item.run not in undoes)
            own = tuple(item.run for item in moves if item.awaited(name) <= fleet.sources)
            parts[number] = replace(part, plan=replace(part.plan, undoes=own))
    made = _assemble(fleet, applications, parts, ())
    return replace(made, undoes=undoes)


def _plan_sync(fleet: FleetView, concerned: tuple[Application, ...]) -> Plan:
    """Plans the correction of all drift. An application without drift is in the plan only if the request names it."""
    parts = [_note_unfinished_rollout(fleet, part) for part in _plan_return_parts(fleet, concerned)]
    named = fleet.request.applications
    told = [
        one
        for one in parts
        if named or one.steps or one.plan.left_out or one.plan.held_back or one.plan.unplaced
    ]
    return _assemble(fleet, concerned, with_databases(fleet, told), ())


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


def _narrow_to_moved_sources(fleet: FleetView, displacements: tuple[Displacement, ...]) -> FleetView:
    """Narrows the view's sources to the clusters that these runs moved something off.

    Other clusters of the region may run replacement replicas, which the failback removes as usual.
    """
    lost = fleet.sources & {name for item in displacements for name in item.plan.sources}
    lost |= fleet.sources & {
        one.target for one in fleet.decisions.values() if lost and one.asked and one.target
    }
    if not lost or lost == fleet.sources:
        return fleet
    request = replace(fleet.request, sources=tuple(name for name in fleet.request.sources if name in lost))
    return replace(fleet, sources=lost, request=request)


def _applications_of(done: Displacement) -> set[ApplicationName]:
    """Applications that the run moved or changed."""
    changed = {
        step.application for step in done.plan.steps if isinstance(step, ScaleStep | ChangeRecordsStep)
    }
    return changed.union(done.moved)


def _affected_applications(fleet: FleetView) -> tuple[Application, ...]:
    """Applications that run or are published in a source, in the policy's order. A rebalancing and a deploy have no
    source: they concern all, or those that were named.
    """
    asked = set(fleet.request.applications)
    return tuple(
        application
        for application in fleet.policy.applications
        if (not asked or application.name in asked)
        and not _never_served(fleet, application)
        and (
            fleet.sources.intersection(application.clusters)
            or (fleet.request.run_kind is RunKind.REBALANCE and application.workloads)
            or fleet.request.run_kind in (RunKind.DEPLOY, RunKind.SYNC)
            or _still_publishes(fleet, application)
        )
    )


def _still_publishes(fleet: FleetView, application: Application) -> bool:
    """Whether DNS still points to a source. A cluster removed from the placement stays protected until it leaves DNS too."""
    known = (name for name in application.dns if name.zone in fleet.zones)
    return bool(fleet.sources) and any(clusters_behind(fleet, name) & fleet.sources for name in known)


def _never_served(fleet: FleetView, application: Application) -> bool:
    """Whether automation would steer away from clusters in which the application's probe fails only because it has not served yet.

    Either a run has just started the application there, or a workload did not start. The move that added the cluster then
    places those replicas again.
    """
    request = fleet.request
    if request.run_kind is not RunKind.STEERING or not request.applications or request.by_person:
        return False

    def did_not_start(name: ClusterName) -> bool:
        had_clients = (
            name in published_in(fleet, application) or (name, application.name) in fleet.snapshot.away
        )
        started = fleet.started_at(application, name) is not None
        return started and not had_clients and not fleet.application_broken(application, name)

    return all(
        not fleet.kind(name).no_longer_serves
        and (fleet.just_started(application, name) or did_not_start(name))
        for name in fleet.sources
    )


def _run_refusals(fleet: FleetView) -> tuple[Refusal, ...]:
    """Reasons why no plan can be made at all."""
    unknown = sorted(fleet.sources - set(fleet.entries))
    if unknown:
        return (
            Refusal(
                code="unknown-cluster",
                sentence=f"the policy has no cluster {', '.join(unknown)}",
                overridable=False,
            ),
        )
    if fleet.request.run_kind is RunKind.DRAIN:
        return _refuse_unreachable_sources(fleet)
    if fleet.request.run_kind is RunKind.FAILBACK:
        return tuple(
            refusal
            if fleet.fresh(name) and fleet.kind(name) is not VerdictKind.CONTROL_PLANE_DOWN
            else replace(refusal, sentence=f"{refusal.sentence}; {if_rebuilt(name)}")
            for name in sorted(fleet.sources)
            if (refusal := target_refusal(fleet, fleet.entries[name]))
        )
    return ()


def _refuse_unreachable_sources(fleet: FleetView) -> tuple[Refusal, ...]:
    silent = unreachable_sources(fleet)
    if not silent or moves_only_clients(fleet):
        return ()
    refusal = Refusal(
        code=SOURCE_UNREACHABLE,
        sentence=(
            f"cannot drain {', '.join(silent)}: the API server there does not answer, or the workloads have "
            "not been read recently; `failover evacuate` works without the API server"
        ),
        evidence=tuple(f"{cluster}={fleet.kind(cluster)}" for cluster in silent),
        overridable=True,
    )
    return () if fleet.overridden(refusal) else (refusal,)


def _assemble(
    fleet: FleetView,
    concerned: Iterable[Application],
    parts: list[ApplicationSteps],
    refusals: tuple[Refusal, ...],
) -> Plan:
    """Joins the applications' parts into one `Plan`, and adds the verdicts, assumptions and reasons."""
    request = fleet.request
    parts = [with_connection_drain(fleet, with_release_note(fleet, part)) for part in parts]
    parts = (
        parts
        if refusals or request.run_kind.removes_objects
        else with_cron_jobs(fleet, with_restores(fleet, parts))
    )
    parts = with_missing_workloads(fleet, parts if refusals else with_team_steps(fleet, parts))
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
