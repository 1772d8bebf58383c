"""Rises in played fleets, judged by the replicas that the clusters run and by the requests that fail."""

from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from failover.cli import render
from failover.cli.views.explain import explain
from failover.lab.virtual import run_virtual
from failover.model.policy import TrafficOrder
from tests.outages.physics import WORKLOADS
from tests.outages.playing import Options, play
from tests.outages.scoring import score_of
from tests.outages.shape import parse_shape
from tests.outages.world import QUICK_PACE, OutageWorld

PACE = replace(QUICK_PACE, keeps_prepared_s=120.0, save_every_s=10.0)
SURGE = {"kind": "surge", "in": ["south"], "times": 2.2}


class Fleet:
    def __init__(self, world: OutageWorld) -> None:
        self.world, self.second, self.counts = world, 0, [self.wanted(world)]

    @staticmethod
    def wanted(world: OutageWorld) -> list[int]:
        return [cluster.workloads[WORKLOADS["shop"]].wanted for cluster in world.physics.clusters.values()]

    async def play_until(self, end: int) -> float:
        """Returns the share that fails in the end. `counts` gets each new set of replica counts."""
        for self.second in range(self.second + 1, end + 1):  # noqa: B020
            failing = self.world.play_second(self.second)
            await self.world.clock.sleep(1)
            if self.wanted(self.world) != self.counts[-1]:
                self.counts.append(self.wanted(self.world))
        return failing

    async def play_until_changes(self, changes: int) -> None:
        while len(self.counts) <= changes:
            assert self.second < 1200, self.counts
            await self.play_until(self.second + 1)


@asynccontextmanager
async def a_fleet(*faults, **traits):
    """No address is suspended, so that only rises change anything."""
    fleet = {"routing": "latency", "replicas": 8, "headroom": 1.25, "start": 15, "ttl": 5} | traits
    shape = parse_shape("rise", {"fleet": fleet, "faults": faults, "minutes": 60})
    world = OutageWorld(shape, seed=1, pace=PACE, traffic=TrafficOrder.AFTER_CAPACITY)
    await world.start()
    yield Fleet(world)
    assert world.defects == []
    await world.end()


def test_a_surge_gets_replicas_which_go_in_steps_after_it() -> None:
    async def story() -> None:
        async with a_fleet(SURGE | {"until": 150}) as fleet:
            assert await fleet.play_until(140) == 0
            await fleet.play_until(620)
            assert [south for _, south, _ in fleet.counts] == [8, 16, 12, 9, 8]
            assert {(north, west) for north, _, west in fleet.counts} == {(8, 8)}

    run_virtual(story())


def test_status_shows_the_rise_and_explain_the_count_that_failed(capsys) -> None:
    async def story() -> None:
        async with a_fleet(SURGE) as fleet:
            await fleet.play_until(100)
            status = fleet.world.leader().status() | {"controller": "acting", "age_s": 0.0}
            explain(status, "shop", render.Format.TABLE)
            assert (
                "shop has extra replicas, because requests failed: 8 in south-a1" in fleet.world.status_text()
            )

    run_virtual(story())
    shown = " ".join(capsys.readouterr().out.split())
    assert shown.count("deployment/shop/web failed with 8 ready for 33 % of the clients") == 1


def test_a_step_down_that_fails_is_reversed_and_a_new_leader_does_not_repeat_it() -> None:
    async def story() -> None:
        async with a_fleet(SURGE | {"times": 2.0}) as fleet:
            await fleet.play_until_changes(2)
            stepped_at = fleet.second
            await fleet.play_until_changes(3)
            assert fleet.second - stepped_at < 45
            assert await fleet.play_until(fleet.second + 40) == 0
            assert [south for _, south, _ in fleet.counts] == [8, 16, 12, 16]
            await fleet.world.kill(fleet.world.acting)
            fleet.world.boot()
            lost = fleet.world.physics.lost
            await fleet.play_until(900)
            assert [south for _, south, _ in fleet.counts] == [8, 16, 12, 16, 13]
            assert fleet.world.physics.lost == lost

    run_virtual(story())


def test_the_last_step_down_is_watched_too() -> None:
    async def story() -> None:
        async with a_fleet(SURGE | {"times": 1.4}, replicas=2) as fleet:
            await fleet.play_until_changes(3)
            stepped_at = fleet.second
            await fleet.play_until_changes(4)
            assert fleet.second - stepped_at < 45
            assert [south for _, south, _ in fleet.counts] == [2, 4, 3, 2, 3]

    run_virtual(story())


def test_a_fault_of_all_clusters_gets_one_trial_which_is_taken_back() -> None:
    async def story() -> None:
        async with a_fleet({"kind": "dependency", "share": 0.4}) as fleet:
            await fleet.play_until(480)
            assert [sum(counts) for counts in fleet.counts] == [24, 32, 24]
            titles = [run.plan.title for run in fleet.world.leader().context.runs.values()]
            assert [title.partition(" in ")[0] for title in titles[:2]] == ["rise", "reversed rise"]

    run_virtual(story())


def test_replicas_that_collapse_for_want_of_pods_keep_their_clients_beside_full_clusters() -> None:
    fleet = {"routing": "weighted", "clients": [50, 30, 20], "replicas": 10, "headroom": 1.25, "start": 90}
    fleet |= {"ttl": 300, "collapses": True, "room": 1.5}
    shape = parse_shape("upgrade", {"fleet": fleet, "faults": [{"kind": "node-upgrade"}], "minutes": 7})
    score = score_of(shape, run_virtual(play(shape, Options(pace="quick"))), pages_count=False)
    assert score.lost < score.nothing


@pytest.mark.parametrize(
    ("fleet", "fault"),
    [
        ({"replicas": 10, "headroom": 1.6, "ttl": 30}, {"kind": "pods", "until": 200}),
        ({"headroom": 1.25}, {"kind": "network", "until": 40}),
    ],
)
def test_the_survivor_of_two_regions_does_not_collapse_before_its_pods_are_ready(fleet, fault) -> None:
    fleet |= {"regions": 2, "autoscaler": 2, "retries": 2, "collapses": True}
    shape = parse_shape("two", {"fleet": fleet, "faults": [fault | {"in": ["south"]}], "minutes": 3})
    score = score_of(shape, run_virtual(play(shape, Options(pace="quick"))), pages_count=False)
    assert score.harmed < 1
    assert score.lost <= score.nothing
