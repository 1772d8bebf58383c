"""Why pods wait, as real control planes and kubelets write it: one line each, and nothing that an odd pod can break."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest

from failover.kube.reading.pages import PageDecoder
from failover.kube.reading.shapes import Pod
from failover.kube.reading.tables import PodTable
from failover.kube.workloads.pods import MESSAGE_CHARS_MAX, PodSummaries, plain
from failover.model.inventory import WaitCause, WaitingReplicas
from failover.model.policy import WorkloadRef
from failover.model.rechecks import WatchSign
from failover.model.time import Now

WEB = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
BOOKS = WorkloadRef(object_kind="StatefulSet", namespace="shop", name="books")
NOW = Now(mono=1000.0, wall=datetime(2026, 3, 1, 12, 10, tzinfo=UTC))
AGO_90_S = "2026-03-01T12:08:30Z"
HASH = "5d8c6b7f9"


def condition(name: str, status: str, at: str = AGO_90_S, **more: str) -> dict[str, str]:
    return {"type": name, "status": status, "lastTransitionTime": at, **more}


def pod(
    *conditions: dict[str, str], node: str = "n1", container: Any = None, **metadata: Any
) -> dict[str, Any]:
    owner = {"kind": "ReplicaSet", "name": f"web-{HASH}", "controller": True}
    return {
        "metadata": {
            "namespace": "shop",
            "labels": {"pod-template-hash": HASH},
            "ownerReferences": [owner],
            "creationTimestamp": AGO_90_S,
            **metadata,
        },
        "spec": {"nodeName": node} if node else {},
        "status": {"conditions": [*conditions], "containerStatuses": [container] if container else []},
    }


def seen(*pods: Any) -> PodSummaries:
    table = PodTable("c", [WEB, BOOKS])
    for item in PageDecoder(Pod).decode(json.dumps({"items": pods}).encode()).items:
        table.put(item)
    return PodSummaries(table.replicas(), NOW)


def waiting(*pods: Any, ref: WorkloadRef = WEB) -> tuple[WaitingReplicas, ...]:
    return seen(*pods).waiting(ref)


NOT_READY = (condition("PodScheduled", "True"), condition("Ready", "False"))


@pytest.mark.parametrize(
    ("state", "cause", "reason", "message"),
    [
        (
            {
                "state": {
                    "waiting": {"reason": "ImagePullBackOff", "message": 'Back-off pulling image "shop:7"'}
                }
            },
            WaitCause.FAILING,
            "ImagePullBackOff",
            'Back-off pulling image "shop:7"',
        ),
        (
            {"state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 40s restarting"}}},
            WaitCause.FAILING,
            "CrashLoopBackOff",
            "back-off 40s restarting",
        ),
        (
            {"state": {"running": {}}, "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}},
            WaitCause.FAILING,
            "OOMKilled",
            "exit code 137",
        ),
        ({"state": {"waiting": {"reason": "ContainerCreating"}}}, WaitCause.STARTING, "", ""),
        ({"state": {"running": {}}}, WaitCause.STARTING, "", ""),
    ],
)
def test_a_pod_on_a_node_waits_in_its_kubelets_words(
    state: Any, cause: WaitCause, reason: str, message: str
) -> None:
    (found,) = waiting(pod(*NOT_READY, container=state), pod(*NOT_READY, container=state))
    assert found == WaitingReplicas(replicas=2, cause=cause, since_mono=910.0, reason=reason, message=message)


def test_a_pod_without_a_node_waits_in_the_schedulers_words() -> None:
    refused = condition("PodScheduled", "False", reason="Unschedulable", message="0/3 nodes are available")
    (found,) = waiting(pod(refused, node=""))
    assert (found.cause, found.reason, found.message) == (
        WaitCause.NO_NODE,
        "Unschedulable",
        "0/3 nodes are available",
    )


def test_pods_that_are_ready_going_or_somebody_elses_do_not_wait() -> None:
    ready = pod(condition("PodScheduled", "True"), condition("Ready", "True"))
    going = pod(*NOT_READY, deletionTimestamp=AGO_90_S)
    other = pod(*NOT_READY, namespace="elsewhere")
    assert waiting(ready, going, other) == ()


def test_pods_with_a_node_are_counted_apart_from_those_that_find_none() -> None:
    refused = condition("PodScheduled", "False", reason="Unschedulable")
    ready = pod(condition("PodScheduled", "True"), condition("Ready", "True"))
    going = pod(*NOT_READY, deletionTimestamp=AGO_90_S)
    found = seen(ready, pod(*NOT_READY), going, pod(refused, node=""), pod(node=""))
    assert found.placed(WEB) == (2, 1), "the last one has just been created"


def test_a_stateful_sets_pods_are_found_too() -> None:
    owner = [{"kind": "StatefulSet", "name": "books", "controller": True}]
    assert len(waiting(pod(*NOT_READY, ownerReferences=owner), ref=BOOKS)) == 1


@pytest.mark.parametrize(
    "odd",
    [
        {},
        {"metadata": None},
        {"metadata": {"ownerReferences": "x"}},
        pod({"type": "Ready"}),
        pod(*NOT_READY) | {"status": 5},
    ],
)
def test_an_odd_pod_hides_no_other(odd: Any) -> None:
    assert sum(item.replicas for item in waiting(odd, pod(*NOT_READY))) >= 1


def test_the_longest_start_leaves_out_pods_that_lost_their_readiness_later() -> None:
    scheduled = condition("PodScheduled", "True", "2026-03-01T12:00:00Z")
    ready_at = ("2026-03-01T12:00:12Z", "2026-03-01T12:00:40Z", "2026-03-01T12:09:00Z")
    found = seen(*(pod(scheduled, condition("Ready", "True", at)) for at in ready_at))
    assert found.longest_start_s(WEB, 300.0) == 40.0
    assert found.longest_start_s(BOOKS, 300.0) is None


@pytest.mark.parametrize(
    ("message", "cause"),
    [
        ('pods "web-1" is forbidden: exceeded quota: few, requested: pods=1', WaitCause.QUOTA),
        ('admission webhook "deny.example.test" denied the request', WaitCause.FAILING),
    ],
)
def test_refused_pods_wait_in_the_api_servers_words(message: str, cause: WaitCause) -> None:
    failure = condition("ReplicaFailure", "True", reason="FailedCreate", message=message)
    item = {"status": {"conditions": [failure]}}
    (found,) = PodSummaries((), NOW).refused(item, 2)
    assert (found.replicas, found.cause, found.message) == (2, cause, message)
    assert PodSummaries((), NOW).refused(item, 0) == ()
    assert PodSummaries((), NOW).refused({}, 2) == ()


def test_a_message_becomes_one_short_line_that_steers_no_terminal() -> None:
    assert plain("a\x1b[2J\nb\u202ec\t d") == "a [2J b c d"
    assert len(plain("long " * 999)) == MESSAGE_CHARS_MAX
    assert plain(None) == ""


def test_a_pod_that_waits_for_its_volumes_names_the_secrets_and_config_maps_that_it_needs() -> None:
    volumes = [
        {"secret": {"secretName": "keys"}},
        {"secret": {"secretName": "extra", "optional": True}},
        {
            "projected": {
                "sources": [{"configMap": {"name": name}} for name in ("kube-root-ca.crt", "settings")]
            }
        },
        {"emptyDir": {}},
    ]
    before, after = (
        pod(*NOT_READY, condition("PodReadyToStartContainers", one)) for one in ("False", "True")
    )
    before["spec"]["volumes"] = after["spec"]["volumes"] = volumes
    assert waiting(before)[0].message.endswith("mount Secret keys, ConfigMap settings")
    assert (waiting(before)[0].cause, waiting(after)[0].message) == (WaitCause.STARTING, "")


READY = (condition("PodScheduled", "True"), condition("Ready", "True"))


@pytest.mark.parametrize("is_rollout", [False, True])
def test_the_loss_of_the_last_ready_replicas_is_a_sign(is_rollout: bool) -> None:
    signs: list[WatchSign] = []
    table = PodTable("c", [WEB], signs.append)
    lost = {"deletionTimestamp": AGO_90_S} if is_rollout else {}
    events = [pod(*READY, name=name) for name in "abcc"]
    events += [pod(*(READY if is_rollout else NOT_READY), name=name, **lost) for name in "abcc"]
    for item in PageDecoder(Pod).decode(json.dumps({"items": events}).encode()).items:
        table.put(item)
    assert signs == [WatchSign(workload=WEB), WatchSign(workload=WEB, last_one_failed=not is_rollout)]
