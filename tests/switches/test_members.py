"""Members that cannot serve, that their owner edits in an incident, and that go on one at a time."""

import codecs
import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.controller.diagnostics.live_check import check_zone
from failover.dnszones.switches import arc
from failover.lab.providers.cloudflare_lb import id_of
from failover.lab.providers.switches import MemberSetup
from failover.model.errors import LocalFault, OutcomeUnknown, Rejected
from failover.model.ids import ZoneName
from failover.model.policy import Policy
from tests.steering.owners import ADDRESSES, steering
from tests.steering.test_losses import WITHIN_S, story
from tests.support.policies import NAME

from .conftest import Rig, only
from .test_vendors import NORTH, SOUTH, WEST

NEW = id_of("created again")
UNABLE = [
    ({"enabled": False}, {}),
    ({}, {"enabled": False}),
    ({}, {"weight": 0}),
    ({"minimum_origins": 2}, {}),
]


async def warnings(rig: Rig) -> str:
    return " ".join(one.sentence for one in await check_zone(rig.policy, rig.zone))


def geo(rig: Rig) -> Any:
    rig.row["balancer"] |= {
        "steering_policy": "geo",
        "default_pools": [NORTH, SOUTH, WEST],
        "region_pools": {"WEU": [NORTH, SOUTH], "ENAM": [SOUTH, NORTH], "WNAM": [WEST]},
        "country_pools": {"DE": [NORTH]},
        "random_steering": {"default_weight": 1},
    }
    return rig.row["balancer"]


@only("cloudflare-lb")
@pytest.mark.parametrize(("pool", "origin"), UNABLE)
async def test_a_pool_that_cannot_serve_is_named_and_takes_nothing_over(
    rig: Rig, pool: Any, origin: Any
) -> None:
    rig.members[1] |= pool
    rig.members[1]["origins"][0] |= origin
    assert (rig.served, (await rig.read()).answered) == (["north"], ("north-1",))
    assert "pool gets no clients" in await warnings(rig)
    with pytest.raises(Rejected):
        await rig.switch(north=False)


@only("cloudflare-lb")
async def test_the_fallback_is_a_pool_that_serves_and_returns_although_pools_change(rig: Rig) -> None:
    balancer = geo(rig)
    written, rig.members[2]["origins"][0]["enabled"] = rig.fake.rows(), False
    await rig.switch(north=False)
    assert balancer["fallback_pool"] == SOUTH
    rig.members[2]["origins"][0]["enabled"], rig.members[0]["origins"][0]["enabled"] = True, False
    await rig.switch(south=False)
    assert (balancer["default_pools"], balancer["fallback_pool"]) == ([WEST], WEST)
    rig.members[0]["origins"][0]["enabled"] = True
    assert (await rig.read()).baseline_weight("north-1")
    await rig.switch(north=True, south=True)
    assert rig.fake.rows() == written


@only("traffic-manager")
async def test_a_stopped_endpoint_takes_nothing_over_and_stays_enabled(rig: Rig) -> None:
    south = rig.members[1]["properties"]
    south["endpointMonitorStatus"] = "Degraded"
    assert "south-1 is Degraded" in await warnings(rig)
    south["endpointMonitorStatus"] = "Stopped"
    assert "south-1 is Stopped" in await warnings(rig)
    with pytest.raises(Rejected):
        await rig.switch(north=False)
    await rig.switch(north=False, west=True)
    assert (rig.served, south["endpointStatus"]) == (["west"], "Enabled")


@only("traffic-manager")
async def test_nothing_goes_off_for_a_standby_that_turns_out_to_be_stopped(rig: Rig) -> None:
    rig.fake.monitored = {"west-1": "Stopped"}
    with pytest.raises(OutcomeUnknown, match="disable the last"):
        await rig.switch(north=False, south=False, west=True)
    assert rig.served == ["south"]


@only("traffic-manager")
async def test_azure_and_nested_endpoints_are_switched_and_have_their_own_resource(rig: Rig) -> None:
    for one, kind in zip(rig.members, ("azure", "nested", "nested"), strict=False):
        one |= {key: one[key].replace("external", kind) for key in ("id", "type")}
    await rig.switch(north=False, west=True)
    (found,) = json.loads(await rig.folder.run("dns discover public -o json"))["names"]
    assert (
        found["terraform"]["resource"]
        == "azurerm_traffic_manager_azure_endpoint and azurerm_traffic_manager_nested_endpoint"
    )


@only("cloudflare-lb")
@pytest.mark.parametrize(("name", "added"), [("north-1", False), ("north-1", True), ("other", True)])
@pytest.mark.parametrize("weighted", [False, True])
async def test_a_pool_that_is_created_again_gets_its_places(
    rig: Rig, name: str, added: bool, weighted: bool
) -> None:
    balancer = rig.row["balancer"] if weighted else geo(rig)
    written = json.loads(json.dumps(balancer).replace(NORTH, NEW))
    await rig.switch(north=False)
    rig.members[0] |= {"id": NEW, "name": name}
    balancer["default_pools"][:0] = [NEW] * added
    await rig.switch(north=True)
    assert balancer == written
    assert not (await rig.zone.memory.read())[1].boards[balancer["id"]].rests_on


@only("cloudflare-lb")
async def test_the_places_of_a_pool_without_a_successor_are_named(rig: Rig) -> None:
    balancer = geo(rig)
    await rig.switch(north=False)
    rig.members[0] |= {"id": NEW, "name": "other"}
    rig.members[0]["origins"].append({"address": "192.0.2.77", "enabled": True})
    balancer["default_pools"].append(NEW)
    assert "fields region_pools/WEU, region_pools/ENAM, country_pools/DE, fallback_pool:" in await warnings(
        rig
    )


@only("cloudflare-lb")
async def test_a_place_that_the_owner_deletes_stays_deleted(rig: Rig) -> None:
    balancer = geo(rig)
    await rig.switch(north=False)
    del balancer["region_pools"]["ENAM"]
    await rig.switch(north=True)
    assert balancer["region_pools"] == {"WEU": [NORTH, SOUTH], "WNAM": [WEST]}


@only("arc")
async def test_a_byte_order_mark_in_the_credentials_is_named(rig: Rig) -> None:
    Path(rig.zone.entry.credentials_file).write_bytes(codecs.BOM_UTF8 + rig.fake.credentials().encode())
    with pytest.raises(LocalFault, match="byte order mark"):
        await rig.read()


def put_fleet(rig: Rig, *on: str, order: tuple[str, ...] = tuple(ADDRESSES)) -> Policy:
    rig.fake.held.clear()
    rig.fake.put(
        rig.fake.written(
            NAME, [MemberSetup(f"{one}-1", address, one in on) for one, address in ADDRESSES.items()]
        )
    )
    return steering(replace(rig.policy.zones[0], name=ZoneName("example-test")), *order)


@only("arc")
@pytest.mark.parametrize(("first", "second", "warm"), [("south", "west", 1), ("west", "south", 0)])
async def test_under_a_rule_of_exactly_one_the_first_standby_gets_clients_and_replicas(
    rig: Rig, monkeypatch: pytest.MonkeyPatch, first: str, second: str, warm: int
) -> None:
    monkeypatch.setattr(arc, "ALIAS_TTL_S", 1)
    policy = put_fleet(rig, "north", order=("north", first, second))
    written, rig.fake.on_range = rig.fake.rows(), (1, 1)
    async with story(policy, north=4, south=warm, west=warm) as told:
        await told.lose_north()
        assert rig.fake.served(NAME) == [ADDRESSES[first]]
        (run,) = told.controller.context.runs.values()
        grown = {one.cluster for one in run.plan.applications[0].placements if one.after > warm}
        assert grown - {"north-1"} == {f"{first}-1"}
        if warm:
            await told.command("drain", first, "regions-at-once", "capacity-floor")
            assert rig.fake.served(NAME) == [ADDRESSES[second]]
            return
        await told.fail_back()
    assert rig.fake.rows() == written


@only("cloudflare-lb")
async def test_a_balancer_by_place_has_no_shares_and_a_failback_finds_its_new_pool(rig: Rig) -> None:
    policy = put_fleet(rig, *ADDRESSES)
    balancer = rig.fake.held[NAME]["balancer"]
    balancer |= {"steering_policy": "geo", "country_pools": {"DE": [NORTH]}}
    async with story(policy, north=2, south=2, west=2) as told:
        await told.lose_north()
        (run,) = told.controller.context.runs.values()
        assert any("shares are unknown" in one for one in run.plan.applications[0].notes)
        rig.fake.held[NAME]["pools"][0]["id"] = NEW
        balancer["default_pools"].append(NEW)
        # The controller switches that pool off again. A failback planned meanwhile would rightly fail as outdated.
        runs = told.controller.context.runs
        await told.fleet.until(
            lambda: len(runs) > 1 and all(one.state.final for one in runs.values()),
            seconds=WITHIN_S,
        )
        await told.fail_back()
    assert (balancer["fallback_pool"], balancer["country_pools"]) == (NEW, {"DE": [NEW]})


@only("cloudflare-lb")
async def test_the_loss_of_the_only_pool_that_can_serve_is_not_survived(rig: Rig) -> None:
    policy = put_fleet(rig, *ADDRESSES)
    for pool in rig.fake.held[NAME]["pools"][1:]:
        pool["origins"][0]["enabled"] = False
    async with story(policy, north=2, south=2, west=2) as told:
        found = await told.controller.context.survivability()
    (north,) = (outcome for outcome in found.outcomes if str(outcome.domains[0]) == "region/north")
    assert north.survives is False
    assert [one.sentence for one in north.names if one.certain] == [
        f"DNS name {NAME} keeps its values (north-1), because the change would leave it without a serving cluster"
    ]
