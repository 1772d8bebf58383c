"""An owner's files, attributes and TTLs at Cloudflare and Azure DNS, and the lines that `dns discover` offers for them."""

import json
import re
from typing import Any

import pytest
from cloudflare.types.dns import AAAARecordParam, ARecordParam, CNAMERecordParam

from failover.cli.exit_codes import UNHEALTHY
from failover.lab.providers.cloudflare import FIELDS
from failover.model.errors import LocalFault
from failover.model.records import RecordType
from tests.support.zone_folder import ADDRESSES, HOSTS, SHOP, ZoneFolder

from .test_cloudflare_and_azure import EAST, NORTH, WEST, azure, both, cloudflare, move, owned
from .test_commands_at_cloudflare_and_azure import NAME, folder, folder_of, said
from .vendor_worlds import VendorWorld
from .worlds import record

__all__ = ["folder", "folder_of"]

ALL = tuple(ADDRESSES.values())


async def discovered(folder: ZoneFolder, name: str) -> Any:
    rows = json.loads(await folder.run("dns discover public -o json"))["names"]
    return next(row for row in rows if row["name"] == name)


def test_the_stand_in_knows_each_field_that_the_sdk_writes() -> None:
    for kind in (ARecordParam, AAAARecordParam, CNAMERecordParam):
        assert set(kind.__annotations__) <= FIELDS


@cloudflare
@pytest.mark.parametrize(
    ("east", "west"),
    [
        ({"private_routing": True}, {}),
        ({"private_routing": True, "settings": {"ipv4_only": True}, "proxied": True}, {"proxied": True}),
        ({"ttl": 120}, {"proxied": True}),
        ({"proxied": True}, {"ttl": 3600}),
    ],
)
async def test_every_attribute_returns_with_its_address(
    world: VendorWorld, east: dict[str, Any], west: dict[str, Any]
) -> None:
    shop = {"name": "shop", "type": "A"}
    world.fake.put(shop | {"content": EAST} | east, shop | {"content": WEST} | west)
    written, (held,) = owned(world), (await world.open().read([record("shop")], [])).record_sets
    for values in ((WEST,), (WEST, NORTH), (EAST, WEST)):
        await move(world, record("shop", *values, ttl=held.ttl))
    assert owned(world) == written


@cloudflare
async def test_a_target_returns_in_its_owners_spelling(world: VendorWorld) -> None:
    world.fake.put({"name": "www", "type": "CNAME", "content": "East-1.EXAMPLE.net", "proxied": True})
    written = owned(world)
    for place in ("west", "north", "east-1"):
        await move(world, record("www", f"{place}.example.net.", kind=RecordType.CNAME))
        assert not any("east" in one["content"].lower() for one in owned(world) if one["type"] == "TXT")
    assert owned(world) == written


@both
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le"])
async def test_credentials_are_read_as_windows_saves_them(world: VendorWorld, encoding: str) -> None:
    world.credentials.write_text(world.fake.credentials().strip() + "\r\n", encoding)
    await world.open().read([record("shop")], [])


@cloudflare
async def test_a_token_file_that_is_no_text_is_refused(world: VendorWorld) -> None:
    world.credentials.write_bytes(b"\xff\xfea")
    with pytest.raises(LocalFault, match="holds no API token"):
        await world.open().read([record("shop")], [])


@pytest.mark.parametrize(
    ("world", "ttl", "offered"),
    [("cloudflare", 1, 300), ("cloudflare", 120, 120), ("azure", 30, 30)],
    indirect=["world"],
)
async def test_without_a_ttl_the_owners_stays(
    world: VendorWorld, folder: ZoneFolder, ttl: int, offered: int
) -> None:
    for name in ("shop", "www"):
        world.fake.set_records(name, "A", ttl, *ALL)
    written = owned(world)
    (step,) = (await discovered(folder, SHOP))["next"]
    assert f"TTL is {offered} s" in step
    assert "remove `ttl` to keep" in step
    assert "ttl" not in (await discovered(folder, "www.example.test."))["policy"]
    for values in (ALL[1:], (NORTH,), ALL):
        await move(world, record("www", *values, ttl=offered))
    assert owned(world) == written


@cloudflare
async def test_a_proxied_name_has_no_ttl_to_keep(world: VendorWorld, folder: ZoneFolder) -> None:
    world.fake.put(*({"name": "shop", "type": "A", "content": one, "proxied": True} for one in ALL))
    assert (await discovered(folder, SHOP))["next"] == []


@pytest.mark.parametrize(("world", "ttl"), [("cloudflare", 30), ("azure", 10**6)], indirect=["world"])
async def test_a_ttl_that_no_policy_may_state_needs_no_step(
    world: VendorWorld, folder: ZoneFolder, ttl: int
) -> None:
    world.fake.set_records("www", "A", ttl, *ALL)
    row = await discovered(folder, "www.example.test.")
    assert "ttl" not in row["policy"]
    assert not [step for step in row["next"] if "TTL" in step]
    folder.publish(row["policy"])
    await folder.run("validate")


@cloudflare
async def test_no_line_is_offered_for_a_cname_at_the_apex(world: VendorWorld, folder: ZoneFolder) -> None:
    world.fake.set_records("@", "CNAME", 60, HOSTS["north"])
    row = await discovered(folder, "example.test.")
    assert (row["policy"], row["terraform"]) == (None, None)
    assert "CNAME at the apex" in row["reason"]


@both
async def test_a_selftest_without_the_right_to_write_fails_at_its_first_step(
    world: VendorWorld, folder: ZoneFolder
) -> None:
    world.fake.faults.denied = True
    told = await said(folder, "dns selftest public --yes", UNHEALTHY)
    assert ("dnszones/A/write" if world.zone.provider == "azure" else "lacks a permission") in told
    assert "1 failed" in told
    assert told.count("not tried") == 4


@azure
async def test_the_warning_of_parts_counts_addresses_and_promises_nothing_atomic(folder: ZoneFolder) -> None:
    folder.publish(*(NAME | {"name": f"a{number}.{SHOP}"} for number in range(4)))
    told = await said(folder, "validate")
    assert re.search(r"4 DNS names with 12 values in zone public\D*azure\D*10 values", told)
    assert "atomic" not in told
