"""An application that a release without `together` deployed keeps its meaning, until its policy names the field."""

from dataclasses import replace
from pathlib import Path

from failover.lab.virtual import run_virtual
from tests.promises.record_release import a_fleet
from tests.support.manifests import SITE, SiteFleet

RECORDED = Path(__file__).parent / "objects" / "release.json"


def totals(site: SiteFleet) -> list[int]:
    """The replicas of each part, in all clusters."""
    workloads = site.fleet.controller.policy.application(SITE).workloads
    return [sum(wanted for wanted, _ in site.fleet.replicas(one.ref).values()) for one in workloads]


def torn(site: SiteFleet) -> str:
    return next(one["torn"] for one in site.fleet.controller.status()["applications"] if one["name"] == SITE)


def test_it_stays_divided_and_is_called_torn_until_the_policy_says_together() -> None:
    async def story() -> None:
        site = await a_fleet(together=True)
        controller = site.fleet.controller
        await controller.ports.store.cas(f"releases/{SITE}", 0, RECORDED.read_text())
        await controller.in_force.load_releases()
        await site.deploy()
        await site.fleet.clock.sleep(30)
        assert totals(site) == [3, 1, 1]
        assert "add `together: true`" in torn(site)
        (part,) = (await site.command(verb="plan"))["plan"]["applications"]
        assert any("is partially running" in note for note in part["notes"])

        written = site.fleet.policy
        said = [replace(one, together_said=True) if one.name == SITE else one for one in written.applications]
        await controller.in_force.use_policy(replace(written, generation="0" * 16, applications=tuple(said)))
        await site.fleet.clock.sleep(30)
        await site.deploy()
        await site.fleet.clock.sleep(30)
        assert totals(site) == [len(site.clusters)] * 3
        assert not torn(site)
        await site.fleet.stop()

    run_virtual(story())
