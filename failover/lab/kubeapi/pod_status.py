"""Builds the pods of lab workloads: owner, conditions and container states, as a real control plane writes them."""

from typing import Any

from failover.lab.kubeapi.kinds import Kind
from failover.lab.kubeapi.objects import Object, timestamp
from failover.lab.kubeapi.rollouts import TEMPLATE, template_hash


def new_pod(kind: Kind, owner: Object, name: str) -> Object:
    """A pod that is not scheduled yet. A Deployment owns it through its ReplicaSet."""
    metadata, template = owner["metadata"], owner["spec"].get("template", {})
    version = template_hash(owner)
    labels = {"lab/owner": f"{kind.plural}.{metadata['name']}", TEMPLATE: version}
    made_by = {"kind": kind.kind, "name": metadata["name"]}
    if kind.kind == "Deployment":
        labels["pod-template-hash"] = version
        made_by = {"kind": "ReplicaSet", "name": f"{metadata['name']}-{version}"}
    if kind.kind == "Job":
        made_by["apiVersion"] = kind.api_version
    labels.update(template.get("metadata", {}).get("labels", {}))
    return {
        "metadata": {
            "name": name,
            "labels": labels,
            "ownerReferences": [
                {"apiVersion": "apps/v1", "controller": True, "uid": metadata["uid"], **made_by}
            ],
        },
        "spec": dict(template.get("spec", {})),
        "status": {"phase": "Pending", "conditions": []},
    }


def unschedulable(nodes: int) -> Object:
    """The status of a pod that fits on no node."""
    message = f"0/{nodes} nodes are available: {nodes} Insufficient cpu."
    found = {**_condition("PodScheduled", False), "reason": "Unschedulable", "message": message}
    return {"phase": "Pending", "conditions": [found]}


def starting(pod: Object, reason: str = "ContainerCreating", message: str = "") -> Object:
    """The status of a pod on a node whose containers wait for this reason."""
    kept = {item["type"]: item for item in pod["status"]["conditions"] if item["status"] == "True"}
    not_ready = {item["type"]: item for item in pod["status"]["conditions"] if item["type"] == "Ready"}
    waiting = {"reason": reason, **({"message": message} if message else {})}
    return {
        "phase": "Pending",
        "conditions": [
            kept.get("PodScheduled", _condition("PodScheduled", True)),
            not_ready.get("Ready", _condition("Ready", False)),
        ],
        "containerStatuses": _containers(pod, {"waiting": waiting}, ready=False),
    }


def running(pod: Object) -> Object:
    """The status of a pod that is ready from now on."""
    scheduled = [item for item in pod["status"]["conditions"] if item["type"] == "PodScheduled"]
    return {
        "phase": "Running",
        "conditions": [*scheduled, _condition("Ready", True)],
        "containerStatuses": _containers(pod, {"running": {"startedAt": timestamp()}}, ready=True),
    }


def ended(pod: Object, exit_code: int) -> Object:
    """The status of a pod whose containers have just ended with this code."""
    scheduled = [item for item in pod["status"]["conditions"] if item["type"] == "PodScheduled"]
    result = {
        "exitCode": exit_code,
        "reason": "Error" if exit_code else "Completed",
        "finishedAt": timestamp(),
    }
    return {
        "phase": "Failed" if exit_code else "Succeeded",
        "conditions": [*scheduled, _condition("Ready", False)],
        "containerStatuses": _containers(pod, {"terminated": result}, ready=False),
    }


def quota_failure(name: str, pods: int) -> Object:
    """The condition of a workload whose further pods a quota refuses."""
    message = f'pods "{name}" is forbidden: exceeded quota: lab, requested: pods=1, used: pods={pods}, limited: pods={pods}'
    return {**_condition("ReplicaFailure", True), "reason": "FailedCreate", "message": message}


def _condition(name: str, holds: bool) -> Object:
    return {"type": name, "status": str(holds), "lastTransitionTime": timestamp()}


def _containers(pod: Object, state: Any, *, ready: bool) -> list[Object]:
    return [
        {"name": item.get("name", ""), "ready": ready, "restartCount": 0, "state": state}
        for item in pod["spec"].get("containers", [])
    ]
