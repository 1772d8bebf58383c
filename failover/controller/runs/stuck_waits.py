"""Ends waits for replicas that are stuck, or whose cluster is down: the run ends, and the next plan places them elsewhere."""

from failover.controller.state.context import Context
from failover.execution.runs.step_gate import wait_began
from failover.model.ids import ClusterName
from failover.model.inventory import WaitingReplicas
from failover.model.journal import AUTOMATION, Run
from failover.model.plan import RunKind
from failover.model.policy import WorkloadRef
from failover.model.reasons import Refusal
from failover.model.steps import WaitReadyStep
from failover.model.verdict import SignalState
from failover.planner.moves.stuck import replicas_in, stuck_by_inventory, waiting_reason

RETURN_GRACE_S = 30.0
GIVE_WAY_S = 10.0
"""The lost target's own failover gets this long to supersede the run. A failed run would delay the next one."""
StuckRow = tuple[int, ClusterName, WorkloadRef, WaitingReplicas]


def refuse_if_stuck(context: Context, run: Run, step: WaitReadyStep) -> Refusal | None:
    """Returns a refusal if so many replicas are stuck that the wait cannot succeed.

    A drain keeps waiting until its deadline, because it waits for capacity. A failback first gives the recovered cluster
    `RETURN_GRACE_S`, since its pods may have been pending throughout the outage.
    """
    waited_s = (context.now().wall - wait_began(run, step)).total_seconds()
    returns = run.plan.run_kind is RunKind.FAILBACK and waited_s >= RETURN_GRACE_S
    if not (run.plan.run_kind.answers_loss or returns) or not _has_waiting_replicas(context, step):
        return None
    if any(part.volumes for part in run.plan.applications if part.application == step.application):
        return None  # no other cluster has its data, and its clients must still follow it
    rows = _stuck_replicas(context, step)
    wanted, lost = sum(count for _, _, count in step.targets), sum(row[0] for row in rows)
    if wanted - lost >= step.threshold(wanted):
        return None
    places = dict.fromkeys(f"{cluster}: {waiting_reason(found)}" for _, cluster, _, found in rows)
    sentence = f"{lost} of {wanted} replicas cannot start ({'; '.join(places)})"
    return Refusal(code="not-ready", sentence=sentence, application=step.application)


def refuse_if_targets_are_down(context: Context, run: Run, step: WaitReadyStep) -> Refusal | None:
    """Returns a refusal if an automatic failover cannot go on without replicas in clusters that are down too.

    Until its deadline the run would hold the application, and so block its rises, its failback and its next failover.
    """
    if run.actor != AUTOMATION or not run.plan.run_kind.answers_loss:
        return None
    if any(part.volumes or part.database for part in run.plan.applications):
        return None  # no other cluster has the data
    region_of = context.policy.fleet.region_of
    # If a target in the sources' own region is lost, the run is widened instead.
    own_regions = {region_of.get(source) for source in run.plan.sources}
    down = [
        name for name in step.clusters if region_of.get(name) not in own_regions and _is_down(context, name)
    ]
    wanted = sum(count for _, _, count in step.targets)
    possible = sum(count for cluster, _, count in step.targets if cluster not in down)
    # With patience, the clients move to whatever is ready by then.
    if not down or possible >= (1 if step.patience_s else step.threshold(wanted)):
        return None
    sentence = (
        f"{wanted - possible} of {wanted} replicas cannot start, because of the outage in {', '.join(down)}"
    )
    return Refusal(code="not-ready", sentence=sentence, application=step.application)


def _is_down(context: Context, cluster: ClusterName) -> bool:
    """Whether the loss is confirmed. A cluster whose API server answers may only lack the pods that are starting."""
    verdict = context.judgement.of_cluster(cluster)
    if verdict is None or verdict.control.state is SignalState.UP:
        return False
    confirmed_for_s = (verdict.confirming_s or 0.0) - verdict.confirm_needed_s
    return verdict.confirmed and verdict.kind.no_longer_serves and confirmed_for_s >= GIVE_WAY_S


def _has_waiting_replicas(context: Context, step: WaitReadyStep) -> bool:
    """Whether any awaited replica is waiting to start. A cheap test, because runs ask several times a second."""
    for cluster, ref, count in step.targets:
        seen = context.observed.inventories.get(cluster)
        state = seen.workload(ref) if seen is not None else None
        if state is not None and state.waiting and state.ready < count:
            return True
    return False


def _stuck_replicas(context: Context, step: WaitReadyStep) -> list[StuckRow]:
    """Replicas that the step waits for, and that are stuck."""
    policy, inventories = context.policy, context.observed.inventories
    planned = [
        (application, workload)
        for application in policy.applications
        if application.name == step.application
        for workload in application.workloads
    ]
    rows: list[StuckRow] = []
    for application, workload in planned:
        found = stuck_by_inventory(policy, inventories, context.now().mono, application, workload)
        for cluster, ref, count in step.targets if found else ():
            if ref != workload.ref or cluster not in found:
                continue
            ready = context.observed.ready_at(cluster, ref) or 0
            if (stuck := min(count - ready, replicas_in(found[cluster]))) > 0:
                rows.append((stuck, cluster, ref, found[cluster][0]))
    return rows
