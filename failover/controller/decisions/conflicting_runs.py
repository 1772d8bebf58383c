"""Adds notes to a plan and its refusals about other runs that are changing, or have changed, the same applications."""

from failover.controller.decisions.override_hints import PlanAndRefusals
from failover.controller.state.context import Context
from failover.execution.guards.admission import is_automatic
from failover.model.ids import RunId
from failover.model.journal import Run, RunState
from failover.model.plan import ApplicationPlan, Plan
from failover.model.reasons import Refusal
from failover.model.values import replace


def with_runs_under_way(plan: Plan, context: Context) -> Plan:
    """Add a note for each application that a run is changing, since `get` and `diff` do not wait for runs."""
    busy = dict(context.busy())

    def noted(part: ApplicationPlan) -> ApplicationPlan:
        run = context.runs.get(busy.get(part.application, RunId("")))
        if run is None:
            return part
        return replace(
            part, notes=(f"run {run.id} ({run.plan.title}) has not ended: see `failover status`", *part.notes)
        )

    return replace(plan, applications=tuple(map(noted, plan.applications)))


def with_orphaned_runs(planned: PlanAndRefusals, context: Context) -> PlanAndRefusals | None:
    """Suggest `resume-run` in refusals caused by a person's abandoned run. None if no such run blocks the plan.

    Call this only while there is no leader: only then is a `running` run known to be abandoned.
    """
    plan, refusals = planned
    told = {
        refusal: _with_resume_advice(refusal, run)
        for part in plan.applications
        if (refusal := part.left_out) is not None and refusal.code == "busy" and refusal.evidence
        if (run := context.runs.get(RunId(refusal.evidence[0]))) is not None
        and run.state is RunState.RUNNING
        and not is_automatic(run.actor)
    }
    if not told:
        return None
    parts = (
        replace(part, left_out=told[part.left_out]) if part.left_out in told else part
        for part in plan.applications
    )
    return replace(plan, applications=tuple(parts)), tuple(told.get(one, one) for one in refusals)


def _with_resume_advice(refusal: Refusal, run: Run) -> Refusal:
    sentence = (
        f"run {run.id} ({run.plan.title}) has stopped half-way, because its process has ended: "
        f"`failover resume-run {run.id}` continues it"
    )
    return replace(refusal, sentence=sentence, evidence=())


def describe_intervening_run(context: Context, plan: Plan, last_run: str | None) -> str:
    """Describe the latest run for the plan's applications that opened after `last_run`. Empty if none, or if `last_run` is
    unknown.
    """
    ids = list(context.runs)
    later = ids[ids.index(RunId(str(last_run))) + 1 :] if last_run in ids else ids if last_run == "" else []
    run = _latest(plan, [context.runs[name] for name in later])
    return (
        f": run {run.id} ({run.plan.title}, by {run.actor}) started in the meantime"
        if run is not None
        else ""
    )


def with_last_run(stale: Refusal, context: Context, plan: Plan) -> Refusal:
    """The refusal of a stale plan, with the latest run that has changed one of its applications."""
    run = _latest(plan, [run for run in context.runs.values() if run.plan is not plan])
    if run is None:
        return stale
    return replace(
        stale,
        sentence=f"{stale.sentence} (the last run for these applications: {run.id}, {run.plan.title}, by {run.actor})",
    )


def _latest(plan: Plan, runs: list[Run]) -> Run | None:
    names = {part.application for part in plan.applications}
    return next((run for run in reversed(runs) if names.intersection(run.plan.changed)), None)
