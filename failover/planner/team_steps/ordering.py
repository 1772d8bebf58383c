"""Puts an application's own steps into its part of a plan, and makes the other steps wait for them.

    before -> scale up -> old single writer gone, database promoted -> promote -> writer starts, restarts, DNS -> after -> release

Each step needs all earlier ones directly, not through a chain: a person's decision may make an earlier one run again.
"""

from collections.abc import Collection, Iterable, Sequence

from failover.model.database_steps import AwaitedMemberState, DatabaseStep, RestartStep, WaitDatabaseStep
from failover.model.ids import ClusterName, StepId
from failover.model.ipv6_steps import without_ipv6_steps
from failover.model.plan import RunKind
from failover.model.policy import Application, TrafficOrder
from failover.model.reasons import STEPS_FIRST, Refusal
from failover.model.step_ledger import owed_sentence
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
from failover.model.team_steps import MoveKind, StepMove, StepPlace, TeamStep
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.steps.builder import ApplicationSteps, ids, with_dependencies
from failover.planner.team_steps.moves import ledger_of, new_move_id, planned_move, serving_change
from failover.planner.team_steps.questions import old_primary_questions
from failover.planner.team_steps.selection import omission_notes, remaining_steps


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
        if move is not None:
            steps = remaining_steps(fleet, application, move, part, change.joining)
        else:
            steps = _questions_without_move(fleet, application, change.joining)
        if part.steps and (kind.answers_loss or kind in (RunKind.DRAIN, RunKind.FAILBACK) or move):
            notes = (*part.plan.notes, *omission_notes(application, move))
            part = parts[application.name] = replace(part, plan=replace(part.plan, notes=notes))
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


def _questions_without_move(
    fleet: FleetView, application: Application, joining: Collection[ClusterName]
) -> list[TeamStep]:
    """A `sync` may publish a former primary without taking the clients from any other cluster."""
    if not joining:
        return []
    move = StepMove(
        id=new_move_id(application.name, fleet.snapshot.now.wall),
        application=application.name,
        during=MoveKind.FAILBACK,
        sources=(),
        target=min(joining),
    )
    return list(old_primary_questions(fleet, application, move, joining, ()))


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
    # After a loss the source serves nobody, so a refused AAAA record must not hold up the steps.
    awaited = without_ipv6_steps(tied) if fleet.unplanned else tied
    records = ids(step for step in awaited if isinstance(step, ChangeRecordsStep))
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
