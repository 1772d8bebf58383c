"""Clusters under the contract of `compare_objects` and `apply_object`: the twin, the simulation's port, the lab, a real one."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from failover.kube.apply.client import APPLY
from failover.kube.cluster import MERGE
from failover.kube.fence import OBJECTS_FENCE
from failover.kube.permissions.rbac import manifest
from failover.lab.fakes.objects import InMemoryObjects, parse_api_path
from failover.model.changes import ObjectChange, RaiseFence
from failover.model.errors import FencedOff, TargetError
from failover.model.ids import ApplicationName, ClusterName, Epoch
from failover.model.objects import Manifest, Manifests, ObjectRef, ObjectState, WantedObject
from failover.model.ports import Cluster
from tests.kube.places import FakePlace, open_with, permit, the_lab, the_simulated_one, the_twin
from tests.support.policies import policy

SHOP = ApplicationName("shop")
PLURALS = {
    "Namespace": "namespaces",
    "ConfigMap": "configmaps",
    "Secret": "secrets",
    "Service": "services",
    "Deployment": "deployments",
    "HorizontalPodAutoscaler": "horizontalpodautoscalers",
    "CustomResourceDefinition": "customresourcedefinitions",
    "Widget": "widgets",
}
WIDGETS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "widgets.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Widget", "plural": "widgets", "singular": "widget", "listKind": "WidgetList"},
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
}


def ref_of(item: dict[str, Any]) -> ObjectRef:
    group = item["apiVersion"].rpartition("/")[0]
    metadata = item["metadata"]
    return ObjectRef(
        group=group, kind=item["kind"], namespace=metadata.get("namespace", ""), name=metadata["name"]
    )


def wanted(item: dict[str, Any], digest: str = "d1") -> tuple[WantedObject, str]:
    return (
        WantedObject(ref=ref_of(item), api_version=item["apiVersion"], digest=digest),
        json.dumps(item, sort_keys=True),
    )


def path_of(ref: ObjectRef) -> str:
    version = "v2" if ref.group == "autoscaling" else "v1"
    prefix = f"/apis/{ref.group}/{version}" if ref.group else f"/api/{version}"
    inside = f"/namespaces/{ref.namespace}" if ref.namespace else ""
    return f"{prefix}{inside}/{PLURALS[ref.kind]}/{ref.name}"


@dataclass
class ObjectPlace:
    """A cluster under test, through the port. Others write as `manager`."""

    cluster: Cluster

    @property
    def scaler(self) -> Cluster:
        """Who may scale workloads that the policies do not name."""
        return self.cluster

    async def create_as(self, manager: str, item: dict[str, Any]) -> None:
        raise NotImplementedError

    async def change_as(self, manager: str, ref: ObjectRef, patch: dict[str, Any]) -> None:
        """A merge patch."""
        raise NotImplementedError

    async def read(self, ref: ObjectRef) -> dict[str, Any]:
        raise NotImplementedError

    async def compare(
        self, *items: dict[str, Any], digest: str = "d1", **more: Any
    ) -> tuple[ObjectState, ...]:
        return await self.cluster.compare_objects(SHOP, [wanted(item, digest) for item in items], **more)

    async def apply(
        self, item: dict[str, Any], epoch: int = 7, digest: str = "d1", **changes: Any
    ) -> ObjectState:
        """As the runner does: look, then change what was seen."""
        (seen,) = await self.compare(item, digest=digest)
        change = replace(change_of(item, seen, digest), **changes)
        return await self.cluster.apply_object(permit(epoch), change, json.dumps(item))

    async def raise_fence(self, epoch: int) -> None:
        await self.cluster.raise_fence(
            permit(epoch), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(epoch))
        )


def change_of(item: dict[str, Any], seen: ObjectState, digest: str = "d1") -> ObjectChange:
    return ObjectChange(
        cluster="c",
        cluster_uid="",
        application=SHOP,
        object=seen.ref,
        api_version=item["apiVersion"],
        digest=digest,
        uid=seen.uid,
        resource_version=seen.resource_version,
        replicas=seen.replicas if seen.owns_replicas else None,
    )


@dataclass
class ServedObjectPlace(ObjectPlace):
    """One that speaks HTTP. `everything`: with full rights."""

    everything: Any

    @property
    def scaler(self) -> Cluster:
        return self.everything  # type: ignore[no-any-return]

    async def create_as(self, manager: str, item: dict[str, Any]) -> None:
        path = path_of(ref_of(item)).rpartition("/")[0]
        await self.everything._transport.send("POST", f"{path}?fieldManager={manager}", item)

    async def change_as(self, manager: str, ref: ObjectRef, patch: dict[str, Any]) -> None:
        path = f"{path_of(ref)}?fieldManager={manager}"
        await self.everything._transport.send("PATCH", path, patch, content_type=MERGE)

    async def read(self, ref: ObjectRef) -> dict[str, Any]:
        found: dict[str, Any] = await self.everything._transport.get(path_of(ref))
        return found


@dataclass
class FakeObjectPlace(ObjectPlace):
    """One in memory."""

    objects: InMemoryObjects

    def _write(self, method: str, path: str, content: str, body: dict[str, Any]) -> None:
        self.objects.write(parse_api_path(path), method, content, body)

    async def create_as(self, manager: str, item: dict[str, Any]) -> None:
        path = path_of(ref_of(item)).rpartition("/")[0]
        self._write("POST", f"{path}?fieldManager={manager}", "", item)

    async def change_as(self, manager: str, ref: ObjectRef, patch: dict[str, Any]) -> None:
        self._write("PATCH", f"{path_of(ref)}?fieldManager={manager}", MERGE, patch)

    async def read(self, ref: ObjectRef) -> dict[str, Any]:
        found = self.objects.find(parse_api_path(path_of(ref)).key)
        assert found is not None
        return found


async def the_twin_of_objects(folder: Path) -> AsyncIterator[ObjectPlace]:
    async for place in the_twin(folder):
        assert isinstance(place, FakePlace)
        yield FakeObjectPlace(cluster=place.cluster, objects=place.world.objects)


async def the_simulated_one_of_objects(folder: Path) -> AsyncIterator[ObjectPlace]:
    async for place in the_simulated_one(folder):
        assert isinstance(place, FakePlace)
        yield FakeObjectPlace(cluster=place.cluster, objects=place.world.objects)


async def the_lab_of_objects(folder: Path) -> AsyncIterator[ObjectPlace]:
    async for place in the_lab(folder):
        yield ServedObjectPlace(cluster=place.cluster, everything=place.cluster)


def manifests_in_use() -> Manifests:
    """What the tests apply, for the generated rights."""
    items: list[dict[str, Any]] = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "pay"}},
        WIDGETS,
        *(
            {"apiVersion": version, "kind": kind, "metadata": {"namespace": namespace, "name": name}}
            for namespace in ("shop", "pay")
            for version, kind, name in (
                ("v1", "ConfigMap", "settings"),
                ("v1", "Secret", "password"),
                ("v1", "Service", "web"),
                ("apps/v1", "Deployment", "web"),
                ("example.com/v1", "Widget", "blue"),
            )
        ),
    ]
    objects = tuple(
        Manifest(ref=ref_of(item), api_version=item["apiVersion"], body=json.dumps(item)) for item in items
    )
    return Manifests(application=SHOP, objects=objects, clusters=(ClusterName("c"),))


async def the_real_one_of_objects(plane: Any, folder: Path) -> AsyncIterator[ObjectPlace]:
    """Under the generated rights and fence, without objects of an earlier test."""
    admin = plane.admin
    await asyncio.to_thread(_prepare, admin)
    everything = open_with(plane.kubeconfig("admin", path=folder / "admin.yaml"))
    least = open_with(plane.kubeconfig("failover", path=folder / "plain.yaml"))
    place = ServedObjectPlace(cluster=least, everything=everything)
    try:
        await _until_fenced(place)
        yield place
    finally:
        await everything.close()
        await least.close()
        for path in (
            "/apis/apps/v1/namespaces/shop/deployments/objects",
            "/api/v1/namespaces/shop/services/objects",
            "/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers/objects",
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com",
            "/api/v1/namespaces/pay/configmaps/settings",
        ):
            admin.request("DELETE", path)
        for plural in ("configmaps", "secrets"):
            admin.request("DELETE", f"/api/v1/namespaces/shop/{plural}?labelSelector=test=objects")


def _prepare(admin: Any) -> None:
    admin.request("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    groups = {
        "Role": "roles",
        "RoleBinding": "rolebindings",
        "ClusterRole": "clusterroles",
        "ClusterRoleBinding": "clusterrolebindings",
        "ValidatingAdmissionPolicy": "validatingadmissionpolicies",
        "ValidatingAdmissionPolicyBinding": "validatingadmissionpolicybindings",
        **PLURALS,
    }
    text = manifest(policy(), fence=True, user="failover", manifests=[manifests_in_use()])
    for item in yaml.safe_load_all(text):
        ref = ref_of(item)
        if ref.namespace == "pay":  # failover creates it, and binds its spare role there
            continue
        if ref.namespace:
            admin.request("POST", "/api/v1/namespaces", {"metadata": {"name": ref.namespace}})
        prefix = f"/apis/{item['apiVersion']}" if ref.group else "/api/v1"
        inside = f"/namespaces/{ref.namespace}" if ref.namespace else ""
        path = f"{prefix}{inside}/{groups[ref.kind]}/{ref.name}?fieldManager=test&force=true"
        status, answer = admin.request("PATCH", path, item, content_type=APPLY)
        assert status in (200, 201), answer
    fence = "/api/v1/namespaces/failover/configmaps/failover-fence"
    admin.request("PATCH", fence, {"data": None}, content_type=MERGE)


async def _until_fenced(place: ServedObjectPlace) -> None:
    """A new policy takes a moment to bite. An apply that names no valid epoch proves it."""
    item = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": "proof",
            "labels": {"failover/application": "shop"},
            "annotations": {"failover/epoch": "none"},
        },
    }
    path = "/api/v1/namespaces/shop/configmaps/proof?dryRun=All&fieldManager=failover"
    async with asyncio.timeout(20):
        while True:
            try:
                await place.everything._transport.send("PATCH", path, item, content_type=APPLY)
            except TargetError as error:
                if OBJECTS_FENCE in str(error) or isinstance(error, FencedOff):
                    return
                raise
            await asyncio.sleep(0.1)
