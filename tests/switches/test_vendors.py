"""What each vendor has of its own."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.lab.providers.arc import KEY, REGIONS
from failover.lab.providers.cloudflare_lb import POOL_MAP_FIELDS, id_of
from failover.lab.providers.switches import MemberSetup
from failover.model.errors import Conflict, LocalFault, OutcomeUnknown, Rejected, Throttled, Unavailable
from tests.dnszones.test_token_services import TokenService, refusal, role_profile, service
from tests.support.zone_folder import SHOP, STEERED

from .conftest import Rig, only

__all__ = ["service"]

NORTH, SOUTH, WEST, PAGE = map(id_of, ("north-1", "south-1", "west-1", "page"))


@only("cloudflare-lb")
@pytest.mark.parametrize("merges", [False, True])
async def test_a_pool_leaves_every_list_and_the_fallback_in_one_call(rig: Rig, merges: bool) -> None:
    balancer, rig.fake.merges = rig.row["balancer"], merges
    balancer |= {
        "steering_policy": "geo",
        "default_pools": [NORTH],
        "region_pools": {"WEU": [NORTH], "ENAM": [SOUTH, NORTH], "WNAM": [WEST]},
        "country_pools": {"NO": [NORTH]},
        "pop_pools": {"OSL": [NORTH], "LAX": [WEST]},
    }
    written = rig.fake.rows()
    await rig.switch(north=False)
    assert rig.fake.changes == 1
    assert NORTH not in str([balancer[one] for one in ("default_pools", "fallback_pool", *POOL_MAP_FIELDS)])
    await rig.switch(north=True)
    assert rig.fake.rows() == written


@only("cloudflare-lb")
@pytest.mark.parametrize("merges", [False, True])
async def test_a_standby_without_a_weight_of_its_own_goes_off_again(rig: Rig, merges: bool) -> None:
    balancer, rig.fake.merges, weights = rig.row["balancer"], merges, {NORTH: 0.5, SOUTH: 0.5}
    balancer["random_steering"] = {"default_weight": 0, "pool_weights": weights}
    await rig.switch(north=False, west=True)
    await rig.switch(north=True, west=False)
    assert balancer["random_steering"]["pool_weights"] == weights | ({WEST: 0} if merges else {})


@only("cloudflare-lb")
async def test_a_place_gives_the_default_pools_back_after_the_owner_has_restored_another_list(
    rig: Rig,
) -> None:
    balancer = rig.row["balancer"]
    balancer |= {
        "steering_policy": "geo",
        "default_pools": [NORTH, SOUTH, WEST],
        "region_pools": {"WEU": [NORTH]},
    }
    written = rig.fake.rows()
    await rig.switch(north=False)
    balancer["default_pools"].insert(0, NORTH)
    await rig.switch(north=False)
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
    assert "`steer: {north-1: SET-IDENTIFIER}`" in (await rig.read()).unwritable
    rig.row["balancer"]["rules"] = [{"name": "api", "overrides": {"default_pools": [SOUTH]}}]
    assert "rule 'api'" in (await rig.read()).unwritable


@only("traffic-manager")
async def test_priorities_and_a_geographic_profile(rig: Rig) -> None:
    rig.row["profile"]["properties"]["trafficRoutingMethod"] = "Priority"
    assert (await rig.read()).answered == ("north-1",)
    rig.row["profile"]["properties"]["trafficRoutingMethod"] = "Geographic"
    with pytest.raises(Rejected, match="nest a Priority profile"):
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
async def test_a_replaced_key_file_is_read_without_a_restart(rig: Rig) -> None:
    file = Path(rig.zone.entry.credentials_file)
    good = file.read_text()
    file.write_text(good.replace(KEY, "AKIAGONE"))
    with pytest.raises(LocalFault):
        await rig.read()
    file.write_text(good)
    assert (await rig.read()).members


@only("arc")
async def test_a_role_comes_from_sts_in_each_endpoints_region(rig: Rig, service: TokenService) -> None:
    file = Path(rig.zone.entry.credentials_file)
    file.write_text(Path(role_profile(file.parent)).read_text())
    service.answers = [refusal(503, "ServiceUnavailable")]
    with pytest.raises(Unavailable):
        await rig.read()
    assert {one.split("/")[2] for one in service.signatures} == set(REGIONS)


@only("traffic-manager")
async def test_azure_gets_ten_seconds_for_a_request_unless_the_policy_says_otherwise(rig: Rig) -> None:
    file = rig.folder.policies / "dns.yaml"
    file.write_text(file.read_text().replace("timeout: 10s", "timeout: 3s"))
    assert rig.policy.zones[0].timeout_s == 3.0
    file.write_text(file.read_text().replace("timeout: 3s", ""))
    assert rig.policy.zones[0].timeout_s == 10.0


@only("arc")
async def test_a_control_that_is_deleted_after_the_plan_is_a_conflict(rig: Rig) -> None:
    change = await rig.planned(north=False, west=True)
    del rig.row["controls"][2]
    with pytest.raises(Conflict):
        await rig.send(change)


def many_controls(rig: Rig) -> tuple[list[str], list[str]]:
    """Seven clusters that are on, and seven standbys."""
    names = [f"c{number:02}" for number in range(14)]
    files = {one: rig.folder.policies / f"{one}.yaml" for one in ("fleet", "shop")}
    fleet, shop = (yaml.safe_load(one.read_text()) for one in files.values())
    clusters = fleet["spec"]["providers"][0]["regions"][0]["datacenters"][0]["clusters"]
    places = [MemberSetup(f"{one}-1", f"192.0.2.{100 + at}", at < 7) for at, one in enumerate(names)]
    clusters += [
        {
            "name": one.name,
            "endpoint": {"ipv4": [one.address]},
            "access": clusters[0]["access"] | {"context": one.name},
        }
        for one in places
    ]
    shop["spec"]["workloads"][0]["placement"] = [{"cluster": one.name} for one in places]
    for file, document in zip(files.values(), (fleet, shop), strict=True):
        file.write_text(yaml.safe_dump(document))
    rig.fake.put(rig.fake.written(SHOP, places))
    rig.zone = rig.open()
    return names[:7], names[7:]


@only("arc")
async def test_more_than_ten_controls_go_on_first_and_wait_for_the_safety_rule(rig: Rig) -> None:
    (old, new), seen = many_controls(rig), list[Any]()
    rig.fake.on_range, rig.fake.wait_s = (7, 14), 1.0
    rig.fake.after_change = lambda: seen.append(len(rig.fake.served(SHOP)))
    await rig.switch(**dict.fromkeys(old, False), **dict.fromkeys(new, True))
    assert seen == [11, 7]


@only("arc")
async def test_a_safety_rule_that_refuses_the_second_call_leaves_the_standbys_on(rig: Rig) -> None:
    old, new = many_controls(rig)
    rig.fake.on_range = (8, 14)
    with pytest.raises(OutcomeUnknown, match=r"safetyrule/lab; .*accepted a part"):
        await rig.switch(**dict.fromkeys(old, False), **dict.fromkeys(new, True))
    held = await rig.read()
    assert {f"{one}-1" for one in new} <= set(held.answered)
    assert len(held.resting) == 10


@only("arc", "traffic-manager")
async def test_two_names_do_not_share_members(rig: Rig) -> None:
    rig.folder.publish(STEERED, STEERED | {"name": "www.example.test"})
    rig.zone = rig.open()
    assert "www.example.test. shares" in (await rig.read()).unwritable
