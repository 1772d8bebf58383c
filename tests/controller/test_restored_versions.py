"""A store from a backup never takes the clusters back to the application version that it knows."""

import pytest

from failover.lab.virtual import run_virtual
from failover.model.errors import FailoverError
from failover.status.conditions import conditions_of
from tests.controller.test_region_loss_in_virtual_time import PERSON
from tests.controller.test_restored_objects import restore as run_the_nightly_deploy
from tests.support.manifests import SiteFleet, a_site


async def restored_after_two_deploys(*, files: str, lost: str = "") -> SiteFleet:
    """`files`: the greeting of the manifests afterwards. `lost`: a cluster that is drained and misses the later deploys."""
    site = await a_site()
    fleet = site.fleet
    await site.deploy()
    if lost:
        await site.deploy(kind="drain", domain=f"cluster/{lost}")
        fleet.kill_cluster(lost)
        await fleet.clock.sleep(60)
    backup = fleet.disk.copy()
    for greeting in ("second", "third"):
        await site.write(greeting=greeting)
        await site.deploy()
    await fleet.crash()
    fleet.disk.restore(backup)
    controller = fleet.boot()
    await site.write(greeting=files)
    await fleet.until(lambda: controller.context.doubt and controller.acting, seconds=120)
    await fleet.clock.sleep(20)
    assert not [line for line in offers(site) if "sync" in line]
    await controller.command({**PERSON, "verb": "resume"})
    await fleet.clock.sleep(70)
    return site


def offers(site: SiteFleet) -> list[str]:
    assert site.fleet.controller is not None
    found = conditions_of(site.fleet.controller.status(), site.fleet.clock.now().wall.timestamp())
    return [line for one in found for line in one.commands]


def greetings(site: SiteFleet) -> set[str]:
    return {site.holds(name)["data"]["greeting"] for name in site.clusters}


@pytest.mark.parametrize(
    ("files", "offer"), [("third", "failover deploy site"), ("hello", "failover diff site")]
)
def test_neither_a_sync_nor_a_schedule_rolls_back(files: str, offer: str) -> None:
    async def story() -> None:
        site = await restored_after_two_deploys(files=files)
        assert offers(site) == [offer]
        await site.deploy(kind="sync")
        with pytest.raises(FailoverError, match="restored from a backup"):
            await run_the_nightly_deploy(site)
        if files == "hello":
            with pytest.raises(FailoverError, match="would roll back"):
                await site.deploy()
        assert greetings(site) == {"third"}
        await site.write(greeting="third")
        await site.deploy()
        await site.fleet.clock.sleep(70)
        assert (offers(site), greetings(site)) == ([], {"third"})
        await site.fleet.stop()

    run_virtual(story())


def test_a_cluster_that_has_only_the_backups_version_gets_no_clients_before_a_deploy() -> None:
    async def story() -> None:
        site = await restored_after_two_deploys(files="third", lost="west-1")
        site.fleet.revive_cluster("west-1")
        await site.fleet.clock.sleep(120)
        with pytest.raises(FailoverError, match="west-1 lacks the version of site"):
            await site.deploy(kind="failback", domain="cluster/west-1")
        await site.deploy()
        await site.fleet.clock.sleep(70)
        await site.deploy(kind="failback", domain="cluster/west-1")
        assert (greetings(site), site.replicas["west-1"]) == ({"third"}, 2)
        await site.fleet.stop()

    run_virtual(story())
