"""A pending deploy or deletion names what it waits for. Only a cluster that does not answer is called unreachable."""

from dataclasses import replace
from typing import Any

import pytest

from failover.kube.connection.responses import NoAnswer
from failover.lab.virtual import run_virtual
from failover.model.errors import LocalFault
from failover.model.ids import ClusterName
from failover.policy.withheld import withheld_body
from tests.support.manifests import SITE, a_site, manifests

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
