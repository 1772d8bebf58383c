"""The commands that a person types for a zone at Cloudflare or Azure DNS."""

import json
from collections.abc import Callable

import pytest
import yaml

from failover.cli.exit_codes import ERROR, UNHEALTHY
from failover.model.zones import Zone
from tests.support.zone_folder import ADDRESSES, HOSTS, SHOP, ZoneFolder, folder_of

from .test_cloudflare_and_azure import azure, both, cloudflare
from .vendor_worlds import VendorWorld

__all__ = ["folder_of"]

NAME = {"name": SHOP, "zone": "public", "type": "A", "ttl": "60s"}


@pytest.fixture
def folder(world: VendorWorld, folder_of: Callable[[Zone], ZoneFolder]) -> ZoneFolder:
    world.fake.set_records("shop", "A", 60, *ADDRESSES.values())
    made = folder_of(world.zone)
    made.publish(NAME)
    return made


async def said(folder: ZoneFolder, line: str, code: int = 0) -> str:
    """All that a command prints, on one line."""
    return " ".join((await folder.run(line, code) + folder.told).split())


async def validated(folder: ZoneFolder) -> str:
    """The clusters have no kubeconfig, so it always ends with 1."""
    return await said(folder, "validate --live", ERROR)


@both
async def test_a_sound_zone_passes_every_command(world: VendorWorld, folder: ZoneFolder) -> None:
    written = world.fake.rows()
    (row,) = json.loads(await folder.run("dns status -o json"))
    assert (row["problems"], row["names"][0]["values"]) == ([], list(ADDRESSES.values()))
    assert "north-1" in await said(folder, "dns discover public")
    assert "public:" not in await validated(folder)
    assert "a stale fence is refused" in await said(folder, "dns selftest public --yes")
    assert world.fake.rows() == written


@both
@pytest.mark.parametrize(
    ("fault", "value", "reasons"),
    [
        ("expired", True, ("Invalid access token", "ExpiredAuthenticationToken")),
        ("throttle", 1000, ("consider throttling", "being throttled")),
        ("errors", True, ("Internal server error", "internal server error")),
    ],
)
async def test_every_command_gives_the_vendors_reason(
    world: VendorWorld, folder: ZoneFolder, fault: str, value: int, reasons: tuple[str, str]
) -> None:
    setattr(world.fake.faults, fault, value)
    reason = reasons[world.zone.provider == "azure"]
    assert reason in await validated(folder)
    assert reason in await said(folder, "dns status", UNHEALTHY)
    for line in ("dns discover public", "dns selftest public --yes"):
        assert reason in await said(folder, line, ERROR)


@cloudflare
@pytest.mark.parametrize("values", [tuple(ADDRESSES.values()), ()])
async def test_a_balancer_of_the_same_name_is_named(
    world: VendorWorld, folder: ZoneFolder, values: tuple[str, ...]
) -> None:
    world.fake.set_records("shop", "A", 60, *values)
    world.fake.balancers = {SHOP.rstrip("."): True}
    assert "`provider: cloudflare-lb`" in await validated(folder)
    assert "`provider: cloudflare-lb`" in await said(folder, "dns status", UNHEALTHY)
    (row,) = json.loads(await folder.run("dns discover public -o json"))["names"]
    assert "provider: cloudflare-lb" in row["reason"]
    assert (row["policy"], row["next"]) == (None, [])


@cloudflare
async def test_balancers_that_may_not_be_listed_are_one_warning(
    world: VendorWorld, folder: ZoneFolder
) -> None:
    world.fake.balancers = None
    folder.publish(NAME, NAME | {"name": f"www.{SHOP}"})
    assert (await validated(folder)).count("cannot check for Cloudflare load balancers") == 1
    assert (await said(folder, "dns status")).count("Zone, Load Balancers, Read") == 1
    await folder.run("dns selftest public --yes")


@azure
async def test_each_type_has_its_terraform_resource_and_an_alias_has_none(
    world: VendorWorld, folder: ZoneFolder
) -> None:
    world.fake.set_records("six", "AAAA", 60, "2001:db8::1")
    world.fake.set_records("www", "CNAME", 60, HOSTS["north"])
    world.fake.put({"name": "zed", "type": "A", "properties": {"TTL": 60, "targetResource": {"id": "/ip"}}})
    fleet = folder.policies / "fleet.yaml"
    document = yaml.safe_load(fleet.read_text())
    (north,) = document["spec"]["providers"][0]["regions"][0]["datacenters"][0]["clusters"]
    north["endpoint"]["ipv6"] = ["2001:db8::1"]
    fleet.write_text(yaml.safe_dump(document))
    folder.publish(NAME, NAME | {"name": "zed.example.test"})
    *rows, alias = json.loads(await folder.run("dns discover public -o json"))["names"]
    assert [tuple(row["terraform"].values()) for row in rows] == [
        ("azurerm_dns_a_record", "lifecycle { ignore_changes = [records] }"),
        ("azurerm_dns_aaaa_record", "lifecycle { ignore_changes = [records] }"),
        ("azurerm_dns_cname_record", "lifecycle { ignore_changes = [record] }"),
    ]
    assert alias["terraform"] is None
    assert alias["reason"].endswith("plain records yourself")
