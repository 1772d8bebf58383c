"""Replica counts do not make an outage of clusters whose checks pass."""

from dataclasses import replace

import pytest

from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.traffic import StatedLoad
from tests.controller.test_intended_state import told
from tests.paging.stories import PAGER, a_told_fleet
from tests.paging.test_replicas import CART, CLUSTERS, SHOP, row
from tests.support.policies import WEB


@pytest.mark.parametrize("counts", [(6, 6, 1), (6, 6, 0), (0, 0, 0)])
def test_a_lack_of_replicas_is_an_outage_only_once_the_checks_fail(counts: tuple[int, ...]) -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        await fleet.clock.sleep(30)
        for name, count in zip(CLUSTERS, counts, strict=True):
            fleet.clusters[name].set_replicas(WEB, count, "kubectl")
        for _ in range(18):
            await fleet.clock.sleep(5)
            assert told(fleet)[0] != "OUTAGE"
            assert (row(fleet, "shop")["service"], row(fleet, "shop")["failures"]) == ("serving", [])
        assert (told(fleet)[0], fleet.receivers.pages(PAGER.name)) == ("WARNING", ["clients-fail/shop"])
        assert "passes its checks, but lacks replicas" in fleet.receivers.received[-1].message.title
        fleet.paths.answers["shop", CLUSTERS[-1]] = Answer.SERVER_ERROR
        await fleet.until(lambda: told(fleet)[0] == "OUTAGE", seconds=30, step=2)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("utilisation", "unready", "pages"),
    [(0.2, 3, False), (None, 3, True), (0.9, 1, False), (0.9, 3, True)],
)
def test_the_load_decides_whether_unready_replicas_page(
    utilisation: float | None, unready: int, pages: bool
) -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        shop = replace(fleet.policy.applications[0], load=StatedLoad(utilisation=utilisation))
        await fleet.controller.in_force.use_policy(
            replace(fleet.policy, applications=(shop,), generation="fedcba9876543210")
        )
        await fleet.clock.sleep(30)
        web = fleet.clusters[CLUSTERS[-1]].workloads[WEB]
        web.ready -= unready
        web.starting.append((fleet.clock.now().mono + 200, unready))
        await fleet.clock.sleep(120)
        assert row(fleet, "shop")["ready"] == 18 - unready
        assert fleet.receivers.pages(PAGER.name) == (["clients-fail/shop"] if pages else [])
        await fleet.stop()

    run_virtual(story())


def test_a_policy_that_names_an_empty_template_only_warns_while_something_else_serves() -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        for world in fleet.clusters.values():
            world.add(CART, 0)
        shop = replace(SHOP, workloads=(replace(SHOP.workloads[0], ref=CART),))
        await fleet.controller.in_force.use_policy(
            replace(fleet.policy, applications=(shop,), generation="fedcba9876543210")
        )
        await fleet.clock.sleep(90)
        word, severities = told(fleet)
        assert (word, severities["served-without-replicas"], fleet.log.pages) == ("WARNING", "warn", [])
        await fleet.stop()

    run_virtual(story())
