"""Looks after a run in which an application's own step waits for a person, which may take hours."""

from collections.abc import Awaitable, Callable

from failover.controller.decisions.open_run import new_run_id
from failover.controller.runs.apply_changes import halt
from failover.controller.state.context import Context
from failover.execution.guards.admission import is_automatic, is_drill, overridden
from failover.execution.guards.permits import recovered_source_refusals
from failover.execution.runs.run_splits import split_events, waiting_parts
from failover.execution.runs.step_gate import steps_awaiting_person
from failover.model.journal import Run
from failover.model.plan import RunKind


async def tend_waiting_run(context: Context, run: Run, workers_rest: Callable[[], Awaitable[None]]) -> bool:
    """Frees the run's other applications, and halts it if its source serves again. Returns whether the run has changed.

    `workers_rest` returns once no worker of the run is busy.
    """
    if not run.plan.team_steps or not steps_awaiting_person(run):
        return False
    # A drill follows its first run alone, and ends it if a step fails.
    if waiting_parts(run) and (not is_drill(run.actor) or run.plan.run_kind is RunKind.FAILBACK):
        await workers_rest()
        async with context.step_lock:
            await _split(context, context.runs[run.id])
        return True
    # Nothing asks for a permit during the wait, so nothing else would notice the recovery.
    for refusal in recovered_source_refusals(run, context.guard_context()):
        if not overridden(refusal, run.plan, automatic=is_automatic(run.actor)):
            await halt(context, run, refusal)
            return True
    return False


async def _split(context: Context, run: Run) -> None:
    if waiting := waiting_parts(run):
        new_id = new_run_id(context, run.plan)
        narrowed, opened = split_events(run, waiting, new_id)
        await context.append([(run.id, narrowed), (new_id, opened)])
        sentence = (
            f"run {new_id} continues run {run.id} for {', '.join(sorted(waiting))}, which waits for a person"
        )
        context.emit_event("run.opened", sentence, run=new_id)
