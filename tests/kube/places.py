"""Clusters under the contract of the Cluster port: the twin, the simulation's port, the lab's API server, a real one."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, ClassVar

import yaml

from failover.controller.clock import SystemClock
from failover.kube.cluster import MERGE, KubeCluster
from failover.kube.connection.kubeconfig import read_config
from failover.kube.fence import FENCE_NAME
from failover.kube.permissions.rbac import fence_policy, manifest
from failover.kube.workloads.objects import autoscaler_path, object_path
from failover.lab.certificates import write_certificates
from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.fakes.objects import parse_api_path
from failover.lab.kubeapi.access import ALLOW_ALL_RULES, TokenTable
from failover.lab.kubeapi.kubelets import Kubelets
from failover.lab.kubeapi.objects import ObjectStore
from failover.lab.kubeapi.server import ApiServer
from failover.lab.region import create_objects
from failover.lab.simulation.controller_processes import ProcessClock, SimProcess
from failover.lab.simulation.simulated_ports import SimClusterPort
from failover.lab.simulation.world import SimulatedWorld
from failover.model.changes import ScaleChange
from failover.model.errors import NotFound
from failover.model.ids import ClusterName, Epoch, IntentId
from failover.model.inventory import Autoscaler
from failover.model.objects import ObjectRef
from failover.model.permit import Permit
from failover.model.policy import ClusterAccess, WorkloadRef
from failover.model.ports import Cluster
from failover.model.steps import ScaleField
from tests.support.lab_clusters import LAB_CLUSTER
from tests.support.policies import policy

INVOICES = ObjectRef(group="batch", kind="CronJob", namespace="shop", name="invoices")
CRON_JOBS = "/apis/batch/v1/namespaces/shop/cronjobs"
WEB = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
AS_EPOCH_ONE = "dryRun=All&fieldManager=failover-e1"
GHOST = WorkloadRef(object_kind="Deployment", namespace="shop", name="ghost")


def permit(epoch: int = 7, *, good: bool = True) -> Permit:
    return Permit(
        intent=IntentId("run/step/1"),
        epoch=Epoch(epoch),
        target="c",
        rules=(),
        expires_mono=float("inf") if good else 0.0,
    )


def change(state: Any, after: int, uid: str, **changes: object) -> ScaleChange:
    made = ScaleChange(
        cluster="c",
        cluster_uid=uid,
        workload=WEB,
        field=ScaleField.REPLICAS,
        before=state.wanted,
        after=after,
        resource_version=state.resource_version,
        managers=state.managers,
    )
    return replace(made, **changes)  # type: ignore[arg-type]


def cron_job() -> dict[str, Any]:
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "tool:1"}]}
    spec = {
        "schedule": "0 0 29 2 *",
        "suspend": False,
        "concurrencyPolicy": "Forbid",
        "jobTemplate": {"spec": {"template": {"spec": pod}}},
    }
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": INVOICES.name, "namespace": "shop"},
        "spec": spec,
    }


@dataclass
class Place:
    """A cluster under test, seen with full rights and with the generated ones."""

    cluster: Cluster
    least: Cluster
    follows_the_fence_again: ClassVar[bool] = True
    """Whether the fence is read once its admission policy was deleted and applied again."""

    async def scale_as(self, manager: str, replicas: int) -> None:
        """Somebody else scales the workload."""
        raise NotImplementedError

    async def add_autoscaler(self, lowest: int, highest: int) -> None:
        """The workload gets an autoscaler."""
        raise NotImplementedError

    async def add_cron_job(self) -> None:
        """Somebody creates `INVOICES`."""
        raise NotImplementedError

    async def fill_quota(self) -> None:
        """No further pod is allowed."""
        raise NotImplementedError

    async def close_nodes(self) -> None:
        """No node takes new pods, where it would take too long to fill them."""

    async def hold_pods(self, held: bool) -> None:
        """Keeps pods from going, where they could be gone before the test looks."""

    async def remove_fence_policy(self) -> None:
        """The admission policy is gone, and the ConfigMap stays."""
        raise NotImplementedError

    async def apply_fence_policy(self) -> None:
        """The admission policy is applied again."""
        raise NotImplementedError

    async def mount_claim(self, mode: str) -> None:
        """The workload mounts a volume claim with this access mode."""
        raise NotImplementedError


@dataclass
class ServedPlace(Place):
    """One that speaks HTTP: others write through the API as anybody would."""

    cluster: KubeCluster

    async def scale_as(self, manager: str, replicas: int) -> None:
        path = f"{object_path(WEB)}/scale?fieldManager={manager}"
        await self.cluster._transport.send(
            "PATCH", path, {"spec": {"replicas": replicas}}, content_type=MERGE
        )

    async def add_autoscaler(self, lowest: int, highest: int) -> None:
        body = {
            "apiVersion": "autoscaling/v2",
            "kind": "HorizontalPodAutoscaler",
            "metadata": {"name": "web"},
            "spec": {
                "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
                "minReplicas": lowest,
                "maxReplicas": highest,
            },
        }
        await self.cluster._transport.send("POST", autoscaler_path("shop"), body)

    async def add_cron_job(self) -> None:
        await self.cluster._transport.send("POST", CRON_JOBS, cron_job())

    async def mount_claim(self, mode: str) -> None:
        name = f"data-{mode.lower()}"
        spec = {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
        body = {"metadata": {"name": name}, "spec": spec}
        await self.cluster._transport.send("POST", "/api/v1/namespaces/shop/persistentvolumeclaims", body)
        volume = {"name": "data", "persistentVolumeClaim": {"claimName": name}}
        patch = {"spec": {"template": {"spec": {"volumes": [volume]}}}}
        await self.cluster._transport.send("PATCH", object_path(WEB), patch, content_type=MERGE)

    async def remove_fence_policy(self) -> None:
        """Both are gone: only without any policy does a real server stop to read the ConfigMap.

        The policy of replicas goes last. A server that no longer applies it has then seen both deletions.
        """
        prefix, plural = PLURAL["ValidatingAdmissionPolicy"]
        for document in sorted(_policies(), key=lambda one: one["metadata"]["name"] == FENCE_NAME):
            await self.cluster._transport.send(
                "DELETE", f"{prefix}/{plural}/{document['metadata']['name']}", None
            )

    async def apply_fence_policy(self) -> None:
        prefix, plural = PLURAL["ValidatingAdmissionPolicy"]
        for document in _policies():
            await self.cluster._transport.send("POST", f"{prefix}/{plural}", document)

    async def fill_quota(self) -> None:
        """A quota as its controller leaves it when it is used up."""
        path, full = "/api/v1/namespaces/shop/resourcequotas", {"pods": "2"}
        body = {
            "apiVersion": "v1",
            "kind": "ResourceQuota",
            "metadata": {"name": "few"},
            "spec": {"hard": full},
        }
        await self.cluster._transport.send("POST", path, body)
        status = {"status": {"hard": full, "used": full}}
        await self.cluster._transport.send("PATCH", f"{path}/few/status", status, content_type=MERGE)


@dataclass
class RealPlace(ServedPlace):
    """A real control plane has large nodes.

    Its API server stops to follow the ConfigMaps of admission policies for good once no bound policy uses one
    (kubernetes/kubernetes#130887).
    """

    follows_the_fence_again: ClassVar[bool] = False
    lost_policy: bool = False

    async def remove_fence_policy(self) -> None:
        self.lost_policy = True
        await super().remove_fence_policy()

    async def hold_pods(self, held: bool) -> None:
        pods, body = (
            f"/api/v1/namespaces/{WEB.namespace}/pods",
            {"metadata": {"finalizers": ["example.test/held"] * held}},
        )
        for pod in (await self.cluster._transport.get(pods))["items"]:
            with suppress(NotFound):
                await self.cluster._transport.send(
                    "PATCH", f"{pods}/{pod['metadata']['name']}", body, content_type=MERGE
                )

    async def close_nodes(self) -> None:
        found = await self.cluster._transport.get("/api/v1/nodes")
        for node in found["items"]:
            path = f"/api/v1/nodes/{node['metadata']['name']}"
            await self.cluster._transport.send(
                "PATCH", path, {"spec": {"unschedulable": True}}, content_type=MERGE
            )


@dataclass
class LabPlace(ServedPlace):
    """The lab has no quotas, only the fault."""

    kubelets: Kubelets

    async def fill_quota(self) -> None:
        self.kubelets.quota_full = True


@dataclass
class FakePlace(Place):
    """The twin on the machine's clock."""

    world: ClusterWorld

    async def scale_as(self, manager: str, replicas: int) -> None:
        self.world.set_replicas(WEB, replicas, manager)

    async def add_autoscaler(self, lowest: int, highest: int) -> None:
        self.world.workloads[WEB].autoscaler = Autoscaler(
            name="web", min_replicas=lowest, max_replicas=highest, resource_version="1"
        )

    async def add_cron_job(self) -> None:
        self.world.objects.write(parse_api_path(CRON_JOBS), "POST", "", cron_job())

    async def fill_quota(self) -> None:
        self.world.limits.append(2)

    async def remove_fence_policy(self) -> None:
        self.world.fence_installed = False

    async def apply_fence_policy(self) -> None:
        self.world.fence_installed = True

    async def mount_claim(self, mode: str) -> None:
        self.world.workloads[WEB].single_writer = mode != "ReadWriteMany"


async def the_twin(folder: Path) -> AsyncIterator[Place]:
    del folder
    world = ClusterWorld("c", SystemClock(), nodes=3, ready_s=0.1, stop_s=0.1)
    world.add(WEB, 2)
    twin = InMemoryCluster(world)
    yield FakePlace(cluster=twin, least=twin, world=world)


async def the_simulated_one(folder: Path) -> AsyncIterator[Place]:
    """The port that simulated controllers use, in a world without faults; its clock is the test's loop."""
    del folder
    world = SimulatedWorld(1)
    place = world.clusters[ClusterName("north-a1")]
    place.ready_s = place.stop_s = 0.1
    place.workloads.clear()
    place.add(WEB, 2)
    process = SimProcess(holder="controller-1", clock=ProcessClock(world.clock), paths=world.paths)
    port = SimClusterPort(world, place, process)
    yield FakePlace(cluster=port, least=port, world=place)


def open_with(path: Path, context: str = "") -> KubeCluster:
    return KubeCluster(
        ClusterName("c"),
        read_config("c", ClusterAccess(kubeconfig=str(path), context=context)),
        SystemClock(),
    )


async def the_lab(folder: Path) -> AsyncIterator[Place]:
    certificates = write_certificates(folder, ["127.0.0.1"], ["localhost"])
    store = ObjectStore()
    create_objects(store, LAB_CLUSTER | {"nodes": 3}, [{"namespace": "shop", "name": "web", "replicas": 2}])
    access = TokenTable({"everything": ("admin", ALLOW_ALL_RULES)})
    kubelets = Kubelets(store=store, ready_s=0.1)
    server = ApiServer(store, access, kubelets, host="127.0.0.1", port=0, tls=certificates.server())
    await server.start()
    config = {
        "clusters": [
            {
                "name": "c",
                "cluster": {
                    "server": f"https://127.0.0.1:{server.port}",
                    "certificate-authority": str(certificates.authority),
                },
            }
        ],
        "users": [{"name": "u", "user": {"token": "everything"}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "c",
    }
    path = folder / "kubeconfig.yaml"
    path.write_text(yaml.safe_dump(config))
    cluster = open_with(path)
    try:
        yield LabPlace(cluster=cluster, least=cluster, kubelets=kubelets)
    finally:
        await cluster.close()
        await server.stop()


async def the_real_one(plane: Any, folder: Path) -> AsyncIterator[Place]:
    """Applies the generated RBAC and fence for the plain user `failover`, and makes the workload anew."""
    admin = plane.admin
    for document in yaml.safe_load_all(manifest(policy(), fence=True, user="failover")):
        apply_document(admin, document)
    fence = "/api/v1/namespaces/failover/configmaps/failover-fence"
    admin.request(
        "PATCH", fence, {"data": {"epoch": "1"}}, content_type=MERGE
    )  # epochs begin anew with each test
    plane.create_deployment("web", 2, namespace="shop")
    plane.wait_replicas("web", 2, namespace="shop")
    everything = open_with(plane.kubeconfig("admin", path=folder / "admin.yaml"))
    least = open_with(plane.kubeconfig("failover", path=folder / "plain.yaml"))
    place = RealPlace(cluster=everything, least=least)
    try:
        await fence_read(place)
        async with asyncio.timeout(30):  # the server may still judge by the epoch of the test before
            while True:
                path = f"{object_path(WEB)}/scale?{AS_EPOCH_ONE}"
                if admin.request("PATCH", path, {}, content_type=MERGE)[0] == 200:
                    break
                await asyncio.sleep(0.1)
        yield place
    finally:
        for node in admin.get("/api/v1/nodes")["items"]:
            path = f"/api/v1/nodes/{node['metadata']['name']}"
            admin.request("PATCH", path, {"spec": {"unschedulable": None}}, content_type=MERGE)
        await everything.close()
        await least.close()
        admin.request("DELETE", f"{autoscaler_path('shop')}/web")
        admin.request("DELETE", f"{CRON_JOBS}/{INVOICES.name}")
        admin.request("DELETE", "/api/v1/namespaces/shop/resourcequotas/few")
        admin.delete("/api/v1/namespaces/shop/persistentvolumeclaims")
        admin.delete("/apis/apps/v1/namespaces/shop/deployments/web")
        if place.lost_policy:
            plane.restart_api_server()


PLURAL = {
    "Namespace": ("/api/v1", "namespaces"),
    "ConfigMap": ("/api/v1", "configmaps"),
    "Role": ("/apis/rbac.authorization.k8s.io/v1", "roles"),
    "RoleBinding": ("/apis/rbac.authorization.k8s.io/v1", "rolebindings"),
    "ClusterRole": ("/apis/rbac.authorization.k8s.io/v1", "clusterroles"),
    "ClusterRoleBinding": ("/apis/rbac.authorization.k8s.io/v1", "clusterrolebindings"),
    "ValidatingAdmissionPolicy": ("/apis/admissionregistration.k8s.io/v1", "validatingadmissionpolicies"),
    "ValidatingAdmissionPolicyBinding": (
        "/apis/admissionregistration.k8s.io/v1",
        "validatingadmissionpolicybindings",
    ),
}


def apply_document(admin: Any, document: dict[str, Any]) -> None:
    """Create one object of the manifest, and the namespace that it lies in."""
    prefix, plural = PLURAL[document["kind"]]
    namespace = document["metadata"].get("namespace", "")
    if namespace:
        admin.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        prefix += f"/namespaces/{namespace}"
    status, answer = admin.request("POST", f"{prefix}/{plural}", document)
    assert status in (201, 409), answer


async def fence_read(place: Place) -> None:
    """Wait until the cluster judges changes by the fence's present epoch."""
    async with asyncio.timeout(30):
        while True:
            if await place.least.fence_holds(WEB):
                break
            await asyncio.sleep(0.1)


def _policies() -> list[dict[str, Any]]:
    return [item for item in fence_policy() if item["kind"] == "ValidatingAdmissionPolicy"]


async def ready(cluster: Cluster, replicas: int) -> Any:
    async with asyncio.timeout(30):
        while True:
            (state,) = await cluster.read_workloads([WEB])
            if state.ready == replicas and state.settled:
                return state
            await asyncio.sleep(0.05)
