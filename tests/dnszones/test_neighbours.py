"""Records around a managed name: what a failover takes along, and what `validate --live` names."""

import asyncio
import re
from dataclasses import replace

import dns.asyncquery
import dns.message
import pytest

from failover.dnszones.adapter import ZoneAdapter
from failover.dnszones.address_hints import with_addresses
from failover.dnszones.neighbours import RecordValues, ZonePolicyContext, findings
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.records import RecordType

from .worlds import SHOP, World, Writer, create, record, until_effective

EAST, WEST, NORTH = "192.0.2.10", "198.51.100.10", "203.0.113.10"
SHOP_A = ("shop.example.test.", "A")
AROUND = ZonePolicyContext(
    clusters={EAST: "east", "2001:db8::10": "east", "lb.east.example.net.": "east"},
    names=frozenset({"shop.example.test.", "www.example.test."}),
    applications=("shop",),
)
WIRED = pytest.mark.parametrize(
    "world", ["lab", "bind", "knot", "powerdns", "route53", "clouddns"], indirect=True
)
EXTERNAL_DNS = '"heritage=external-dns,external-dns/owner=blue,external-dns/resource=ingress/shop/web"'


@pytest.mark.parametrize(
    ("records", "stays", "words"),
    [
        ({("shop.example.test.", "TXT"): (EXTERNAL_DNS,)}, True, "external-dns (owner blue, resource ingress/shop/web)"),
        ({("a-shop.example.test.", "TXT"): (EXTERNAL_DNS,)}, True, "the TXT record a-shop.example.test."),
        ({("k8s.cname-shop.example.test.", "TXT"): (EXTERNAL_DNS,)}, True, "belongs to external-dns"),
        ({("k8s-cname-shop.example.test.", "TXT"): (EXTERNAL_DNS,)}, True, "belongs to external-dns"),
        ({("shop-txt.example.test.", "TXT"): (EXTERNAL_DNS,)}, True, "belongs to external-dns"),
        ({("a-shop-externaldns.example.test.", "TXT"): (EXTERNAL_DNS,)}, True, "belongs to external-dns"),
        ({("a-shop-staging.example.test.", "TXT"): (EXTERNAL_DNS,)}, False, "--txt-suffix"),
        ({("a-shop.k8s.example.test.", "TXT"): (EXTERNAL_DNS,)}, False, "--txt-suffix"),
        ({("a-shop-staging.example.test.", "TXT"): (EXTERNAL_DNS,), ("shop-staging.example.test.", "A"): (NORTH,)}, None, ""),
        ({("a-shop.example.test.", "TXT"): (f'"{"Qm9v+/" * 20}=="',)}, False, "encrypted ownership record"),
        ({("shop.example.test.", "TXT"): (f'"{"Qm9v+/" * 20}=="',)}, None, ""),
        ({("_owner.a.shop.example.test.", "TXT"): ('"*octodns*"',)}, True, "belongs to octoDNS"),
        ({("shop.example.test.", "TXT"): ('"v=spf1 -all"',)}, None, ""),
        (
            {("a-my-shop.example.test.", "TXT"): (EXTERNAL_DNS,), ("my-shop.example.test.", "A"): (NORTH,)},
            None,
            "",
        ),
        ({("shop.example.test.", "AAAA"): ("2001:DB8::10",)}, True, "(east)"),
        ({("shop.example.test.", "AAAA"): ("2001:db8::99",)}, False, "publish AAAA records as well"),
        ({("shop.example.test.", "HTTPS"): ("0 lb.east.example.net.",)}, True, "lb.east.example.net. (east)"),
        ({("shop.example.test.", "HTTPS"): ("1 cdn.example.org. alpn=h2",)}, False, "cdn.example.org."),
        ({("shop.example.test.", "HTTPS"): ("0 www.example.test.",)}, None, ""),
        ({("shop.example.test.", "HTTPS"): ("1 . alpn=h2,h3",)}, None, ""),
        (
            {("shop.example.test.", "HTTPS"): (f'1 . alpn="h2" ipv4hint="{EAST}"',)},
            False,
            "ipv4hint parameter together with the A record",
        ),
        ({("shop.example.test.", "HTTPS"): ("1 . ipv6hint=2001:db8::10",)}, True, "ipv6hint parameter, or let the policy publish AAAA"),
        ({("_8443._https.shop.example.test.", "HTTPS"): (f"1 . ipv4hint={EAST}",)}, True, "remove its ipv4hint"),
        ({("web_shop.example.test.", "HTTPS"): (f"1 . ipv4hint={EAST}",)}, None, ""),
        ({("shop.example.test.", "NS"): ("gslb.example.net.",)}, True, "is delegated to gslb.example.net."),
        ({("*.example.test.", "CNAME"): ("www.example.org.",)}, None, ""),
    ],
)  # fmt: skip
def test_what_stands_beside_a_name_is_told(records: RecordValues, stays: bool | None, words: str) -> None:
    found = findings([SHOP_A], records, AROUND, "example.test.")
    assert [item.stays for item in found] == ([] if stays is None else [stays])
    assert words in "".join(item.sentence for item in found)
    if (SHOP_A[0], "AAAA") not in records:
        assert [item.defeats.subject for item in found if item.defeats] == ([SHOP_A[0]] if stays else [])


def test_names_below_a_wildcard_that_it_does_not_answer_for() -> None:
    wild = [("*.example.test.", "A")]
    found = findings(wild, {("blue.example.test.", "A"): (EAST,)}, AROUND, "example.test.")
    assert [item.stays for item in found] == [False, True]
    assert "shop.example.test." in found[0].sentence, "the fence of `shop` makes this name exist"
    assert re.search(r"blue\.example\.test\. A [a-z ]*to east", found[1].sentence)
    assert found[1].defeats == ObstacleScope(
        kind=ObstacleKind.UNMOVED_RECORD, subject=wild[0][0], clusters=("east",)
    )


def test_hints_follow_the_addresses_of_their_own_name_only() -> None:
    after = record("shop", WEST, NORTH)
    assert with_addresses(f'1 . alpn="h2" ipv4hint="{EAST}" port=1', after) == (
        f'1 . alpn="h2" ipv4hint={WEST},{NORTH} port=1'
    )
    assert with_addresses(f"1 shop.example.test. ipv4hint={EAST}", after).endswith(f"={WEST},{NORTH}")
    for other in (f"1 www.example.test. ipv4hint={EAST}", "1 . alpn=h2", "1 . ipv6hint=2001:db8::10", "0 ."):
        assert with_addresses(other, after) == other
    ramp = replace(after, weights=(100, 7))
    assert with_addresses(f"1 . ipv4hint={EAST}", ramp) == f"1 . ipv4hint={after.values[0]}"


@pytest.mark.parametrize("world", ["lab", "bind"], indirect=True)
async def test_a_change_is_sent_although_the_hints_wait_behind_other_questions(world: World) -> None:
    zone, who = world.open(), Writer()
    before, after = record("shop", EAST, WEST), record("shop", WEST)
    fence = await create(zone, before)
    zone._connection._slots = slots = asyncio.Semaphore(0)
    move = who.change("plan-2", (before, after), fence_before=fence)
    changing = asyncio.ensure_future(zone.change(who.permit(4), move))
    await until_effective(world.open(), after)
    slots.release()
    await changing


@WIRED
@pytest.mark.parametrize(
    ("hint", "said"), [(WEST, "no action is needed"), (f"{EAST},{WEST}", f"sends clients to {EAST}, which")]
)
async def test_the_check_names_a_hint_that_stayed_behind(world: World, hint: str, said: str) -> None:
    zone = world.open()
    await world.outside("shop", "HTTPS", 300, f"1 . ipv4hint={hint}")
    await create(zone, record("shop", WEST))
    await until_effective(zone, record("shop", WEST))
    problems = await zone.check([SHOP_A])
    assert [item.warning for item in problems] == [True], problems
    assert said in problems[0].sentence


@WIRED
async def test_https_hints_change_in_the_same_change(world: World) -> None:
    zone, who = world.open(), Writer()
    shop, both = record("shop", EAST), record("shop", EAST, WEST)
    fence = await create(zone, shop)
    await world.outside("shop", "HTTPS", 300, f'1 . alpn="h2,h3" ipv4hint="{EAST}"')
    await zone.read([shop], [SHOP])
    for number, (before, after) in enumerate([(shop, both), (both, record("shop", WEST))]):
        change = who.change(f"plan-{number}", (before, after), fence_before=fence)
        await zone.change(who.permit(), change)
        fence = change.fence_after
    await until_effective(zone, record("shop", WEST))
    problems = await zone.check([SHOP_A])
    assert [item.warning for item in problems] == [True]
    await world.outside("shop", "HTTPS", 300, f"1 . ipv4hint={EAST}")  # by hand, since our last reading
    move = who.change("plan-9", (record("shop", WEST), record("shop", NORTH)), fence_before=fence)
    await zone.change(who.permit(), move)
    await until_effective(zone, record("shop", NORTH))
    assert [item.warning for item in await zone.check([SHOP_A])] == [True]
    question = dns.message.make_query("shop.example.test.", "HTTPS")
    server = world.zone.authoritative[0]
    answer = await dns.asyncquery.udp(question, server.address, port=server.port, timeout=5)
    assert [item.to_text() for rrset in answer.answer for item in rrset] == [f'1 . ipv4hint="{NORTH}"']


@WIRED
async def test_a_wildcard_name_works_and_so_do_names_beside_it(world: World) -> None:
    zone, who = world.open(), Writer()
    wild, blue = record("*.shop", EAST), record("blue.shop", EAST)
    await world.outside("*", "TXT", 60, '"v=spf1 -all"')
    await world.outside("*", "A", 60, NORTH)
    fence = await create(zone, wild)
    await until_effective(zone, wild)
    assert (await zone.read([wild, blue], [SHOP])).record_sets == (wild,), (
        "a wildcard's answer is no record of blue"
    )
    both = who.change("plan-1", (None, blue), (wild, record("*.shop", WEST)), fence_before=fence)
    await zone.change(who.permit(), both)
    state = await zone.read([wild, blue], [SHOP])
    assert {item.name: item.values for item in state.record_sets} == {wild.name: (WEST,), blue.name: (EAST,)}
    await until_effective(zone, record("*.shop", WEST), blue)
    assert isinstance(zone, ZoneAdapter)
    zone.around = AROUND
    (problem,) = await zone.check([wild.key, blue.key])
    assert problem.warning
    assert "*.example.test. does not answer for shop.example.test." in problem.sentence


def test_a_managed_type_is_no_neighbour() -> None:
    pairs = [("shop.example.test.", kind.value) for kind in (RecordType.A, RecordType.AAAA)]
    records = {("shop.example.test.", "A"): (EAST,), ("shop.example.test.", "AAAA"): ("2001:db8::10",)}
    assert findings(pairs, records, AROUND, "example.test.") == []
