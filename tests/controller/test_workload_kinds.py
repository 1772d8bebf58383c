"""Rollouts and the kinds that `workloads` names are divided, and replaced after a loss."""

from pathlib import Path
from typing import Any

import pytest

from failover.forecast import survivability
from failover.lab.virtual import run_virtual
from tests.policy.manifests.web import thing, workload
from tests.support.served_fleet import EVERYWHERE, WITH_STANDBY, served

SELECTOR = {"matchLabels": {"app": "web"}}
POOL = f"kind: Pool, apiVersion: example.com/v1, plural: poolsets, replicasField: size, namespace: shop, name: web, placement: {EVERYWHERE}"


def template(image: str = "app:1") -> dict[str, Any]:
    return {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "main", "image": image}]},
    }


def rollout(**spec: Any) -> str:
    return thing("Rollout", "web", "argoproj.io/v1alpha1", spec={"selector": SELECTOR, **spec})


def pool(**spec: Any) -> str:
    return thing("Pool", "web", "example.com/v1", spec={"selector": SELECTOR, "size": 6, **spec})


def test_a_named_kind_is_divided_and_goes_through_a_loss_and_a_failback(tmp_path: Path) -> None:
    async def story() -> None:
        async with served(tmp_path, pool(template=template()), more=f"workloads: [{{{POOL}}}]") as web:
            await web.run()
            assert web.specs("poolsets", "size") == [2, 2, 2]
            assert (await web.plan())["empty"]
            await web.write(pool(template=template("app:2")))
            await web.run()
            await web.lose_north()
            assert web.specs("poolsets", "size") == [2, 3, 3]
            await web.fail_back()
            assert web.specs("poolsets", "size") == [2, 2, 2]
            assert web.specs("poolsets") == [None] * 3

    run_virtual(story())


def test_a_kind_that_is_not_named_runs_whole(tmp_path: Path) -> None:
    async def story() -> None:
        async with served(tmp_path, pool(template=template())) as web:
            await web.run()
            assert web.specs("poolsets", "size") == [6, 6, 6]

    run_virtual(story())


@pytest.mark.parametrize(("requests", "survives"), [("", None), (", requests: {cpu: 100m}", True)])
def test_survival_is_unknown_while_nothing_sizes_the_pods(
    tmp_path: Path, requests: str, survives: bool | None
) -> None:
    """A running pod would size them, and a standby has none."""
    standby = POOL.replace(EVERYWHERE, WITH_STANDBY)

    async def story() -> None:
        async with served(tmp_path, pool(), more=f"workloads: [{{{standby}{requests}}}]") as web:
            await web.run()
            context = web.controller.context
            outcomes = survivability(context.snapshot(), context.policy).outcomes
            assert {one.survives for one in outcomes if one.lost == 6 and one.domains[0].name == "north"} == {
                survives
            }

    run_virtual(story())


def test_the_autoscaler_of_a_rollout_is_raised_and_set_back(tmp_path: Path) -> None:
    target = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "name": "web"}
    limits = {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 9}
    scaler = thing("HorizontalPodAutoscaler", "web", "autoscaling/v2", spec=limits)

    async def story() -> None:
        async with served(tmp_path, rollout(template=template()) + scaler) as web:
            await web.run()
            assert web.specs("rollouts") == [2, 2, 2]
            await web.lose_north()
            assert web.specs("rollouts") == web.specs("horizontalpodautoscalers", "minReplicas") == [2, 3, 3]
            await web.fail_back()
            assert web.specs("horizontalpodautoscalers", "minReplicas") == [2, 2, 2]

    run_virtual(story())


@pytest.mark.parametrize("written", [0, 1])
def test_the_deployment_of_a_workload_ref_is_never_scaled(tmp_path: Path, written: int) -> None:
    holder = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}

    async def story() -> None:
        async with served(
            tmp_path, rollout(replicas=6, workloadRef=holder) + workload("web", replicas=written)
        ) as web:
            await web.run()
            assert (web.specs("rollouts"), web.specs("deployments")) == ([2, 2, 2], [written] * 3)
            assert (await web.plan())["empty"]
            await web.lose_north()
            assert (web.specs("rollouts"), web.specs("deployments")) == ([2, 3, 3], [written] * 3)

    run_virtual(story())


@pytest.mark.parametrize(("promoted", "image"), [(False, "app:1"), (True, "app:2")])
def test_an_incident_creates_the_last_promoted_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, promoted: bool, image: str
) -> None:
    def status(item: dict[str, Any], counts: dict[str, int]) -> dict[str, Any]:
        current = item["spec"]["template"]["spec"]["containers"][0]["image"]
        stable = current if promoted or not item["spec"]["replicas"] else "app:1"
        paused = {
            "phase": "Paused",
            "controllerPause": True,
            "pauseConditions": [{"reason": "CanaryPauseStep"}],
        }
        seen = {
            "observedGeneration": str(item["metadata"]["generation"]),
            "currentPodHash": current,
            "stableRS": stable,
        }
        return seen | ({"phase": "Healthy"} if stable == current else paused)

    monkeypatch.setattr(
        "failover.lab.kubeapi.kubelets.rollout_status", status
    )  # the lab's Rollouts have no steps

    async def story() -> None:
        async with served(tmp_path, rollout(replicas=4, template=template()), WITH_STANDBY) as web:
            await web.run()
            await web.write(rollout(replicas=4, template=template("app:2")))
            await web.run()
            south = web.clusters["south-1"].store
            south.delete(south.kinds()["argoproj.io", "rollouts"], "shop", "web")
            await web.fleet.clock.sleep(20)
            await web.lose_north()
            assert web.specs("rollouts")[1] == 4
            assert web.specs("rollouts", "template")[1] == template(image)

    run_virtual(story())


def test_a_paused_rollout_is_not_called_complete(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def status(item: dict[str, Any], counts: dict[str, int]) -> dict[str, Any]:
        return {
            "observedGeneration": str(item["metadata"]["generation"]),
            "phase": "Paused",
            "controllerPause": True,
            "pauseConditions": [{"reason": "CanaryPauseStep"}],
        }

    monkeypatch.setattr("failover.lab.kubeapi.kubelets.rollout_status", status)

    async def story() -> None:
        async with served(tmp_path, rollout(replicas=6, template=template())) as web:
            await web.run()
            journal = str(await web.controller.ports.store.entries())
            assert "did not wait for: Rollout" in journal
            assert "the rollout is complete" not in journal

    run_virtual(story())


@pytest.mark.parametrize("then", ["promoted", "lost", "rolled back"])
def test_a_standby_gets_a_version_only_once_it_is_promoted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, then: str
) -> None:
    promoted = ["app:1"]

    def status(item: dict[str, Any], counts: dict[str, int]) -> dict[str, Any]:
        """Without replicas it passes its steps by itself."""
        current = item["spec"]["template"]["spec"]["containers"][0]["image"]
        stable = current if current in promoted or not item["spec"]["replicas"] else "app:1"
        paused = {
            "phase": "Paused",
            "controllerPause": True,
            "pauseConditions": [{"reason": "CanaryPauseStep"}],
        }
        seen = {"observedGeneration": str(item["metadata"]["generation"]), "currentPodHash": current}
        return seen | {"stableRS": stable} | ({"phase": "Healthy"} if stable == current else paused)

    def version(image: str) -> str:
        steps = [{"setWeight": 20}, {"pause": {"duration": "1h"}}]
        return rollout(replicas=4, template=template(image), strategy={"canary": {"steps": steps}})

    monkeypatch.setattr("failover.lab.kubeapi.kubelets.rollout_status", status)

    async def story() -> None:
        async with served(tmp_path, version("app:1"), WITH_STANDBY) as web:
            await web.run()
            await web.write(version("app:2"))
            await web.run()
            await web.fleet.clock.sleep(120)
            assert web.specs("rollouts", "template")[:2] == [template("app:2"), template("app:1")]
            assert not web.controller.status()["differences"]
            if then == "lost":
                await web.lose_north()
                assert (web.specs("rollouts")[1], web.specs("rollouts", "template")[1]) == (
                    4,
                    template("app:1"),
                )
                return
            if then == "promoted":
                promoted.append("app:2")
                web.clusters["north-1"].patch("rollouts", "web", {"spec": {"minReadySeconds": 0}})
            else:
                await web.run(previous=True)
            await web.fleet.clock.sleep(120)
            assert web.specs("rollouts", "template")[:2] == [template(promoted[-1])] * 2
            assert web.specs("rollouts")[:2] == [4, 0]
            assert not web.controller.status()["differences"]
            assert not web.controller.status()["owed"]

    run_virtual(story())


def test_a_deploy_names_the_plural_that_was_guessed_wrongly(tmp_path: Path) -> None:
    async def story() -> None:
        more = f"workloads: [{{{POOL.replace('plural: poolsets, ', '')}}}]"
        async with served(tmp_path, pool(), more=more) as web:
            with pytest.raises(
                AssertionError, match=r"among the pools of example\.com/v1: check its `plural`"
            ):
                await web.run()

    run_virtual(story())


def test_a_first_deploy_follows_the_strategy(tmp_path: Path) -> None:
    async def story() -> None:
        more = "workloads: [{namespace: shop, name: web, strategy: pack}]"
        async with served(tmp_path, workload("web", replicas=3), more=more) as web:
            await web.run()
            assert sorted(web.specs("deployments")) == [0, 0, 3]
            assert (await web.plan())["empty"]
            assert not web.controller.status()["differences"]

    run_virtual(story())
