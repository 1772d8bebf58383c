"""Builds the Kubernetes request bodies for scaling a workload (a patch of its `scale` subresource, and an Event), and parses the
response.
"""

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
    """Returns the workload's state after a scale request, from the server's `answer` and the state last read (`before`).

    A Scale object shows neither readiness nor field managers, and omits `spec.replicas` at 0. Readiness therefore comes from
    `before`, and `manager` counts as the owner of the replica count, unless that count is 0 or had no owner.

    Raises OutcomeUnknown if the answer is not the expected Scale: the request was sent, so only a read-back can tell (invariant
    I19).
    """
    try:
        if answer.get("kind") != "Scale":
            raise ValueError("no Scale")
        wanted = int((answer.get("spec") or {}).get("replicas") or 0)
        pods = int((answer.get("status") or {}).get("replicas") or 0)
        version = str((answer.get("metadata") or {}).get("resourceVersion", ""))
    except ValueError, TypeError, AttributeError:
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
