"""An adaptive application fails partly in its only active cluster: the standby starts, and takes over only if it is better."""

from dataclasses import replace

import pytest

from failover.lab.simulation.fleet import WEB, ZONE
from failover.lab.virtual import run_virtual
from failover.model.zones import Publish
from tests.outages.shape import CLUSTERS
from tests.support.outage_stories import OutageStory

ERRORS = {"kind": "dependency", "in": ["north"], "share": 0.3}


def with_one_active(play: OutageStory, standby: int = 0) -> OutageStory:
    world, name = play.world, play.shop.dns[0]
    play.set_shop(replace(play.shop, dns=tuple(replace(one, publish=Publish.FIRST) for one in play.shop.dns)))
    for cluster, replicas in zip(CLUSTERS.values(), (12, standby, 0), strict=True):
        world.clusters[cluster].add(WEB, replicas)
    zone, north = world.zones[ZONE], world.policy.fleet.cluster(CLUSTERS["north"])
    zone.set_records(replace(zone.current.record_sets[name.name, "A"], values=north.ipv4))
    return play


@pytest.mark.parametrize("standby", [0, 1])
def test_clients_move_to_a_better_standby_and_stay_there(standby: int) -> None:
    async def story() -> None:
        async with with_one_active(OutageStory({**ERRORS, "until": 150}), standby) as play:
            await play.until(lambda: play.in_dns == {"south"}, by=100)
            await play.holds(lambda: play.in_dns == {"south"} and play.ready[1] >= 12, until=260)
            assert (max(play.lost), play.lost[-1]) == (0.3, 0)

    run_virtual(story())


def test_a_standby_that_is_no_better_stops_again() -> None:
    async def story() -> None:
        async with with_one_active(OutageStory({**ERRORS, "in": list(CLUSTERS)})) as play:
            await play.until(lambda: play.ready == [24, 12, 0], by=80)
            await play.until(lambda: play.wanted == [12, 0, 0], by=220)
            await play.holds(lambda: play.wanted == [12, 0, 0], until=play.at + 70)
            assert play.answers == [{"north"}]

    run_virtual(story())


def test_a_standby_whose_pods_did_not_start_is_tried_again() -> None:
    async def story() -> None:
        async with with_one_active(OutageStory(ERRORS)) as play:
            south = play.world.clusters[CLUSTERS["south"]]
            south.ready_s = 10_000
            await play.until(lambda: play.wanted[1:] == [12, 0], by=50)
            await play.until(lambda: play.wanted == [12, 0, 0], by=220)
            south.ready_s = 5
            await play.holds(lambda: play.wanted == [12, 0, 0], until=play.at + 110)
            await play.until(lambda: play.in_dns == {"south"}, by=play.at + 80)

    run_virtual(story())


@pytest.mark.parametrize("paused", [False, True], ids=["not adaptive", "paused"])
def test_no_standby_starts_unasked(paused: bool) -> None:
    async def story() -> None:
        async with with_one_active(OutageStory(ERRORS, adaptive=paused)) as play:
            if paused:
                await play.world.command("pause", reason="maintenance")
            await play.holds(lambda: play.wanted[1:] == [0, 0] and play.in_dns == {"north"}, until=70)

    run_virtual(story())
