"""An application fails in one cluster: its replacements start early, and go when no client needs them."""

import pytest

from failover.lab.simulation.fleet import WEB
from failover.lab.virtual import run_virtual
from failover.model.inventory import Autoscaler
from tests.outages.shape import TTL_S
from tests.support.outage_stories import OutageStory

CRASH = {"kind": "dependency", "in": ["north"]}
OUTLIER = {**CRASH, "share": 0.3}


def test_an_applications_outage_leaves_dns_as_soon_as_it_is_confirmed() -> None:
    async def story() -> None:
        async with OutageStory(CRASH, adaptive=False) as play:
            await play.until(lambda: play.in_dns == {"south", "west"}, by=55)
            assert play.ready == [4, 6, 6]

    run_virtual(story())


def test_the_replicas_for_a_short_outage_go_again() -> None:
    async def story() -> None:
        async with OutageStory({**CRASH, "until": 25}, adaptive=False) as play:
            await play.until(lambda: play.wanted == [4, 6, 6], by=25)
            await play.until(lambda: play.wanted == [4, 4, 4], by=120)
            assert play.answers == [{"north", "south", "west"}]

    run_virtual(story())


@pytest.mark.parametrize("adaptive", [False, True])
def test_a_failure_in_all_clusters_gets_one_trial(adaptive: bool) -> None:
    async def story() -> None:
        async with OutageStory({"kind": "dependency", "until": 30}, adaptive=adaptive) as play:
            await play.holds(lambda: sorted(play.wanted) in ([4, 4, 4], [4, 4, 8]), until=75)

    run_virtual(story())


@pytest.mark.parametrize("on_verdict", [False, True])
def test_an_outlier_gets_the_whole_demand_elsewhere(on_verdict: bool) -> None:
    async def story() -> None:
        async with OutageStory(OUTLIER, on_verdict=on_verdict) as play:
            await play.until(lambda: play.ready == [8, 6, 6], by=80)

    run_virtual(story())


def test_autoscalers_keep_the_replicas_for_both_ways_and_get_their_limits_back() -> None:
    async def story() -> None:
        play = OutageStory({**OUTLIER, "until": 150})
        workloads = [one.workloads[WEB] for one in play.world.clusters.values()]
        for one in workloads:
            one.autoscaler = Autoscaler(name="web", min_replicas=1, max_replicas=8, resource_version="1")

        def minimums() -> list[int]:
            return [one.autoscaler.min_replicas for one in workloads if one.autoscaler]

        async with play:
            await play.until(lambda: "north" not in play.in_dns and minimums() == [8, 6, 6], by=90)
            await play.until(lambda: "north" in play.in_dns, by=260)
            await play.holds(lambda: minimums()[1:] == [6, 6], until=play.at + TTL_S)
            await play.until(lambda: minimums() == [1, 1, 1], by=play.at + 150)
            assert not any(play.lost[150:])

    run_virtual(story())


def test_a_suspended_cluster_that_still_fails_counts_for_nothing_in_the_next_loss() -> None:
    async def story() -> None:
        async with OutageStory(CRASH, {"kind": "dead", "in": ["west"], "from": 50}) as play:
            await play.until(lambda: play.in_dns == {"south"} and play.ready[1] == 12, by=130)
            await play.until(lambda: not play.lost[-1], by=play.at + TTL_S)

    run_virtual(story())


def test_a_rollback_region_by_region_moves_no_clients() -> None:
    async def story() -> None:
        ends = {"north": 70, "south": 80, "west": 90}
        faults = ({**CRASH, "in": [region], "until": end} for region, end in ends.items())
        async with OutageStory(*faults) as play:
            await play.holds(lambda: max(play.wanted) <= 8, until=130)
            assert play.answers == [set(ends)]
            assert not [one for one in play.world.receivers.received if "did not act" in str(one.message)]

    run_virtual(story())


def test_a_restored_cluster_gets_the_replicas_for_its_share_of_an_outliers_clients() -> None:
    async def story() -> None:
        second = {**CRASH, "in": ["south"], "share": 0.5, "from": 60}
        async with OutageStory({**CRASH, "kind": "pods", "until": 100}, second) as play:
            await play.until(lambda: play.in_dns == {"north", "west"}, by=330)
            await play.until(lambda: play.ready[0] >= 6, by=play.at + 30)

    run_virtual(story())
