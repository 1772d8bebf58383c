"""Puts an application's own steps into its part of a plan, and makes the other steps wait for them.

    before -> scale up -> old single writer gone, database promoted -> promote -> writer starts, restarts, DNS -> after -> release

Each step needs all earlier ones directly, not through a chain: a person's decision may make an earlier one run again.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from failover.model.database_steps import AwaitedMemberState, DatabaseStep, RestartStep, WaitDatabaseStep
from failover.model.ids import ClusterName, StepId
from failover.model.plan import RunKind
from failover.model.policy import Application, TrafficOrder
from failover.model.reasons import STEPS_FIRST, Refusal
from failover.model.step_ledger import owed_sentence, repeats_after_cleanup
from failover.model.steps import (
    ChangeRecordsStep,
    CronJobMoveStep,
    ObjectStep,
    Phase,
    ProveGoneStep,
    ScaleStep,
    Step,
    WaitReadyStep,
    WaitStep,
)
from failover.model.team_steps import MoveKind, StepDefinition, StepMove, StepPlace, StepSite, TeamStep
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.steps.builder import ApplicationSteps, ids, with_dependencies
from failover.planner.team_steps.moves import PlannedMove, ledger_of, planned_move, serving_change

PHASES = {StepPlace.BEFORE: Phase.CAPACITY, StepPlace.PROMOTE: Phase.DATABASE, StepPlace.AFTER: Phase.RELEASE}


def with_team_steps(fleet: FleetView, planned: Sequence[ApplicationSteps]) -> list[ApplicationSteps]:
    """The parts with their applications' steps. Pre-scaling answers a suspicion, and runs none."""
    kind = fleet.request.run_kind
    stepping = [
        one for one in fleet.policy.applications if one.steps or one.name in fleet.snapshot.step_ledgers
    ]
    if not stepping or kind is RunKind.PREPARATION or kind.removes_objects:
        return list(planned)
    parts = {part.plan.application: part for part in planned}
    for application in stepping:
        part = parts.get(application.name)
        if part is None or part.plan.left_out is not None:
            continue
        change = serving_change(fleet, application, part.plan)
        move = planned_move(fleet, application, part.plan, change)
        steps = _remaining_steps(fleet, application, move, part) if move else []
        if refusal := _refusal(fleet, application, change.joining, steps):
            parts[application.name] = left_out(part, refusal)
        elif steps:
            others = [
                step for name, other in parts.items() if name != application.name for step in other.steps
            ]
            parts[application.name] = replace(
                part, steps=_tied(fleet, application, part.steps, steps, others)
            )
            for name, other in parts.items():
                if other.plan.database and application.name in other.plan.database.applications:
                    parts[name] = _database_tied(fleet, application, other, steps)
    return list(parts.values())


def left_out(part: ApplicationSteps, refusal: Refusal) -> ApplicationSteps:
    plan = replace(part.plan, left_out=refusal, records=(), record_zones=(), sheds=(), replaced=0, volumes=())
    return ApplicationSteps(plan=plan)


def _refusal(
    fleet: FleetView, application: Application, joining: Collection[ClusterName], steps: Sequence[TeamStep]
) -> Refusal | None:
    ledger, request = ledger_of(fleet, application), fleet.request
    returning = fleet.sources if fleet.returns else ()
    owed = next(filter(None, map(ledger.owed_before_return, sorted({*joining, *returning}))), None)
    if owed is not None:
        return Refusal(code=STEPS_FIRST, sentence=owed_sentence(owed), application=application.name)
    if not steps or request.run_kind.answers_loss or request.run_kind is RunKind.DRAIN or request.database:
        return None
    is_asked_for = request.by_person and request.run_kind is RunKind.SYNC
    if is_asked_for or (fleet.returns and not request.at_once):
        return None
    command = f"failback {request.domain} --application" if fleet.returns else "sync"
    sentence = (
        f"this change moves the clients of {application.name}, which needs its step {steps[0].name}: "
        f"run `failover {command} {application.name}`"
    )
    return Refusal(code=STEPS_FIRST, sentence=sentence, application=application.name)


# -- which steps run, and where ------------------------------------------------------------------------------------------


def team_step(definition: StepDefinition, move: StepMove, cluster: ClusterName) -> TeamStep:
    """A step of the policy in one cluster, without its needs."""
    what = f"runs a Job from CronJob {definition.job}" if definition.job else f"asks: {definition.question}"
    return TeamStep(
        id=StepId(f"step:{move.application}:{definition.name}:{cluster}:{move.id}"),
        application=move.application,
        phase=Phase.CAPACITY if definition.volume_job else PHASES[definition.at],
        cluster=cluster,
        definition=definition,
        move=move,
        question=definition.question,
        reason=f"step {definition.name} in {cluster} {what}",
    )


def _remaining_steps(
    fleet: FleetView, application: Application, planned: PlannedMove, part: ApplicationSteps
) -> list[TeamStep]:
    """The move's steps in their order, without those that earlier runs have finished or left pending."""
    steps = list(_with_questions(fleet, application, _all_steps(application, planned), part))
    earlier = planned.earlier
    if earlier is None:
        return steps
    is_in_run = any(record.is_in_run and not record.step.is_in_owed_run for record in earlier.steps.values())
    repeats = (
        {}
        if earlier.moved_clients or is_in_run
        else repeats_after_cleanup(earlier.steps.values(), moved_clients=False)
    )
    owed = {record.step.id for record in earlier.owed if record.step.definition.owed_if_lost}
    remaining = []
    for step in steps:
        record = earlier.steps.get(step.id)
        if record is None:
            remaining += [] if earlier.moved_clients else [step]
        elif step.id in repeats or not (record.is_over or step.id in owed):
            known = repeats.get(step.id, record.continued)
            remaining.append(
                replace(step, attempt=known.attempt, round=known.round, job_was_sent=known.job_was_sent)
            )
    return remaining


def _all_steps(application: Application, planned: PlannedMove) -> list[TeamStep]:
    move = planned.move
    clusters = {
        StepSite.TARGET: (move.target,),
        StepSite.EACH_TARGET: planned.targets,
        StepSite.SOURCE: move.sources,
    }
    return [
        team_step(definition, move, cluster)
        for place in StepPlace
        if place is not StepPlace.PROMOTE or move.promotes
        for definition in application.steps
        if definition.at is place and move.during in definition.during
        for cluster in clusters[definition.site]
    ]


def _with_questions(
    fleet: FleetView, application: Application, steps: Sequence[TeamStep], part: ApplicationSteps
) -> Iterator[TeamStep]:
    """Puts a question in front of each Job that discards data, and of the first that could make a second primary."""
    person_was_asked = False
    for position, step in enumerate(steps):
        definition, questions, answered_by = step.definition, list[str](), tuple[StepId, ...]()
        if step.question:
            person_was_asked |= not step.in_source and definition.stops_on_failure
        elif step.promotes and not person_was_asked and (doubt := _doubt(fleet, application, step)):
            questions.append(doubt)
            answered_by = _proofs(fleet, application, step, steps[:position], part)
            person_was_asked = True
        if definition.discards_data:
            questions.append(f"Step {step.name} discards data in {step.cluster}. May it run?")
            answered_by = ()
        if questions:
            question = " ".join(questions)
            reason = f"step {step.name} in {step.cluster} asks: {question}"
            yield replace(
                step, id=StepId(f"ask-{step.id}"), question=question, answered_by=answered_by, reason=reason
            )
        yield step


def _doubt(fleet: FleetView, application: Application, step: TeamStep) -> str:
    """The question that a person must answer before this promotion, or ""."""
    move = step.move
    if other := _promoted_elsewhere(fleet, application, move):
        return f"An unfinished move may have promoted {other}. Is {other} no primary, so that {step.cluster} may be promoted?"
    if not move.sources:
        return ""
    old = move.sources[0]
    if _is_suspicion(fleet):
        return f"{old} fails only some requests, and may still take writes. Promote {step.cluster}?"
    if step.definition.accepts_two_primaries or not (move.during is MoveKind.FAILOVER or old in move.lost):
        return ""
    return f"{old} may still take writes. Has it stopped, so that {step.cluster} may be promoted?"


def _promoted_elsewhere(fleet: FleetView, application: Application, move: StepMove) -> ClusterName | None:
    half_made = ledger_of(fleet, application).half_made
    return half_made.move.target if half_made and half_made.move.target != move.target else None


def _is_suspicion(fleet: FleetView) -> bool:
    return fleet.request.failing_percent < 100 and not fleet.request.by_person


def _proofs(
    fleet: FleetView,
    application: Application,
    promotion: TeamStep,
    earlier: Iterable[TeamStep],
    part: ApplicationSteps,
) -> tuple[StepId, ...]:
    """The steps whose success shows that the old primary takes no writes: its single writer is gone, or its own Jobs have run."""
    if _is_suspicion(fleet) or _promoted_elsewhere(fleet, application, promotion.move):
        return ()
    old = promotion.move.sources[0]
    gone = ids(step for step in part.steps if isinstance(step, ProveGoneStep) and step.cluster == old)
    fences = ids(step for step in earlier if step.in_source and step.cluster == old and not step.question)
    return () if old in promotion.move.lost else (*gone, *fences)


# -- what waits for what -------------------------------------------------------------------------------------------------


def _at(steps: Iterable[TeamStep], *places: StepPlace) -> tuple[StepId, ...]:
    return ids(step for step in steps if step.definition.at in places)


def needing(step: Step, needs: Iterable[StepId]) -> Step:
    return replace(step, needs=tuple(dict.fromkeys((*step.needs, *needs))))


def _tied(
    fleet: FleetView,
    application: Application,
    own: Sequence[Step],
    team: Sequence[TeamStep],
    others: Sequence[Step],
) -> tuple[Step, ...]:
    """The application's steps and its team steps, with their needs. `others`: the steps of the plan's other parts."""
    before, gating = _at(team, StepPlace.BEFORE), _at(team, StepPlace.BEFORE, StepPlace.PROMOTE)
    writers = {workload.ref for workload in application.workloads if is_single_writer(fleet, workload)}
    waits_for_pods = not fleet.unplanned and application.traffic is not TrafficOrder.FIRST
    if gating != before and not waits_for_pods:
        own = _without_waits_before_writer_stops(own)
    # A step's template may be among the objects that the plan creates.
    objects = [step for step in own if isinstance(step, ObjectStep)]
    preceding = with_dependencies(ids(objects), own)

    def needs_of(step: Step) -> tuple[StepId, ...]:
        starts_writer = isinstance(step, ScaleStep) and step.workload in writers and step.after > step.before
        if isinstance(step, ScaleStep) and step.phase is Phase.RELEASE and not fleet.unplanned:
            return ids(team)
        if starts_writer or isinstance(step, ChangeRecordsStep | CronJobMoveStep):
            return gating
        return () if step.id in preceding else before

    tied = [needing(step, needs_of(step)) for step in own]
    early = [
        step for step in tied if set(gating).difference(before).isdisjoint(with_dependencies([step.id], tied))
    ]
    early = [step for step in early if step.phase in (Phase.SHED, Phase.CAPACITY)]
    steady = (
        step
        for step in others
        if isinstance(step, WaitDatabaseStep) and step.until is AwaitedMemberState.STEADY
        if any(use.database == step.database for use in application.databases)
    )
    promotion_needs = (
        *ids(step for step in early if isinstance(step, ProveGoneStep | TeamStep) or waits_for_pods),
        *ids(steady),
    )
    records = ids(step for step in tied if isinstance(step, ChangeRecordsStep))
    first_ready = ids(
        step for step in tied if isinstance(step, WaitReadyStep) and step.phase is Phase.CAPACITY
    )[:1]
    place_needs = {
        StepPlace.BEFORE: (),
        StepPlace.PROMOTE: promotion_needs,
        StepPlace.AFTER: records or first_ready,
    }
    team_tied = [
        needing(
            step,
            (
                *ids(team[:position]),
                *place_needs[step.definition.at],
                *ids(created for created in objects if created.cluster == step.cluster),
            ),
        )
        for position, step in enumerate(team)
    ]
    # The list is sorted by dependencies later, which keeps this order where it can.
    first = len(gating)
    untimed = [step for step in tied if not (isinstance(step, WaitStep) or step.phase is Phase.RELEASE)]
    return (
        *team_tied[: len(before)],
        *early,
        *team_tied[len(before) : first],
        *(step for step in untimed if step not in early),
        *team_tied[first:],
        *(step for step in tied if step not in untimed),
    )


def _without_waits_before_writer_stops(steps: Sequence[Step]) -> list[Step]:
    """Pods may get ready only after the promotion, which follows the single writer's stop. So that stop cannot wait for them."""
    waits = set(ids(step for step in steps if isinstance(step, WaitReadyStep)))
    stopping = with_dependencies(ids(step for step in steps if isinstance(step, ProveGoneStep)), steps)
    return [
        replace(step, needs=tuple(name for name in step.needs if name not in waits))
        if step.id in stopping
        else step
        for step in steps
    ]


def _database_tied(
    fleet: FleetView, application: Application, database: ApplicationSteps, team: Sequence[TeamStep]
) -> ApplicationSteps:
    """A planned switchover waits for the `before` steps, and the application's restarts wait for its promotion.

    An emergency promotion waits for no step: other applications need the database too.
    """
    move = database.plan.database
    is_planned = move is not None and move.way is not None and not move.way.lossy and not fleet.unplanned
    refs = {workload.ref for workload in application.workloads}

    def needs_of(step: Step) -> tuple[StepId, ...]:
        if isinstance(step, RestartStep) and step.workload in refs:
            return _at(team, StepPlace.BEFORE, StepPlace.PROMOTE)
        return _at(team, StepPlace.BEFORE) if is_planned and isinstance(step, DatabaseStep) else ()

    return replace(database, steps=tuple(needing(step, needs_of(step)) for step in database.steps))
