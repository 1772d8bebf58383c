"""Determines a workload's fleet-wide replica count: the manifest's value, the default of 1, or None if an autoscaler decides."""

from collections.abc import Iterable, Iterator

from failover.model.policy import WorkloadRef
from failover.model.reasons import Problem
from failover.model.text import join_abbreviated
from failover.policy.manifests.objects import ValidatedObject

REPLICAS_MAX = 1_000_000


def autoscaled(objects: Iterable[ValidatedObject]) -> dict[WorkloadRef, ValidatedObject]:
    """Maps each workload that a HorizontalPodAutoscaler or KEDA ScaledObject among `objects` scales to that autoscaler."""
    return {target: read for read in objects for target in _targets(read)}


def _targets(read: ValidatedObject) -> Iterator[WorkloadRef]:
    if (read.ref.group, read.ref.kind) not in (
        ("autoscaling", "HorizontalPodAutoscaler"),
        ("keda.sh", "ScaledObject"),
    ):
        return
    target = read.written.get("spec", "scaleTargetRef")
    if isinstance(target, dict):
        kind, name = target.get("kind", "Deployment"), target.get("name")
        yield WorkloadRef(object_kind=str(kind), namespace=read.ref.namespace, name=str(name))


def replicas_of(
    read: ValidatedObject, scaled: dict[WorkloadRef, ValidatedObject]
) -> tuple[int | None, list[Problem]]:
    """Returns the replica count and any problems. The count is None if an autoscaler owns it or the object is not a workload.

    `replicas: 0` also stops an autoscaled workload, unless the autoscaler scales from zero, where 0 is the usual initial count.
    """
    if (workload := read.ref.workload) is None:
        return None, []
    path = ("spec", workload.api.field)
    told = read.written.get(*path)
    if workload in scaled and (told != 0 or _scales_from_zero(scaled[workload])):
        if told is None:
            return None, []
        sentence = f"is ignored: {scaled[workload].ref} controls the replica count"
        if told == 0 and scaled[workload].ref.kind == "ScaledObject":
            sentence += '. To stop the workload, annotate the ScaledObject with autoscaling.keda.sh/paused-replicas: "0"'
        return None, [read.written.problem(path, sentence, key=True, warning=True)]
    if told is None:
        return 1, list(_check_replicas_field(read, workload))
    if not isinstance(told, int) or isinstance(told, bool) or not 0 <= told <= REPLICAS_MAX:
        return None, [read.written.problem(path, f"must be a whole number from 0 to {REPLICAS_MAX:,}")]
    return told, []


def _scales_from_zero(autoscaler: ValidatedObject) -> bool:
    written = autoscaler.written
    if autoscaler.ref.kind == "ScaledObject":
        return (
            not written.get("spec", "minReplicaCount") or written.get("spec", "idleReplicaCount") is not None
        )
    return bool(written.get("spec", "minReplicas") == 0)


def _check_replicas_field(read: ValidatedObject, workload: WorkloadRef) -> Iterator[Problem]:
    """Reports a custom workload that lacks its replicas field but has other integer fields.

    The replica count may be in one of those fields, and a deploy would set it to 1.
    """
    spec, field = read.written.get("spec"), workload.api.field
    numbers = (
        [str(key) for key, value in spec.items() if type(value) is int] if isinstance(spec, dict) else []
    )
    if workload.custom is not None and numbers:
        sentence = (
            f"{read.ref} has no spec.{field}. If another field ({join_abbreviated(numbers)}) "
            "holds the replica count, set `replicasField` under workloads to that field's "
            f"name. Otherwise add `{field}` to the manifest"
        )
        yield read.written.problem(("spec",), sentence, key=True)
