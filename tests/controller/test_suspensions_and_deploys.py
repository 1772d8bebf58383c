"""Automation suspends and restores addresses while a person deploys. Judged by DNS, replicas and the clusters' images."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from failover.lab.virtual import VirtualClock
from failover.model.guard_settings import GuardSettings
from failover.model.policy import Mode, Writers
from failover.model.records import RecordSet, RecordType
from tests.controller.test_moves_under_faults import published
from tests.controller.test_rollout import versions
from tests.controller.test_suspended_addresses import SHOP, virtual
from tests.controller.test_traffic import QUERIES, SOURCES, fail_in
from tests.support.adaptive_fleet import ALL, NORTH, SOUTH, WEST, adaptive
from tests.support.manifests import SITE, SiteFleet, site
from tests.support.policies import NAME, policy
from tests.support.steered_fleet import SteeredFleet

GOOD, NEW = "nginx:1.29", "nginx:1.30"


@asynccontextmanager
async def deployed(each_second: Callable[[SiteFleet], None], regions: int = 3) -> AsyncIterator[SiteFleet]:
    """Six replicas of the good version serve, and the files hold the new one."""
    names = SHOP.clusters[:regions]
    dns = (replace(SHOP.dns[0], clusters=names),)
    made = policy(applications=(site(names, Mode.AUTO, Writers.MANY),), guards=GuardSettings())
    clusters = tuple(replace(one, prometheus=SOURCES[one.name]) for one in made.fleet.clusters)
    made = replace(made, fleet=replace(made.fleet, clusters=clusters))
    fleet = SteeredFleet(adaptive(made, confirm_s=30, dns=dns, metrics=QUERIES), VirtualClock(), seed=1)
    fleet.zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=ALL[:regions]))
    fail_in(fleet)
    fleet._pace = replace(fleet._pace, keeps_prepared_s=30)
    await fleet.start()
    found = SiteFleet(fleet)
    found.clusters = names
    await found.write()
    await found.deploy()
    await fleet.clock.sleep(20)
    await found.write(image=NEW)

    async def follow() -> None:
        while True:
            each_second(found)
            await fleet.clock.sleep(1)

    task = asyncio.ensure_future(follow())
    yield found
    task.cancel()
    await fleet.stop()


@pytest.mark.parametrize(("regions", "share"), [(3, 1.0), (3, 0.3), (2, 1.0)])
@virtual
async def test_a_bad_release_leaves_dns_during_its_deploy_and_returns_after_the_rollback(
    regions: int, share: float
) -> None:
    def break_new(web: SiteFleet) -> None:
        for name, image in versions(web).items():
            web.fleet.paths.application_errors[SITE, name] = share * (image == NEW)

    async with deployed(break_new, regions) as web:
        fleet, before = web.fleet, web.replicas
        run = (await web.command(verb="start"))["run"]
        await fleet.until(lambda: published(fleet) == ALL[1:regions], seconds=45, step=1)
        await fleet.until(lambda: sum(web.replicas.values()) == 6 + before["north-1"], seconds=15, step=1)
        await fleet.until(lambda: fleet.controller.context.runs[run].state.final, seconds=80, step=1)
        assert list(versions(web).values()) == [NEW, GOOD, GOOD][:regions]
        during = web.replicas
        await web.deploy(previous=True)
        assert set(versions(web).values()) == {GOOD}
        assert web.replicas == during
        await fleet.until(lambda: published(fleet) == ALL[:regions], seconds=120, step=1)
        await fleet.until(lambda: web.replicas == before, seconds=60, step=1)


@virtual
async def test_a_release_that_fails_only_real_clients_does_not_pass_its_soak_while_suspended() -> None:
    def break_new(web: SiteFleet) -> None:
        fails = versions(web)["north-1"] == NEW and NORTH in published(web.fleet)
        fail_in(web.fleet, *["north-1"] * fails)

    async with deployed(break_new) as web:
        await web.command(verb="start")
        await web.fleet.until(lambda: published(web.fleet) == (SOUTH, WEST), seconds=45, step=1)
        await web.fleet.clock.sleep(240)
        assert list(versions(web).values()) == [NEW, GOOD, GOOD]


@virtual
async def test_an_outlier_by_prometheus_stays_out_during_a_deploy_and_returns_with_the_fix() -> None:
    def break_old(web: SiteFleet) -> None:
        fail_in(web.fleet, *["west-1"] * (versions(web)["west-1"] == GOOD))

    async with deployed(break_old) as web:
        fleet = web.fleet
        await fleet.until(lambda: published(fleet) == (NORTH, SOUTH), seconds=45, step=1)
        await web.command(verb="start")
        await fleet.until(lambda: versions(web)["west-1"] == NEW, seconds=400, step=1)
        assert (published(fleet), list(web.replicas.values())) == ((NORTH, SOUTH), [3, 3, 4])
        await fleet.until(
            lambda: published(fleet) == ALL and set(versions(web).values()) == {NEW}, seconds=240, step=1
        )
