"""`init` and `join` on real control planes that look like those of clouds."""

import asyncio
import json
import shlex
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli import exit_codes as exits
from failover.controller.clock import SystemClock
from failover.kube.joining.owner import OwnedCluster, owners_config
from tests.federation.newcomer import Newcomer, deployment, thing
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, running, write_kubeconfig

NODE_POOLS = thing(
    "apiextensions.k8s.io/v1",
    "CustomResourceDefinition",
    "nodepools.karpenter.sh",
    spec={
        "group": "karpenter.sh",
        "scope": "Cluster",
        "names": {"kind": "NodePool", "plural": "nodepools"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
                },
            }
        ],
    },
)
GROUPS = "nodeGroups: [{name: work, health: {cloudProviderTarget: 1, maxSize: 3}}]"


class NoSuchHost(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_error(404)

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def ingress_port() -> Iterator[int]:
    with ThreadingHTTPServer(("127.0.0.1", 0), NoSuchHost) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


def put(owner: Newcomer, context: str, *objects: dict[str, Any]) -> None:
    text = shlex.quote("\n---\n".join(map(json.dumps, objects)))
    owner.types(f"echo {text} | kubectl --context {context} apply --validate=false -f -")


def spec_of(owner: Newcomer, name: str) -> Any:
    return yaml.safe_load((owner.policies / f"{name}.yaml").read_text())["spec"]


def balancer(name: str, port: int) -> dict[str, Any]:
    return thing("v1", "Service", name, spec={"type": "LoadBalancer", "ports": [{"port": port}]})


def test_clusters_of_clouds(kubernetes_tier: None, kubectl: str, tmp_path: Path, ingress_port: int) -> None:
    del kubernetes_tier, kubectl
    with running(
        [ControlPlane(name, tmp_path / name, kube_api_qps=500, nodes=1) for name in ("aks", "oke")]
    ) as planes:
        owner = Newcomer(write_kubeconfig(tmp_path / "admin.yaml", planes, user=ADMIN), tmp_path)
        for plane, provider in zip(
            planes, ("azure:///subscriptions/1", "ocid1.instance.oc1.phx.abc"), strict=True
        ):
            _fill(owner, plane, provider, ingress_port)
        put(
            owner,
            "aks",
            thing("v1", "ConfigMap", "kube-system/cluster-autoscaler-status", data={"status": GROUPS}),
        )
        put(owner, "oke", NODE_POOLS)
        owner.types("kubectl --context oke wait --for condition=established crd nodepools.karpenter.sh")
        put(
            owner,
            "oke",
            thing("karpenter.sh/v1", "NodePool", "all", spec={"limits": {"cpu": 40, "memory": "90Gi"}}),
        )
        _init_finds_out(owner)
        _the_endpoint_keeps_its_name(owner, planes[0], ingress_port)
        _the_responder_runs_or_join_says_why_not(owner, planes[0])


def _fill(owner: Newcomer, plane: ControlPlane, provider: str, ingress_port: int) -> None:
    labels = {"topology.kubernetes.io/region": f"r-{plane.name}", "topology.kubernetes.io/zone": "0"}
    plane.admin.patch(
        f"/api/v1/nodes/{plane.name}-node-1",
        {"metadata": {"labels": labels}, "spec": {"providerID": provider}},
    )
    unknown = deployment("edge/gate")
    unknown["spec"]["template"]["spec"]["serviceAccountName"] = "gate"
    namespaces = (thing("v1", "Namespace", name) for name in ("shop", "edge"))
    workloads = (deployment("shop/web", 2), deployment("shop/cache"), deployment("shop/grafana"), unknown)
    put(owner, plane.name, *namespaces, *workloads, balancer("edge/ingress", ingress_port))
    create = f"kubectl --context {plane.name} create"
    owner.types(f"{create} clusterrole gate --verb watch --resource ingresses")
    owner.types(f"{create} clusterrolebinding gate --clusterrole gate --serviceaccount edge:gate")


def _init_finds_out(owner: Newcomer) -> None:
    told = owner.types("failover init aks oke")
    assert "failover join aks --endpoint service/edge/ingress" in told
    assert "shop: grafana (monitoring)" in told
    aks, oke = spec_of(owner, "cluster-aks"), spec_of(owner, "cluster-oke")
    assert [(one["provider"], one["datacenter"]) for one in (aks, oke)] == [
        ("azure", "r-aks"),
        ("oci", "r-oke"),
    ]
    assert aks["assumedFree"] == {"cpu": "128", "memory": "512Gi", "pods": "1000"}
    assert oke["assumedFree"] == {"cpu": "40", "memory": "90Gi", "pods": "400"}
    assert not (owner.policies / "edge.yaml").exists()
    assert spec_of(owner, "shop")["workloads"] == [
        {"namespace": "shop"},
        {"kind": "Deployment", "namespace": "shop", "names": ["cache"], "replicas": "each"},
    ]
    assert spec_of(owner, "shop")["ignoreWorkloads"] == ["grafana"]
    owner.types("failover validate")


def _the_endpoint_keeps_its_name(owner: Newcomer, plane: ControlPlane, port: int) -> None:
    named = {"status": {"loadBalancer": {"ingress": [{"hostname": "localhost"}]}}}
    plane.admin.patch("/api/v1/namespaces/edge/services/ingress/status", named)
    assert f"passes from this machine: http, port {port}" in owner.types(
        "failover join aks --endpoint service/edge/ingress"
    )
    assert spec_of(owner, "cluster-aks")["endpoint"] == {"hostname": "localhost"}
    probed = json.loads(owner.types("failover probe -o json 2>/dev/null || true"))
    assert [row["outcome"] for row in probed if (row["subject"], row["signal"]) == ("aks", "D")] == ["ok"]


def _the_responder_runs_or_join_says_why_not(owner: Newcomer, plane: ControlPlane) -> None:
    here = "kubectl --context aks --namespace failover"
    owner.types(f"{here} label namespace failover pod-security.kubernetes.io/enforce=restricted")
    large = {"limits": [{"type": "Container", "min": {"cpu": "1"}}]}
    put(owner, "aks", thing("v1", "LimitRange", "failover/large", spec=large))
    assert "minimum cpu usage" in owner.types("failover join aks --responder", ends=exits.ERROR)
    assert "address" not in spec_of(owner, "cluster-aks")["probe"]
    owner.types(f"{here} delete limitrange/large deployment/failover-responder --cascade=foreground")
    put(owner, "aks", balancer("failover/failover-responder", 8080))
    named = {"status": {"loadBalancer": {"ingress": [{"hostname": "localhost"}]}}}
    plane.admin.patch("/api/v1/namespaces/failover/services/failover-responder/status", named)
    owner.types("failover join aks --responder")
    assert plane.ready_replicas("failover-responder", namespace="failover") == 2
    assert "runAsUser" not in owner.types(f"{here} get deployment failover-responder -o yaml")
    assert spec_of(owner, "cluster-aks")["probe"]["address"] == "localhost"
    assert "internet-facing" not in owner.types(f"{here} get service failover-responder -o yaml")
    owner.types(f"{here} delete service failover-responder")
    asyncio.run(_start_responder(owner))
    assert "internet-facing" in owner.types(f"{here} get service failover-responder -o yaml")


async def _start_responder(owner: Newcomer) -> None:
    """As `join` does, without its wait for an address."""
    cluster = OwnedCluster(owners_config(str(owner.policies.parent / "admin.yaml"), "aks"), SystemClock())
    try:
        await cluster.start_responder()
    finally:
        await cluster.close()
