"""What each vendor has of its own."""

import pytest

from failover.lab.providers.arc import REGIONS
from failover.lab.providers.cloudflare_lb import id_of
from failover.model.errors import Conflict, OutcomeUnknown, Rejected, Throttled, Unavailable
from tests.support.zone_folder import STEERED

from .conftest import Rig, only

NORTH, SOUTH, WEST, PAGE = map(id_of, ("north-1", "south-1", "west-1", "page"))


@only("cloudflare-lb")
async def test_a_pool_leaves_every_list_and_the_fallback_in_one_call(rig: Rig) -> None:
    balancer = rig.row["balancer"]
    balancer |= {
        "steering_policy": "geo",
        "default_pools": [NORTH],
        "region_pools": {"WEU": [NORTH], "ENAM": [SOUTH, NORTH], "WNAM": [WEST]},
    }
    written = rig.fake.rows()
    await rig.switch(north=False)
    assert rig.fake.changes == 1
    assert NORTH not in str([balancer[one] for one in ("default_pools", "fallback_pool", "region_pools")])
    await rig.switch(north=True)
    assert rig.fake.rows() == written


@only("cloudflare-lb")
async def test_pools_in_failover_order_return_to_their_place_among_the_owners_edits(rig: Rig) -> None:
    balancer = rig.row["balancer"]
    balancer |= {"steering_policy": "off", "default_pools": [NORTH, SOUTH], "fallback_pool": WEST}
    assert (await rig.read()).answered == ("north-1",)
    await rig.switch(north=False, west=True)
    assert (await rig.read()).answered == ("south-1",)
    balancer["default_pools"].append(PAGE)
    await rig.switch(north=True, west=False)
    assert (balancer["default_pools"], balancer["fallback_pool"]) == ([NORTH, SOUTH, PAGE], WEST)


@only("cloudflare-lb")
async def test_rules_that_choose_pools_and_a_pool_deleted_while_off_are_named(rig: Rig) -> None:
    await rig.switch(north=False)
    del rig.row["pools"][0]
    assert "no member leads to the endpoint of north-1" in (await rig.read()).unwritable
    rig.row["balancer"]["rules"] = [{"name": "api", "overrides": {"default_pools": [SOUTH]}}]
    assert "rule 'api'" in (await rig.read()).unwritable


@only("traffic-manager")
async def test_priorities_and_a_geographic_profile(rig: Rig) -> None:
    rig.row["profile"]["properties"]["trafficRoutingMethod"] = "Priority"
    assert (await rig.read()).answered == ("north-1",)
    rig.row["profile"]["properties"]["trafficRoutingMethod"] = "Geographic"
    with pytest.raises(Rejected, match="no substitute"):
        await rig.switch(north=False)


@only("traffic-manager")
async def test_nothing_goes_off_when_the_standby_is_deleted_in_between(rig: Rig) -> None:
    rig.fake.after_change = lambda: rig.row["profile"]["properties"]["endpoints"].pop(2)
    with pytest.raises(OutcomeUnknown):
        await rig.switch(north=False, south=False, west=True)
    assert rig.served == ["north", "south"]


@only("traffic-manager")
async def test_a_profile_that_is_being_changed_asks_for_patience(rig: Rig) -> None:
    rig.fake.busy = 1
    with pytest.raises(Throttled, match="Conflicting changes"):
        await rig.switch(north=False)


@only("arc")
async def test_a_collision_with_another_update_is_tried_again(rig: Rig) -> None:
    rig.fake.busy = 1
    await rig.switch(north=False)
    assert rig.served == ["south"]


@only("arc")
async def test_any_endpoint_switches_on_and_off_in_one_call(rig: Rig) -> None:
    rig.fake.faults.us_east_1, rig.fake.unavailable, rig.fake.on_range = True, set(REGIONS[1:4]), (2, 2)
    await rig.switch(north=False, west=True)
    assert (rig.served, rig.fake.changes) == (["south", "west"], 1)
    assert len(await rig.zone.check([])) == 4
    with pytest.raises(Rejected, match="safetyrule/lab"):
        await rig.switch(south=False)
    rig.fake.unavailable = set(REGIONS)
    with pytest.raises(Unavailable):
        await rig.read()


@only("arc")
async def test_a_control_that_is_deleted_after_the_plan_is_a_conflict(rig: Rig) -> None:
    change = await rig.planned(north=False, west=True)
    del rig.row["controls"][2]
    with pytest.raises(Conflict):
        await rig.send(change)


@only("arc", "traffic-manager")
async def test_two_names_do_not_share_members(rig: Rig) -> None:
    rig.folder.publish(STEERED, STEERED | {"name": "www.example.test"})
    rig.zone = rig.open()
    assert "www.example.test. has the same members" in (await rig.read()).unwritable
