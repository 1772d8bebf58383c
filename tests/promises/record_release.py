"""Prints the store's document of a deployed application of three parts. Run it in a checkout of the release to record."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from failover.lab.virtual import run_virtual
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifests
from failover.model.policy import Application, Mode, Workload, WorkloadRef, Writers
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.manifests import SITE, SiteFleet, manifest, site
from tests.support.policies import policy

PARTS = ("front", "basket", "prices")


def application(clusters: tuple[ClusterName, ...], **fields: Any) -> Application:
    """`site` with three Deployments."""
    one = site(clusters, Mode.RECOMMEND, Writers.MANY)
    workloads = (
        Workload(
            ref=WorkloadRef(object_kind="Deployment", namespace="site", name=name),
            placement=one.workloads[0].placement,
        )
        for name in PARTS
    )
    return replace(one, workloads=tuple(workloads), **fields)


def manifests(clusters: tuple[ClusterName, ...]) -> Mapping[ApplicationName, Manifests]:
    """The front has a replica for each cluster, the other parts have one."""
    objects = [manifest("Namespace", "site", {})]
    for name in sorted(PARTS):
        pods = {
            "metadata": {"labels": {"app": name}},
            "spec": {"containers": [{"name": name, "image": "part:1"}]},
        }
        spec = {"selector": {"matchLabels": {"app": name}}, "template": pods}
        objects.append(
            manifest(
                "Deployment",
                name,
                {"spec": spec},
                version="apps/v1",
                replicas=len(clusters) if name == "front" else 1,
            )
        )
    return {SITE: Manifests(application=SITE, objects=tuple(objects), clusters=clusters)}


async def a_fleet(**fields: Any) -> SiteFleet:
    """A healthy fleet that has the manifests. `fields`: of the application."""
    clusters = tuple(entry.name for entry in policy().fleet.clusters)
    found = SiteFleet(
        await a_healthy_fleet(applications=(*policy().applications, application(clusters, **fields)))
    )
    await found.fleet.controller.in_force.use_manifests(manifests(clusters))
    return found


async def record() -> None:
    fleet = await a_fleet()
    await fleet.deploy()
    _, text = await fleet.fleet.controller.ports.store.get(f"releases/{SITE}")
    await fleet.fleet.stop()
    print(text)


if __name__ == "__main__":
    run_virtual(record())
