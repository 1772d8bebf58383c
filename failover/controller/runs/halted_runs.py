"""Handles halted runs automatically: resumes a run when the cause has passed, and aborts it when the failed cluster serves again."""

from collections.abc import Callable

from failover.controller.state.context import Context
from failover.execution.guards.admission import is_automatic, overridden
from failover.execution.guards.permits import automation_refusals, recovered_source_refusals
from failover.model.journal import AbortRequested, Run, RunResumed, RunState

SELF_RESUMING = frozenset({"warm-up", "frozen", "stale-evidence", "still-serving", "lease", "journal"})
"""Reasons for a halt that pass by themselves."""

SERVES_AGAIN = frozenset({"still-serving", "stale-evidence"})
"""Refusals of a run whose source no longer fails."""


async def resume_or_abort(context: Context, run: Run, *, may_resume: Callable[[], bool]) -> None:
    """Resumes or aborts a halted run where possible. `may_resume`: whether enough time has passed since the last attempt."""
    if run.state is not RunState.HALTED or run.halted is None:
        return
    situation = context.guard_context()
    automatic = is_automatic(run.actor)
    asked = automation_refusals(run, situation) if automatic else recovered_source_refusals(run, situation)
    refusals = tuple(item for item in asked if not overridden(item, run.plan, automatic=automatic))
    if run.abort is not None:  # it only settles what was sent, whatever its source does meanwhile
        refusals = tuple(item for item in refusals if item.code not in SERVES_AGAIN)
    serves = next((item for item in refusals if item.code == "still-serving"), None)
    if serves is not None and {item.code for item in refusals} <= SERVES_AGAIN:
        reason = f"the run is no longer needed: {serves.sentence}"
        await context.append([(run.id, AbortRequested(actor="automation", reason=reason))])
        return
    code = run.halted.code
    over = code in SELF_RESUMING or (code == "paused" and not situation.paused)
    if over and not refusals and not situation.doubt and may_resume():
        await context.append([(run.id, RunResumed(actor="automation"))])
