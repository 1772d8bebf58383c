"""Treats KEDA's ScaledObject as an autoscaler.

Unlike a HorizontalPodAutoscaler, KEDA restarts a workload that has 0 replicas. A ScaledObject is therefore paused while
failover keeps its workload at 0.

If the ScaledObject itself scales to zero, 0 may just mean no load. Such ScaledObjects, and ScaledJobs, are paused by separate
steps (`planner/objects/event_consumers.py`).
"""

from collections.abc import Mapping
from typing import Any

from failover.model.autoscaler_names import SCALED_OBJECT, limit_fields
from failover.model.cron_jobs import PAUSES_IN_STANDBY
from failover.model.objects import ObjectRef

GROUP, KIND, PLURAL = "keda.sh", "ScaledObject", "scaledobjects"
PAUSED_REPLICAS, PAUSED = "autoscaling.keda.sh/paused-replicas", "autoscaling.keda.sh/paused"
PAUSED_BY_FAILOVER = "failover/paused"
PAUSE = {PAUSED_REPLICAS: "0", PAUSED_BY_FAILOVER: "true"}
JOB_KIND = "ScaledJob"
MINIMUM_DEFAULT, MAXIMUM_DEFAULT = 0, 100

Item = Mapping[str, Any]


def scaled_objects_path(namespace: str) -> str:
    return f"/apis/{GROUP}/v1alpha1/namespaces/{namespace}/{PLURAL}"


def scaled_object_path(namespace: str, autoscaler: str) -> str:
    """The API path of a ScaledObject. `autoscaler` has the form of `Autoscaler.name`."""
    return f"{scaled_objects_path(namespace)}/{autoscaler.removeprefix(SCALED_OBJECT)}"


def is_scaled_object(ref: ObjectRef) -> bool:
    return (ref.group, ref.kind) == (GROUP, KIND)


def target_of(item: Item) -> tuple[str, str]:
    """Kind and name of the workload of any autoscaler."""
    target = (item.get("spec") or {}).get("scaleTargetRef")
    named = target if isinstance(target, dict) else {}
    return str(named.get("kind") or "Deployment"), str(named.get("name"))


def limits_in(kind: str, spec: Item) -> tuple[Any, Any]:
    """The minimum and the maximum of any autoscaler, with the defaults of its kind."""
    least, most = limit_fields(SCALED_OBJECT * (kind == KIND))
    usual_least, usual_most = (MINIMUM_DEFAULT, MAXIMUM_DEFAULT) if kind == KIND else (1, None)
    return usual_least if spec.get(least) is None else spec[least], spec.get(most) or usual_most


def idles(item: Item) -> bool:
    spec = item.get("spec") or {}
    return not spec.get("minReplicaCount") or spec.get("idleReplicaCount") is not None


def pause_annotations(kind: str) -> dict[str, str]:
    """The annotations of our pause. A paused ScaledJob starts no Job, and lets those that run end."""
    return {PAUSED: "true", PAUSED_BY_FAILOVER: "true"} if kind == JOB_KIND else PAUSE


def pauses_in_standby(item: Item) -> bool:
    return PAUSES_IN_STANDBY in _annotations(item)


def is_paused_by_failover(item: Item) -> bool:
    """Whether failover's pause is intact. False if somebody changed or removed the pause, even though failover's mark remains."""
    return pause_annotations(item.get("kind", KIND)).items() <= _annotations(item).items()


def is_paused_by_others(item: Item) -> bool:
    notes = _annotations(item)
    if item.get("kind") == JOB_KIND:
        return notes.get(PAUSED) == "true" and not is_paused_by_failover(item)
    return (PAUSED_REPLICAS in notes and not is_paused_by_failover(item)) or notes.get(PAUSED) == "true"


def needs_a_pause(item: Item) -> bool:
    """Whether KEDA would start its workload again at 0 replicas."""
    return not (idles(item) or is_paused_by_failover(item) or is_paused_by_others(item))


def paused(item: Item) -> dict[str, Any]:
    """Returns the manifest with failover's pause annotations added, unless it already sets one of them."""
    pause = pause_annotations(item["kind"])
    if not pause.keys().isdisjoint(_annotations(item)):
        return dict(item)
    return {**item, "metadata": {**item["metadata"], "annotations": {**_annotations(item), **pause}}}


def pause_patch(item: Item, replicas: int) -> dict[str, Any] | None:
    """The merge patch that pauses or resumes a ScaledObject before its workload is scaled to `replicas`; None if none is needed."""
    if not (is_paused_by_failover(item) if replicas else needs_a_pause(item)):
        return None
    notes = dict.fromkeys(PAUSE) if replicas else PAUSE
    return {"metadata": {"resourceVersion": item["metadata"]["resourceVersion"], "annotations": notes}}


def _annotations(item: Item) -> Mapping[str, str]:
    return (item.get("metadata") or {}).get("annotations") or {}
