"""Safety rules for one scaling change: it sets an absolute count, the cluster is reachable, and replacements are ready before
replicas are removed.

Removals belong in a run's `RELEASE` phase, after traffic has moved. There are two exceptions: a "single writer", a workload
that must never run in two places, stops before it starts elsewhere; and a "shed" step scales down a less important application
to free capacity.
"""

from collections.abc import Iterator

from failover.execution.guards.admission import is_automatic
from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.ready_capacity import capacity_floor_refusal, unreached_cluster_refusal
from failover.execution.guards.rules import refuse
from failover.execution.guards.shed_rules import give_back_refusals, shed_refusals
from failover.execution.runs.borrowed_capacity import need_without_borrowed
from failover.model.changes import Intent, ScaleChange
from failover.model.ids import ClusterName
from failover.model.journal import Run, StepState
from failover.model.plan import RunKind, releases_stuck
from failover.model.policy import Application, WorkloadRef
from failover.model.reasons import DELETES_CLAIMS, NO_BACKUP, Refusal
from failover.model.step_names import step_name
from failover.model.step_share import movable_replicas, running_replicas
from failover.model.steps import ChangeRecordsStep, Phase, ProveGoneStep, ScaleStep, WaitReadyStep, is_shed
from failover.model.values import replace
from failover.model.verdict import SignalState, VerdictKind
from failover.model.volumes import (
    RETAIN_CLAIMS,
    VolumeTransfer,
    deleted_claims_sentence,
    no_last_backup_sentence,
)
from failover.planner.clients.service import service


def scale_refusals(
    change: ScaleChange, intent: Intent, run: Run, situation: GuardContext
) -> Iterator[Refusal]:
    """Refusals of one change of replicas."""
    if not change.resource_version or change.after < 0:
        yield refuse(
            "absolute", "a scaling change requires a resourceVersion and a replica count of at least 0"
        )
    yield from control_plane_refusals(change.cluster, run, situation)
    yield from _share_per_step_refusals(change, run, situation)
    yield from _single_writer_refusals(change, run, situation)
    yield from _deleted_claims_refusals(change, run, situation)
    step = run.plan.by_id.get(intent.step)
    if step is not None and is_shed(step):
        yield from shed_refusals(step, run.plan, situation, automatic=is_automatic(run.actor))
        if change.after >= change.before:
            yield refuse(
                "shed",
                f"step {step_name(step)} is meant to remove replicas, but would go from {change.before} to {change.after} replicas",
            )
    elif isinstance(step, ScaleStep) and change.after < change.before:
        yield from _early_removal_refusals(step, run)
        yield from _capacity_refusals(step, run, situation)


def control_plane_refusals(cluster: str, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """Refuses changes in a cluster whose control plane is not up.

    After a loss, automation may add replicas where clients are served, unless a quorum calls the control plane down. It may also
    change a source of the run if only its data plane is down.
    """
    verdict = situation.judgement.of_cluster(ClusterName(cluster))
    kind = verdict.kind if verdict else VerdictKind.UNKNOWN
    if kind in (VerdictKind.HEALTHY, VerdictKind.DEGRADED):
        return
    # A region's loss takes its vantage along, so the others may be too few to call any survivor healthy.
    answers_loss = run.plan.answers_loss or any(step.answers_lost_standby for step in run.plan.team_steps)
    if verdict and answers_loss and verdict.serves and verdict.control.state is not SignalState.DOWN:
        return
    if is_automatic(run.actor):
        if not (cluster in run.plan.sources and kind is VerdictKind.DATA_PLANE_DOWN):
            yield refuse(
                "control-plane",
                f"cluster {cluster} is {kind}: this automatic run makes no changes in a cluster in this state",
            )
    elif kind in (VerdictKind.DOWN, VerdictKind.CONTROL_PLANE_DOWN):
        yield refuse("control-plane", f"cluster {cluster} is {kind}: its control plane does not answer")


def _share_per_step_refusals(change: ScaleChange, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """One change moves at most `sharePerStep` of the workload's replicas in the fleet (I12)."""
    share = situation.policy.guards.share_per_step
    if share >= 1:
        return
    replicas = running_replicas(run.plan.applications, change.workload)
    moved = abs(change.after - change.before)
    if moved > movable_replicas(replicas, share):
        yield refuse(
            "share-per-step",
            f"one change would move {moved} of {replicas} replicas of "
            f"{change.workload}; `sharePerStep` allows at most {share:.0%}",
        )


def _single_writer_refusals(change: ScaleChange, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """Automation moves no single writer. A person's run starts one only after every old one is proven gone."""
    if not _is_single_writer(change.workload, situation):
        return
    if is_automatic(run.actor):
        yield refuse(
            "single-writer",
            f"{change.workload} is a single writer (it must never run in two places), so automation does not move it",
        )
    if change.after <= change.before or _restarts_on_current_data(change, run):
        return
    unproven = [
        step_name(step)
        for step in run.plan.steps
        if isinstance(step, ProveGoneStep)
        and step.workload == change.workload
        and step.cluster != change.cluster
        and run.steps[step.id].state is not StepState.DONE
    ]
    if unproven:
        yield refuse(
            "order",
            f"workload {change.workload} must never run in two places, and its old "
            "pods may still be running in another cluster",
            *unproven,
        )


def _deleted_claims_refusals(change: ScaleChange, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """No move makes Kubernetes delete a claim (I52), even if `whenScaled: Delete` was set after the plan was made.

    A lower minimum counts too, because the autoscaler then removes the replicas. A deploy sets the count that the
    workload's owner asks for.
    """
    if change.after >= change.before or run.plan.run_kind is RunKind.DEPLOY:
        return
    if (change.cluster, change.workload) not in situation.deleting_claims:
        return
    moves = (move for part in run.plan.applications for move in part.volumes)
    backed_up = {
        (move.source, move.workload) for move in moves if move.transfer is VolumeTransfer.LAST_BACKUP
    }
    if (change.cluster, change.workload) in backed_up:
        # Nobody may override this rule.
        yield refuse(NO_BACKUP, no_last_backup_sentence(change.workload, change.cluster))
    yield refuse(
        DELETES_CLAIMS, f"{deleted_claims_sentence(change.workload, change.cluster)}. {RETAIN_CLAIMS}"
    )


def _restarts_on_current_data(change: ScaleChange, run: Run) -> bool:
    """Whether a move of volumes gives the workload back to its source, and has started it nowhere else.

    A pod on old data in the target may still run then, as it did before the move. It gets no clients (I70).
    """
    moves = (move for part in run.plan.applications for move in part.volumes)
    return any(
        (move.workload, move.source) == (change.workload, change.cluster) for move in moves
    ) and not any(
        step.after > step.before and run.steps[step.id].may_have_applied
        for step in run.plan.scales
        if step.workload == change.workload and step.cluster != change.cluster
    )


def _is_single_writer(workload: WorkloadRef, situation: GuardContext) -> bool:
    return any(
        item.ref == workload and situation.has_single_writer(item)
        for application in situation.policy.applications
        for item in application.workloads
    )


def _early_removal_refusals(step: ScaleStep, run: Run) -> Iterator[Refusal]:
    """Replicas are removed only after the replacements are ready (I10). A single writer is stopped before its start elsewhere."""
    if step.phase is not Phase.RELEASE:
        if not is_single_writer_stop(step, run):
            yield refuse(
                "add-before-remove",
                f"step {step_name(step)} would remove replicas too early: a run must add replicas and move traffic first",
            )
        return
    waits = [
        step_name(item)
        for item in run.plan.steps
        if isinstance(item, WaitReadyStep | ChangeRecordsStep)
        and item.application == step.application
        and item.phase is not Phase.RELEASE
        and run.steps[item.id].state is not StepState.DONE
    ]
    if waits:
        yield refuse(
            "add-before-remove",
            "cannot remove replicas yet: the replacement replicas are not all ready and in DNS",
            *waits,
        )


def _capacity_refusals(step: ScaleStep, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """Refuses a removal unless the remaining clusters have enough ready replicas now (I9, I10).

    Replicas that cannot start are exempt, since they carry no traffic. The change's resourceVersion proves that they are still
    waiting.
    """
    if step.phase is not Phase.RELEASE or releases_stuck(step, run.plan):
        return
    application = next((one for one in situation.policy.applications if one.name == step.application), None)
    part = next((one for one in run.plan.applications if one.application == step.application), None)
    if application is None or part is None:
        return
    if situation.readiness.answered:
        yield refuse("still-answered", situation.readiness.answered, application=application.name)
    yield from unreached_cluster_refusal(application, run.plan, situation)
    yield from _redirected_clients_refusal(step, application, situation)
    yield from give_back_refusals(step, run, situation)
    clients, need = situation.readiness.clients, situation.readiness.needs.get(step.workload)
    drained = run.plan.run_kind is RunKind.DRAIN
    if not drained and clients is not None and clients.known and need is not None and need.follows_names:
        at_rest = any(row.cluster == step.cluster and row.own == row.after for row in part.placements)
        keeps_some = any(row.cluster == step.cluster and row.after for row in part.placements)
        expects = keeps_some and step.cluster in clients.normally_published
        # The end of a preparation changes no name, so it need not wait for clients that only a `sync` would bring.
        may_go = run.plan.removes_prescaled or (at_rest and not expects)
        if may_go and step.cluster not in clients.shares(need.resting):
            return  # no client reaches these replicas, and this run sends none there
    if need is not None and (own := need_without_borrowed(run, step.workload, need)) is not need:
        situation = replace(situation, readiness=replace(situation.readiness, needs={step.workload: own}))
    only = () if drained else (step.workload,)
    yield from capacity_floor_refusal(application, run.plan, situation, without=step.cluster, only=only)


def _redirected_clients_refusal(
    step: ScaleStep, application: Application, situation: GuardContext
) -> Iterator[Refusal]:
    """Refuses to remove replicas that are needed because the DNS provider's health checks send their cluster more clients."""
    clients, need = situation.readiness.clients, situation.readiness.needs.get(step.workload)
    if clients is None or need is None or not clients.withheld:
        return
    found, cluster = service(clients.observed, need, {}, floor=application.floor), step.cluster
    share, least = found.shares.get(cluster, 0), found.least.get(cluster, 0)
    if 0 < clients.shares(need.resting).get(cluster, 0) < share and step.after < least:
        withheld = sorted({one for values in clients.withheld.values() for one in values})
        sentence = (
            f"the DNS provider's health checks fail for {', '.join(withheld)}, so cluster {cluster} gets "
            f"{round(100 * share)} % of the clients, which need at least {least} replicas of {step.workload}"
        )
        yield refuse("capacity-floor", sentence, cluster, application=application.name)


def is_single_writer_stop(step: ScaleStep, run: Run) -> bool:
    """Whether the step scales to 0, alone or with later steps, and another step waits for the proof that it is gone."""
    links, ends = {step.id}, {step.id} if step.after == 0 else set()
    for item in run.plan.steps:
        if isinstance(item, ProveGoneStep) and ends & set(item.needs):
            return True
        if isinstance(item, ScaleStep) and is_same_object(item, step) and links & set(item.needs):
            links.add(item.id)
            ends |= {item.id} if item.after == 0 else set()
    return False


def is_same_object(one: ScaleStep, other: ScaleStep) -> bool:
    """Whether two steps change the same field (replicas or autoscaler minimum) of the same workload in the same cluster."""
    return (one.cluster, one.workload, one.field) == (other.cluster, other.workload, other.field)
