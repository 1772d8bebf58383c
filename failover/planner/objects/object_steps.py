"""Orders the changes of objects in one cluster: a step begins after everything that its object may need."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import groupby

from failover.model.ids import ApplicationName, StepId
from failover.model.objects import WantedObject, object_of
from failover.model.plan import ObjectRow
from failover.model.policy import WorkloadRef
from failover.model.steps import ObjectStep, Phase

LANES = 32
"""Objects of one stage are changed side by side in so many lanes. So a step names few others, however many come before it."""


def object_step(
    application: ApplicationName,
    row: ObjectRow,
    wanted: WantedObject,
    *,
    uid: str = "",
    force: bool = False,
    reason: str,
) -> ObjectStep:
    """Create or change one object."""
    what = str(row.object).replace("/", ".")
    return ObjectStep(
        id=StepId(f"object:{application}:{row.cluster}:{what}:{wanted.digest[:10]}"),
        application=application,
        phase=Phase.CAPACITY,
        cluster=row.cluster,
        object=row.object,
        api_version=wanted.api_version,
        digest=wanted.digest,
        uid=uid,
        force=force,
        reason=reason,
    )


def in_order(steps: Iterable[ObjectStep]) -> tuple[ObjectStep, ...]:
    """The steps of one cluster, each of which needs all steps of earlier stages: namespaces, then what defines kinds, and so on."""
    return _staged(sorted(steps, key=lambda step: step.object.rank))


def _staged(steps: Iterable[ObjectStep]) -> tuple[ObjectStep, ...]:
    """The steps, each of which needs all steps of the stage before its own."""
    ordered: list[ObjectStep] = []
    before: tuple[StepId, ...] = ()
    for _, stage in groupby(steps, key=_stage):
        lanes: list[StepId] = []
        for number, step in enumerate(stage):
            needs = before if number < LANES else (lanes[number - LANES],)
            ordered.append(replace(step, needs=needs))
            lanes.append(step.id)
        before = tuple(lanes[-LANES:])
    return tuple(ordered)


def backwards(steps: Iterable[ObjectStep]) -> tuple[ObjectStep, ...]:
    """The steps that remove the objects of one cluster: each begins after all steps of later stages."""
    ordered = sorted(steps, key=lambda step: step.object.rank, reverse=True)
    return _staged(ordered)


def needed_by_replicas(steps: Sequence[ObjectStep], workload: WorkloadRef) -> tuple[StepId, ...]:
    """The steps that must be done before a workload gets replicas: its own, or else the last ones before its stage."""
    target = object_of(workload)
    own = tuple(step.id for step in steps if step.object == target)
    earlier = [step for step in steps if _stage(step) < target.stage]
    last = max(map(_stage, earlier), default=0)
    return own or tuple(step.id for step in earlier if _stage(step) == last)[-LANES:]


def _stage(step: ObjectStep) -> int:
    return step.object.stage
