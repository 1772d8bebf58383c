"""Splits scale steps that move more than the policy's `sharePerStep` into a chain of smaller steps (I12).

The last step of a chain keeps the original id, so steps that need it wait for the whole chain.
"""

from failover.model.ids import StepId
from failover.model.step_share import movable_replicas, running_replicas
from failover.model.steps import ScaleStep, Step
from failover.model.text import counted
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.steps.builder import ApplicationSteps

RULE = "share-per-step"


def split_large_steps(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Splits the scale steps that move more replicas at once than `sharePerStep` allows. Other steps stay as they are."""
    share = fleet.policy.guards.share_per_step
    if share >= 1 or part.plan.left_out is not None or not part.steps:
        return part
    split = _split(part, share)
    if RULE in fleet.request.overrides and split != part:
        fleet.overrides_used.add(RULE)
        return part
    return split


def _split(part: ApplicationSteps, share: float) -> ApplicationSteps:
    steps: list[Step] = []
    for step in part.steps:
        if not isinstance(step, ScaleStep) or step.after == step.before:
            steps.append(step)
            continue
        steps += split_scale_step(
            step, movable_replicas(running_replicas((part.plan,), step.workload), share)
        )
    return replace(part, steps=tuple(steps))


def split_scale_step(step: ScaleStep, limit: int) -> list[ScaleStep]:
    """Steps of at most `limit` replicas, each of which needs the one before.

    A failback raises an autoscaler's minimum and lowers it again, past the same numbers. So the ids tell the direction.
    """
    if abs(step.after - step.before) <= limit:
        return [step]
    stride = limit if step.after > step.before else -limit
    stem = step.id.rpartition(":")[0] + (":" if stride > 0 else ":down-to-")
    links: list[ScaleStep] = []
    before, needs = step.before, step.needs
    for number in (*range(step.before + stride, step.after, stride), step.after):
        link = replace(
            step,
            id=step.id if number == step.after else StepId(f"{stem}{number}"),
            before=before,
            after=number,
            autoscaler_max=step.autoscaler_max and max(step.autoscaler_max, number),
            needs=needs,
            reason=f"{step.reason}; at most {counted(limit, 'replica')} per step (`sharePerStep`)",
        )
        links.append(link)
        before, needs = number, (link.id,)
    return links
