"""KEDA's ScaledJobs and scale-to-zero ScaledObjects take events only where their application serves."""

from pathlib import Path

import pytest

from failover.kube.workloads.scaled_objects import PAUSED, PAUSED_REPLICAS
from failover.lab.virtual import run_virtual
from tests.controller.test_autoscalers import scaled_object
from tests.policy.manifests.web import thing, workload
from tests.support.served_fleet import WITH_STANDBY, ServedFleet, served

API = workload("api", replicas=2)


def scaled_job(most: int = 5) -> str:
    return thing("ScaledJob", "web", "keda.sh/v1alpha1", spec={"maxReplicaCount": most})


CONSUMERS = {"scaledjobs": scaled_job, "scaledobjects": lambda most: workload("web") + scaled_object(0, most)}


def active(web: ServedFleet, plural: str) -> list[str]:
    found = {name: one.get(plural) for name, one in web.clusters.items()}
    return [
        name
        for name, item in found.items()
        if item is not None and {PAUSED, PAUSED_REPLICAS}.isdisjoint(item["metadata"]["annotations"])
    ]


def rest(web: ServedFleet) -> None:
    """KEDA stops the last replica of an idle workload."""
    for cluster in web.clusters.values():
        if cluster.get("deployments"):
            cluster.patch("deployments", "web", {"spec": {"replicas": 0}}, "keda", "scale")


@pytest.mark.parametrize("plural", CONSUMERS)
@pytest.mark.parametrize("others", [API, ""], ids=["beside a workload", "alone"])
def test_a_standby_takes_events_from_the_loss_until_the_failback(
    tmp_path: Path, plural: str, others: str
) -> None:
    async def story() -> None:
        async with served(tmp_path, CONSUMERS[plural](5) + others, WITH_STANDBY) as web:
            await web.run()
            assert active(web, plural) == ["north-1"]
            rest(web)
            await web.write(CONSUMERS[plural](6) + others)
            await web.run()
            assert active(web, plural) == ["north-1"]
            assert (await web.plan())["empty"]
            await web.lose_north()
            assert "south-1" in active(web, plural)
            await web.fail_back()
            assert active(web, plural) == ["north-1"]
            assert not web.controller.status()["differences"]

    run_virtual(story())


@pytest.mark.parametrize("plural", CONSUMERS)
@pytest.mark.parametrize("idle", [True, False])
def test_a_drained_cluster_takes_none_until_the_failback(tmp_path: Path, plural: str, idle: bool) -> None:
    async def story() -> None:
        async with served(tmp_path, CONSUMERS[plural](5) + API) as web:
            await web.run()
            serving = active(web, plural)
            assert {"north-1", "south-1"} <= set(serving)
            if idle:
                rest(web)
                await web.fleet.clock.sleep(15)
            await web.run("drain", domain="region/north")
            assert "north-1" not in active(web, plural)
            assert "south-1" in active(web, plural)
            assert not web.controller.status()["differences"]
            await web.fail_back()
            assert active(web, plural) == serving

    run_virtual(story())


def test_status_names_a_standby_that_somebody_has_resumed_and_a_persons_pause_stays(tmp_path: Path) -> None:
    def annotate(web: ServedFleet, cluster: str, value: str | None) -> None:
        web.clusters[cluster].patch("scaledjobs", "web", {"metadata": {"annotations": {PAUSED: value}}})

    async def story() -> None:
        async with served(tmp_path, scaled_job() + API, WITH_STANDBY) as web:
            await web.run()
            annotate(web, "south-1", None)
            await web.fleet.clock.sleep(30)
            assert [one["code"] for one in web.controller.status()["differences"]] == ["event-consumer"]
            await web.run("sync")
            assert active(web, "scaledjobs") == ["north-1"]
            annotate(web, "north-1", "true")
            await web.write(scaled_job(6) + API)
            await web.run()
            assert active(web, "scaledjobs") == []

    run_virtual(story())
