"""Gives the applications that wait for a person a run of their own, once the other applications are finished.

A run locks its applications, and counts as a move only when it has ended. A wait for a person may last hours, during which the
others could neither deploy nor fail back.
"""

from collections.abc import Collection

from failover.execution.runs.fold import with_plan
from failover.execution.runs.step_gate import prerequisite_state, steps_awaiting_person
from failover.execution.runs.team_step_gate import OVER
from failover.model.databases import is_database_part
from failover.model.ids import ApplicationName, RunId
from failover.model.journal import Run, RunNarrowed, RunOpened, StepState
from failover.model.plan import Plan
from failover.model.reasons import STEP_WAITS, Refusal
from failover.model.values import replace
from failover.planner.databases.together import with_known_needs
from failover.planner.explain import with_parts


def waiting_parts(run: Run) -> frozenset[ApplicationName]:
    """The parts to split off; none while others are still moving, or if there are no others."""
    waiting = {step.application for step in steps_awaiting_person(run)}
    if not waiting:
        return frozenset()
    unfinished = {step.application for step in run.plan.steps if run.steps[step.id].state not in OVER}
    # A database's part may wait to restart the application's pods.
    waiting |= {name for name in unfinished if is_database_part(name)}
    has_others = any(step.application not in waiting for step in run.plan.steps)
    return frozenset(waiting if unfinished <= waiting and has_others else ())


def only_waits_for_person(run: Run) -> bool:
    """Whether a step waits for a person, and the run's cleanups and other applications have got as far as they can."""
    waiting = steps_awaiting_person(run)
    if not waiting or waiting_parts(run):
        return False
    return all(
        step in waiting
        or run.steps[step.id].state in OVER
        or prerequisite_state(run, step) is StepState.PENDING
        for step in run.plan.steps
    )


def split_events(
    run: Run, waiting: Collection[ApplicationName], new_id: RunId
) -> tuple[RunNarrowed, RunOpened]:
    """The entries for the old run and the new one. The new run takes over all that the old one did for the `waiting` parts."""
    sentence = f"one of its steps waits for a person, so it continues in run {new_id}"
    left = tuple(
        replace(part, left_out=Refusal(code=STEP_WAITS, sentence=sentence, application=part.application))
        if part.application in waiting
        else part
        for part in run.plan.applications
    )
    taken = tuple(part for part in run.plan.applications if part.application in waiting)
    continued = _with_steps_of_included_parts(with_parts(run.plan, taken))
    opened = RunOpened(
        plan=continued,
        actor=run.actor,
        reason=run.reason,
        failed_at=run.failed_at,
        verdict_at=run.verdict_at,
        citations=run.citations,
        carried=replace(with_plan(run, continued), id=new_id),
    )
    return RunNarrowed(plan=_with_steps_of_included_parts(with_parts(run.plan, left)), rest=new_id), opened


def _with_steps_of_included_parts(plan: Plan) -> Plan:
    included = {part.application for part in plan.applications if part.left_out is None}
    steps = [step for step in plan.steps if step.application in included]
    return replace(plan, steps=with_known_needs(steps, {step.id for step in steps}))
