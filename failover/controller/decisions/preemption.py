"""Aborts planned work, such as a drain or a deploy, that blocks the response to an outage.

An application has only one run at a time. If `east` fails while `shop` is being rebalanced, the rebalance is asked to stop at
its next safe point, so that the evacuation of `east` can start.
"""

from collections.abc import Collection
from datetime import datetime

from failover.controller.state.context import Context
from failover.execution.guards.admission import is_automatic, is_drill
from failover.execution.runs.fold import AUTOMATION
from failover.execution.runs.reservations import busy_applications
from failover.execution.runs.step_gate import is_superseded
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import AbortRequested, Run, StepState
from failover.model.plan import Plan, RunKind
from failover.model.steps import ScaleStep, WaitReadyStep
from failover.model.verdict import Judgement, SignalState

PREEMPTIBLE_KINDS = (
    RunKind.DRAIN,
    RunKind.FAILBACK,
    RunKind.REBALANCE,
    RunKind.REPAIR,
    RunKind.ADOPTION,
    RunKind.DEPLOY,
    RunKind.SYNC,
    RunKind.SWITCH,
    RunKind.REJOIN,
    RunKind.DELETION,
    RunKind.PRUNE,
    RunKind.HANDOVER,
)
"""The kinds of run that can be postponed for a failover."""


async def stop_planned_runs(
    context: Context, plan: Plan, known_since: datetime | None, *, confirmed: bool, cluster_lost: bool
) -> bool:
    """Ask planned runs that block an outage's plan to stop at their next safe point. Returns True if there are any.

    `known_since`: when the outage was confirmed. During a pause, a person's run is not stopped unless it is a rebalance; a
    manual evacuation supersedes it instead.
    """
    lost = lost_clusters(context.judgement)
    stopped = [
        run
        for run in context.open_runs()
        if not is_superseded(run)
        and (
            context.operator_state.pause is None
            or is_automatic(run.actor)
            or run.plan.run_kind is RunKind.REBALANCE
        )
        and must_stop_for_outage(
            run, plan, lost, known_since=known_since, cluster_lost=cluster_lost and confirmed
        )
    ]
    if not stopped:
        return False
    what = plan.title
    fails = "no longer serves traffic" if confirmed else "fails again and again"
    reason = f"{', '.join(plan.sources)} {fails}, so the {what} takes priority over this run"
    abort = AbortRequested(actor=AUTOMATION, reason=reason, gives_way_to=what, lost=lost)
    await context.append([(run.id, abort) for run in stopped])
    for run in stopped:
        sentence = f"run {run.id} ({run.plan.title}) stops at its next safe point: {reason}"
        context.notice("run.gives-way", sentence, about=run.id, run=run.id)
    return True


def must_stop_for_outage(
    run: Run, plan: Plan, lost: Collection[ClusterName], *, known_since: datetime | None, cluster_lost: bool
) -> bool:
    """Whether an unfinished run must stop for the outage that `plan` handles.

    A run stops if it holds an application that the plan moves, relies on a lost cluster, or if capacity for the replacements is
    short. A rebalance always stops. A run started after the loss was known (`known_since`) is deliberate and continues.

    `cluster_lost`: a whole cluster is lost. The loss of one application does not count, because a drain may have caused it.
    """
    kind = run.plan.run_kind
    if kind not in PREEMPTIBLE_KINDS or kind is RunKind.REBALANCE:
        return kind is RunKind.REBALANCE
    touched = bool(set(busy_applications(run)) & _affected_applications(plan))
    if kind.about_names or (touched and is_drill(run.actor)):
        return touched
    if not cluster_lost or (known_since is not None and run.opened_at > known_since):
        return False
    return touched or _lacks_capacity(plan) or _needs_lost_cluster(run, lost)


def lost_clusters(judgement: Judgement) -> tuple[ClusterName, ...]:
    """Clusters in which a run need not wait for anything: they no longer serve, or their API servers are down by quorum."""
    return tuple(
        sorted(
            verdict.subject.cluster
            for verdict in judgement.verdicts
            if verdict.subject.application is None
            and (verdict.kind.no_longer_serves or verdict.control.state is SignalState.DOWN)
        )
    )


def _affected_applications(plan: Plan) -> set[ApplicationName]:
    """Return the applications that the plan changes, or would change given enough capacity."""
    owners = {step.owner for step in plan.steps if isinstance(step, ScaleStep) and step.owner is not None}
    waiting = {part.application for part in plan.applications if part.left_out is not None}
    return {*owners, *waiting, *(step.application for step in plan.steps)}


def _lacks_capacity(plan: Plan) -> bool:
    return any(
        part.unplaced or (part.left_out is not None and part.left_out.code in ("capacity-floor", "no-target"))
        for part in plan.applications
    )


def _needs_lost_cluster(run: Run, lost: Collection[ClusterName]) -> bool:
    """Whether an unfinished step adds replicas in a lost cluster, or waits for replicas there."""
    open_ = [
        step for step in run.plan.steps if run.steps[step.id].state not in (StepState.DONE, StepState.FAILED)
    ]
    return any(
        (isinstance(step, ScaleStep) and step.after > step.before and step.cluster in lost)
        or (isinstance(step, WaitReadyStep) and any(cluster in lost for cluster, _, _ in step.targets))
        for step in open_
    )
