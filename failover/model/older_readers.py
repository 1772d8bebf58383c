"""Journal entries for a rolling upgrade. A controller that meets an unknown field in the journal cannot lead."""

from failover.model.journal import BaselinesRecovered, Entry, RunOpened, RunWidened, StepFailed
from failover.model.values import replace

WITH_ADVICE = (RunOpened, RunWidened, StepFailed)
WITH_BASELINES = (RunOpened, RunWidened, BaselinesRecovered)


def without_advice(entry: Entry) -> Entry:
    """The entry without the fields that only improve a run's advice. Neither a step nor the plan's hash depends on them."""
    if isinstance(entry, StepFailed):
        return replace(entry, refusal=replace(entry.refusal, to_replace=""))
    if isinstance(entry, RunOpened | RunWidened):
        parts = tuple(
            replace(
                part,
                unknown_capacity=(),
                objects=tuple(replace(row, replaceable=False) for row in part.objects),
            )
            for part in entry.plan.applications
        )
        return replace(entry, plan=replace(entry.plan, applications=parts))
    return entry


def without_unedited_baselines(entry: Entry) -> Entry:
    """The entry without the baselines from before a placement edit. Undoing that edit then divides the total by the weights."""
    if isinstance(entry, RunOpened | RunWidened) and entry.plan.resting:
        rows = tuple(replace(row, unedited=None) for row in entry.plan.resting)
        return replace(entry, plan=replace(entry.plan, resting=rows))
    if isinstance(entry, BaselinesRecovered):
        workloads = tuple(
            replace(one, clusters={name: replace(row, unedited=None) for name, row in one.clusters.items()})
            for one in entry.workloads
        )
        return replace(entry, workloads=workloads)
    return entry
