"""The Cloud DNS stand-in takes, lists and answers routing policies by the vendor's rules."""

import time
from collections.abc import AsyncIterator
from typing import Any

import aiohttp
import google.auth.crypt
import google.auth.jwt
import pytest

from failover.lab.providers.service_account import Account
from tests.support.providers import CloudDNSConsole

from .stand_ins import APEX, SHOP, Row, answered

NORTH, SOUTH, WEST, OTHER = "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"
GEO = {
    "items": [{"location": "europe-west1", "rrdatas": [SOUTH]}, {"location": "us-east1", "rrdatas": [WEST]}]
}


class Api:
    """The REST API of a stand-in's zone."""

    def __init__(self, fake: CloudDNSConsole, session: aiohttp.ClientSession) -> None:
        self.fake, self._session = fake, session

    async def call(self, path: str = "", body: Row | None = None) -> Row:
        zone = (
            f"{self.fake.endpoint}/dns/v1/projects/{self.fake.project}/managedZones/{self.fake.managed_zone}"
        )
        async with self._session.request("POST" if body else "GET", zone + path, json=body) as response:
            return dict(await response.json())

    async def listed(self) -> list[Row]:
        return list((await self.call(f"/rrsets?name={SHOP}"))["rrsets"])


@pytest.fixture(scope="module")
def account() -> Account:
    return Account.generate()


@pytest.fixture
async def api(account: Account) -> AsyncIterator[Api]:
    fake = CloudDNSConsole(APEX, rate=2000.0, burst=2000.0, account=account)
    await fake.start()
    url, now = f"{fake.endpoint}/token", int(time.time())
    document = account.document(fake.project, url)
    claims = {"iss": document["client_email"], "aud": url, "iat": now, "exp": now + 3600}
    assertion = google.auth.jwt.encode(
        google.auth.crypt.RSASigner.from_service_account_info(document), claims
    )
    form = {"grant_type": "urn:ietf:params:oauth:grant-type:jwt-bearer", "assertion": assertion.decode()}
    async with aiohttp.ClientSession() as session:
        async with session.post(url, data=form) as response:
            session.headers["Authorization"] = f"Bearer {(await response.json())['access_token']}"
        yield Api(fake, session)
    await fake.stop()


def routed(kind: str = "A", **policy: Any) -> Row:
    return {"name": SHOP, "type": kind, "ttl": 300, "routingPolicy": policy}


def weighted(*items: tuple[float, list[str]], kind: str = "A") -> Row:
    return routed(kind, wrr={"items": [{"weight": weight, "rrdatas": values} for weight, values in items]})


def balancer(address: str) -> Row:
    return {"internalLoadBalancers": [{"ipAddress": address, "port": "80", "ipProtocol": "tcp"}]}


async def test_fractions_are_listed_with_their_kinds_and_give_exact_shares(api: Api) -> None:
    await api.call(
        "/changes", {"additions": [weighted((0.03, [NORTH]), (0.01, [SOUTH, OTHER]), (0, [WEST]))]}
    )
    (listed,) = await api.listed()
    assert (listed["rrdatas"], listed["routingPolicy"]["kind"]) == ([], "dns#rRSetRoutingPolicy")
    assert listed["routingPolicy"]["wrr"]["items"][1] == {
        "kind": "dns#rRSetRoutingPolicyWrrPolicyWrrPolicyItem",
        "weight": 0.01,
        "rrdatas": [SOUTH, OTHER],
        "signatureRrdatas": [],
    }
    assert api.fake.rows(SHOP) == [listed]
    assert api.fake.shares(SHOP) == pytest.approx({NORTH: 0.75, SOUTH: 0.25, OTHER: 0.25})
    assert await answered(api.fake) == {NORTH, f"{SOUTH} {OTHER}"}


async def test_a_deletion_matches_as_written_or_as_listed_but_not_with_a_stale_weight(api: Api) -> None:
    row = weighted((0.6, [NORTH]), (0, [SOUTH]))
    api.fake.put(row)
    stale = await api.call("/changes", {"deletions": [weighted((0.61, [NORTH]), (0, [SOUTH]))]})
    assert stale["error"]["code"] == 412
    for deleted in (row, *await api.listed()):
        api.fake.put(row)
        await api.call("/changes", {"deletions": [deleted]})
        assert await api.listed() == []


async def test_items_may_be_cnames(api: Api) -> None:
    api.fake.put(weighted((0.5, ["north.example.net."]), (0.5, ["south.example.net."]), kind="CNAME"))
    assert await answered(api.fake) == {"north.example.net.", "south.example.net."}


async def test_unhealthy_targets_are_left_out_until_all_are_unhealthy(api: Api) -> None:
    targets = (balancer(NORTH), {"externalEndpoints": [SOUTH]})
    api.fake.put(routed(wrr={"items": [{"weight": 1, "healthCheckedTargets": one} for one in targets]}))
    for unhealthy, expected in (({NORTH}, {SOUTH}), ({NORTH, SOUTH}, {NORTH, SOUTH})):
        api.fake.unhealthy = unhealthy
        api.fake.publish()
        assert await answered(api.fake) == expected


@pytest.mark.parametrize(("region", "expected"), [("europe-west1", SOUTH), ("us-west1", WEST)])
async def test_geo_gives_the_nearest_item(api: Api, region: str, expected: str) -> None:
    api.fake.asker_region = region
    await api.call("/changes", {"additions": [routed(geo=GEO)]})
    assert await answered(api.fake) == {expected}


@pytest.mark.parametrize(
    ("trickle", "unhealthy", "expected"),
    [(0, set(), {NORTH}), (0.5, set(), {NORTH, SOUTH}), (1, set(), {SOUTH}), (0, {NORTH}, {SOUTH})],
)
async def test_the_backup_gets_the_trickle_or_all_clients_of_an_unhealthy_primary(
    api: Api, trickle: float, unhealthy: set[str], expected: set[str]
) -> None:
    api.fake.unhealthy = unhealthy
    pair = {"primaryTargets": balancer(NORTH), "backupGeoTargets": GEO, "trickleTraffic": trickle}
    await api.call("/changes", {"additions": [routed(primaryBackup=pair)]})
    assert await answered(api.fake) == expected


@pytest.mark.parametrize(
    "row",
    [
        weighted((-1, [NORTH])),
        weighted((1, [])),
        weighted((1, ["a.example.net.", "b.example.net."]), kind="CNAME"),
        routed(geo={"items": [{"rrdatas": [NORTH]}]}),
        routed(geo=GEO, wrr={"items": [{"weight": 1, "rrdatas": [NORTH]}]}),
        routed(primaryBackup={"primaryTargets": balancer(NORTH)}),
    ],
)
async def test_a_policy_against_the_rules_is_refused(api: Api, row: Row) -> None:
    assert (await api.call("/changes", {"additions": [row]}))["error"]["code"] == 400
    assert await api.listed() == []


async def test_a_lost_change_has_an_id_that_is_unknown_afterwards(api: Api) -> None:
    api.fake.faults.lose_changes = 1
    lost = await api.call("/changes", {"additions": [weighted((1, [NORTH]))]})
    assert (await api.call(f"/changes/{lost['id']}"))["error"]["code"] == 404
    assert await api.listed() == []


async def test_a_private_zone_names_its_networks_and_no_server_that_could_be_asked(api: Api) -> None:
    api.fake.private = True
    zone = await api.call()
    assert zone["visibility"] == "private"
    assert zone["privateVisibilityConfig"]["networks"]
    assert zone["nameServers"] == ["ns-gcp-private.googledomains.com."]
