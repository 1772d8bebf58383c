"""Lets a run return the capacity that shedding has borrowed, although somebody scales the borrower up during the removal.

For example, `shop` runs 6 replicas in `west`, 2 of them in the place of `reports`. A failback begins to remove those, and a script
sets 7. That becomes the baseline, but `reports` gets its replicas back first: a later `sync` adds what fits.
"""

from failover.execution.runs.step_gate import ATTEMPTS_MAX
from failover.model.ids import StepId
from failover.model.journal import Run
from failover.model.plan import Plan
from failover.model.policy import WorkloadRef
from failover.model.step_share import movable_replicas, running_replicas
from failover.model.steps import Phase, ScaleField, ScaleStep
from failover.model.values import replace
from failover.planner.clients.service import Need
from failover.planner.steps.split import RULE, split_scale_step


def _begun_returns(run: Run, workload: WorkloadRef) -> list[ScaleStep]:
    """The workload's removals that were sent to a cluster where shed replicas wait for the capacity."""
    lent = {row.cluster for part in run.plan.applications for row in part.sheds if row.after > row.before}
    return [
        step
        for step in (run.plan.scales if lent else ())
        if step.workload == workload and step.cluster in lent and step.field is ScaleField.REPLICAS
        if step.phase is Phase.RELEASE and step.after < step.before and run.steps[step.id].attempts
    ]


def need_without_borrowed(run: Run, workload: WorkloadRef, need: Need) -> Need:
    """The need without the replicas that became part of the baseline while the run was removing them."""
    clusters = {step.cluster for step in _begun_returns(run, workload)}
    planned = {
        row.cluster: row.after
        for part in (run.plan.applications if clusters and not need.autoscaled else ())
        for row in part.placements
        if row.workload == workload and row.cluster in clusters
        if need.resting.get(row.cluster, 0) > row.after
    }
    if not planned:
        return need
    resting = {**need.resting, **planned}
    return replace(need, resting=resting, demand=min(need.demand, sum(resting.values())))


def with_longer_return(run: Run, step: ScaleStep, found: int, share: float) -> Plan | None:
    """The plan in which this removal starts from the `found` replicas, in steps within `sharePerStep`.

    None if the step needs no split, frees no borrowed capacity, or has lost too many races for the count.
    """
    if share >= 1 or RULE in run.plan.overrides or not step.after < step.before < found:
        return None
    begun = [one for one in _begun_returns(run, step.workload) if one.cluster == step.cluster]
    limit = movable_replicas(running_replicas(run.plan.applications, step.workload), share)
    if not begun or found - step.after <= limit or len(run.widened) >= ATTEMPTS_MAX:
        return None
    # Finished steps may have passed the same numbers, so the new ones need ids of their own.
    stem = step.id.rpartition(":")[0].partition(":again-")[0]
    again = replace(step, id=StepId(f"{stem}:again-{len(run.widened) + 1}:{step.after}"), before=found)
    *links, last = split_scale_step(replace(again, reason="somebody has added replicas meanwhile"), limit)
    chain = (*links, replace(step, before=last.before, needs=last.needs))
    steps = (new for old in run.plan.steps for new in (chain if old.id == step.id else (old,)))
    return replace(run.plan, steps=tuple(steps))
