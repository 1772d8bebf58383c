"""Two regions and three vantages: north is active, south stands by in a later group, and the controller in west acts."""

import re
from dataclasses import replace
from typing import Any

import pytest

from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.ids import ClusterName, VantageName
from failover.model.journal import RunState
from failover.model.policy import Mode, PlacementRule, VantageEntry, Workload, Writers
from failover.status.causes import causes_of
from failover.status.condition import Condition
from failover.status.conditions import conditions_of
from tests.controller.test_region_loss_in_virtual_time import PERSON, runs
from tests.paging.stories import PAGER
from tests.paging.test_three_vantages import fired, first_line, offered
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import NGINX, SiteFleet, site
from tests.support.policies import NAME, REGIONS, SLOW_PROBES, policy

NORTH, SOUTH = ClusterName("north-1"), ClusterName("south-1")
ADDRESS = {NORTH: ("198.51.100.11",), SOUTH: ("198.51.100.21",)}
STANDBY = PlacementRule(cluster=SOUTH, group=1)


async def two_regions(standby: PlacementRule = STANDBY, **values: Any) -> SiteFleet:
    """Nothing is deployed yet. `values`: of the manifests."""
    base = policy(timing=SLOW_PROBES)
    vantages = tuple(
        VantageEntry(name=VantageName(f"v-{region}"), region=region, controller=region == "west")
        for region in REGIONS
    )
    application = replace(
        site((NORTH, SOUTH), Mode.AUTO, Writers.MANY),
        workloads=(Workload(ref=NGINX, placement=(PlacementRule(cluster=NORTH), standby)),),
        dns=(replace(base.applications[0].dns[0], clusters=(NORTH, SOUTH)),),
    )
    written = replace(
        base, fleet=replace(base.fleet, vantages=vantages), applications=(application,), notifiers=(PAGER,)
    )
    found = SiteFleet(FakeFleet(written, VirtualClock(), seed=1))
    found.clusters = (NORTH, SOUTH)
    found.fleet.boot()
    found.fleet.start_vantages()
    await found.fleet.clock.sleep(40)
    await found.write(**values)
    await found.fleet.clock.sleep(20)
    return found


def conditions(fleet: FakeFleet) -> dict[str, Condition]:
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return {one.code: one for one in found}


async def carry_out(fleet: FakeFleet, kind: str, region: str, *overrides: str) -> None:
    request = {"verb": "start", "kind": kind, "domain": f"region/{region}", "overrides": list(overrides)}
    run = (await fleet.controller.command(PERSON | request))["run"]
    await fleet.until(lambda: fleet.controller.context.runs[run].state.final, seconds=900, step=1)
    assert fleet.controller.context.runs[run].state is RunState.DONE
    await fleet.clock.sleep(20)


async def lose(fleet: FakeFleet, cluster: str) -> None:
    fleet.kill_cluster(cluster)
    await fleet.clock.sleep(90)


def serves_alone(found: SiteFleet, cluster: ClusterName) -> bool:
    running = [name for name, replicas in found.replicas.items() if replicas]
    return (running, found.fleet.addresses("example-test", NAME)) == ([cluster], ADDRESS[cluster])


@pytest.mark.parametrize("drained", [False, True])
def test_an_autoscaled_standby_runs_only_while_it_is_needed(drained: bool) -> None:
    async def story() -> None:
        found = await two_regions(autoscaler=True)
        fleet = found.fleet
        await found.deploy()
        await fleet.clock.sleep(30)
        assert serves_alone(found, NORTH)
        assert conditions(fleet) == {}
        await (carry_out(fleet, "drain", "north") if drained else lose(fleet, NORTH))
        assert (found.replicas[SOUTH], fleet.addresses("example-test", NAME)) == (2, ADDRESS[SOUTH])
        fleet.revive_cluster(NORTH)
        await fleet.clock.sleep(60)
        await carry_out(fleet, "failback", "north")
        assert serves_alone(found, NORTH)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("standby", "lost", "started"),
    [
        (PlacementRule(cluster=SOUTH, max_replicas=0), False, [NORTH]),
        (replace(STANDBY, min_replicas=1), False, [NORTH, SOUTH]),
        (STANDBY, True, [SOUTH]),
    ],
)
def test_a_deploy_starts_an_autoscaled_workload_where_the_placement_wants_it(
    standby: PlacementRule, lost: bool, started: list[str]
) -> None:
    async def story() -> None:
        found = await two_regions(standby, autoscaler=True)
        if lost:
            await lose(found.fleet, NORTH)
        await found.deploy()
        assert [name for name, replicas in found.replicas.items() if replicas] == started
        await found.fleet.stop()

    run_virtual(story())


def test_an_application_that_was_never_deployed_is_offered_its_deploy() -> None:
    async def story() -> None:
        found = await two_regions()
        assert list(conditions(found.fleet)) == ["not-deployed"]
        assert offered(found.fleet) == (["failover deploy site"], [])
        await found.fleet.stop()

    run_virtual(story())


async def south_is_lost_while_north_is_cordoned(*, aborted: bool = False) -> SiteFleet:
    """North was drained before. `aborted`: the drain has moved the clients, and left the replicas."""
    found = await two_regions()
    fleet, command = found.fleet, found.fleet.controller.command
    await found.deploy()
    run = (await command({**PERSON, "verb": "start", "kind": "drain", "domain": "region/north"}))["run"]
    await fleet.until(lambda: fleet.addresses("example-test", NAME) == ADDRESS[SOUTH], seconds=300)
    if aborted:
        await command({**PERSON, "verb": "abort", "run": run})
    await fleet.clock.sleep(60)
    assert found.replicas == {NORTH: 6 * aborted, SOUTH: 6}
    await command({**PERSON, "verb": "cordon", "target": "region/north"})
    await lose(fleet, SOUTH)
    return found


def test_a_loss_that_a_cordon_leaves_unanswered_is_offered_a_command_that_passes() -> None:
    async def story() -> None:
        found = await south_is_lost_while_north_is_cordoned()
        fleet = found.fleet
        assert offered(fleet)[0] == ["failover evacuate region/south --override cordoned"]
        assert "once enough vantages find north-1 healthy" in conditions(fleet)["drained"].sentence
        await carry_out(fleet, "evacuation", "south", "cordoned")
        assert (found.replicas[NORTH], fleet.addresses("example-test", NAME)) == (6, ADDRESS[NORTH])
        assert "not-moved" not in conditions(fleet)
        await fleet.stop()

    run_virtual(story())


def test_an_evacuation_that_a_cordon_leaves_incomplete_pages_once_beside_the_incident() -> None:
    async def story() -> None:
        found = await two_regions(PlacementRule(cluster=SOUTH))
        fleet = found.fleet
        await found.deploy()
        await fleet.controller.command({**PERSON, "verb": "cordon", "target": "region/north"})
        await lose(fleet, SOUTH)
        assert "run-partial" in conditions(fleet)
        assert fired(fleet, "pager") == ["incident/south", "refused"]
        assert offered(fleet)[0][0] == "failover uncordon region/north"
        status = fleet.controller.status()
        cause, *_ = causes_of(status, conditions_of(status, fleet.clock.now().wall.timestamp()))
        assert ("overloaded" in cause.summary, cause.command) == (True, "failover uncordon region/north")
        fleet.revive_cluster(SOUTH)
        await fleet.until(lambda: "loss-unseen" not in conditions(fleet), seconds=60)
        assert "clients-fail" in conditions(fleet), "north has 3 of 6 replicas for all clients"
        back = {"verb": "start", "kind": "failback", "domain": "region/south", "overrides": ["not-stable"]}
        assert "error" not in await fleet.controller.command({**PERSON, **back})
        await fleet.until(lambda: not fleet.receivers.open, seconds=200, step=5)
        assert len(fired(fleet, "pager")) == 2
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("aborted", [False, True])
def test_a_drained_cluster_that_took_the_clients_back_runs_no_duplicates(aborted: bool) -> None:
    async def story() -> None:
        found = await south_is_lost_while_north_is_cordoned(aborted=aborted)
        fleet = found.fleet
        await fleet.controller.command({**PERSON, "verb": "uncordon", "target": "region/north"})
        await fleet.until(
            lambda: fleet.controller.context.history.written[0].values == ADDRESS[NORTH],
            seconds=60,
            step=0.002,
        )
        assert not runs(fleet)[-1].state.final
        (row,) = fleet.controller.status()["applications"]
        assert (row["ready"], row["wanted"]) == (6, 6)
        await fleet.clock.sleep(30)
        assert "north" not in first_line(fleet)
        fleet.revive_cluster(SOUTH)
        await fleet.clock.sleep(60)
        await carry_out(fleet, "failback", "south")
        assert serves_alone(found, NORTH)
        status = fleet.controller.status()
        assert (status["applications"][0]["ready"], status["clusters"][0]["duplicates"]) == (6, [])
        assert first_line(fleet).startswith("OK: all 3 clusters are healthy")
        assert "traffic again; `failover failback region/north`" in conditions(fleet)["drained"].sentence
        await found.write(replicas=8)
        await found.deploy()
        assert serves_alone(found, NORTH)
        await carry_out(fleet, "failback", "north")
        assert found.replicas == {NORTH: 8, SOUTH: 0}
        assert conditions(fleet) == {}
        await fleet.stop()

    run_virtual(story())


def test_a_later_group_is_told_its_share_of_what_that_group_takes() -> None:
    async def story() -> None:
        found = await two_regions()
        await found.deploy()
        await found.fleet.clock.sleep(30)
        await lose(found.fleet, NORTH)
        reasons = {row.cluster: row.reason for row in runs(found.fleet)[-1].plan.applications[0].placements}
        assert re.match(r"takes 6: .*weight 1 within its group .* 6\.0\b", reasons[SOUTH])
        await found.fleet.stop()

    run_virtual(story())
