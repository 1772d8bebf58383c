"""A pending deploy or deletion names what it waits for. Only a cluster that does not answer is called unreachable."""

from dataclasses import replace
from typing import Any

import pytest

from failover.kube.connection.responses import NoAnswer
from failover.lab.virtual import run_virtual
from failover.model.errors import LocalFault
from failover.model.ids import ClusterName
from failover.model.inventory import WaitCause, WaitingReplicas
from failover.model.objects import Progress, Readiness
from failover.policy.withheld import withheld_body
from tests.support.manifests import NGINX, SITE, a_site, manifests

SOUTH = ClusterName("south-1")


@pytest.mark.parametrize(
    ("error", "inventory_too", "words"),
    [
        (NoAnswer("no answer"), True, "south-1, which is unreachable"),
        (LocalFault("the token has expired"), True, "south-1: the token has expired"),
        (NoAnswer("the namespace hangs"), False, "south-1: the namespace hangs"),
    ],
)
def test_a_cluster_that_cannot_be_read(error: Exception, inventory_too: bool, words: str) -> None:
    async def fail(*_: Any, **__: Any) -> None:
        raise error

    async def story() -> None:
        site = await a_site()
        await site.deploy()
        port: Any = site.fleet.controller.context.ports.clusters[SOUTH]
        port.compare_objects = port.find_objects = fail
        port.inventory = fail if inventory_too else port.inventory
        await site.write(greeting="new")
        await site.fleet.clock.sleep(20)
        for kind in ("deploy", "deletion"):
            assert words in str((await site.command(verb="plan", kind=kind))["expected_outcome"])
        await site.fleet.stop()

    run_virtual(story())


def test_a_secret_without_values() -> None:
    async def story() -> None:
        site = await a_site()
        whole = manifests(site.clusters)[SITE]
        objects = (
            replace(one, withheld=True, body=withheld_body(one, "1" * 32)) if one.secret else one
            for one in whole.objects
        )
        await site.fleet.controller.in_force.use_manifests({SITE: replace(whole, objects=tuple(objects))})
        shown = await site.command(verb="plan", looks=True)
        assert "lacks the Secret's values" in str(shown["expected_outcome"])
        assert "reachable" not in str(shown)
        await site.fleet.stop()

    run_virtual(story())


def test_status_does_not_say_that_objects_are_being_applied_while_that_fails() -> None:
    async def fail(*_: Any) -> None:
        raise NoAnswer("the namespace hangs")

    async def story() -> None:
        site = await a_site()
        controller: Any = site.fleet.controller
        controller.context.ports.clusters[SOUTH].compare_objects = fail
        await site.deploy()
        await site.fleet.until(
            lambda: "the namespace hangs" in str(controller.status()["owed"]), seconds=300, step=10
        )
        await site.fleet.stop()

    run_virtual(story())


def test_a_rollout_names_why_its_new_pod_cannot_start_beside_ready_old_ones() -> None:
    pull = WaitingReplicas(replicas=1, cause=WaitCause.FAILING, since_mono=0, reason="ImagePullBackOff")
    rolling = [Readiness(progress=Progress.PENDING, detail="1 of 2 pods updated")]

    def surge(port: Any) -> None:
        states, with_pods = port.states, port._with_pods
        port.states = lambda refs: tuple(
            replace(one, ready=2, pods=3, updated=1, readiness=rolling[0]) if one.ref == NGINX else one
            for one in states(refs)
        )
        port._with_pods = lambda one: replace(one, waiting=(pull,)) if one.ref == NGINX else with_pods(one)

    async def story() -> None:
        site = await a_site()
        controller: Any = site.fleet.controller
        await site.deploy()
        await site.write(image="nginx:broken")
        run = (await site.command(verb="start"))["run"]
        for port in controller.context.ports.clusters.values():
            surge(port)

        def row() -> Any:
            return next(one for one in controller.status()["runs"] if one["id"] == run)

        await site.fleet.until(lambda: pull.reason in row()["waits_for"], seconds=30)
        assert pull.reason in str(controller.status()["applications"])
        rolling[0] = Readiness(progress=Progress.FAILED, detail="ProgressDeadlineExceeded")
        await site.fleet.until(lambda: row()["state"] != "running", seconds=60)
        assert pull.reason in str(row())
        await site.fleet.stop()

    run_virtual(story())
