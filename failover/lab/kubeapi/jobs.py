"""Decides what the Job controller of a lab cluster does next. A Job runs one pod at a time, and retries without a delay.

No container really runs. The tag of the first image decides how a pod ends: `fails` exits with 1, `hangs` never ends, and any
other succeeds.
"""

from collections.abc import Sequence
from datetime import UTC, datetime

from failover.lab.kubeapi.objects import Object, timestamp

BACKOFF_LIMIT = 6
"""Kubernetes' default."""


def has_ended(pod: Object) -> bool:
    return pod.get("status", {}).get("phase") in ("Succeeded", "Failed")


def exit_code_of(pod: Object) -> int | None:
    """The code with which a running pod ends; None if it hangs."""
    containers = pod["spec"].get("containers") or [{}]
    tag = containers[0].get("image", "").rpartition(":")[2]
    return {"fails": 1, "hangs": None}.get(tag, 0)


def job_status(job: Object, pods: Sequence[Object], stopping: int) -> Object:
    """The status of an unfinished Job with these pods, and `stopping` more that are being stopped."""
    before, spec = job.get("status") or {}, job["spec"]
    phases = [pod["status"]["phase"] for pod in pods]
    succeeded, failed = phases.count("Succeeded"), phases.count("Failed")
    active = len(pods) - succeeded - failed
    started = before.get("startTime") or timestamp()
    age_s = (datetime.now(UTC) - datetime.fromisoformat(started)).total_seconds()

    conditions = list(before.get("conditions") or ())
    if conditions:
        if not (active or stopping):
            conditions.append(_condition("Failed", conditions[0]["reason"]))
    elif succeeded >= spec.get("completions", 1):
        conditions = [_condition("Complete", "CompletionsReached")]
    elif failed > spec.get("backoffLimit", BACKOFF_LIMIT):
        conditions = [_condition("FailureTarget", "BackoffLimitExceeded")]
    elif age_s >= (spec.get("activeDeadlineSeconds") or float("inf")):
        conditions = [_condition("FailureTarget", "DeadlineExceeded")]
    parts = {"active": active, "succeeded": succeeded, "failed": failed, "conditions": conditions}
    return {"startTime": started, "terminating": stopping} | {
        key: value for key, value in parts.items() if value
    }


def is_finished(job: Object) -> bool:
    conditions = (job.get("status") or {}).get("conditions") or ()
    return any(condition["type"] in ("Complete", "Failed") for condition in conditions)


def _condition(name: str, reason: str) -> Object:
    return {"type": name, "status": "True", "reason": reason, "lastTransitionTime": timestamp()}
