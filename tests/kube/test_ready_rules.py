"""The meaning of ready for each kind. The differential test compares the workloads with `kubectl rollout status`."""

from typing import Any

import pytest

from failover.kube.apply.ready_rules import readiness_of
from failover.model.objects import ObjectRef, Progress

GROUPS = {
    **dict.fromkeys(("Deployment", "StatefulSet", "DaemonSet"), "apps"),
    "Job": "batch",
    "CustomResourceDefinition": "apiextensions.k8s.io",
    "Queue": "example.com",
}
UP = {"replicas": 3, "updatedReplicas": 3, "availableReplicas": 3, "readyReplicas": 3}
NODES = {"desiredNumberScheduled": 3, "updatedNumberScheduled": 3, "numberAvailable": 3}
ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}
PARTITION = {"updateStrategy": {"rollingUpdate": {"partition": 2}}}


def says(kind: str, status: str = "True", **more: Any) -> dict[str, Any]:
    return {"conditions": [{"type": kind, "status": status, **more}]}


@pytest.mark.parametrize(
    ("kind", "spec", "status", "progress"),
    [
        ("Deployment", {}, UP, "ready"),
        ("Deployment", {}, {**UP, "observedGeneration": 1}, "pending"),
        ("Deployment", {}, {**UP, "replicas": 4}, "pending"),
        ("Deployment", {}, {**UP, "availableReplicas": 2}, "pending"),
        ("Deployment", {"paused": True}, {**UP, "updatedReplicas": 0}, "paused"),
        (
            "Deployment",
            {},
            {**UP, "updatedReplicas": 1, **says("Progressing", "False", reason="ProgressDeadlineExceeded")},
            "failed",
        ),
        ("StatefulSet", {}, {**UP, "updatedReplicas": 1}, "pending"),
        ("StatefulSet", PARTITION, {**UP, "updatedReplicas": 1}, "ready"),
        ("StatefulSet", PARTITION, {**UP, "updatedReplicas": 0}, "pending"),
        ("StatefulSet", ON_DELETE, {**UP, "updatedReplicas": 0}, "ready"),
        ("DaemonSet", {}, NODES, "ready"),
        ("DaemonSet", {}, {**NODES, "updatedNumberScheduled": 1}, "pending"),
        ("DaemonSet", ON_DELETE, {**NODES, "numberAvailable": 2}, "pending"),
        ("Job", {}, {}, "pending"),
        ("Job", {}, says("Complete"), "ready"),
        ("Job", {}, says("Failed"), "failed"),
        ("CustomResourceDefinition", {}, {}, "pending"),
        ("CustomResourceDefinition", {}, says("Established"), "ready"),
        ("CustomResourceDefinition", {}, says("NamesAccepted", "False"), "failed"),
        ("PersistentVolumeClaim", {}, {"phase": "Pending"}, "waiting"),
        ("PersistentVolumeClaim", {}, {"phase": "Bound"}, "ready"),
        ("Service", {"type": "LoadBalancer"}, {}, "waiting"),
        ("Queue", {}, says("Ready"), "ready"),
        ("Queue", {}, says("Ready", "False"), "pending"),
        ("Queue", {}, says("Ready", observedGeneration=1), "pending"),
        ("Queue", {}, says("Stalled"), "failed"),
        ("Deployment", {"replicas": "many"}, UP, "unknown"),
    ],
)
def test_each_kind_is_judged_by_its_own_status(
    kind: str, spec: dict[str, Any], status: dict[str, Any], progress: str
) -> None:
    ref = ObjectRef(group=GROUPS.get(kind, ""), kind=kind, namespace="shop", name="web")
    item = {
        "metadata": {"generation": 2},
        "spec": {"replicas": 3, **spec},
        "status": {"observedGeneration": 2, **status},
    }
    assert readiness_of(ref, item).progress == progress


def test_an_object_that_is_being_deleted_is_not_ready() -> None:
    ref = ObjectRef(group="", kind="ConfigMap", namespace="shop", name="web")
    found = readiness_of(
        ref, {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["example.com/a"]}}
    )
    assert found.progress is Progress.TERMINATING
    assert "being deleted" in found.detail
    assert found.detail.endswith(" example.com/a")
