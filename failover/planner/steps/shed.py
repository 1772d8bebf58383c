"""Recomputes the replica counts of shed steps after some applications were left out of the plan.

A shed step scales down a less important workload to free capacity. For example, `reports` goes from 10 to 7 replicas for
`shop`, then from 7 to 5 for `search`. If `shop` is left out, the remaining step must go from 10 to 8.
"""

from collections.abc import Iterable

from failover.model.ids import ClusterName, StepId
from failover.model.policy import WorkloadRef
from failover.model.steps import Step, is_shed
from failover.model.values import replace


def renumber_shed_steps(steps: Iterable[Step]) -> tuple[Step, ...]:
    """Returns the steps, with each shed workload reduced only by what the remaining steps need.

    Several applications may need capacity from one workload. Those steps build on each other with absolute counts (I18), so
    dropping one step changes the later ones.
    """
    steps = tuple(steps)
    standing: dict[tuple[ClusterName, WorkloadRef], int] = {}
    for step in steps:
        if is_shed(step):
            key = (step.cluster, step.workload)
            standing[key] = max(standing.get(key, 0), step.before)
    if not standing:
        return steps
    known = {step.id for step in steps}
    latest: dict[tuple[ClusterName, WorkloadRef], StepId] = {}
    result: list[Step] = []
    for step in steps:
        if is_shed(step):
            key = (step.cluster, step.workload)
            after = standing[key] - (step.before - step.after)
            earlier = (latest[key],) if key in latest else ()
            needs = dict.fromkeys((*(need for need in step.needs if need in known), *earlier))
            step = replace(step, before=standing[key], after=after, needs=tuple(needs))
            standing[key], latest[key] = after, step.id
        result.append(step)
    return tuple(result)
