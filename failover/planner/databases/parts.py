"""Adds the steps that move each database's writer (primary) to a plan, and orders the applications' steps around them.

A plan has one part, a list of steps, for each application and each database. An application with `beside: true` must be served
in the writer's region: if the writer moves to `west`, DNS for `shop` changes only once the new writer is stable, and stays
unchanged if the move is blocked. `decision.way` says how the new writer is promoted, and is None if nothing moves.
"""

from collections.abc import Collection, Iterator, Sequence

from failover.model.database_steps import DatabaseMove, PromotionMethod, WaitServedStep
from failover.model.databases import part_name
from failover.model.ids import ApplicationName, StepId
from failover.model.plan import ApplicationPlan, RunKind
from failover.model.policy import TrafficOrder
from failover.model.reasons import Refusal
from failover.model.records import RecordChange
from failover.model.steps import ChangeRecordsStep, Phase, ScaleField, ScaleStep, Step, WaitReadyStep
from failover.model.values import replace
from failover.planner.databases.beside import unfenced_regions
from failover.planner.databases.following import following_steps
from failover.planner.databases.situation import WriterDecision
from failover.planner.databases.together import propagate_refusals, with_known_needs
from failover.planner.databases.writer_steps import (
    commit_steps,
    follow_notes,
    follow_steps,
    new_standby_steps,
    role_steps,
    writer_dns_change,
)
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.steps.builder import ApplicationSteps, Builder, ids, with_dependencies
from failover.planner.together.groups import published_in

Parts = dict[ApplicationName, ApplicationSteps]


def with_databases(fleet: FleetView, planned: Sequence[ApplicationSteps]) -> list[ApplicationSteps]:
    """Return the planned parts plus those of the databases. Pre-scaling only adds replicas, so it gets no database parts."""
    if not fleet.decisions or fleet.request.run_kind is RunKind.PREPARATION:
        return list(planned)
    parts = {one.plan.application: one for one in planned}
    for decision in fleet.decisions.values():
        fleet.overrides_used.update(decision.overridden)
        parts |= _refuse_unfenced_failback(fleet, decision, parts)
        if decision.way is not None:
            parts |= _parts_for_move(fleet, decision, parts)
        elif decision.refusal is not None:
            parts |= _parts_while_blocked(fleet, decision, decision.refusal, parts)
    plans = propagate_refusals([one.plan for one in parts.values()])
    found = [
        replace(one, plan=plan, steps=() if plan.left_out else one.steps)
        for one, plan in zip(parts.values(), plans, strict=True)
    ]
    known = {step.id for one in found for step in one.steps}
    return [replace(one, steps=with_known_needs(one.steps, known)) for one in found]


def _left_out(part: ApplicationSteps, refusal: Refusal) -> ApplicationSteps:
    """Return the part without its changes, with `refusal` as the reason."""
    refusal = replace(refusal, application=part.plan.application)
    plan = replace(
        part.plan, left_out=refusal, held_back=(), records=(), record_zones=(), sheds=(), replaced=0
    )
    return ApplicationSteps(plan=plan)


def _refuse_unfenced_failback(fleet: FleetView, decision: WriterDecision, parts: Parts) -> Parts:
    """Refuse the applications' failback to a region where a replaced primary may still accept writes."""
    found, region_of = decision.situation, fleet.policy.fleet.region_of
    regions = unfenced_regions(found, found.state.writer) if fleet.returns else ()
    homes = {region_of[name] for name in fleet.sources}.intersection(regions)
    deposed = next((name for name in found.state.unfenced(found.now) if region_of[name] in homes), None)
    if deposed is None:
        return {}
    sentence = (
        f"the old writer of {found.name} at {deposed} may still accept writes, so traffic cannot "
        f"return to its region: see `failover database status {found.name}`"
    )
    refusal = found.refuse("unfenced", sentence)
    return {one.name: _left_out(parts[one.name], refusal) for one in found.applications if one.name in parts}


def _database_part(decision: WriterDecision) -> ApplicationPlan:
    found, target, way = decision.situation, decision.target, decision.way
    lossy = way.lossy if way is not None else decision.prepares and not found.writes(found.state.writer)
    move = DatabaseMove(
        database=found.database.name,
        source=found.state.writer,
        target=target,
        way=way,
        safe_until=found.safe_until(target) if lossy and target is not None else None,
        applications=tuple(one.name for one in found.applications),
        beside=tuple(one.name for one in found.beside),
        command=decision.command,
    )
    return ApplicationPlan(application=part_name(found.database.name), mode=found.mode, database=move)


def _parts_while_blocked(fleet: FleetView, decision: WriterDecision, refusal: Refusal, parts: Parts) -> Parts:
    """Return the parts for a writer that cannot move yet. Its `beside` applications keep their DNS records, but are pre-scaled if
    a move is expected.
    """
    found: Parts = {}
    for application in (one for one in decision.situation.beside if one.name in parts):
        part = parts[application.name]
        steps = _scale_up_steps(fleet, part) if decision.prepares else ()
        held = replace(refusal, application=application.name)
        plan = replace(
            part.plan,
            records=(),
            record_zones=(),
            held_back=(held,),
            placements=tuple(row for row in part.plan.placements if row.after >= row.before),
        )
        found[application.name] = (
            ApplicationSteps(plan=plan, steps=steps) if steps else _left_out(part, refusal)
        )
    if decision.asked:
        own = replace(_database_part(decision), left_out=refusal)
        found[own.application] = ApplicationSteps(plan=own)
    return found


def _scale_up_steps(fleet: FleetView, part: ApplicationSteps) -> tuple[Step, ...]:
    """The steps that add replicas, with those that they need. None waits for replicas: they may not get ready without a writer."""
    workloads = fleet.policy.application(part.plan.application).workloads
    singles = {one.ref for one in workloads if is_single_writer(fleet, one)}
    adding = (
        one
        for one in part.steps
        if isinstance(one, ScaleStep) and one.phase is Phase.CAPACITY and one.after > one.before
        if one.workload not in singles and not _is_already_added(fleet, one)
    )
    kept = with_dependencies(ids(adding), part.steps)
    return tuple(one for one in part.steps if one.id in kept)


def _is_already_added(fleet: FleetView, step: ScaleStep) -> bool:
    """Whether an earlier run has added these replicas already."""
    state = fleet.state(step.cluster, step.workload)
    if state is not None and step.field is ScaleField.AUTOSCALER_MIN:
        return state.autoscaler is not None and state.autoscaler.min_replicas >= step.after
    return state is not None and state.wanted >= step.after


def _parts_for_move(fleet: FleetView, decision: WriterDecision, parts: Parts) -> Parts:
    """Return the database's part for moving its writer, and the parts of its `beside` applications, made to wait for that."""
    found, target = decision.situation, decision.target
    assert target is not None
    assert decision.way is not None
    own, name = _database_part(decision), writer_dns_change(found, fleet.snapshot, target)
    urgent = decision.way.lossy or fleet.unplanned or not found.writes(found.state.writer)
    if isinstance(name, Refusal) and not urgent:
        return _parts_while_blocked(fleet, replace(decision, way=None), name, parts)
    beside = [
        parts[one.name] for one in found.beside if one.name in parts and parts[one.name].plan.left_out is None
    ]
    for part in beside if not urgent and target != found.state.writer else ():
        if (refusal := _refuse_stranded_clients(fleet, decision, part)) is not None:
            return {
                part.plan.application: _left_out(part, refusal),
                own.application: ApplicationSteps(plan=own),
            }
    chain = role_steps(
        decision, () if urgent else tuple(one for part in beside for one in _readiness_steps(fleet, part))
    )
    steady, steps = chain.needs if chain.steps else (), [*chain.steps]
    steps += follow_steps(decision, steady)
    reached = steady
    if isinstance(name, RecordChange) and found.database.dns is not None:
        build, zone = Builder(application=own.application), found.database.dns.zone
        records = build.change_records_in_parts(
            fleet,
            zone,
            (name,),
            needs=steady,
            reason="points the database's DNS name at the writer",
            adopt=True,
        )
        expired = build.wait_for_old_ttl(
            records, then_shrinks=False, reason="DNS resolvers may still return the old writer's address"
        )
        own, reached = replace(own, records=(name,), record_zones=(zone,)), (expired.id,)
        steps += [*records, expired]
    following = following_steps(fleet, decision, parts, reached)
    steps += following
    steps += () if urgent else new_standby_steps(decision, (*reached, *ids(following)))
    steps += commit_steps(
        decision, steady and (*steady, *ids(one for one in steps if isinstance(one, ChangeRecordsStep)))
    )
    own = replace(
        own,
        notes=(*_notes(decision), *_cautions(decision), *follow_notes(decision)),
        held_back=(name,) if isinstance(name, Refusal) else (),
    )
    tied = {part.plan.application: _wait_for_new_writer(part, decision, steady, following) for part in beside}
    return {**tied, own.application: ApplicationSteps(plan=own, steps=tuple(steps))}


def _refuse_stranded_clients(
    fleet: FleetView, decision: WriterDecision, part: ApplicationSteps
) -> Refusal | None:
    """Refuses a planned move after which clients of this application would still go to the old writer's region."""
    application = fleet.policy.application(part.plan.application)
    changes = [(zone, change) for zone, change in part.plan.zoned_records() if zone is not None]
    left = sorted(
        one for one in published_in(fleet, application, changes) if not fleet.gets_writer(application, one)
    )
    if not left and not part.plan.held_back:
        return None
    sentence = (
        f"the application's traffic would stay at {', '.join(left)}, because no cluster in the same "
        f"region as the new database writer ({decision.target}) can take that traffic"
    )
    if (decision.target, application.name) in fleet.snapshot.away and decision.target is not None:
        sentence += (
            ": the application was moved away from that region earlier. To bring back the application and the database "
            f"writer, run `failover failback region/{fleet.policy.fleet.region_of[decision.target]}`"
        )
    return next(iter(part.plan.held_back), None) or decision.situation.refuse("beside", sentence)


def _readiness_steps(fleet: FleetView, part: ApplicationSteps) -> tuple[StepId, ...]:
    """Return the steps after which writes may pause: the application's replicas are ready or, with `traffic: first`, requested."""
    if fleet.policy.application(part.plan.application).traffic is TrafficOrder.FIRST:
        return ids(_scale_up_steps(fleet, part))
    later = {one.id for one in part.steps if isinstance(one, ChangeRecordsStep) or one.phase is Phase.RELEASE}
    waits = (one for one in part.steps if isinstance(one, WaitReadyStep))
    return ids(one for one in waits if later.isdisjoint(with_dependencies([one.id], part.steps)))


def _wait_for_new_writer(
    part: ApplicationSteps, decision: WriterDecision, steady: Collection[StepId], following: Sequence[Step]
) -> ApplicationSteps:
    """Make an application's DNS changes wait until the new writer is steady, and its scale-downs until it works with that writer."""
    served = ids(
        one for one in following if isinstance(one, WaitServedStep) and one.served == part.plan.application
    )

    def tie(step: Step) -> Step:
        if isinstance(step, ChangeRecordsStep):
            return replace(step, needs=(*step.needs, *steady))
        return replace(step, needs=(*step.needs, *steady, *served)) if step.phase is Phase.RELEASE else step

    return replace(
        part, plan=replace(part.plan, mode=decision.situation.mode), steps=tuple(map(tie, part.steps))
    )


def _cautions(decision: WriterDecision) -> Iterator[str]:
    """Yield the plan's warnings: clients may not find the new writer, its commits will hang, or the run must wait for a WAL archive."""
    found, target = decision.situation, decision.target
    assert target is not None
    if (host := found.state.host(target)).missing:
        yield f"{found.describe_missing_host(target)}: unless that name is private, clients cannot connect until you correct it"
    elif host.answer.error:
        yield f"it is unknown whether clients can find {found.database.member(target).host}, because its lookup failed: {host.answer.error}"
    if obstacle := found.member(target).look.commit_obstacle:
        yield f"database commits will hang at {target}, so the run will end as `partial`: {obstacle}"
    if decision.way is PromotionMethod.PLANNED and (wait_s := found.state.archive_wait_s(target)):
        yield (
            f"the standby database at {target} replicates from a WAL archive, so the run first waits up to "
            f"{wait_s:g} s for a WAL segment to arrive. Writes continue during that wait"
        )


def _notes(decision: WriterDecision) -> tuple[str, ...]:
    """Return the plan's notes on how the writer moves and which writes may be lost."""
    found, target, way = decision.situation, decision.target, decision.way
    writer = found.state.writer
    assert target is not None
    if way is PromotionMethod.PLANNED and found.manual:
        return (
            (
                f"by running this command, you confirm that the database writer is now at {target} and "
                f"no longer at {writer}: the manual driver cannot verify this"
            ),
        )
    if way is PromotionMethod.PLANNED:
        return (f"the writer moves to {target}: writes pause during the switchover, and no data is lost",)
    if (
        way is PromotionMethod.RESTORED
        and found.writes(target)
        and decision.pins
        and (homes := found.state.record.homes)
    ):
        return (
            f"{target} stays the writer: after this command, a failback will no longer move the writer back to {homes[0]}",
        )
    if way is PromotionMethod.RESTORED:
        return (
            f"{target} is the writer"
            if found.writes(target)
            else f"the database at {target} accepts writes again, and nothing is lost",
        )
    notes = [
        f"{target} becomes the writer: {found.describe_data_loss(target)}"
        if not found.writes(target)
        else f"only the writes at {target} are kept: writes that exist only on another database member are lost"
    ]
    notes += [f"the writer at {name} is stopped first" for name in decision.fences]
    for name in (one for one in decision.deposes if one not in decision.fences):
        then = (
            "that writer will be fenced (stopped) as soon as it is reachable"
            if found.database.can_fence(name)
            else "failover cannot stop it"
        )
        notes.append(
            f"the old writer at {name} may still accept writes, and the new writer will never receive them; {then}"
        )
    if way is PromotionMethod.UNFENCED and found.member(target).look.streaming:
        notes.append(
            f"the standby database at {target} reports that it is still connected to its "
            "replication source: first check whether that source is still running"
        )
    return tuple(notes)
