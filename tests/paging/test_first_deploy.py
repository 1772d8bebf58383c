"""An application's probe fails until its first deploy. That old verdict does not page, but a real failure does."""

from dataclasses import replace

import pytest

from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.observation import Outcome
from failover.model.policy import DataProbe, Mode, Writers
from failover.model.timing import Timing
from failover.status.condition import Severity
from failover.status.conditions import conditions_of
from tests.controller.test_active_and_standby import NORTH, SOUTH, carry_out, conditions
from tests.controller.test_region_loss_in_virtual_time import PERSON
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import NGINX, SITE, SiteFleet, site
from tests.support.policies import NAME, policy

BOTH = (NORTH, SOUTH)
LOSSES = {("loss", "site@*")}


async def pushed(seed: int = 1) -> SiteFleet:
    """Returns a fleet in which `site` is not deployed, and the failure of its probe is confirmed."""
    base = policy(timing=Timing())
    name = replace(base.applications[0].dns[0], clusters=BOTH)
    application = replace(site(BOTH, Mode.AUTO, Writers.MANY), dns=(name,), data_probe=DataProbe())
    found = SiteFleet(FakeFleet(replace(base, applications=(application,)), VirtualClock(), seed=seed))
    found.clusters = BOTH
    found.fleet.paths.applications = {(SITE, one): Outcome.WRONG_ANSWER for one in BOTH}
    found.fleet.boot()
    found.fleet.start_vantages()
    await found.fleet.clock.sleep(40)
    await found.write()
    await found.fleet.clock.sleep(75)
    return found


def pages(fleet: FakeFleet) -> set[tuple[str, str]]:
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return {one.key for one in found if one.severity is Severity.PAGE}


@pytest.mark.parametrize("ingress_delay_s", [0, 45])
def test_a_healthy_first_deploy_does_not_page(ingress_delay_s: int) -> None:
    async def story() -> None:
        found = await pushed()
        fleet = found.fleet
        await found.command(verb="start")
        await fleet.until(lambda: list(fleet.replicas(NGINX).values()) == [(3, 3)] * 2, seconds=60)
        for tick in range(2 * ingress_delay_s + 100):
            if tick == 2 * ingress_delay_s:
                fleet.paths.applications.clear()
            assert not pages(fleet)
            await fleet.clock.sleep(0.5)
        assert not conditions(fleet)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("scaled_to_zero", [False, True])
def test_a_forced_first_deploy_pages_and_the_next_deploy_does_not_end_the_page(scaled_to_zero: bool) -> None:
    async def story() -> None:
        found = await pushed()
        fleet = found.fleet
        await found.command(verb="start", overrides=["soak"])
        await fleet.until(lambda: pages(fleet) >= LOSSES, seconds=80, step=1)
        for name in BOTH if scaled_to_zero else ():
            fleet.clusters[name].set_replicas(NGINX, 0, "kubectl")
        await fleet.clock.sleep(30)
        await found.write(image="nginx:1.30")
        assert (await found.command(verb="start"))["run"]
        for _ in range(40):
            assert pages(fleet) >= LOSSES
            await fleet.clock.sleep(1)
        await fleet.stop()

    run_virtual(story())


def test_vantages_that_still_count_successes_are_not_called_missing() -> None:
    async def story() -> None:
        found = await pushed()
        found.fleet.paths.applications.clear()
        await found.deploy()
        await found.fleet.clock.sleep(10)
        assert "too few vantages" not in conditions(found.fleet)["unknown"].summary
        await found.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("recovers", [True, False])
def test_a_first_deploy_publishes_its_name_once_every_cluster_serves(recovers: bool) -> None:
    async def story() -> None:
        found = await pushed()
        fleet = found.fleet
        await found.command(verb="start")
        await fleet.clock.sleep(2)
        del fleet.paths.applications[SITE, NORTH]
        await fleet.clock.sleep(8)
        if recovers:
            del fleet.paths.applications[SITE, SOUTH]
        await fleet.clock.sleep(50)
        (application,) = fleet.controller.status()["applications"]
        published = {one["cluster"] for one in application["clusters"] if one["published"]}
        assert published == ({NORTH, SOUTH} if recovers else set())
        (run,) = fleet.controller.context.runs.values()
        assert (run.state.final, application["starting"], pages(fleet)) == (
            recovers,
            [] if recovers else [SOUTH],
            set(),
        )
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("works", [True, False])
def test_a_started_standby_pages_only_for_probes_that_fail_after_it_got_clients(works: bool) -> None:
    async def story() -> None:
        found = await pushed()
        fleet = found.fleet
        fleet.paths.applications.clear()
        await found.deploy()
        await fleet.clock.sleep(40)
        await carry_out(fleet, "drain", "south")
        fleet.paths.applications[SITE, SOUTH] = Outcome.WRONG_ANSWER
        await fleet.clock.sleep(45)
        request = {"verb": "start", "kind": "failback", "domain": "region/south"}
        await fleet.controller.command(PERSON | request | {"overrides": ["failing-check", "not-stable"]})
        await fleet.until(lambda: len(fleet.addresses("example-test", NAME)) == 2, seconds=90, step=0.1)
        if works:
            fleet.paths.applications.clear()
        seen = []
        for _ in range(30):
            await fleet.clock.sleep(0.5)
            seen.append(("loss", f"site@{SOUTH}") in pages(fleet))
        assert (seen[0], any(seen)) == (False, not works)
        await fleet.stop()

    run_virtual(story())
