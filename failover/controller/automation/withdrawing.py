"""Aborts automation's runs that wait for approval when their clusters serve again: nobody could approve them, and they block a failback."""

from collections.abc import Iterator

from failover.controller.state.context import Context
from failover.execution.guards.evidence import source_verdicts, still_failing
from failover.execution.runs.fold import AUTOMATION
from failover.model.journal import AbortRequested, Entry, Run, RunState


def withdrawals(context: Context) -> Iterator[tuple[str, Entry]]:
    """An abort request for each such run, with the run's id."""
    for run in context.open_runs():
        waits = run.state is RunState.AWAITING_APPROVAL and run.actor == AUTOMATION
        if waits and run.plan.run_kind.answers_loss and _serves_again(context, run):
            reason = f"it was not approved, and clients are served in {', '.join(run.plan.sources)} again"
            yield run.id, AbortRequested(actor=AUTOMATION, reason=reason)


def _serves_again(context: Context, run: Run) -> bool:
    situation = context.guard_context()
    return all(
        verdict is not None and verdict.kind.serves and still_failing(run.plan, name, situation) is None
        for name, verdict in source_verdicts(run.plan, situation)
    )
