"""Inventories of a real cluster: rights in one namespace only, Services, and rules that admission adds to pods."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.kube.cluster import MERGE, KubeCluster
from failover.kube.permissions.rbac import manifest
from failover.kube.workloads.objects import object_path
from failover.model.policy import WorkloadRef
from tests.kube.places import WEB, apply_document, open_with
from tests.servers.kubernetes.controlplane import ControlPlane
from tests.support.policies import policy

PAGES = WorkloadRef(object_kind="Deployment", namespace="journal", name="pages")


@pytest.fixture
async def plane(contract_plane: ControlPlane) -> AsyncIterator[ControlPlane]:
    """It has the workload `pages`, without replicas, in a namespace that no generated role covers."""
    contract_plane.admin.request("POST", "/api/v1/namespaces", {"metadata": {"name": PAGES.namespace}})
    contract_plane.create_deployment(PAGES.name, 0, namespace=PAGES.namespace)
    yield contract_plane
    contract_plane.admin.delete(object_path(PAGES))


@pytest.fixture
async def admin(plane: ControlPlane, tmp_path: Path) -> AsyncIterator[KubeCluster]:
    made = open_with(plane.kubeconfig("admin", path=tmp_path / "admin.yaml"))
    yield made
    await made.close()


async def test_a_namespace_without_rights_hides_only_its_own_workloads(
    plane: ControlPlane, tmp_path: Path
) -> None:
    for document in yaml.safe_load_all(manifest(policy(), fence=True, user="failover")):
        apply_document(plane.admin, document)
    everywhere = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/failover-objects"
    status, binding = plane.admin.request("GET", everywhere)  # other tests grant rights in all namespaces
    plane.admin.request("DELETE", everywhere)
    least = open_with(plane.kubeconfig("failover", path=tmp_path / "plain.yaml"))
    try:
        for _ in range(150):  # until the server has read the roles
            if not await least.check_permissions([], fence=False) and [
                ref for ref, _ in (await least.inventory([PAGES, WEB])).unread
            ] == [PAGES]:
                break
            await asyncio.sleep(0.2)
        seen = await least.inventory([PAGES, WEB])
    finally:
        await least.close()
        if status == 200:
            apply_document(plane.admin, binding | {"metadata": {"name": "failover-objects"}})
    assert [state.ref for state in seen.workloads] == [WEB]
    assert "lacks permission to get deployments.apps in namespace journal" in seen.why_unread(PAGES)


async def test_a_load_balancer_tells_its_addresses(plane: ControlPlane, admin: KubeCluster) -> None:
    assert (await admin.inventory([PAGES])).workloads[0].selected is False
    path = f"/api/v1/namespaces/{PAGES.namespace}/services"
    spec = {
        "type": "LoadBalancer",
        "selector": {"app": "pages"},
        "ports": [{"port": 80}],
        "externalIPs": ["192.0.2.8"],
    }
    plane.admin.create(path, {"metadata": {"name": "pages"}, "spec": spec})
    status = {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}, {"hostname": "lb.example.test"}]}}
    plane.admin.request("PATCH", f"{path}/pages/status", {"status": status}, content_type=MERGE)
    (state,) = (await admin.inventory([PAGES])).workloads
    assert (state.selected, state.addresses) == (True, ("192.0.2.7", "192.0.2.8", "lb.example.test"))


async def test_a_runtime_class_opens_its_nodes_and_closes_the_others(
    plane: ControlPlane, admin: KubeCluster
) -> None:
    node = plane.admin.get("/api/v1/nodes")["items"][0]["metadata"]["name"]

    def patch(path: str, body: Any) -> None:
        assert plane.admin.request("PATCH", path, body, content_type=MERGE)[0] == 200

    rules = {
        "nodeSelector": {"kubernetes.io/hostname": node},
        "tolerations": [{"key": "sandbox", "operator": "Exists"}],
    }
    runtime = {"metadata": {"name": "sandbox"}, "handler": "sandbox", "scheduling": rules}
    plane.admin.create("/apis/node.k8s.io/v1/runtimeclasses", runtime)
    patch(f"/api/v1/nodes/{node}", {"spec": {"taints": [{"key": "sandbox", "effect": "NoSchedule"}]}})
    try:
        patch(
            object_path(PAGES),
            {"spec": {"replicas": 1, "template": {"spec": {"runtimeClassName": "sandbox"}}}},
        )
        plane.wait_replicas(PAGES.name, 1, namespace=PAGES.namespace)
        seen = await admin.inventory([PAGES])
    finally:
        patch(f"/api/v1/nodes/{node}", {"spec": {"taints": None}})
    assert [one.name for one in seen.nodes if one.admits(seen.workloads[0].scheduling)] == [node]
