"""Builds the requests that go with a change of replicas, and reads the answer."""

from dataclasses import replace
from typing import Any

from failover.model.changes import ScaleChange
from failover.model.errors import OutcomeUnknown
from failover.model.inventory import WorkloadState
from failover.model.policy import WorkloadRef


def conditional_scale_patch(change: ScaleChange, uid: str) -> list[dict[str, Any]]:
    """A JSON patch of a Scale, conditional on the UID and the expected replica count.

    `resourceVersion` is not used, because status updates of a new workload change it several times a second. The server omits
    `replicas` when it is 0.
    """
    before = {"replicas": change.before} if change.before else {}
    return [
        {"op": "test", "path": "/metadata/uid", "value": uid},
        {"op": "test", "path": "/spec", "value": before},
        {"op": "add", "path": "/spec/replicas", "value": change.after},
    ]


def state_after_scale(
    change: ScaleChange, answer: dict[str, Any], before: WorkloadState | None, manager: str
) -> WorkloadState:
    """The workload after a scale request. The answer tells no readiness, so that is as last read (`before`).

    The answer names no field managers either. `manager` owns the number now, unless it is 0 or had no owner.

    A server leaves out `spec.replicas` where it is 0. Raises OutcomeUnknown for an answer that is no Scale: the request
    was sent, so only a read-back can tell (I19).
    """
    try:
        if answer.get("kind") != "Scale":
            raise ValueError("no Scale")
        wanted = int((answer.get("spec") or {}).get("replicas") or 0)
        pods = int((answer.get("status") or {}).get("replicas") or 0)
        version = str((answer.get("metadata") or {}).get("resourceVersion", ""))
    except (ValueError, TypeError, AttributeError):
        raise OutcomeUnknown(
            f"{change.cluster}: the answer to the scale request is not a Scale object", target=change.cluster
        ) from None
    if wanted != change.after:
        raise OutcomeUnknown(
            f"{change.cluster}: failover requested {change.after} replicas, but the API server's response says {wanted}",
            target=change.cluster,
        )
    before = before or WorkloadState(ref=change.workload, exists=True)
    return replace(
        before,
        exists=True,
        wanted=wanted,
        ready=min(before.ready, wanted),
        pods=pods,
        settled=False,
        resource_version=version,
        managers=(manager,) if wanted and change.managers else (),
    )


def scaled_event(ref: WorkloadRef, uid: str, message: str, now: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": f"{ref.name}.failover-", "namespace": ref.namespace},
        "involvedObject": {
            "apiVersion": ref.api.api_version,
            "kind": ref.object_kind,
            "name": ref.name,
            "namespace": ref.namespace,
            "uid": uid,
        },
        "reason": "FailoverScaled",
        "message": message[:1000],
        "type": "Normal",
        "source": {"component": "failover"},
        "reportingComponent": "failover",
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    }
