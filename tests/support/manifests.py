"""An application `site` with manifests, in every cluster of a fleet of twins: a namespace, a ConfigMap, a Secret, a Deployment."""

import json
from collections.abc import Mapping
from typing import Any

from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifest, Manifests, ObjectRef
from failover.model.policy import (
    Application,
    Mode,
    OnShortage,
    PlacementRule,
    Workload,
    WorkloadRef,
    Writers,
)
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import policy

SITE = ApplicationName("site")
NGINX = WorkloadRef(object_kind="Deployment", namespace="site", name="nginx")
DEPLOY = {**PERSON, "kind": "deploy", "applications": [SITE]}
PAGES, TOKEN = ("", "configmaps", "site", "pages"), ("", "secrets", "site", "token")


def site(clusters: tuple[ClusterName, ...], mode: Mode, writers: Writers) -> Application:
    placement = tuple(PlacementRule(cluster=name) for name in clusters)
    return Application(
        name=SITE,
        mode=mode,
        workloads=(Workload(ref=NGINX, placement=placement, writers=writers),),
        on_shortage=OnShortage.PARTIAL,
    )


def manifest(
    kind: str, name: str, rest: Mapping[str, Any], *, version: str = "v1", replicas: int | None = None
) -> Manifest:
    """An object of `site`, in its namespace."""
    namespace = "" if kind == "Namespace" else "site"
    group = version.rpartition("/")[0]
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return Manifest(
        ref=ObjectRef(group=group, kind=kind, namespace=namespace, name=name),
        api_version=version,
        body=json.dumps({"apiVersion": version, "kind": kind, "metadata": metadata, **rest}, sort_keys=True),
        replicas=replicas,
    )


def manifests(
    clusters: tuple[ClusterName, ...],
    *,
    replicas: int | None = 6,
    greeting: str = "hello",
    token: str = "c2VjcmV0",
    image: str = "nginx:1.29",
    autoscaler: bool = False,
    without: str = "",
) -> dict[ApplicationName, Manifests]:
    template = {
        "metadata": {"labels": {"app": "nginx"}},
        "spec": {"containers": [{"name": "nginx", "image": image}]},
    }
    spec = {"selector": {"matchLabels": {"app": "nginx"}}, "template": template}
    objects = (
        manifest("Namespace", "site", {}),
        manifest("ConfigMap", "pages", {"data": {"greeting": greeting}}),
        manifest("Secret", "token", {"data": {"token": token}}),
        manifest(
            "Deployment",
            "nginx",
            {"spec": spec},
            version="apps/v1",
            replicas=None if autoscaler else replicas,
        ),
    )
    if autoscaler:
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "nginx"}
        sized = {"spec": {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 9}}
        objects = (*objects, manifest("HorizontalPodAutoscaler", "nginx", sized, version="autoscaling/v2"))
    objects = tuple(one for one in objects if one.ref.kind != without)
    return {SITE: Manifests(application=SITE, objects=objects, clusters=clusters)}


class SiteFleet:
    """A healthy fleet with the manifests of `site`, and what a person does with them."""

    def __init__(self, fleet: FakeFleet) -> None:
        self.fleet = fleet
        self.clusters = tuple(fleet.clusters)

    async def write(self, **values: Any) -> None:
        """The files say this now."""
        assert self.fleet.controller is not None
        await self.fleet.controller.in_force.use_manifests(manifests(self.clusters, **values))

    async def command(self, **request: Any) -> dict[str, Any]:
        assert self.fleet.controller is not None
        return await self.fleet.controller.command({**DEPLOY, **request})

    async def deploy(self, **request: Any) -> dict[str, Any]:
        """Deploy, and wait for the end."""
        assert self.fleet.controller is not None
        answer = await self.command(verb="start", **request)
        runs = self.fleet.controller.context.runs
        if answer["run"]:
            await self.fleet.until(lambda: runs[answer["run"]].state.final, seconds=600)
            self._autoscale()
        return answer

    def _autoscale(self) -> None:
        """Autoscalers bring to their minimum what has fewer replicas, as they do every few seconds."""
        for world in self.fleet.clusters.values():
            seen = world.workloads.get(NGINX)
            if seen is not None and seen.autoscaler and 0 < seen.wanted < seen.autoscaler.min_replicas:
                world.set_replicas(NGINX, seen.autoscaler.min_replicas, "horizontal-pod-autoscaler")

    def holds(self, cluster: str, key: tuple[str, str, str, str] = PAGES) -> Any:
        """An object in a cluster, None if it is not there."""
        return self.fleet.clusters[ClusterName(cluster)].objects.find(key)

    @property
    def replicas(self) -> dict[str, int]:
        return {name: wanted for name, (wanted, _) in self.fleet.replicas(NGINX).items()}


async def a_site(
    mode: Mode = Mode.RECOMMEND,
    writers: Writers = Writers.MANY,
    changes: Mapping[str, object] | None = None,
    others: tuple[Application, ...] = (),
    **values: Any,
) -> SiteFleet:
    """A healthy fleet whose policy has `site`, and its manifests. Nothing of it is deployed.

    `changes`: of the policy. `others`: more applications.
    """
    base = policy()
    names = tuple(entry.name for entry in base.fleet.clusters)
    found = SiteFleet(
        await a_healthy_fleet(
            applications=(*base.applications, site(names, mode, writers), *others), **(changes or {})
        )
    )
    await found.write(**values)
    return found
