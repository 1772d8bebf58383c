"""`failover dns discover` prints lines that work when they are pasted, and the reason that a run would have against a name."""

import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli import exit_codes
from tests.dnszones.conftest import only_loopback
from tests.dnszones.worlds import CloudDNSWorld, LabWorld, Route53World
from tests.support.zone_folder import (
    ADDRESSES,
    HOSTS,
    SHOP,
    STEERED,
    Row,
    ZoneFolder,
    alias,
    aws,
    folder_of,
    google,
)

__all__ = ["aws", "folder_of", "google", "only_loopback"]

Folders = Callable[..., ZoneFolder]
TWO = ["north-1", "south-1"]


def plain(name: str, kind: str, *values: str, **routing: Any) -> Row:
    return {
        "Name": name,
        "Type": kind,
        "TTL": 30,
        "ResourceRecords": [{"Value": one} for one in values],
        **routing,
    }


async def found(folder: ZoneFolder) -> dict[str, Row]:
    return {one["name"]: one for one in json.loads(await folder.run("dns discover public -o json"))["names"]}


async def problems(folder: ZoneFolder, code: int = 0) -> list[str]:
    """What `dns status` has against the names of the policy."""
    (zone,) = json.loads(await folder.run("dns status -o json", code))
    return [one["sentence"] for one in zone["problems"] if not one["warning"]]


async def test_the_printed_lines_make_a_policy_whose_names_can_be_changed(
    aws: Route53World, folder_of: Folders
) -> None:
    weights = {"north": 50, "south": 30, "west": 20}
    aws.fake.put(
        *(
            alias(one, kind, name="example.test.", Weight=weights[one])
            for one in weights
            for kind in ("A", "AAAA")
        ),
        *(
            alias(one, name="*.shop.example.test.", Weight=weight)
            for one, weight in (("north", 9), ("south", 0))
        ),
        plain("api.example.test.", "A", ADDRESSES["north"], ADDRESSES["south"]),
        plain("admin.example.test.", "CNAME", HOSTS["west"]),
        plain("mail.example.test.", "A", "203.0.113.25"),
    )
    folder, before = folder_of(aws.zone), aws.fake.rows()
    shown = await folder.run("dns discover public")
    lines = [line.strip() for line in shown.splitlines() if line.strip().startswith("- {")]
    assert lines == [
        "- {name: '*.shop.example.test', zone: public, steer: true, clusters: [north-1, south-1]}",
        "- {name: admin.example.test, zone: public, type: CNAME, publish: first, clusters: [west-1]}",
        "- {name: api.example.test, zone: public, clusters: [north-1, south-1]}",
        "- {name: example.test, zone: public, steer: true}",
    ]
    words = " ".join(shown.split())
    for said in (
        "example.test. weighted A and AAAA aliases",
        "south-1 south 30 30 %",
        "0 0 % standby",
        "aws_route53_record: lifecycle { ignore_changes = [weighted_routing_policy] }",
        "only to west-1",
        f"`failover dns adopt public --state {folder.state} --policies {folder.policies}`",
        "no cluster's endpoint: mail.example.test.",
    ):
        assert said in words
    folder.publish(*yaml.safe_load("\n".join(lines)))
    assert await problems(folder) == []
    assert {(one["application"], one["reason"], one["policy"]) for one in (await found(folder)).values()} == {
        ("shop", "", None)
    }
    assert (aws.fake.rows(), aws.fake.changes_made) == (before, 0)


async def test_a_name_that_lacks_only_the_failing_check_is_steerable(
    aws: Route53World, folder_of: Folders
) -> None:
    aws.fake.put(alias("north", Failover="PRIMARY"), alias("south", Failover="SECONDARY"))
    folder = folder_of(aws.zone)
    row = (await found(folder))[SHOP]
    assert (row["reason"], row["terraform"]["line"]) == (
        "",
        "lifecycle { ignore_changes = [health_check_id] }",
    )
    assert [(one["role"], one["share"]) for one in row["members"]] == [("primary", 1), ("secondary", 0)]
    assert "`failover dns prepare public`" in row["next"][0]
    folder.publish(row["policy"])
    assert "`failover dns prepare public`" in (await found(folder))[SHOP]["next"][0]
    aws.fake.faults.checks_denied = True
    assert "cannot be listed" in (await found(folder))[SHOP]["reason"]
    aws.fake.faults.checks_denied = False
    await folder.run("dns prepare public --yes")
    assert ((await found(folder))[SHOP]["next"], await problems(folder)) == ([], [])


async def test_a_mark_of_external_dns_gets_its_remedy(aws: Route53World, folder_of: Folders) -> None:
    mark = plain(f"edns-a.{SHOP}", "TXT", '"heritage=external-dns,external-dns/owner=north"')
    aws.fake.put(alias("north", Weight=1), alias("south", Weight=1), mark)
    folder = folder_of(aws.zone)
    row = (await found(folder))[SHOP]
    assert row["policy"]["externalDns"] == "create-only"
    assert "`--policy=create-only`" in row["next"][0]
    folder.publish(STEERED | {"clusters": TWO})
    written = (await found(folder))[SHOP]
    assert "belongs to external-dns" in written["reason"]
    assert written["policy"] == row["policy"]


INNER = {"HostedZoneId": "Z0FAILOVERLAB", "DNSName": "inner.example.test.", "EvaluateTargetHealth": True}
REFUSED = {
    "routed by geography": [
        alias("north", GeoLocation={"CountryCode": "*"}),
        alias("south", GeoLocation={"CountryCode": "US"}),
    ],
    "all weights": [alias("north", Weight=0), alias("south", Weight=0)],
    "no AAAA routing record": [
        alias("north", Weight=1),
        alias("south", Weight=1),
        alias("north", "AAAA", Weight=1),
    ],
    "ARC routing control": [alias("north", Weight=1, HealthCheckId="control"), alias("south", Weight=1)],
    "routing records of its own": [
        alias("west", name="inner.example.test.", Weight=1),
        alias("north", Weight=1),
        alias("south", Weight=1),
        alias("west", Weight=1) | {"AliasTarget": INNER},
    ],
}


@pytest.mark.parametrize("why", REFUSED)
async def test_the_reason_is_the_one_that_a_run_has(aws: Route53World, folder_of: Folders, why: str) -> None:
    aws.fake.put_check(
        {
            "Id": "control",
            "HealthCheckConfig": {"Type": "RECOVERY_CONTROL", "RoutingControlArn": "arn:control"},
        }
    )
    aws.fake.put(*REFUSED[why])
    folder = folder_of(aws.zone)
    row = (await found(folder))[SHOP]
    assert why in row["reason"]
    assert (row["policy"], row["terraform"]) == (None, None)
    folder.publish(STEERED | {"clusters": TWO})
    assert (
        await problems(folder, exit_codes.UNHEALTHY)
        == [row["reason"]]
        == [(await found(folder))[SHOP]["reason"]]
    )


async def test_every_name_of_the_policy_appears_with_its_reason(
    aws: Route53World, folder_of: Folders
) -> None:
    aws.fake.put(
        *(
            alias(one, name=f"{name}.example.test.", Weight=1)
            for one in ("north", "south")
            for name in ("aliased", "lacking")
        ),
        plain("global.example.test.", "A", "203.0.113.200"),
        plain("cloud.example.test.", "NS", "ns.example.net."),
    )
    folder = folder_of(aws.zone)
    kinds = {
        "aliased": {},
        "global": {},
        "shop.cloud": {},
        "new": {},
        "lacking": {"steer": True},
        "absent": {"steer": True},
    }
    folder.publish(
        *({"name": f"{name}.example.test", "zone": "public", **more} for name, more in kinds.items())
    )
    rows = {name.removesuffix(".example.test."): row for name, row in (await found(folder)).items()}
    reasons = {
        "aliased": "set `steer: true`",
        "global": "not to any cluster",
        "shop.cloud": "is delegated to ns.example.net.",
        "lacking": "`steer: {west-1: SET-IDENTIFIER}`",
        "absent": "has no records",
    }
    shown = await folder.run("dns discover public")
    for name, reason in reasons.items():
        assert reason in rows[name]["reason"]
        assert rows[name]["reason"] in shown
    (step,) = rows["new"]["next"]
    assert re.search(r"no records.*`failover sync shop`", step)
    for name in ("aliased", "lacking"):
        assert rows[name]["policy"] == {
            "name": f"{name}.example.test",
            "zone": "public",
            "steer": True,
            "clusters": TWO,
        }


async def test_members_of_an_applications_own_load_balancers_are_named_in_the_line(
    aws: Route53World, folder_of: Folders
) -> None:
    aws.fake.put(
        *(alias(one, host=f"{one[:4]}.own.example.net.", Weight=1) for one in ("blue", "green\u202e"))
    )
    folder = folder_of(aws.zone)
    shown = await folder.run("dns discover public")
    assert f"{SHOP}  weighted A aliases: blue, green" in shown
    assert "steer: {CLUSTER: SET-IDENTIFIER}" in shown
    assert "\u202e" not in shown
    folder.publish(STEERED | {"steer": {"north-1": "blue"}, "clusters": ["north-1"]})
    row = (await found(folder))[SHOP]
    assert (row["reason"], [one["cluster"] for one in row["members"]]) == ("", ["", "north-1"])


async def test_cloud_dns_has_fractions_and_its_own_terraform_line(
    google: CloudDNSWorld, folder_of: Folders
) -> None:
    items = [
        {"weight": weight, "rrdatas": [one]}
        for one, weight in zip(ADDRESSES.values(), (0.6, 0.2, 0.2), strict=True)
    ]
    google.fake.put({"name": SHOP, "type": "A", "ttl": 300, "routingPolicy": {"wrr": {"items": items}}})
    (row,) = yaml.safe_load(await folder_of(google.zone).run("dns discover public -o yaml"))["names"]
    assert [one["share"] for one in row["members"]] == pytest.approx([0.6, 0.2, 0.2])
    assert row["terraform"] == {
        "resource": "google_dns_record_set",
        "line": "lifecycle { ignore_changes = [routing_policy] }",
    }


async def test_an_rfc2136_zone_shows_the_names_of_the_policy(tmp_path: Path, folder_of: Folders) -> None:
    world = LabWorld(tmp_path)
    await world.start()
    try:
        await world.outside("shop", "A", 60, ADDRESSES["north"])
        await world.outside("www", "CNAME", 60, f"{HOSTS['north']}.")
        folder = folder_of(world.zone)
        assert "an RFC 2136 zone cannot be listed" in await folder.run("dns discover public")
        folder.publish({"name": SHOP, "zone": "public"}, {"name": "www.example.test", "zone": "public"})
        rows = await found(folder)
    finally:
        await world.close()
    assert (rows[SHOP]["reason"], rows[SHOP]["members"][0]["cluster"]) == ("", "north-1")
    assert "CNAME record already exists" in rows["www.example.test."]["reason"]


async def test_a_zone_that_is_unknown_or_unread_is_an_error(aws: Route53World, folder_of: Folders) -> None:
    folder = folder_of(aws.zone)
    assert "no DNS name points to" in await folder.run("dns discover public")
    await folder.run("dns discover other", exit_codes.USAGE)
    assert "zones: public" in folder.told
    aws.fake.faults.errors = True
    assert await folder.run("dns discover public", exit_codes.ERROR) == ""
