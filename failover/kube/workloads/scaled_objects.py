"""Treats KEDA's ScaledObject as an autoscaler.

Unlike a HorizontalPodAutoscaler, KEDA restarts a workload that has 0 replicas. A ScaledObject is therefore paused while
failover keeps its workload at 0.

If the ScaledObject itself scales to zero, 0 may just mean no load. Such ScaledObjects, and ScaledJobs, are paused by separate
steps (`planner/objects/event_consumers.py`).

`idleReplicaCount` overrules the minimum, so a scale-up also forces KEDA's activation (`planner/target/activations.py`). Unlike
a removal of the field, that annotation is no difference from Git, so delivery tools leave it alone.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from failover.model.autoscaler_names import IDLING_REMEDY, SCALED_OBJECT, limit_fields
from failover.model.cron_jobs import PAUSES_IN_STANDBY
from failover.model.inventory import Activation
from failover.model.objects import ObjectRef

GROUP, KIND, PLURAL = "keda.sh", "ScaledObject", "scaledobjects"
PAUSED_REPLICAS, PAUSED = "autoscaling.keda.sh/paused-replicas", "autoscaling.keda.sh/paused"
PAUSED_BY_FAILOVER = "failover/paused"
PAUSE = {PAUSED_REPLICAS: "0", PAUSED_BY_FAILOVER: "true"}
FORCE_ACTIVATION, FORCED_BY_FAILOVER = "autoscaling.keda.sh/force-activation", "failover/forced-activation"
"""failover's mark holds the value that KEDA's annotation had before; "" if there was none."""
FORCES_SINCE = (2, 18)
"""The first release of KEDA that knows the annotation."""
FALSE_WORDS = ("0", "f", "F", "false", "False", "FALSE")
"""KEDA reads every other value as true."""
VERSION_LABEL = "app.kubernetes.io/version"
JOB_KIND = "ScaledJob"
MINIMUM_DEFAULT, MAXIMUM_DEFAULT = 0, 100

Item = Mapping[str, Any]
Notes = Mapping[str, str | None]
"""Annotations for a merge patch, in which None removes one."""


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
    restarts = not idles(item) or _is_forced_by_others(item)
    return restarts and not (is_paused_by_failover(item) or is_paused_by_others(item))


def paused(item: Item) -> dict[str, Any]:
    """Returns the manifest with failover's pause annotations added, unless it already sets one of them."""
    pause = pause_annotations(item["kind"])
    if not pause.keys().isdisjoint(_annotations(item)):
        return dict(item)
    return {**item, "metadata": {**item["metadata"], "annotations": {**_annotations(item), **pause}}}


def notes_before_scaling(item: Item, before: int, after: int) -> Notes:
    """The annotations that make KEDA accept a new replica count of its workload."""
    if not after:
        return {**(PAUSE if needs_a_pause(item) else {}), **activation_notes(item, forced=False)}
    resume = dict.fromkeys(PAUSE) if is_paused_by_failover(item) else {}
    return {**resume, **(activation_notes(item, forced=True) if after > before else {})}


def activation_of(item: Item) -> Activation:
    """`FORCED` while failover's mark stands, so that failover does not fight somebody who changes KEDA's annotation."""
    if FORCED_BY_FAILOVER in _annotations(item):
        return Activation.FORCED
    has_idle_count = (item.get("spec") or {}).get("idleReplicaCount") is not None
    return Activation.BY_TRIGGERS if has_idle_count and not _is_forced(item) else Activation.NEEDLESS


def activation_notes(item: Item, *, forced: bool) -> Notes:
    """The annotations that force the activation, or put back what was there before."""
    notes, activation = _annotations(item), activation_of(item)
    if forced and activation is not Activation.NEEDLESS and not _is_forced(item):
        return {FORCE_ACTIVATION: "true", FORCED_BY_FAILOVER: notes.get(FORCE_ACTIVATION, "")}
    if not forced and activation is Activation.FORCED:
        former = {FORCE_ACTIVATION: notes[FORCED_BY_FAILOVER] or None} if _is_forced(item) else {}
        return {**former, FORCED_BY_FAILOVER: None}
    return {}


def with_live_activation(sent: dict[str, Any], live: Item) -> dict[str, Any]:
    """Keeps failover's forced activation against a manifest that switches the annotation off."""
    if (
        activation_of(live) is not Activation.FORCED
        or _annotations(sent).get(FORCE_ACTIVATION) not in FALSE_WORDS
    ):
        return sent
    notes = {**_annotations(sent), FORCE_ACTIVATION: "true"}
    return {**sent, "metadata": {**sent["metadata"], "annotations": notes}}


def activation_obstacle(item: Item, scalers: Iterable[Item], *, delivered: bool) -> str:
    """See `Autoscaler.activation_obstacle`. `scalers`: all of the workload's. `delivered`: a delivery tool applies `item`."""
    if activation_of(item) is Activation.NEEDLESS:
        return ""
    if (version := _keda_version(item, scalers)) and version < FORCES_SINCE:
        return f"KEDA {version[0]}.{version[1]} cannot be forced to keep replicas. {IDLING_REMEDY}"
    if delivered and _annotations(item).get(FORCE_ACTIVATION) in FALSE_WORDS:
        return f"its ScaledObject switches `{FORCE_ACTIVATION}` off, which the delivery tool may restore. Remove that annotation"
    return ""


def _keda_version(item: Item, scalers: Iterable[Item]) -> tuple[int, int] | None:
    """KEDA labels its HorizontalPodAutoscaler with its version, and then copies the ScaledObject's labels over that."""
    for labels in map(_labels, () if VERSION_LABEL in _labels(item) else scalers):
        numbers = re.match(r"v?(\d+)\.(\d+)\.", labels.get(VERSION_LABEL, ""))
        if numbers and labels.get("app.kubernetes.io/managed-by") == "keda-operator":
            return int(numbers[1]), int(numbers[2])
    return None


def _is_forced(item: Item) -> bool:
    return _annotations(item).get(FORCE_ACTIVATION, "false") not in FALSE_WORDS


def _is_forced_by_others(item: Item) -> bool:
    return _is_forced(item) and FORCED_BY_FAILOVER not in _annotations(item)


def _labels(item: Item) -> Mapping[str, str]:
    return (item.get("metadata") or {}).get("labels") or {}


def _annotations(item: Item) -> Mapping[str, str]:
    return (item.get("metadata") or {}).get("annotations") or {}
