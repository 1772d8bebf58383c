"""Route 53 and Cloud DNS as their documentation says: credentials, permits, refusals, private zones and limits."""

import json
import stat
import time
from dataclasses import replace
from pathlib import Path

import pytest

from failover.dnszones.clouddns.google_errors import translate
from failover.dnszones.route53.client import open_client
from failover.dnszones.route53.zone import Route53Zone, identifier_of
from failover.lab.providers.route53_records import RRSet
from failover.model.errors import Conflict, Rejected, Unavailable
from failover.model.ids import ZoneName
from failover.model.records import RecordType
from failover.model.zones import Zone
from tests.planner.fleet import entry

from .worlds import SHOP, CloudDNSWorld, Route53World, Writer, create, record, values_at

EAST, WEST = "192.0.2.10", "198.51.100.10"
SHOP_EAST, SHOP_WEST = record("shop", EAST), record("shop", WEST)
SHOP_A = SHOP_EAST.key


async def test_a_permit_that_ends_while_credentials_are_fetched_sends_nothing(
    route53: Route53World, clouddns: CloudDNSWorld, tmp_path: Path
) -> None:
    (key, secret), *_ = route53.fake.keys.items()
    given = {"Version": 1, "AccessKeyId": key, "SecretAccessKey": secret}
    program = tmp_path / "keys.sh"
    program.write_text(f"#!/bin/sh\nsleep 0.4\necho '{json.dumps(given)}'\n")
    program.chmod(stat.S_IRWXU)
    slow = tmp_path / "slow"
    slow.touch(mode=0o600)
    slow.write_text(f"[default]\ncredential_process = {program}\n")
    clouddns.fake.token_s = 0.4
    for world, changed in ((route53, {"credentials_file": str(slow)}), (clouddns, {})):
        zone, who = world.open(**changed), Writer()
        started = time.monotonic()
        with pytest.raises(Unavailable, match="expired"):
            await zone.change(who.permit(seconds=0.2), who.change("plan-1", (None, SHOP_EAST)))
        assert time.monotonic() - started > 0.3, "the credentials came first"
        assert await values_at(zone, [SHOP_EAST]) == {}


async def test_the_credentials_file_comes_before_the_environment(
    route53: Route53World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "AKIDOFANOTHERACCOUNT")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "another")
    await create(route53.open(), SHOP_EAST)


@pytest.mark.parametrize(
    ("region", "url"),
    [
        ("", "https://route53.amazonaws.com"),
        ("eu-central-1", "https://route53.amazonaws.com"),
        ("cn-north-1", "https://route53.amazonaws.com.cn"),
        ("us-gov-west-1", "https://route53.us-gov.amazonaws.com"),
    ],
)
def test_the_profiles_region_tells_the_partition(tmp_path: Path, region: str, url: str) -> None:
    path = tmp_path / "credentials"
    path.touch(mode=0o600)
    path.write_text(
        f"[x]\naws_access_key_id = A\naws_secret_access_key = B\n{f'region = {region}' if region else ''}\n"
    )
    zone = Zone(name=ZoneName("z"), apex="z.test.", authoritative=(), credentials_file=str(path), profile="x")
    assert open_client(zone, lambda: None).meta.endpoint_url == url


async def test_a_protected_record_set_fails_the_check_and_its_change_is_rejected(
    route53: Route53World,
) -> None:
    zone, who = route53.open(), Writer()
    fence = await create(zone, SHOP_EAST)
    await zone.read([SHOP_EAST], [SHOP])
    route53.fake.protected.add(SHOP_A)
    (problem,) = await zone.check([SHOP_A])
    assert "record set protection" in problem.sentence
    assert [(scope.kind, scope.subject) for scope in problem.defeats] == [("updates-refused", SHOP_A[0])]
    assert not problem.warning
    before = route53.fake.requests
    with pytest.raises(Rejected, match="protection"):
        await zone.change(who.permit(), who.change("plan-1", (SHOP_EAST, SHOP_WEST), fence_before=fence))
    assert route53.fake.requests - before < 12


async def test_protected_address_hints_hold_up_no_failover(route53: Route53World) -> None:
    zone, who = route53.open(), Writer()
    fence = await create(zone, SHOP_EAST)
    await route53.outside("shop", "HTTPS", 60, f"1 . ipv4hint={EAST}")
    await zone.read([SHOP_EAST], [SHOP])
    route53.fake.protected.add((SHOP_EAST.name, "HTTPS"))
    await zone.change(who.permit(), who.change("plan-1", (SHOP_EAST, SHOP_WEST), fence_before=fence))
    assert await values_at(zone, [SHOP_EAST]) == {SHOP_EAST.name: (WEST,)}


@pytest.mark.parametrize(
    ("status", "reason"), [(412, "preconditionFailed"), (412, "conditionNotMet"), (409, "conflict")]
)
def test_cloud_dns_tells_a_race_by_the_status(status: int, reason: str) -> None:
    error = type("Failed", (Exception,), {"code": status, "message": "no", "errors": [{"reason": reason}]})()
    assert isinstance(translate(error, where="zone z", target="z", sent_changes=True), Conflict)


async def test_a_private_zone_without_resolvers_passes_the_check_with_a_warning(
    route53: Route53World, clouddns: CloudDNSWorld
) -> None:
    for world in (route53, clouddns):
        world.fake.private = True
        (problem,) = await world.open().check([SHOP_A])
        assert "private zone" in problem.sentence
        assert "`resolvers`" in problem.sentence
        assert problem.warning


async def test_aliases_and_records_of_a_traffic_policy_are_read_as_unwritable(
    route53: Route53World,
) -> None:
    zone = route53.open()
    plain = RRSet(name=SHOP_EAST.name, kind="A", ttl=60, values=(EAST,))
    for one, words in (
        (replace(plain, values=(), alias="lb.example.net."), "alias of lb.example.net"),
        (replace(plain, instance="7a"), "traffic policy instance 7a"),
    ):
        route53.fake.rrsets[one.key] = one
        route53.fake.publish()
        (held,) = (await zone.read([SHOP_EAST], [SHOP])).record_sets
        assert words in held.unwritable


async def test_a_weighted_cname_may_have_a_long_target(route53: Route53World) -> None:
    far = ".".join(["a" * 60] * 3) + ".example.net."
    assert len(identifier_of(far)) <= 128
    wide = replace(record("shop", far, kind=RecordType.CNAME), weights=(1,))
    zone = route53.open()
    await create(zone, wide)
    assert (await zone.read([wide], [SHOP])).record_sets[0].weights == (1,)


async def test_more_health_checks_than_may_be_created_at_once_take_their_time(tmp_path: Path) -> None:
    world = Route53World(tmp_path, checks_rate=20.0, checks_burst=2.0)
    await world.start()
    zone = world.open(prepare=True)
    assert isinstance(zone, Route53Zone)
    zone.checks_created_per_s, zone.checks_burst = 20.0, 50.0  # other programs have created some
    entries = [replace(entry("east"), ipv4=(f"192.0.2.{number}",), ipv6=()) for number in range(6)]
    try:
        assert len(await zone.prepare(entries)) == 6
    finally:
        await world.close()
