"""Everyday cases around a drain and its failback, with the clusters and the zone as witnesses."""

from dataclasses import replace
from typing import Any

import pytest

from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.inventory import Autoscaler
from failover.model.journal import Run, RunState
from failover.model.policy import PlacementRule
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import NGINX, SiteFleet, a_site, site
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

NORTH = ClusterName("north-1")
SLOW = {"timing": SLOW_PROBES}


async def start(fleet: FakeFleet, kind: str, region: str = "north", **more: Any) -> str:
    assert fleet.controller is not None
    request = {**PERSON, "verb": "start", "kind": kind, "domain": f"region/{region}", **more}
    answer = await fleet.controller.command(request)
    assert answer["run"], answer
    return str(answer["run"])


async def move(
    fleet: FakeFleet, kind: str, region: str = "north", *, seconds: float = 900, **more: Any
) -> Run:
    assert fleet.controller is not None
    run, runs = await start(fleet, kind, region, **more), fleet.controller.context.runs
    await fleet.until(lambda: runs[run].state.final, seconds=seconds, step=0.5)
    await fleet.clock.sleep(15)
    return runs[run]


def differences(fleet: FakeFleet) -> list[str]:
    assert fleet.controller is not None
    return [one["code"] for one in fleet.controller.status()["differences"]]


def test_the_last_failback_restores_the_ttl_that_the_first_drain_found() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(timing=SLOW_PROBES)
        zone = next(iter(fleet.zones.values()))
        (owners,) = (replace(one, ttl=40) for one in zone.current.record_sets.values())
        zone.set_records(owners)
        await fleet.clock.sleep(30)
        ttls = []
        for kind, region in (
            ("drain", "north"),
            ("drain", "south"),
            ("failback", "north"),
            ("failback", "south"),
        ):
            overrides = ["regions-at-once"] if (kind, region) == ("drain", "south") else []
            assert (await move(fleet, kind, region, overrides=overrides)).state is RunState.DONE
            ttls.append(zone.current.record_sets[owners.key].ttl)
        assert ttls == [5, 5, 5, 40]
        assert zone.current.record_sets[owners.key] == owners
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("whole", [True, False])
def test_a_first_deploy_keeps_out_of_a_drained_region(whole: bool) -> None:
    """A drain that has left another application there is none of the region."""

    async def story() -> None:
        other = replace(policy().applications[0], name="other", dns=())
        other = replace(other, workloads=(replace(other.workloads[0], ref=replace(WEB, name="other")),))
        made = await a_site(changes=SLOW, others=(other,))
        for world in made.fleet.clusters.values():
            world.add(other.workloads[0].ref, 2)
        await made.fleet.clock.sleep(30)
        await move(made.fleet, "drain", applications=["shop", "other"] if whole else ["shop"])
        await made.deploy()
        await made.fleet.clock.sleep(30)
        assert list(made.replicas.values()) == ([0, 3, 3] if whole else [2, 2, 2])
        assert not differences(made.fleet)
        await made.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("keep_running", [False, True])
def test_a_diff_during_a_drain_proposes_no_move_back(keep_running: bool) -> None:
    async def story() -> None:
        made = await a_site(changes=SLOW)
        await made.deploy()
        await made.fleet.clock.sleep(30)
        await move(made.fleet, "drain", keep_running=keep_running)
        assert list(made.replicas.values()) == [2 * keep_running, 3, 3]
        answer = await made.command(verb="plan")
        assert (answer["empty"], answer["plan"]["applications"][0]["left_out"]) == (True, None)
        await made.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("least", [9, 12])
def test_a_workload_below_its_autoscalers_minimum_is_drained_and_returns(least: int) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(timing=SLOW_PROBES)
        for world in fleet.clusters.values():
            world.workloads[WEB].autoscaler = Autoscaler(
                name="web", min_replicas=least, max_replicas=20, resource_version="1"
            )
        await fleet.clock.sleep(30)
        drain = await move(fleet, "drain")
        assert (drain.state, fleet.replicas(WEB)[NORTH][0]) == (RunState.DONE, 0), drain.sentence
        assert (await move(fleet, "failback")).state is RunState.DONE
        assert (len(fleet.addresses("example-test", NAME)), differences(fleet)) == (3, [])
        await fleet.stop()

    run_virtual(story())


def test_a_failback_onto_pods_that_cannot_start_ends_with_their_reason_and_moves_no_client() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(timing=SLOW_PROBES)
        await move(fleet, "drain")
        fleet.clusters[NORTH].faults.never_ready = True
        failback = await move(fleet, "failback", seconds=130)
        assert failback.state is not RunState.DONE
        assert "cannot start (north-1: " in failback.sentence
        assert len(fleet.addresses("example-test", NAME)) == 2
        fleet.clusters[NORTH].faults.never_ready = False
        await fleet.clock.sleep(30)
        assert (await move(fleet, "failback")).state is RunState.DONE
        await fleet.stop()

    run_virtual(story())


def test_replicas_of_a_deploy_that_never_fitted_keep_no_clients_away() -> None:
    async def story() -> None:
        base = policy()
        names = tuple(one.name for one in base.fleet.clusters)
        shop = base.applications[0]
        published = replace(site(names, shop.mode, shop.workloads[0].writers), dns=shop.dns)
        made = SiteFleet(await a_healthy_fleet(applications=(published,), timing=SLOW_PROBES))
        for world in made.fleet.clusters.values():
            del world.workloads[WEB]
            world.nodes, world.node_size = 1, replace(world.node_size, pods=4)
        await made.fleet.clock.sleep(30)
        await made.write(replicas=30)
        await made.deploy()
        await made.fleet.clock.sleep(30)
        assert list(made.replicas.values()) == [3, 3, 3]
        await move(made.fleet, "drain", overrides=["capacity-floor"])
        assert (made.replicas[NORTH], len(made.fleet.addresses("example-test", NAME))) == (0, 2)
        await move(made.fleet, "failback")
        assert made.fleet.replicas(NGINX)[NORTH][1] >= 3
        assert len(made.fleet.addresses("example-test", NAME)) == 3
        await made.fleet.stop()

    run_virtual(story())


def test_status_names_the_replicas_in_a_cluster_that_has_left_the_placement() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(timing=SLOW_PROBES)
        assert fleet.controller is not None
        shop = fleet.policy.applications[0]
        rules = tuple(PlacementRule(cluster=one) for one in shop.clusters if one != NORTH)
        shop = replace(shop, workloads=(replace(shop.workloads[0], placement=rules),))
        await fleet.controller.in_force.use_policy(
            replace(fleet.policy, applications=(shop,), generation="next")
        )
        await fleet.clock.sleep(300)
        assert "left-behind" in differences(fleet)
        fleet.policy = fleet.controller.context.policy
        await fleet.crash()
        fleet.boot()
        await fleet.clock.sleep(300)
        assert "left-behind" in differences(fleet)
        fleet.clusters[NORTH].set_replicas(WEB, 0, "kubectl")
        await fleet.until(lambda: "left-behind" not in differences(fleet), seconds=90, step=5)
        await fleet.stop()

    run_virtual(story())
