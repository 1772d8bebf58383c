"""Autoscalers and KEDA's ScaledObjects respect the placement, and budgets follow the replicas."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from failover.controller.diagnostics.live_check import workload_warnings
from failover.kube.apply.bodies import with_preserved_values
from failover.kube.workloads.scaled_objects import PAUSED_REPLICAS, is_paused_by_failover, paused
from failover.lab.virtual import run_virtual
from tests.policy.manifests.web import service, thing, workload
from tests.support.served_fleet import WITH_STANDBY, ServedFleet, served


def autoscaler(least: int = 2) -> str:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": least, "maxReplicas": 9}
    return thing("HorizontalPodAutoscaler", "web", "autoscaling/v2", spec=spec)


def scaled_object(least: int = 2, most: int = 9) -> str:
    spec = {"scaleTargetRef": {"name": "web"}, "minReplicaCount": least, "maxReplicaCount": most}
    return thing("ScaledObject", "web", "keda.sh/v1alpha1", spec=spec)


def pause(web: ServedFleet, cluster: str) -> str | None:
    return web.clusters[cluster].get("scaledobjects")["metadata"]["annotations"].get(PAUSED_REPLICAS)


@pytest.mark.parametrize(
    "others", ["", service("web") + workload("cart", replicas=2) + service("cart")], ids=["alone", "together"]
)
@pytest.mark.parametrize("scaler", [autoscaler, scaled_object])
def test_a_standby_stays_at_0_until_it_is_needed(
    tmp_path: Path, scaler: Callable[[int], str], others: str
) -> None:
    async def story() -> None:
        async with served(tmp_path, workload("web") + scaler(2) + others, WITH_STANDBY) as web:
            await web.run()
            assert web.specs("deployments") == [2, 0, None]
            assert (await web.plan())["empty"]
            await web.write(workload("web", minReadySeconds=1) + scaler(3) + others)
            await web.run()
            assert web.specs("deployments") == [3, 0, None]
            await web.lose_north()
            assert web.specs("deployments") == [3, 3, None]
            await web.fail_back()
            assert web.specs("deployments") == [3, 0, None]
            assert not web.specs("deployments", name="cart")[1]
            assert (await web.plan())["empty"]

    run_virtual(story())


def test_a_scaled_object_is_raised_held_through_a_deploy_and_set_back(tmp_path: Path) -> None:
    def limits(web: ServedFleet) -> list[list[int]]:
        return [web.specs("scaledobjects", field) for field in ("minReplicaCount", "maxReplicaCount")]

    async def story() -> None:
        async with served(tmp_path, workload("web") + scaled_object(2, 2)) as web:
            await web.run()
            await web.lose_north()
            assert [*limits(web), web.specs("deployments")] == [[2, 3, 3]] * 3
            await web.write(workload("web", minReadySeconds=1) + scaled_object(2, 2))
            await web.run()
            assert limits(web) == [[2, 3, 3]] * 2
            await web.fail_back()
            assert [*limits(web), web.specs("deployments")] == [[2, 2, 2]] * 3

    run_virtual(story())


def test_a_drained_cluster_s_scaled_object_is_paused_until_the_failback(tmp_path: Path) -> None:
    async def story() -> None:
        async with served(tmp_path, workload("web") + scaled_object()) as web:
            await web.run()
            await web.run("drain", domain="region/north")
            assert (web.specs("deployments"), pause(web, "north-1")) == ([0, 3, 3], "0")
            await web.fail_back()
            assert (web.specs("deployments")[0], pause(web, "north-1")) == (2, None)

    run_virtual(story())


@pytest.mark.parametrize("standby", [False, True])
def test_the_pause_of_somebody_else_stays(tmp_path: Path, standby: bool) -> None:
    """In a standby it replaces ours."""
    placement = f"[{{cluster: north-1}}, {{cluster: south-1, group: {int(standby)}}}, {{cluster: west-1, group: {int(standby)}}}]"

    async def story() -> None:
        async with served(tmp_path, workload("web") + scaled_object(), placement) as web:
            await web.run()
            web.clusters["south-1"].patch(
                "scaledobjects", "web", {"metadata": {"annotations": {PAUSED_REPLICAS: "1"}}}
            )
            await web.fleet.clock.sleep(15)
            await web.write(workload("web") + scaled_object(most=8))
            await web.run()
            assert pause(web, "south-1") == "1"
            await web.lose_north()
            assert (pause(web, "south-1"), web.specs("deployments")[1]) == ("1", 1)

    run_virtual(story())


@pytest.mark.parametrize("scaler", [autoscaler, scaled_object])
def test_a_leftover_autoscaler_makes_the_deploy_partial_until_it_is_pruned(
    tmp_path: Path, scaler: Callable[[int], str]
) -> None:
    async def story() -> None:
        async with served(tmp_path, workload("web") + scaler(4)) as web:
            await web.run()
            await web.write(workload("web", replicas=6, minReadySeconds=1))
            assert "failover prune web" in await web.run()
            assert "(deploy of web): partial" in "".join(web.fleet.log.lines)
            assert web.specs("deployments") == [4, 4, 4]
            await web.run("prune")
            await web.run()
            assert web.specs("deployments") == [2, 2, 2]

    run_virtual(story())


def test_the_plan_shows_a_budget_s_share_and_a_failover_leaves_it(tmp_path: Path) -> None:
    spec = {"minAvailable": 4, "selector": {"matchLabels": {"app": "web"}}}
    budget = thing("PodDisruptionBudget", "web", "policy/v1", spec=spec)

    async def story() -> None:
        async with served(tmp_path, workload("web", replicas=6) + budget) as web:
            assert "minAvailable 4 of 6 replicas in all clusters becomes maxUnavailable 33%" in str(
                await web.plan()
            )
            await web.run()
            await web.lose_north()
            assert web.specs("poddisruptionbudgets", "maxUnavailable") == ["33%"] * 3
            assert web.specs("poddisruptionbudgets", "minAvailable") == [None] * 3

    run_virtual(story())


def test_a_pause_in_the_manifest_replaces_ours() -> None:
    sent = json.loads(scaled_object().removeprefix("---"))
    live = paused(sent)
    assert is_paused_by_failover(with_preserved_values(sent, live, 0))
    sent["metadata"]["annotations"] = {PAUSED_REPLICAS: "1"}
    assert with_preserved_values(sent, live, 0) == sent


@pytest.mark.parametrize(
    "others", ["", service("web") + workload("cart", replicas=2) + service("cart")], ids=["alone", "together"]
)
@pytest.mark.parametrize("scaler", [autoscaler, scaled_object])
def test_zero_replicas_stop_an_autoscaled_workload_until_the_next_deploy(
    tmp_path: Path, scaler: Callable[[int], str], others: str
) -> None:
    async def story() -> None:
        async with served(tmp_path, workload("web") + scaler(2) + others, WITH_STANDBY) as web:
            await web.run()
            await web.write(workload("web", replicas=0) + scaler(2) + others)
            await web.run()
            assert web.specs("deployments") == [0, 0, None]
            assert web.controller.status()["applications"][0]["stopped"] == (not others)
            assert (await web.plan())["empty"]
            await web.write(workload("web") + scaler(2) + others)
            await web.run()
            assert web.specs("deployments") == [2, 0, None]
            status = web.controller.status()
            assert (status["applications"][0]["stopped"], status["differences"]) == (False, [])

    run_virtual(story())


def test_zero_replicas_do_not_stop_a_workload_that_keda_scales_from_zero(tmp_path: Path) -> None:
    async def story() -> None:
        async with served(tmp_path, workload("web", replicas=0) + scaled_object(0)) as web:
            await web.run()
            web.clusters["north-1"].patch("deployments", "web", {"spec": {"replicas": 4}}, "keda", "scale")
            await web.fleet.clock.sleep(15)
            assert (await web.plan())["empty"]
            assert not web.controller.status()["applications"][0]["stopped"]

    run_virtual(story())


def test_the_live_check_warns_of_a_scaled_object_that_a_person_has_paused(tmp_path: Path) -> None:
    async def story() -> None:
        async with served(tmp_path, workload("web") + scaled_object()) as web:
            await web.run()
            context = web.controller.context

            def warned_clusters() -> list[str]:
                return [
                    warning.target
                    for inventory in context.observed.inventories.values()
                    for warning in workload_warnings(context.policy, inventory, serves_holds=None)
                    if "may not take over clients" in warning.sentence
                ]

            assert warned_clusters() == []
            web.clusters["south-1"].patch(
                "scaledobjects", "web", {"metadata": {"annotations": {PAUSED_REPLICAS: "1"}}}
            )
            await web.fleet.until(lambda: warned_clusters() == ["south-1"], seconds=60, step=1)

    run_virtual(story())
