"""Decides from an object's status whether it is ready, so that a deploy can wait for it.

Each built-in kind with a rule has a function here, which follows `kubectl rollout status` and kstatus. A `pending` result holds
up the deploy. A `waiting` result, such as a load balancer without an address, does not. docs/development/placement-details.md
has the table.
"""

from collections.abc import Callable
from dataclasses import replace

from failover.kube.apply.conditions import (
    APPLIED,
    DETAIL_MAX,
    GENERATION_NOT_OBSERVED,
    READY,
    SERVING,
    Item,
    condition_is_true,
    conditions_of,
    count_of,
    describe_condition,
    failed,
    is_paused_by_manifest,
    pending,
    spec_of,
    status_of,
    waiting,
)
from failover.kube.apply.custom_rules import custom_readiness
from failover.model.objects import ObjectRef, Progress, Readiness
from failover.model.text import counted, join_abbreviated, one_line

UNREAD = Readiness(progress=Progress.UNKNOWN, detail="its status was not read")
_KINDS_WITHOUT_RULE = frozenset(
    {
        "CertificateSigningRequest", "CronJob", "HorizontalPodAutoscaler", "Ingress", "PersistentVolume",
        "PodDisruptionBudget", "ResourceClaim", "ServiceCIDR", "VolumeAttachment",
    }
)  # fmt: skip
"""Built-in kinds that need a controller's work, and have no rule. The others work once they exist."""


def readiness_of(ref: ObjectRef, item: Item) -> Readiness:
    """Judges one object as the API server returns it. An object that fits no rule of its kind is unknown."""
    try:
        metadata = item["metadata"]
        if ref.is_job:  # a finished Job that cleans itself up keeps its outcome
            return _job(item)
        if metadata.get("deletionTimestamp"):
            finalizers = join_abbreviated(metadata.get("finalizers") or ())
            waits = f", and waits for these finalizers: {finalizers}" if finalizers else ""
            return Readiness(progress=Progress.TERMINATING, detail=f"the object is being deleted{waits}")
        if item.get("kind") == "PartialObjectMetadata" and ref.has_status:
            return UNREAD
        if rule := _RULES.get((ref.group, ref.kind)):
            return rule(item)
        if ref.is_custom:
            return custom_readiness(ref, item)
        return APPLIED if ref.kind in _KINDS_WITHOUT_RULE else READY
    except KeyError, TypeError, ValueError, AttributeError:
        return Readiness(progress=Progress.UNKNOWN, detail="the object's status has an unexpected format")


# -- kinds that run pods -----------------------------------------------------------------------------------------------


def _is_generation_unobserved(item: Item) -> bool:
    return count_of(item, "observedGeneration") < int(item["metadata"].get("generation") or 1)


def _describe_rollout_wait(item: Item, *, wanted: int, new: int, up: int, pods: int) -> str:
    """Says what a rollout still waits for; "" if nothing. `new`: pods of the present template; `up`: available ones."""
    refused = conditions_of(item).get("ReplicaFailure")
    cause = f" ({describe_condition(refused)})" if refused is not None and condition_is_true(refused) else ""
    if new < wanted:
        return f"{new} of {counted(wanted, 'pod')} updated{cause}"
    if pods > new:
        return f"{counted(pods - new, 'old pod')} left, {up} of {pods} available"
    return f"{up} of {counted(new, 'pod')} available{cause}" if up < new else ""


def _deployment(item: Item) -> Readiness:
    if _is_generation_unobserved(item):
        return GENERATION_NOT_OBSERVED
    wanted, new = int(spec_of(item).get("replicas", 1)), count_of(item, "updatedReplicas")
    pods = count_of(item, "replicas")
    why = _describe_rollout_wait(
        item, wanted=wanted, new=new, up=count_of(item, "availableReplicas"), pods=pods
    )
    if not why:
        return SERVING if wanted else READY
    if spec_of(item).get("paused") and (pods > new or not pods):
        if is_paused_by_manifest(item):
            return Readiness(
                progress=Progress.WAITING,
                detail=f"the Deployment is paused by its manifest: {why}",
                keeps_old_pods=True,
            )
        return Readiness(
            progress=Progress.PAUSED, detail=f"{why}; run `kubectl rollout resume` to continue the rollout"
        )
    progressing = conditions_of(item).get("Progressing") or {}
    if progressing.get("reason") == "ProgressDeadlineExceeded":
        return failed(f"the Deployment exceeded its progress deadline: {why}")
    return pending(why)


def _replica_set(item: Item) -> Readiness:
    """Judges a ReplicaSet by its pod counts alone, because its status does not show which template the pods run."""
    if _is_generation_unobserved(item):
        return GENERATION_NOT_OBSERVED
    wanted, up = int(spec_of(item).get("replicas", 1)), count_of(item, "availableReplicas")
    why = _describe_rollout_wait(item, wanted=wanted, new=wanted, up=up, pods=count_of(item, "replicas"))
    return pending(why) if why else READY


def _stateful_set(item: Item) -> Readiness:
    if _is_generation_unobserved(item):
        return GENERATION_NOT_OBSERVED
    wanted, strategy = int(spec_of(item).get("replicas", 1)), spec_of(item).get("updateStrategy") or {}
    partition = int((strategy.get("rollingUpdate") or {}).get("partition") or 0)
    on_delete = strategy.get("type") == "OnDelete"
    return _with_old_pods(
        wanted=wanted,
        due=0 if on_delete else max(0, wanted - partition),
        new=count_of(item, "updatedReplicas"),
        up=count_of(item, "readyReplicas"),
        because="OnDelete" if on_delete else f"partition {partition}",
    )


def _daemon_set(item: Item) -> Readiness:
    if _is_generation_unobserved(item):
        return GENERATION_NOT_OBSERVED
    wanted = count_of(item, "desiredNumberScheduled")
    if not wanted:
        return Readiness(progress=Progress.READY, detail="the DaemonSet selects no node")
    on_delete = (spec_of(item).get("updateStrategy") or {}).get("type") == "OnDelete"
    return _with_old_pods(
        wanted=wanted,
        due=0 if on_delete else wanted,
        new=count_of(item, "updatedNumberScheduled"),
        up=count_of(item, "numberAvailable"),
        because="OnDelete",
    )


def _with_old_pods(*, wanted: int, due: int, new: int, up: int, because: str) -> Readiness:
    """Judges a kind whose update strategy may keep old pods. `due`: pods that the strategy replaces."""
    if new < due:
        return pending(f"{new} of {counted(due, 'pod')} updated, {up} of {wanted} available")
    if up < wanted:
        return pending(f"{up} of {counted(wanted, 'pod')} available")
    if new >= wanted:
        return SERVING if wanted else READY
    return Readiness(
        progress=Progress.READY,
        detail=f"{new} of {counted(wanted, 'pod')} updated ({because})",
        runs_template=new > 0,
        keeps_old_pods=not new,
    )


def _job(item: Item) -> Readiness:
    true = {name: one for name, one in conditions_of(item).items() if condition_is_true(one)}
    if failure := true.get("Failed") or true.get("FailureTarget"):
        return failed(describe_condition(failure))
    if "Complete" in true:
        return READY
    if spec_of(item).get("suspend"):
        return Readiness(progress=Progress.READY, detail="the Job is suspended")
    return pending("the Job has not finished")


def _pod(item: Item) -> Readiness:
    phase = status_of(item).get("phase")
    if phase == "Failed":
        return failed(one_line(status_of(item).get("message") or "its containers have failed", DETAIL_MAX))
    if phase == "Succeeded":
        return READY
    return (
        SERVING
        if condition_is_true(conditions_of(item).get("Ready"))
        else pending("its containers are not ready")
    )


# -- other kinds -------------------------------------------------------------------------------------------------------


def _claim(item: Item) -> Readiness:
    """Judges a PersistentVolumeClaim. An unbound one does not block a deploy, which waits for the pods that mount it instead."""
    phase = status_of(item).get("phase")
    if phase == "Lost":
        return failed("the claim's volume is lost")
    return (
        READY
        if phase == "Bound"
        else waiting(
            "the claim is not bound yet; some volumes are provisioned only when the first pod uses the claim"
        )
    )


def _service(item: Item) -> Readiness:
    if spec_of(item).get("type") != "LoadBalancer" or (status_of(item).get("loadBalancer") or {}).get(
        "ingress"
    ):
        return READY
    return waiting("its load balancer has no address yet")


def _quota(item: Item) -> Readiness:
    """Judges a ResourceQuota. It is ready once its status repeats the limits of its spec, because the API server enforces those of
    the status.
    """
    if (status_of(item).get("hard") or {}) == (spec_of(item).get("hard") or {}):
        return READY
    return replace(waiting("the quota's limits are not enforced yet"), tentative=True)


def _definition(item: Item) -> Readiness:
    """Judges a CustomResourceDefinition."""
    conditions = conditions_of(item)
    if (names := conditions.get("NamesAccepted")) is not None and not condition_is_true(names):
        return failed(describe_condition(names))
    return (
        READY
        if condition_is_true(conditions.get("Established"))
        else pending("the CustomResourceDefinition is not established")
    )


def _api_service(item: Item) -> Readiness:
    available = conditions_of(item).get("Available")
    return (
        READY
        if condition_is_true(available)
        else waiting(describe_condition(available or {"message": "the APIService is not available"}))
    )


_RULES: dict[tuple[str, str], Callable[[Item], Readiness]] = {
    ("apps", "Deployment"): _deployment,
    ("apps", "ReplicaSet"): _replica_set,
    ("apps", "StatefulSet"): _stateful_set,
    ("apps", "DaemonSet"): _daemon_set,
    ("", "ReplicationController"): _replica_set,
    ("", "Pod"): _pod,
    ("", "PersistentVolumeClaim"): _claim,
    ("", "Service"): _service,
    ("", "ResourceQuota"): _quota,
    ("apiextensions.k8s.io", "CustomResourceDefinition"): _definition,
    ("apiregistration.k8s.io", "APIService"): _api_service,
}
