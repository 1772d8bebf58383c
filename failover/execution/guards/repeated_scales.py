"""Slows automation down when the replicas that it adds are removed again and again, as by Argo CD's self-heal.

Such runs succeed, so the delay after failed runs does not apply. A plan with any other change never waits.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime
from itertools import takewhile

from failover.execution.guards.rules import refuse
from failover.execution.runs.external_changes import REVERT_WINDOW
from failover.model.journal import Run, RunState
from failover.model.plan import Plan, RunKind
from failover.model.reasons import Refusal
from failover.model.steps import ScaleStep, is_change
from failover.model.time import exponential_backoff_s

REPEAT_FIRST_S, REPEAT_MAX_S = 15.0, 120.0
"""Clients lack the replicas meanwhile, so the longest delay is short."""


def repeated_scale_refusals(plan: Plan, runs: Sequence[Run], now: datetime) -> Iterator[Refusal]:
    """Delays a plan that only adds replicas which were added at least twice since the last failback, within an hour."""
    changes = [one for one in plan.steps if is_change(one)]
    if not changes or not all(isinstance(one, ScaleStep) and one.after > one.before for one in changes):
        return
    recent = [
        (run, run.closed_at)
        for run in takewhile(lambda one: one.plan.run_kind is not RunKind.FAILBACK, reversed(runs))
        if run.plan.run_kind.answers_loss and run.state is RunState.DONE
        if run.closed_at is not None and now - run.closed_at < REVERT_WINDOW
    ]
    ends = min(([at for run, at in recent if one.id in run.steps] for one in changes), key=len)
    if not ends[1:]:
        return
    wait_s = exponential_backoff_s(len(ends) - 1, REPEAT_FIRST_S, REPEAT_MAX_S)
    if 0 <= (now - max(ends)).total_seconds() < wait_s:
        yield refuse(
            "retry-later",
            f"the replacement replicas were removed {len(ends)} times in the last hour, so "
            f"automation waits {wait_s:.0f} s between its attempts to add them again",
        )
