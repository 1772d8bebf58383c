"""Records that cannot be steered or changed: the live check, plans and survivability say so before any incident."""

import re
import time
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.diagnostics.live_check import check_zone
from failover.dnszones import open_zone, open_zones
from failover.dnszones.route53.zone import Route53Zone
from failover.forecast import survivability
from failover.lab.fakes.store import InMemoryStore, StoreDisk
from failover.model.ids import Domain, DomainKind
from failover.model.inventory import PermissionProblem
from failover.model.policy import Policy
from failover.model.records import RecordType, ZoneState
from failover.model.snapshot import Snapshot
from failover.model.verdict import Judgement
from failover.model.zones import Publish
from tests.dnszones.worlds import CloudDNSWorld, LoopClock, Route53World
from tests.planner.fleet import NOW, inventory, verdict
from tests.planner.fleet import state as workload_state
from tests.planner.what_if import what_if
from tests.support.policies import NAME, WEB

from .owners import ADDRESSES, Owner, Row, alias, host, mark, steering, valued, weighted_items

BOTH = [alias("north", Weight=1), alias("south", Weight=1)]
NORTH = Domain(kind=DomainKind.REGION, name="north")


async def looked_at(policy: Policy, *, prepared: bool = True) -> tuple[list[PermissionProblem], Snapshot]:
    zone = open_zone(policy.zones[0], mono=time.monotonic)
    zone.follow(policy)
    try:
        if prepared and isinstance(zone, Route53Zone):
            await zone.prepare((), await zone.find_checks(()))
        found = await check_zone(policy, zone)
        state: ZoneState = await zone.read(
            [(one.name, one.record_type.value) for one in policy.applications[0].dns], ()
        )
    finally:
        await zone.close()
    clusters = [entry.name for entry in policy.fleet.clusters]
    return found, Snapshot(
        now=NOW,
        policy_generation=policy.generation,
        judgement=Judgement(verdicts=tuple(map(verdict, clusters))),
        inventories=tuple(inventory(name, workload_state(WEB, 2)) for name in clusters),
        zones=(state,),
    )


def mentions(sentence: str, words: str) -> bool:
    """In `words`, … stands for any text."""
    return re.search(".*".join(map(re.escape, words.split("…"))), sentence) is not None


async def assert_refused(policy: Policy, words: str, **how: Any) -> None:
    found, snapshot = await looked_at(policy, **how)
    assert any(mentions(one.sentence, words) for one in found if not one.warning), found
    (part,) = what_if(snapshot, policy, NORTH).applications
    assert not part.records
    (outcome,) = survivability(snapshot, policy, [NORTH]).outcomes
    assert [mentions(one.sentence, words) and one.certain for one in outcome.names] == [True], outcome.names
    assert outcome.survives is False


@pytest.mark.parametrize(
    ("rows", "words"),
    [
        ([], "has no records… create the routing records"),
        ([BOTH[0], alias("legacy", Weight=1)], "`steer: {south-1: SET-IDENTIFIER}`"),
        (
            [valued("both", "A", ADDRESSES["north"], ADDRESSES["south"], Weight=1)],
            "leads to north-1 and south-1",
        ),
        ([*BOTH, alias("again", target=host("north"), Weight=1)], "north-1 has several"),
        ([*BOTH, alias("north", "AAAA", Weight=1)], "south-1 has an A … no AAAA"),
        (
            [*BOTH, alias("north", "AAAA", Weight=1), alias("south", "AAAA", Weight=0)],
            "only one of its A and AAAA",
        ),
        (
            [*BOTH, alias("north", "AAAA", Region="eu-west-1"), alias("south", "AAAA", Region="us-east-1")],
            "routed differently",
        ),
        ([alias("north", Weight=0), alias("south", Weight=0)], "all weights … are 0"),
        (
            [
                alias("north", GeoLocation={"ContinentCode": "EU"}),
                alias("south", GeoLocation={"CountryCode": "*"}),
            ],
            "by geography",
        ),
        ([valued("", "A", ADDRESSES["north"], ADDRESSES["south"])], "is a plain A record"),
        ([*BOTH, mark(f"a-{NAME}", "north")], "externalDns: create-only"),
        ([*BOTH, mark(f"edns-a.{NAME}", "north")], "belongs to external-dns"),
        ([*BOTH, mark(f"_edns.a-{NAME}", "north")], "belongs to external-dns"),
        ([*BOTH, valued("", "NS", "ns.example.net.")], "is delegated to ns.example.net."),
        (
            [*BOTH, valued("", "TXT", '"north had 50"', name=f"_failover-resting.{NAME}")],
            "which failover did not write",
        ),
    ],
)
async def test_a_name_that_cannot_be_steered_is_named_with_its_remedy(
    route53: Route53World, rows: Sequence[Row], words: str
) -> None:
    route53.fake.put(*rows) if rows else None
    await assert_refused(steering(route53.zone, "north", "south"), words)


async def test_a_nested_alias_is_refused(route53: Route53World) -> None:
    inner = f"eu.{NAME}"
    nested = alias("north", target=inner, Weight=1)
    nested["AliasTarget"]["HostedZoneId"] = route53.zone.hosted_zone
    route53.fake.put(alias("north", name=inner, Weight=1), nested, BOTH[1])
    await assert_refused(steering(route53.zone, "north", "south"), "has routing records of its own")


async def test_a_record_of_a_traffic_policy_is_refused(route53: Route53World) -> None:
    route53.fake.put(*BOTH)
    route53.fake.rrsets |= {
        key: replace(one, instance="i-1") for key, one in route53.fake.rrsets.items() if one.alias
    }
    await assert_refused(steering(route53.zone, "north", "south"), "Route 53 traffic policy")


async def test_members_with_routing_controls_are_refused(route53: Route53World) -> None:
    check = await Owner(route53.zone).check(
        Type="RECOVERY_CONTROL", RoutingControlArn="arn:aws:route53-recovery-control::1:x"
    )
    route53.fake.put(
        alias("north", Failover="PRIMARY", HealthCheckId=check), alias("south", Failover="SECONDARY")
    )
    await assert_refused(steering(route53.zone, "north", "south"), "ARC routing control")


async def test_latency_members_need_the_check_that_always_fails(route53: Route53World) -> None:
    route53.fake.put(alias("north", Region="eu-west-1"), alias("south", Region="us-east-1"))
    policy = steering(route53.zone, "north", "south")
    await assert_refused(policy, "`failover dns prepare example-test` creates it", prepared=False)
    assert (await looked_at(policy))[0] == []


async def test_a_controller_that_starts_without_the_list_of_checks_finds_ours_in_the_store(
    route53: Route53World,
) -> None:
    route53.fake.put(alias("north", Region="eu-west-1"), alias("south", Region="us-east-1"))
    policy, store = steering(route53.zone, "north", "south"), InMemoryStore(StoreDisk(), LoopClock())

    async def obstacle(with_store: InMemoryStore | None) -> str:
        (zone,) = open_zones(policy, LoopClock(), store=with_store).values()
        try:
            return (await zone.read([(NAME, RecordType.STEERED)], ())).record_sets[0].unwritable
        finally:
            await zone.close()

    await looked_at(policy)
    assert await obstacle(store) == ""
    route53.fake.faults.checks_denied = True
    assert (await obstacle(store), "cannot be listed" in await obstacle(None)) == ("", True)


async def test_routing_by_geography_is_refused_at_cloud_dns(clouddns: CloudDNSWorld) -> None:
    items = [
        {"location": "europe-west1", "rrdatas": [ADDRESSES["north"]]},
        {"location": "us-east1", "rrdatas": [ADDRESSES["south"]]},
    ]
    clouddns.fake.put({**weighted_items(), "routingPolicy": {"geo": {"items": items}}})
    await assert_refused(steering(clouddns.zone, "north", "south"), "by geography")


@pytest.mark.parametrize(
    ("rows", "kind", "words"),
    [
        (
            BOTH,
            RecordType.A,
            "an alias of dualstack.north-1.example.net., … never replaces: set `steer: true`",
        ),
        (BOTH, RecordType.CNAME, "with a CNAME: set `steer: true`"),
        (
            [valued(one, "CNAME", host(one), Weight=100) for one in ("north", "south")],
            RecordType.CNAME,
            "has weighted records",
        ),
        (
            [valued("primary", "CNAME", host("north"), Failover="PRIMARY")],
            RecordType.CNAME,
            "is a failover record primary,",
        ),
        (
            [valued(one, "A", ADDRESSES[one], Weight=100) for one in ("north", "south")],
            RecordType.A,
            "has weighted records",
        ),
    ],
)
async def test_a_name_without_steer_promises_no_change_of_routing_records(
    route53: Route53World, rows: Sequence[Row], kind: RecordType, words: str
) -> None:
    route53.fake.put(*rows)
    await assert_refused(
        steering(route53.zone, "north", "south", record_type=kind, publish=Publish.FIRST), words
    )


@pytest.mark.parametrize(
    ("row", "words"),
    [
        (valued("", "A", "192.0.2.200"), "192.0.2.200 and not to any cluster"),
        (
            alias("north", "AAAA", Weight=1),
            "AAAA sends clients to alias of dualstack.north-1.example.net. (north-1)",
        ),
    ],
)
async def test_records_that_would_keep_clients_fail_the_live_check(
    route53: Route53World, row: Row, words: str
) -> None:
    route53.fake.put(valued("", "A", ADDRESSES["north"]))
    route53.fake.put(row)
    found, _ = await looked_at(steering(route53.zone, "north", "south", record_type=RecordType.A))
    assert [words in one.sentence for one in found if not one.warning] == [True]


async def test_the_mark_of_a_deleted_name_is_not_taken_for_the_apex(route53: Route53World) -> None:
    route53.fake.put(
        *({**row, "Name": "example.test."} for row in BOTH), mark("a-old.example.test.", "north")
    )
    assert (await looked_at(steering(route53.zone, "north", "south", name="example.test.")))[0] == []


async def test_a_member_that_route_53_does_not_watch_puts_the_loss_of_its_api_region_in_doubt(
    route53: Route53World,
) -> None:
    own = "shop.us-east-1.elb.example.net"
    route53.fake.put(
        valued("virginia", "CNAME", own, Weight=1), valued("south", "CNAME", host("south"), Weight=1)
    )
    policy = steering(route53.zone, "north", "south", identifiers=(("north-1", "virginia"),))
    found, snapshot = await looked_at(policy)
    assert [one.warning for one in found] == [True, True]
    assert f'fqdn              = "{own}"' in found[0].snippet
    north, south = survivability(snapshot, policy, [NORTH, replace(NORTH, name="south")]).outcomes
    assert [(one.certain, "Route 53's API" in one.sentence) for one in north.names] == [(False, True)]
    assert south.names == ()


async def test_members_that_steer_names_for_each_others_clusters_are_refused(route53: Route53World) -> None:
    route53.fake.put(*BOTH)
    swapped = (("north-1", "south"), ("south-1", "north"))
    await assert_refused(
        steering(route53.zone, "north", "south", identifiers=swapped), "correct the set identifiers"
    )


async def test_a_member_may_lead_to_its_cluster_by_a_plain_record_of_the_zone(route53: Route53World) -> None:
    for region in ("north", "south"):
        own, member = (
            alias(region, name=f"{region}.{NAME}"),
            alias(region, target=f"{region}.{NAME}", Weight=1),
        )
        del own["SetIdentifier"]
        member["AliasTarget"]["HostedZoneId"] = route53.zone.hosted_zone
        route53.fake.put(own, member)
    found, snapshot = await looked_at(steering(route53.zone, "north", "south"))
    assert (found, snapshot.zones[0].record_sets[0].values) == ([], ("north-1", "south-1"))


@pytest.mark.parametrize(("beside", "answer"), [((), "no"), ((alias("sorry", Weight=1),), "unknown")])
async def test_the_loss_of_a_names_only_cluster_is_not_survived(
    route53: Route53World, beside: Sequence[Row], answer: str
) -> None:
    route53.fake.put(BOTH[0], *beside)
    policy = steering(route53.zone, "north", "south")
    (shop,) = policy.applications
    policy = replace(
        policy, applications=(replace(shop, dns=(replace(shop.dns[0], clusters=("north-1",)),)),)
    )
    _, snapshot = await looked_at(policy)
    (outcome,) = survivability(snapshot, policy, [NORTH]).outcomes
    assert (bool(outcome.survives), outcome.forecasts[0].answer) == (False, answer), outcome.forecasts
    (unread,) = survivability(replace(snapshot, zones=()), policy, [NORTH]).outcomes
    assert [(one.certain, "could not be read" in one.sentence) for one in unread.names] == [(False, True)]
