"""What Cloudflare and Azure DNS have beyond the contract: their owners' attributes, their errors and their credentials."""

import json
import os
import re
import socket
import ssl
import sys
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path
from typing import Any

import pytest
import trustme
from aiohttp import web

from failover.controller.diagnostics.zone_discovery import discover
from failover.controller.diagnostics.zone_selftest import STALE_FENCE, selftest
from failover.dnszones import open_zone
from failover.dnszones.cloudflare.zone import BALANCERS_DENIED_S, BALANCERS_EVERY_S
from failover.model.errors import (
    Conflict,
    FencedOff,
    LocalFault,
    OutcomeUnknown,
    Rejected,
    Throttled,
    Unavailable,
)
from failover.model.records import PROXIED, RecordSet, RecordType
from tests.support.policies import policy

from .vendor_worlds import VendorWorld
from .worlds import SHOP, ZONE, Writer, create, record, until_effective, values_at

EAST, WEST, NORTH = "192.0.2.10", "198.51.100.10", "203.0.113.10"
both = pytest.mark.parametrize("world", ["cloudflare", "azure"], indirect=True)
cloudflare = pytest.mark.parametrize("world", ["cloudflare"], indirect=True)
azure = pytest.mark.parametrize("world", ["azure"], indirect=True)


async def move(world: VendorWorld, *wanted: RecordSet, epoch: int = 1) -> None:
    """A change by an adapter that remembers nothing."""
    zone, who = world.open(), Writer(epoch=epoch)
    state = await zone.read(wanted, [SHOP])
    moves = [(state.find(one.name, one.record_type), one) for one in wanted]
    await zone.change(who.permit(), who.change("plan", *moves, fence_before=state.fence(SHOP)))


def owned(world: VendorWorld) -> list[dict[str, Any]]:
    return [one for one in world.fake.rows() if not one["name"].startswith("_failover-fence")]


@both
async def test_a_selftest_passes_leaves_nothing_and_finds_a_lax_fence(world: VendorWorld) -> None:
    fleet = replace(policy(), zones=(world.zone,))
    found = await selftest(fleet, ZONE)
    assert found["passed"], found
    assert world.fake.rows() == []
    world.fake.faults.lax_fences = True
    rows = (await selftest(fleet, ZONE))["results"]
    assert next(one["result"] for one in rows if one["assumption"] == STALE_FENCE) != "holds"


@both
async def test_a_list_of_many_pages_is_read_whole_and_discovered(world: VendorWorld) -> None:
    fleet = replace(policy(), zones=(world.zone,), applications=())
    names = [record(f"shop{number}", EAST) for number in range(7)]
    await create(world.open(), *names)
    world.fake.page_max = 2
    assert len(await values_at(world.open(), names)) == 7
    assert "shop6.example.test" in json.dumps(await discover(fleet, ZONE))


@both
@pytest.mark.parametrize(
    ("fault", "error", "said"),
    [
        ("denied", LocalFault, "Authentication error|does not have authorization"),
        ("expired", LocalFault, "Invalid access token|ExpiredAuthenticationToken"),
        ("errors", Unavailable, "nternal server error"),
        ("garbage", Unavailable, "no usable answer"),
        ("down", Unavailable, "Cloudflare|Azure"),
    ],
)
async def test_a_fault_has_the_vendors_reason(world: VendorWorld, fault: str, error: type, said: str) -> None:
    setattr(world.fake.faults, fault, True)
    with pytest.raises(error, match=said):
        await create(world.open(), record("shop", EAST))
    assert world.fake.rows() == []


@both
async def test_after_a_429_nothing_is_sent(world: VendorWorld) -> None:
    zone, world.fake.faults.throttle = world.open(), 1
    for _ in range(2):
        with pytest.raises(Throttled, match="throttl") as raised:
            await zone.read([record("shop")], [])
        assert raised.value.retry_after_s
    assert world.fake.requests == 1


@both
@pytest.mark.parametrize("how", ["500", "no answer"])
async def test_a_change_that_landed_unanswered_is_unknown_and_never_repeated(
    world: VendorWorld, how: str
) -> None:
    zone, who, shop = world.open(), Writer(), record("shop", EAST)
    world.fake.fail_after, world.fake.faults.lose_answers = (1, 0) if how == "500" else (0, 1)
    change = who.change("plan", (None, shop))
    with pytest.raises(OutcomeUnknown, match="may have been made"):
        await zone.change(who.permit(), change)
    with pytest.raises(Conflict):
        await zone.change(who.permit(), change)
    assert await values_at(zone, [shop]) == {shop.name: (EAST,)}


@both
async def test_a_missing_extra_and_bad_credentials_say_what_to_do(
    world: VendorWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.credentials.write_text("not a credential")
    with pytest.raises(LocalFault, match="credentialsFile"):
        await world.open().read([record("shop")], [])
    for module in ("cloudflare", "azure.core.exceptions"):
        monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(LocalFault, match=rf"pipx install --force '\.\[{world.zone.provider}\]'` in a clone"):
        await world.open().read([record("shop")], [])


@cloudflare
async def test_a_proxied_name_leads_vantages_to_loopback(world: VendorWorld) -> None:
    assert ip_address(world.fake.edge).is_loopback


@cloudflare
@pytest.mark.parametrize("name", ["shop", "*.shop"])
async def test_proxied_records_return_as_their_owner_wrote_them(world: VendorWorld, name: str) -> None:
    common = {"name": name, "type": "A", "proxied": True}
    world.fake.put(
        *(
            {**common, "content": one, "comment": f'"é" {one} ' * 9, "tags": [f"at:{one}"]}
            for one in (EAST, WEST)
        )
    )
    written = owned(world)
    for values in ((WEST,), (NORTH,), (WEST,), (EAST, WEST)):
        await move(world, record(name, *values))
        assert all(one["proxied"] for one in owned(world) if one["type"] == "A")
        assert not any(EAST in one["content"] for one in owned(world) if one["type"] == "TXT")
        await until_effective(world.open(), record(name, *values))
    assert owned(world) == written
    last = (await world.open().verify([record(name, NORTH)]))[-1]
    assert (last.server, last.matches) == (PROXIED, False)


@cloudflare
@pytest.mark.parametrize(
    "stages",
    [
        [(WEST,), (EAST, WEST)],
        [(WEST,), (NORTH,), (NORTH, EAST)],
        [(EAST, WEST), (WEST,), (EAST, WEST)],
        [(WEST,), (WEST, NORTH), (NORTH,), (EAST, NORTH)],
    ],
)
async def test_an_address_that_returns_in_stages_is_as_its_owner_wrote_it(
    world: VendorWorld, stages: list[tuple[str, ...]]
) -> None:
    world.fake.put({"name": "shop", "type": "A", "content": EAST, "comment": "ours", "tags": ["at:east"]})
    written = owned(world)
    for values in (*stages, (EAST,)):
        await move(world, record("shop", *values, ttl=300))
        assert sorted(one["content"] for one in owned(world) if one["type"] == "A") == sorted(values)
    assert owned(world) == written


@cloudflare
@pytest.mark.parametrize(
    "gone", [(404, 81044, "Record does not exist."), (400, 1032, "Invalid DNS record identifier")]
)
async def test_a_stale_batch_is_fenced_off_whatever_the_code_of_the_refusal(
    world: VendorWorld, gone: tuple[int, int, str]
) -> None:
    stale: Any = world.open()
    who, shop, world.fake.gone = Writer(), record("shop", EAST), gone
    fence = await create(stale, shop)
    await stale.read([shop], [SHOP])
    await move(world, shop, epoch=2)
    stale.rereads = False
    with pytest.raises(FencedOff):
        await stale.change(who.permit(), who.change("late", (shop, record("shop", WEST)), fence_before=fence))


@cloudflare
async def test_a_validation_error_has_the_reason_of_its_chain(world: VendorWorld) -> None:
    with pytest.raises(Rejected, match=r"DNS Validation Error .*TTL must be between 60"):
        await create(world.open(), record("shop", EAST, ttl=5))


@cloudflare
async def test_a_new_balancer_stops_a_change_and_its_read_back(
    world: VendorWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("failover.dnszones.cloudflare.zone.BALANCERS_FRESH_S", 0.0)
    world.fake.put({"name": "shop", "type": "A", "content": EAST, "proxied": True})
    zone, who, written = world.open(), Writer(), owned(world)
    (shop,) = (await zone.read([record("shop")], [SHOP])).record_sets
    world.fake.balancers, world.fake.page_max = {"a.example.test": True, "Shop.example.test": True}, 1
    with pytest.raises(Rejected, match="`provider: cloudflare-lb`"):
        await zone.change(who.permit(), who.change("plan", (shop, record("shop", WEST))))
    assert owned(world) == written
    last = (await zone.verify([shop]))[-1]
    assert not last.matches
    assert re.fullmatch(rf"{re.escape(shop.label)} has a load balancer[^;]*", last.detail)
    world.fake.balancers = {"shop.example.test": False, "*.example.test": True}
    await move(world, record("shop", WEST))


@cloudflare
@pytest.mark.parametrize(("balancers", "pause_s"), [({}, BALANCERS_EVERY_S), (None, BALANCERS_DENIED_S)])
async def test_balancers_are_listed_rarely(world: VendorWorld, balancers: Any, pause_s: float) -> None:
    world.fake.balancers, began, requests = balancers, time.monotonic(), []
    now = [began]
    zone = open_zone(world.zone, mono=lambda: now[0])
    for passed_s in (0, pause_s - 1, pause_s + 1):
        now[0], world.fake.requests = began + passed_s, 0
        await zone.read([record("shop")], [SHOP])
        requests.append(world.fake.requests)
    await zone.close()
    assert requests == [2, 1, 2]


@cloudflare
@pytest.mark.parametrize("by", ["zone", "record", "target"])
async def test_a_flattened_cname_is_read_back_at_the_api(world: VendorWorld, by: str) -> None:
    world.fake.flattens_all, own = (
        by == "zone",
        {"settings": {"flatten_cname": True}} if by == "record" else {},
    )
    world.fake.put({"name": "west", "type": "A", "content": WEST, "proxied": by == "target"})
    world.fake.put({"name": "www", "type": "CNAME", "content": "east.example.net", **own})
    wanted = record("www", "west.example.test.", kind=RecordType.CNAME, ttl=300)
    await move(world, wanted)
    answers = await world.open().verify([wanted])
    assert (answers[-1].server, [one.matches for one in answers]) == (PROXIED, [True] * len(answers))


@cloudflare
async def test_a_partial_zone_is_refused_by_name(world: VendorWorld) -> None:
    world.fake.partial = True
    assert "partial (CNAME setup) zone" in str(await world.open().check([]))


@cloudflare
async def test_a_cname_keeps_its_record_and_hints_follow_the_addresses(world: VendorWorld) -> None:
    world.fake.put({"name": "www", "type": "CNAME", "content": "east.example.net", "comment": "ours"})
    (number,) = world.fake.records
    await world.outside("shop", "A", 60, EAST)
    await world.outside("shop", "HTTPS", 60, f'1 . alpn="h2" ipv4hint="{EAST}"')
    await move(
        world, record("www", "west.example.net.", kind=RecordType.CNAME, ttl=300), record("shop", WEST)
    )
    held = world.fake.records[number]
    assert (held["content"], held["comment"], held["ttl"]) == ("west.example.net", "ours", 1)
    assert WEST in next(one["content"] for one in owned(world) if one["type"] == "HTTPS")


@azure
async def test_gains_come_before_losses_and_the_fence_last(world: VendorWorld) -> None:
    await create(world.open(), record("a", EAST, WEST), record("b", EAST))
    await move(world, record("a", WEST), record("b", EAST, WEST))
    assert [name for name, _ in world.fake.written[-3:]] == ["b", "a", "_failover-fence.shop"]


@azure
@pytest.mark.parametrize("left", [{}, {"failover_epoch": "1"}])
@pytest.mark.parametrize("back_under", [2, 3])
async def test_record_sets_carry_the_epoch_until_the_fence_does(
    world: VendorWorld, left: dict[str, str], back_under: int
) -> None:
    def owners(**more: str) -> list[dict[str, Any]]:
        shop = {"TTL": 60, "ARecords": [{"ipv4Address": EAST}], "metadata": {"team": "web", **more}}
        www = {"TTL": 60, "CNAMERecord": {"cname": "east.example.net."}}
        return [
            {"name": "shop.example.test.", "type": "A", "properties": shop},
            {"name": "www.example.test.", "type": "CNAME", "properties": www},
        ]

    world.fake.put(*owners(**left))
    seen = {}
    world.fake.before_write = lambda key: seen.update({key[1]: world.fake.sets["shop", "A"]["metadata"]})
    await move(
        world, record("shop", WEST), record("www", "west.example.net.", kind=RecordType.CNAME), epoch=2
    )
    assert seen["TXT"] == {"team": "web", "failover_epoch": "2"}
    home = record("shop", EAST), record("www", "east.example.net.", kind=RecordType.CNAME)
    await move(world, *home, epoch=back_under)
    assert owned(world) == owners()


@azure
@pytest.mark.parametrize("requests", range(1, 5))
async def test_a_controller_that_freezes_after_any_reading_writes_nothing(
    world: VendorWorld, requests: int
) -> None:
    """The new leader leaves the same values and no key behind."""
    stale: Any = world.open()
    who, shop = Writer(), record("shop", EAST)
    fence, call, calls = await create(world.open(), shop), stale._call, []

    async def freezing(*arguments: Any, urgent: bool = False) -> Any:
        calls.append(await call(*arguments, urgent=urgent))
        if len(calls) == requests:
            await move(world, shop, epoch=2)
        return calls[-1]

    stale._call = freezing
    with pytest.raises(FencedOff):
        await stale.change(who.permit(), who.change("late", (shop, record("shop", WEST)), fence_before=fence))
    assert world.fake.sets["shop", "A"] == {"TTL": 60, "ARecords": [{"ipv4Address": EAST}]}


@azure
async def test_a_key_that_cannot_be_taken_out_fails_no_change_and_is_named(world: VendorWorld) -> None:
    world.fake.before_write = lambda _: setattr(world.fake.faults, "denied", len(world.fake.written) == 2)
    shop = record("shop", EAST)
    await create(world.open(), shop)
    (problem,) = await world.open().check([shop.key])
    assert problem.warning
    assert re.search(rf"{re.escape(shop.label)} still has .*failover_epoch", problem.sentence)


@azure
async def test_an_edit_in_mid_change_stays_and_the_part_is_told(world: VendorWorld) -> None:
    await create(world.open(), record("a", EAST), record("b", EAST))
    world.fake.before_write = lambda key: key[0] == "b" and world.fake.set_records("b", "A", 60, NORTH)
    with pytest.raises(OutcomeUnknown, match="1 of 3 record sets were written"):
        await move(world, record("a", WEST), record("b", WEST))
    assert world.fake.sets["b", "A"]["ARecords"] == [{"ipv4Address": NORTH}]


@azure
async def test_a_write_waits_for_an_operation_that_is_pending(
    world: VendorWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("failover.dnszones.azure.client.BACKOFF_S", 0.01)
    world.fake.faults.busy = 2
    await create(world.open(), record("shop", EAST))
    assert world.fake.sets["shop", "A"]["ARecords"] == [{"ipv4Address": EAST}]


@azure
async def test_a_newer_epoch_in_the_metadata_fences_off_before_the_fence_does(world: VendorWorld) -> None:
    await create(world.open(), record("shop", EAST))
    world.fake.sets["shop", "A"]["metadata"] = {"failover_epoch": "2"}
    with pytest.raises(FencedOff, match=r"failover_epoch\D*2\b"):
        await move(world, record("shop", WEST))


@azure
async def test_an_alias_is_never_replaced(world: VendorWorld) -> None:
    world.fake.put({"name": "shop", "type": "A", "properties": {"TTL": 60, "targetResource": {"id": "/ip"}}})
    (found,) = (await world.open().read([record("shop")], [])).record_sets
    assert "alias of /ip" in found.unwritable


@pytest.fixture
async def entra(world: VendorWorld, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[None]:
    """A token service on loopback, and the environment that AKS gives a pod."""

    async def token(request: web.Request) -> web.Response:
        form = await request.post()
        if form.get("client_assertion", form.get("client_secret")) != "good":
            code = "AADSTS7000222" if "client_secret" in form else "AADSTS700024"
            told = {"error": "invalid_client", "error_description": f"{code}: it has expired"}
            return web.json_response(told, status=401)
        return web.json_response(
            {"access_token": world.fake.token, "expires_in": 3600, "token_type": "Bearer"}
        )

    async def endpoints(request: web.Request) -> web.Response:
        tenant = f"https://{request.host}/tenant"
        paths = {
            "token_endpoint": "oauth2/v2.0/token",
            "authorization_endpoint": "oauth2/v2.0/authorize",
            "issuer": "v2.0",
        }
        return web.json_response({key: f"{tenant}/{path}" for key, path in paths.items()})

    def resolve(host: str, *more: Any, real: Any = socket.getaddrinfo, **options: Any) -> Any:
        assert host == "127.0.0.1"
        return real(host, *more, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setenv("no_proxy", "*")
    authority, context = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    application = web.Application()
    application.router.add_post("/tenant/oauth2/v2.0/token", token)
    application.router.add_get("/tenant/v2.0/.well-known/openid-configuration", endpoints)
    runner = web.AppRunner(application, shutdown_timeout=0.1)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context).start()
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("AZURE_AUTHORITY_HOST", f"https://127.0.0.1:{runner.addresses[0][1]}")
    monkeypatch.setenv("AZURE_TENANT_ID", "tenant")
    monkeypatch.setenv("AZURE_CLIENT_ID", "client")
    monkeypatch.setenv("AZURE_FEDERATED_TOKEN_FILE", str(tmp_path / "federated"))
    yield
    await runner.cleanup()


@azure
@pytest.mark.usefixtures("entra")
async def test_a_workload_identity_works_once_its_token_is_good(world: VendorWorld, tmp_path: Path) -> None:
    zone = world.open(credentials_file="")
    (tmp_path / "federated").write_text("old")
    with pytest.raises(LocalFault, match="AADSTS700024"):
        await create(zone, record("shop", EAST))
    (tmp_path / "federated").write_text("good")
    await create(zone, record("shop", EAST))


@azure
@pytest.mark.usefixtures("entra")
@pytest.mark.parametrize("in_file", [True, False])
async def test_a_client_secret_works_once_it_is_good(
    world: VendorWorld, monkeypatch: pytest.MonkeyPatch, in_file: bool
) -> None:
    def give(secret: str) -> None:
        monkeypatch.setenv("AZURE_CLIENT_SECRET", "other" if in_file else secret)
        who = {
            "tenantId": "tenant",
            "clientId": "client",
            "authorityHost": os.environ["AZURE_AUTHORITY_HOST"],
        }
        world.credentials.write_text(json.dumps(who | {"clientSecret": secret}))

    monkeypatch.delenv("AZURE_FEDERATED_TOKEN_FILE")
    zone = world.open() if in_file else world.open(credentials_file="")
    give("old")
    with pytest.raises(LocalFault, match="AADSTS7000222"):
        await create(zone, record("shop", EAST))
    give("good")
    await create(zone, record("shop", EAST))
