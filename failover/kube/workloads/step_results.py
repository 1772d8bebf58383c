"""Judges a step's Job from its conditions, and words the cause of its trouble from its pods. No I/O.

Success needs the Job's `Complete` condition. Failure needs `Failed`, and no pod that can still run: a person may then retry the
step, and two attempts must never run at once.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from msgspec import json

from failover.kube.reading.shapes import AdmittedSpec
from failover.kube.workloads.cron_jobs import RawObject
from failover.kube.workloads.pods import STARTS_NORMALLY, plain, required_mounts
from failover.model.team_steps import JobStage, StepJobState
from failover.model.text import one_line

DEADLINE_CAUSE = "it did not finish within its timeout"
NO_POD_CAUSE = "its Job has no pod"
MESSAGE_CHARS_MAX = 300
MOUNT_PATIENCE = timedelta(seconds=20)
"""A pod's status does not tell a missing volume from one that is being mounted. Mounting a Secret takes a second or two."""
PULL_FAILURES = frozenset({"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"})
ENDED_PHASES = ("Succeeded", "Failed")


def judge_job(job: RawObject, listed: Sequence[RawObject] | None, now: datetime) -> StepJobState:
    """The state of a Job. `listed`: the pods with its label, read after the Job; None if they could not be read."""
    status = job.get("status") or {}
    conditions = {
        entry["type"]: entry for entry in status.get("conditions") or () if entry["status"] == "True"
    }
    pods = _own_pods(job, listed or ())
    if "Complete" in conditions:
        succeeded = [pod for pod in pods if _phase(pod) == "Succeeded"]
        output = "\n".join(ended["message"] for pod in succeeded[:1] for ended in _own_messages(pod))
        return StepJobState(stage=JobStage.SUCCEEDED, message=_first_message(succeeded), output=output)

    message = _first_message(pods)
    failure = conditions.get("Failed") or conditions.get("FailureTarget")
    if failure is None:
        cause = "its pods cannot be read" if listed is None else _running_cause(job, pods, now)
        has_started = listed is None or any(_has_started(pod) for pod in pods)
        return StepJobState(stage=JobStage.RUNNING, cause=cause, message=message, has_started=has_started)

    cause = _failure_cause(failure, pods)
    # Before Kubernetes 1.31, a Job is `Failed` while its pods are still being stopped.
    if listed is None:
        may_run = bool(status.get("active") or status.get("terminating"))
    else:
        may_run = any(_phase(pod) not in ENDED_PHASES for pod in pods)
    if "Failed" in conditions and not may_run:
        return StepJobState(stage=JobStage.FAILED, cause=cause, message=message)
    # The pods go at the deadline. Until then, the reason why they could not start says more than the deadline does.
    blocked = next((text for pod in pods for text in _start_obstacles(pod, now)), "")
    stopping = f"{cause}, and its pod has not stopped yet" if may_run else ""
    return StepJobState(stage=JobStage.RUNNING, cause=blocked or stopping, message=message, is_ending=True)


def _own_pods(job: RawObject, listed: Sequence[RawObject]) -> list[RawObject]:
    """The Job's pods, newest first. A deleted Job of the same name may have left others."""
    own = []
    for pod in listed:
        owners = pod["metadata"].get("ownerReferences") or ()
        if any(owner["uid"] == job["metadata"]["uid"] for owner in owners):
            own.append(pod)
    return sorted(own, key=lambda pod: pod["metadata"]["creationTimestamp"], reverse=True)


def _has_started(pod: RawObject) -> bool:
    has_run = (_state(status, "running") or status.get("lastState") for _, status in _containers(pod))
    return _phase(pod) in ("Running", *ENDED_PHASES) or any(has_run) or any(_endings(pod))


def _running_cause(job: RawObject, pods: Sequence[RawObject], now: datetime) -> str:
    if job["spec"].get("suspend"):
        return "its Job is suspended"
    if not pods:
        # The Job controller sets `startTime` after its first attempt to create a pod.
        return NO_POD_CAUSE if (job.get("status") or {}).get("startTime") else ""
    for pod in pods:
        if causes := [*_start_obstacles(pod, now), *_crashes(pod), *_lingering_sidecars(pod)]:
            return causes[0]
    return ""


def _failure_cause(condition: RawObject, pods: Sequence[RawObject]) -> str:
    if condition.get("reason") == "DeadlineExceeded":
        return DEADLINE_CAUSE
    crashes = (text for pod in pods for text in _crashes(pod))
    return next(crashes, f"its Job failed ({plain(condition.get('reason')) or 'no reason given'})")


def _start_obstacles(pod: RawObject, now: datetime) -> Iterator[str]:
    """Why the pod, or one of its containers, cannot start."""
    conditions = {entry["type"]: entry for entry in (pod.get("status") or {}).get("conditions") or ()}
    scheduled = conditions.get("PodScheduled")
    if scheduled is not None and scheduled["status"] == "False":
        yield f"its pod cannot be scheduled: {plain(scheduled.get('message') or scheduled.get('reason'))}"
        return
    for container, status in _containers(pod):
        waiting = _state(status, "waiting")
        reason = waiting.get("reason")
        if reason in PULL_FAILURES:
            yield f"image {plain(container.get('image'))} cannot be pulled"
        elif reason not in STARTS_NORMALLY and reason != "CrashLoopBackOff":
            # Such as `secret "password" not found`, for a variable.
            yield f"container {container['name']} cannot start: {plain(waiting.get('message') or reason)}"
    sandbox = conditions.get("PodReadyToStartContainers")
    if (
        scheduled is not None
        and _phase(pod) == "Pending"
        and (sandbox is None or sandbox["status"] == "False")
    ):
        waited = now - datetime.fromisoformat(scheduled["lastTransitionTime"])
        mounts = dict.fromkeys(required_mounts(json.decode(json.encode(pod["spec"]), type=AdmittedSpec)))
        if mounts and waited > MOUNT_PATIENCE:
            yield plain(f"its pod has not started, and needs {', '.join(mounts)}")


def _crashes(pod: RawObject) -> Iterator[str]:
    """Why the pod, or one of its containers, has ended with an error."""
    pod_status = pod.get("status") or {}
    if _phase(pod) == "Failed" and pod_status.get("reason"):
        yield f"its pod was stopped: {plain(pod_status.get('message') or pod_status['reason'])}"
    for container, ended in _endings(pod):
        if ended.get("reason") == "OOMKilled":
            yield f"container {container['name']} ran out of memory (OOMKilled)"
        elif ended.get("exitCode"):
            yield f"container {container['name']} ended with exit code {int(ended['exitCode'])}"


def _lingering_sidecars(pod: RawObject) -> Iterator[str]:
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    ended = [status["name"] for status in statuses if _state(status, "terminated")]
    running = [status["name"] for status in statuses if _state(status, "running")]
    if ended and running:
        yield f"container {running[0]} keeps running after container {ended[0]} has ended"


def _first_message(pods: Sequence[RawObject]) -> str:
    """The termination message of the newest pod that has one: that of a failed container, or else of the last to end."""
    for pod in pods:
        if written := _own_messages(pod):
            last = max(
                written, key=lambda ended: (bool(ended.get("exitCode")), ended.get("finishedAt") or "")
            )
            # An answer in JSON from a container that succeeded does not explain another one's failure.
            is_answer = last["message"].lstrip().startswith("{") and not last.get("exitCode")
            return (
                "" if is_answer and _phase(pod) == "Failed" else one_line(last["message"], MESSAGE_CHARS_MAX)
            )
    return ""


def _own_messages(pod: RawObject) -> list[RawObject]:
    """The endings with a message. A webhook may inject a container whose message is the end of its log."""
    return [
        ended
        for container, ended in _endings(pod)
        if ended.get("message")
        if container.get("terminationMessagePolicy", "File") == "File" or not ended.get("exitCode")
    ]


def _endings(pod: RawObject) -> Iterator[tuple[RawObject, RawObject]]:
    """Each container that has ended at least once, and how it last did."""
    workers = (pod.get("status") or {}).get("containerStatuses") or ()
    is_done = bool(workers) and all(_state(status, "terminated") for status in workers)
    for container, status in _containers(pod):
        # Kubernetes kills a native sidecar once the work is done, so its exit code says nothing then.
        was_stopped = container.get("restartPolicy") == "Always" and (is_done or _phase(pod) in ENDED_PHASES)
        ended = _state(status, "terminated") or (status.get("lastState") or {}).get("terminated")
        if ended and not was_stopped:
            yield container, ended


def _containers(pod: RawObject) -> Iterator[tuple[RawObject, RawObject]]:
    """The spec and the status of each container that has a status, init containers first."""
    for specs, statuses in (("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")):
        by_name = {status["name"]: status for status in (pod.get("status") or {}).get(statuses) or ()}
        for container in pod["spec"].get(specs) or ():
            if container["name"] in by_name:
                yield container, by_name[container["name"]]


def _state(status: RawObject, name: str) -> RawObject:
    return (status.get("state") or {}).get(name) or {}


def _phase(pod: RawObject) -> str:
    return str((pod.get("status") or {}).get("phase", ""))
