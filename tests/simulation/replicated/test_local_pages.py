"""A page that neither etcd nor a cluster could record is resolved once its sender's volume is back."""

from dataclasses import replace
from pathlib import Path

import pytest

from failover.lab.virtual import run_virtual
from failover.paging.open_pages import parse_page_copy
from tests.paging.stories import PAGER
from tests.simulation.replicated.etcd import REGIONS
from tests.simulation.replicated.world import ThreeControllers
from tests.support.policies import policy


async def on_volume(world: ThreeControllers, region: str) -> set[str]:
    store = world.store_of(region)
    copy = parse_page_copy(await store.local_pages())
    await store.close()
    return {one.key for one in copy.pages} if copy else set()


async def page_alone_and_die(volumes: Path) -> ThreeControllers:
    world = ThreeControllers(1, volumes, replace(policy(), notifiers=(PAGER,)))
    world.start("north")
    world.start_vantages()
    await world.until(lambda: world.acting() == ["north"], seconds=30)
    world.etcd.dead = {"south", "west"}
    for region in REGIONS:
        world.kill_cluster(f"{region}-1")
    await world.until(lambda: "no-controller" in world.receivers.pages("pager"), seconds=90)
    await world.clock.sleep(2)
    await world.end("north", cleanly=False)
    return world


@pytest.mark.parametrize("leader", ["north", "south"])
def test_a_sender_passes_its_pages_on_as_leader_and_as_standby(tmp_path: Path, leader: str) -> None:
    async def story() -> None:
        world = await page_alone_and_die(tmp_path)
        assert "no-controller" in await on_volume(world, "north")

        world.etcd.dead.clear()
        for region in REGIONS:
            world.revive_cluster(f"{region}-1")
        world.start(leader)
        await world.until(lambda: world.acting() == [leader], seconds=60)
        if leader != "north":
            world.start("north")
        await world.until(lambda: not world.receivers.open, seconds=400, step=1.0)
        assert world.acting() == [leader]
        assert world.receivers.pages("pager").count("no-controller") == 1
        for region in list(world.running):
            await world.end(region, cleanly=True)
        assert not await on_volume(world, "north")
        await world.stop()

    run_virtual(story())
