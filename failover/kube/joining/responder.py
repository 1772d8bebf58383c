"""The responder: two small nginx pods that always answer probes. For clusters whose endpoint answers only while an application
runs there.
"""

import asyncio
from typing import Any

from failover.kube.connection.transport import Transport
from failover.kube.fence import FENCE_NAMESPACE
from failover.model.errors import LocalFault
from failover.model.ports import Clock
from failover.model.text import one_line

NAME = "failover-responder"
RESPONDER = (FENCE_NAMESPACE, NAME)
"""Namespace and name of its Deployment and its Service."""
LABEL = "app.kubernetes.io/name"
IMAGE = "nginxinc/nginx-unprivileged:1.29"
"""This image defaults to a non-root user, runs under any other user too, and writes only to /tmp."""
PORT = 8080
REPLICAS = 2
PUBLIC_LB_ANNOTATIONS = {"service.beta.kubernetes.io/aws-load-balancer-scheme": "internet-facing"}
"""Without it the AWS Load Balancer Controller and Auto Mode make a load balancer that other regions cannot reach."""
READY_WITHIN_S = 300.0
"""A cluster may have to add a node first."""
FAILURE_GRACE_S = 15.0
"""Refused pods and failed containers count as a permanent failure after this long."""
STARTING = ("ContainerCreating", "PodInitializing")


def responder_objects() -> tuple[dict[str, Any], dict[str, Any]]:
    """A Deployment and its Service of type LoadBalancer. The pods meet Pod Security `restricted` and name no UID, as OpenShift wants."""
    labels = {LABEL: NAME}
    metadata = {"name": NAME, "namespace": FENCE_NAMESPACE, "labels": labels}
    container = {
        "name": "nginx",
        "image": IMAGE,
        "ports": [{"containerPort": PORT}],
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
        "readinessProbe": {"httpGet": {"path": "/", "port": PORT}, "periodSeconds": 2},
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
        },
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],  # noqa: S108 - inside the container
    }
    apart = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": labels},
    }
    pod = {
        "containers": [container],
        "volumes": [{"name": "tmp", "emptyDir": {}}],
        "automountServiceAccountToken": False,
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "topologySpreadConstraints": [apart],
    }
    pods = {"metadata": {"labels": labels}, "spec": pod}
    workload = {"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": pods}
    service = {"type": "LoadBalancer", "selector": labels, "ports": [{"port": PORT, "targetPort": PORT}]}
    return (
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": workload},
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {**metadata, "annotations": PUBLIC_LB_ANNOTATIONS},
            "spec": service,
        },
    )


async def wait_until_ready(transport: Transport, clock: Clock) -> None:
    """Wait until every pod of the responder's present version is ready. Raises LocalFault with the cluster's reason, TargetError."""
    began = untroubled = clock.now().mono
    while True:
        item = await transport.get(f"/apis/apps/v1/namespaces/{FENCE_NAMESPACE}/deployments/{NAME}")
        status, now = item.get("status") or {}, clock.now().mono
        counts = {status.get(key) for key in ("replicas", "updatedReplicas", "readyReplicas")}
        if counts == {REPLICAS} and status.get("observedGeneration", 0) >= item["metadata"]["generation"]:
            return
        selected = f"/api/v1/namespaces/{FENCE_NAMESPACE}/pods?labelSelector={LABEL}%3D{NAME}"
        pods = [pod.get("status") or {} for pod in (await transport.get(selected)).get("items") or ()]
        trouble = _condition_message([status], "ReplicaFailure", "True") or _failed_container(pods)
        untroubled = untroubled if trouble else now
        if now - untroubled >= FAILURE_GRACE_S or now - began >= READY_WITHIN_S:
            why = (
                trouble
                or _condition_message(pods, "PodScheduled", "False")
                or f"timed out after {READY_WITHIN_S:g} s"
            )
            raise LocalFault(
                f"the responder pods, which answer health probes, did not become ready: {one_line(why, 400)}. "
                f"Look at `kubectl --namespace {FENCE_NAMESPACE} describe deployment {NAME}`, then run "
                "`failover join` again. The cluster's probe target is unchanged"
            )
        await asyncio.sleep(0.5)


def _condition_message(statuses: list[dict[str, Any]], kind: str, value: str) -> str:
    """The message of the first such condition; "" without one."""
    found = (one for status in statuses for one in status.get("conditions") or ())
    return next(
        (str(one.get("message", kind)) for one in found if (one["type"], one["status"]) == (kind, value)), ""
    )


def _failed_container(pods: list[dict[str, Any]]) -> str:
    for container in (one for status in pods for one in status.get("containerStatuses") or ()):
        waiting = (container.get("state") or {}).get("waiting") or {}
        if waiting.get("reason") not in (None, *STARTING):
            return f"{waiting['reason']}: {waiting.get('message', '')}"
    return ""
