"""How a step's Job is judged from statuses that only a real kubelet, or an older Kubernetes, writes."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from failover.kube.workloads.step_results import DEADLINE_CAUSE, judge_job
from failover.model.team_steps import JobStage, StepJobState

SCHEDULED = "2026-01-01T12:00:00Z"
NOW = datetime(2026, 1, 1, 12, 1, tzinfo=UTC)
RUNNING = {"running": {"startedAt": SCHEDULED}}


def job(condition: str = "", reason: str = "BackoffLimitExceeded", **status: Any) -> dict[str, Any]:
    conditions = [{"type": condition, "status": "True", "reason": reason}] if condition else []
    status |= {"startTime": SCHEDULED, "conditions": conditions}
    return {"metadata": {"uid": "job"}, "spec": {}, "status": status}


def pod(phase: str, **states: dict[str, Any]) -> dict[str, Any]:
    """A pod with one container for each of `states`."""
    return {
        "metadata": {"creationTimestamp": SCHEDULED, "ownerReferences": [{"uid": "job"}]},
        "spec": {"containers": [{"name": name, "image": f"{name}:1"} for name in states]},
        "status": {
            "phase": phase,
            "conditions": [{"type": "PodScheduled", "status": "True", "lastTransitionTime": SCHEDULED}],
            "containerStatuses": [{"name": name, "state": state} for name, state in states.items()],
        },
    }


def waiting(reason: str, message: str = "") -> dict[str, Any]:
    return {"waiting": {"reason": reason, "message": message}}


def ended(exit_code: int, **details: str) -> dict[str, Any]:
    return {"terminated": {"exitCode": exit_code, **details}}


@pytest.mark.parametrize(
    ("seen", "cause"),
    [
        (pod("Pending", main=waiting("ContainerCreating")), ""),
        (pod("Running", main=RUNNING), ""),
        (pod("Succeeded", main=ended(0)), ""),
        (pod("Pending", main=waiting("ErrImagePull")), "image main:1 cannot be pulled"),
        (
            pod("Pending", main=waiting("CreateContainerConfigError", 'secret "key" not found')),
            'container main cannot start: secret "key" not found',
        ),
        (pod("Failed", main=ended(137, reason="OOMKilled")), "container main ran out of memory (OOMKilled)"),
        (pod("Running", proxy=RUNNING, main=ended(3)), "container main ended with exit code 3"),
        (
            pod("Running", proxy=RUNNING, main=ended(0)),
            "container proxy keeps running after container main has ended",
        ),
    ],
)
def test_a_job_without_a_condition_runs_whatever_its_pod_does(seen: dict[str, Any], cause: str) -> None:
    assert judge_job(job(), [seen], NOW) == StepJobState(
        stage=JobStage.RUNNING, cause=cause, has_started=seen["status"]["phase"] != "Pending"
    )


def test_a_container_that_restarts_in_place_is_judged_by_its_last_end() -> None:
    crashing = pod("Running", main=waiting("CrashLoopBackOff"))
    crashing["status"]["containerStatuses"][0]["lastState"] = ended(2, message="no quorum")
    state = judge_job(job(), [crashing], NOW)
    assert (state.cause, state.message) == ("container main ended with exit code 2", "no quorum")


def test_a_volume_is_blamed_only_after_the_usual_time_to_mount_it() -> None:
    mounting = pod("Pending", main=waiting("ContainerCreating"))
    mounting["spec"]["volumes"] = [{"name": "key", "secret": {"secretName": "key"}}]
    assert judge_job(job(), [mounting], NOW - timedelta(seconds=55)).cause == ""
    assert judge_job(job(), [mounting], NOW).cause == "its pod has not started, and needs Secret key"


def test_a_failed_job_runs_as_long_as_a_pod_of_its_own_may() -> None:
    failed, stopping = job("Failed", "DeadlineExceeded"), pod("Running", main=RUNNING)
    assert judge_job(failed, [stopping], NOW).stage is JobStage.RUNNING
    assert judge_job(job("FailureTarget"), [], NOW).stage is JobStage.RUNNING
    stopping["metadata"]["ownerReferences"] = [{"uid": "an-earlier-job"}]
    assert judge_job(failed, [stopping], NOW) == StepJobState(stage=JobStage.FAILED, cause=DEADLINE_CAUSE)


@pytest.mark.parametrize(
    ("seen", "stage"),
    [
        (job("Complete"), JobStage.SUCCEEDED),
        (job("SuccessCriteriaMet"), JobStage.RUNNING),
        (job("Failed"), JobStage.FAILED),
        (job("Failed", terminating=1), JobStage.RUNNING),
        (job("Failed", active=1), JobStage.RUNNING),
    ],
)
def test_the_job_alone_gives_the_result_if_its_pods_cannot_be_read(
    seen: dict[str, Any], stage: JobStage
) -> None:
    assert judge_job(seen, None, NOW).stage is stage


def test_the_message_is_one_short_line_and_never_a_log() -> None:
    failed = pod(
        "Failed", injected=ended(1, message="a log"), main=ended(1, message="no\n\x1b[0m" + "x" * 999)
    )
    failed["spec"]["containers"][0]["terminationMessagePolicy"] = "FallbackToLogsOnError"
    message = judge_job(job("Failed"), [failed], NOW).message
    assert message.startswith("no [0mxx")
    assert len(message) == 300


def test_a_native_sidecar_that_kubernetes_has_stopped_is_not_the_cause() -> None:
    failed = pod("Failed", main=ended(4))
    failed["spec"]["initContainers"] = [{"name": "proxy", "restartPolicy": "Always"}]
    failed["status"]["initContainerStatuses"] = [{"name": "proxy", "state": ended(143)}]
    assert judge_job(job("Failed"), [failed], NOW).cause == "container main ended with exit code 4"
    failed["status"] |= {"phase": "Running", "containerStatuses": [{"name": "main", "state": ended(0)}]}
    assert judge_job(job(), [failed], NOW).cause == ""


def test_the_answer_of_a_restore_is_kept_whole_and_is_never_the_cause_of_a_failed_check() -> None:
    answer = f'{{"id": "{"a" * 190}",\n "bytes": 9, "note": "{"b" * 200}"}}'
    restored = ended(0, message=answer)
    assert (
        judge_job(job("Complete"), [pod("Succeeded", restore=restored, check=ended(0))], NOW).output == answer
    )
    failed = judge_job(job("Failed"), [pod("Failed", restore=restored, check=ended(1))], NOW)
    assert (failed.cause, failed.message) == ("container check ended with exit code 1", "")
