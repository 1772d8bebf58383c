"""Lets a person's run replace runs in progress for the same applications.

The old runs stop at their next safe point and the new run continues from there, so two runs never change one application at
once.
"""

from collections.abc import AsyncIterator, Callable, Collection, Iterable
from contextlib import asynccontextmanager

from failover.controller.decisions.preemption import PREEMPTIBLE_KINDS, lost_clusters
from failover.controller.state.context import Context
from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.rules import refuse
from failover.execution.runs.displaced import landed
from failover.execution.runs.reservations import busy_applications, changed_applications, has_moved_clients
from failover.execution.runs.step_gate import is_superseded
from failover.model.errors import Refused
from failover.model.ids import ApplicationName, RunId
from failover.model.journal import AbortRequested, Run, RunState, StepState
from failover.model.objects import ObjectAction
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.snapshot import Snapshot
from failover.model.steps import ChangeRecordsStep, ObjectStep, is_change
from failover.model.values import replace
from failover.model.verdict import Judgement
from failover.planner.moves.failing_source import without_votes_from
from failover.planner.objects.rollout import SOAK

TAKE_OVER_S = 45.0
"""How long a command waits for a safe point. A single writer that is being moved may take longer."""

POLL_S = 0.1
CLOSING_S = 5.0
"""How long the command then waits for the runs to close, while their last requests to clusters complete."""


def yields_to(run: Run, wanted: PlanRequest) -> bool:
    """Whether the person's request may supersede `run`.

    An evacuation supersedes a planned run, an idle run (halted or awaiting approval), or another failover that has moved its
    clients. A database switchover supersedes an idle run; a promotion also supersedes any active run except fencing.
    A deploy supersedes an `--all-at-once` deploy that only checks its version. Everything else needs `--override busy`.
    """
    if not wanted.by_person:
        return False
    if "busy" in wanted.overrides:
        return True
    idle = run.state in (RunState.HALTED, RunState.AWAITING_APPROVAL)
    if wanted.run_kind is RunKind.SWITCH:
        return idle or (wanted.accepts_loss and run.plan.run_kind is not RunKind.FENCING)
    if wanted.run_kind is RunKind.DEPLOY:
        return _only_checks_its_version(run)
    if wanted.run_kind is not RunKind.EVACUATION:
        return False
    another_loss = run.plan.run_kind.answers_loss and not set(wanted.sources) <= set(run.plan.sources)
    return (
        run.plan.run_kind in PREEMPTIBLE_KINDS
        or idle
        or (another_loss and has_moved_clients(run, wanted.sources))
    )


def _only_checks_its_version(run: Run) -> bool:
    if run.plan.run_kind is not RunKind.DEPLOY or SOAK not in run.plan.overrides:
        return False
    return all(run.steps[step.id].state is StepState.DONE for step in run.plan.steps if is_change(step))


def view_after_superseding(
    taken: Iterable[Run], context: Context, wanted: PlanRequest, judgement: Judgement
) -> tuple[Snapshot, GuardContext]:
    """Return the planner's and guards' view of the fleet, assuming that all runs superseded by this request have stopped.

    `taken`: the runs that have stopped already.
    """
    ids = {run.id for run in (*taken, *_yielding(context, wanted))}
    if wanted.run_kind is RunKind.DRAIN and wanted.by_person:
        judgement = without_votes_from(wanted.sources, judgement, context.policy.fleet)
    snapshot, situation = context.snapshot(judgement), context.guard_context(judgement)
    unfinished = {run.id for run in context.open_runs()} & ids
    left = {
        (name, step.application)
        for run in context.open_runs()
        if run.id in ids and run.plan.run_kind.answers_loss
        for step in run.plan.steps
        if isinstance(step, ChangeRecordsStep) and landed(run, step.id)
        for name in run.plan.sources
    }
    snapshot = replace(snapshot, away=snapshot.away | left)
    return (
        replace(snapshot, busy=tuple(item for item in snapshot.busy if item[1] not in ids)),
        replace(situation, history=tuple(item for item in situation.history if item.id not in unfinished)),
    )


def _yielding(context: Context, wanted: PlanRequest) -> tuple[Run, ...]:
    return tuple(run for run in context.runs_under_way() if not wanted.assume_down and yields_to(run, wanted))


def taken_over_by(plan: Plan, context: Context, wanted: PlanRequest) -> tuple[Run, ...]:
    """Return the unfinished runs that must stop for this plan: they share an application with it and may be superseded."""
    changed = changed_applications(plan)
    return tuple(run for run in _yielding(context, wanted) if changed & set(busy_applications(run)))


def with_superseding_notes(plan: Plan, taken: Collection[Run]) -> Plan:
    """The plan, with a note for each run that it supersedes."""
    runs = {run.id: run for run in taken}.values()
    reasons = tuple(
        f"supersedes run {run.id} ({run.plan.title}, by {run.actor}), which stops at its next "
        "safe point; the remaining changes are then planned again"
        for run in runs
    )
    if not reasons:
        return plan
    overridden = {*plan.overridden, *({"busy"} & set(plan.overrides))}
    return replace(plan, reasons=(*plan.reasons, *reasons), overridden=tuple(sorted(overridden)))


def request_of(plan: Plan) -> PlanRequest:
    """The request that a plan was made for."""
    return PlanRequest(
        run_kind=plan.run_kind,
        domain=plan.domain,
        sources=plan.sources,
        by_person=True,
        overrides=plan.overrides,
        connection_drain_s=plan.connection_drain_s,
        keep_running=plan.keep_running,
        applications=tuple(part.application for part in plan.applications),
        replace=tuple(
            str(step.object)
            for step in plan.steps
            if isinstance(step, ObjectStep) and step.action is ObjectAction.REPLACE
        ),
    )


@asynccontextmanager
async def superseding(
    context: Context, plan: Plan, taken: Collection[Run], actor: str, poke: Callable[[], None]
) -> AsyncIterator[None]:
    """Stop these runs, and reserve the applications until the person's command has opened its own run.

    `poke`: wakes the runner for halted or waiting runs. Raises Refused if another run is just beginning.
    """
    if not taken:
        yield
        return
    wanted = changed_applications(plan)
    for name in sorted(wanted & set(context.claims)):
        sentence = (
            f"another run is just starting for {name}; check `failover status`, then run the command again"
        )
        raise Refused([refuse("busy", sentence, context.claims[name], application=name)])
    mine = {name: run.id for run in taken for name in wanted}
    context.claims |= mine
    try:
        await _stop(context, plan, taken, actor, poke)
        yield
    finally:
        for name in mine:
            context.claims.pop(name, None)


async def _stop(
    context: Context, plan: Plan, taken: Collection[Run], actor: str, poke: Callable[[], None]
) -> None:
    """Stop the runs, and wait until they hold no application of the plan. Raises Refused after `TAKE_OVER_S`."""
    what = plan.title
    abort = AbortRequested(
        actor=actor,
        reason=f"the {what} supersedes it",
        gives_way_to=what,
        lost=lost_clusters(context.judgement),
    )
    running = [run for run in taken if not is_superseded(run)]
    if running:
        await context.append([(run.id, abort) for run in running])
    for run in running:
        sentence = f"run {run.id} ({run.plan.title}) stops at its next safe point: {abort.reason}"
        context.emit_event("run.gives-way", sentence, run=run.id)
    poke()
    until = context.now().mono + TAKE_OVER_S
    wanted = changed_applications(plan)
    while held := [(run, names) for run in taken if (names := wanted & _held_applications(context, run.id))]:
        if context.now().mono >= until:
            run, names = held[0]
            sentence = (
                f"run {run.id} is stopping, but has not yet reached a safe point for "
                f"{', '.join(sorted(names))} (`failover status`); run the command again in a moment"
            )
            raise Refused([refuse("busy", sentence, run.id)])
        await context.ports.clock.sleep(POLL_S)
    until = context.now().mono + CLOSING_S
    while context.now().mono < until and any(_is_closing(context, run.id) for run in taken):
        await context.ports.clock.sleep(POLL_S)


def _is_closing(context: Context, run: RunId) -> bool:
    current = context.runs.get(run)
    return current is not None and not current.state.final and not busy_applications(current)


def _held_applications(context: Context, run: RunId) -> set[ApplicationName]:
    current = context.runs.get(run)
    return set() if current is None or current.state.final else set(busy_applications(current))
