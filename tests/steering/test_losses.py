"""Owners' records through a loss and a failback: the shipped controller and adapters, with the provider's API as the witness."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

import pytest

from failover.dnszones import open_zone
from failover.dnszones.route53.zone import Route53Zone
from failover.dnszones.switches.zone import SwitchZone
from failover.model.ids import ClusterName
from failover.model.journal import Run, RunState, StepState
from failover.model.plan import RunKind
from failover.model.policy import Policy
from failover.model.records import RecordType
from failover.model.steps import ChangeRecordsStep
from failover.model.verdict import VerdictKind
from failover.status.conditions import conditions_of
from tests.dnszones.ministack import MinistackWorld
from tests.dnszones.worlds import CloudDNSWorld, LoopClock, Route53World
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB

from .owners import ADDRESSES, Owner, alias, host, mark, steering, valued, weighted_items

pytestmark = pytest.mark.wallclock
WITHIN_S = 90.0
NORTH = ClusterName("north-1")


class Story:
    """Clusters in memory, and a zone at a provider."""

    def __init__(self, fleet: FakeFleet) -> None:
        self.fleet, self.controller = fleet, fleet.boot()

    async def command(self, kind: str, domain: str = "north", *overrides: str) -> Run:
        """Returns once the names are read back: the old TTL of an alias lasts a minute."""
        request = {
            "actor": "ada@desk",
            "verb": "start",
            "kind": kind,
            "domain": domain,
            "overrides": list(overrides),
        }
        await self.controller.command(request)
        return await self._names_changed(RunKind(kind))

    async def _names_changed(self, kind: RunKind) -> Run:
        def changed() -> list[Run]:
            runs = (run for run in self.controller.context.runs.values() if run.plan.run_kind is kind)
            return [
                run
                for run in runs
                if (steps := [one for one in run.plan.steps if isinstance(one, ChangeRecordsStep)])
                and all(run.steps[one.id].state is StepState.DONE for one in steps)
            ]

        await self.fleet.until(changed, seconds=WITHIN_S)
        return changed()[-1]

    async def lose_north(self) -> None:
        self.fleet.kill_cluster(NORTH)
        run = await self._names_changed(RunKind.EVACUATION)
        await self.fleet.until(
            lambda: self.controller.context.runs[run.id].state is RunState.DONE, seconds=WITHIN_S
        )

    async def fail_back(self) -> Run:
        self.fleet.revive_cluster(NORTH)
        await self.until_healthy()
        return await self.command("failback", "north", "not-stable", "held-down")

    async def until_healthy(self) -> None:
        context = self.controller.context

        def healthy() -> bool:
            well = all(one.kind is VerdictKind.HEALTHY for one in context.judgement.verdicts)
            read = all(map(context.observed.reads, self.fleet.clusters)) and context.observed.zones
            return bool(context.judgement.warm_up is None and well and read)

        await self.fleet.until(healthy, seconds=WITHIN_S)

    def codes(self) -> set[str]:
        status = self.controller.status()
        return {one.code for one in conditions_of(status, time.time())}


@asynccontextmanager
async def story(policy: Policy, **replicas: int) -> AsyncIterator[Story]:
    timing = replace(policy.fleet.timing, inventory_interval_s=1.0)
    policy = replace(policy, fleet=replace(policy.fleet, timing=timing))
    fleet = FakeFleet(policy, LoopClock(), seed=1, ready_s=0.1)
    for region, count in replicas.items():
        fleet.clusters[ClusterName(f"{region}-1")].add(WEB, count)
    zone = open_zone(policy.zones[0], mono=time.monotonic)
    zone.follow(policy)
    if isinstance(zone, Route53Zone):
        await zone.prepare((), await zone.find_checks(()))
    told = Story(fleet)
    if isinstance(zone, SwitchZone):
        zone.memory.store = told.controller.ports.store
    zones: Any = told.controller.ports.zones
    zones[zone.name] = zone
    fleet.start_vantages()
    try:
        await told.until_healthy()
        yield told
    finally:
        await fleet.stop()
        await zone.close()


async def test_aliases_of_external_dns_with_a_standby(aws: Route53World | MinistackWorld) -> None:
    owner, weights = Owner(aws.zone), {"north": 100, "south": 0}
    await owner.write(
        [alias(region, kind, Weight=weight) for region, weight in weights.items() for kind in ("A", "AAAA")]
    )
    await owner.write(
        [
            mark(f"{kind}-{NAME}", region, Weight=weight)
            for region, weight in weights.items()
            for kind in ("a", "aaaa")
        ]
    )
    before = await owner.rows()
    async with story(steering(aws.zone, "north", "south", create_only=True), north=4, south=0) as told:
        await told.lose_north()
        assert await owner.of("Weight") == await owner.of("Weight", "AAAA") == {"north": 0, "south": 100}
        assert told.fleet.replicas(WEB)["south-1"] == (4, 4)
        (memory,) = [row for row in await owner.rows() if row["Name"] == f"_failover-resting.{NAME}"]
        assert {
            "Value": '"v=1 member=north type=A resting-weight=100 set-weight=0 cluster=north-1"'
        } in memory["ResourceRecords"]
        await told.fail_back()
    assert await owner.rows() == before


async def test_weighted_aliases_at_the_apex_beside_a_foreign_member(
    aws: Route53World | MinistackWorld,
) -> None:
    owner, apex = Owner(aws.zone), "example.test."
    weights = {"north": 50, "south": 30, "west": 20, "legacy": 1}
    await owner.write([alias(region, name=apex, Weight=weight) for region, weight in weights.items()])
    before = await owner.rows()
    async with story(
        steering(aws.zone, "north", "south", "west", name=apex), north=2, south=2, west=2
    ) as told:
        await told.lose_north()
        assert await owner.of("Weight", name=apex) == weights | {"north": 0}
        (record,) = told.controller.status()["applications"][0]["records"]
        await told.fail_back()
    assert record["ttl"] == 60
    assert await owner.rows() == before


async def test_failover_cnames_in_a_private_zone(aws: Route53World | MinistackWorld) -> None:
    if isinstance(aws, Route53World):
        aws.fake.private = True
    else:
        await aws.make_private()
    owner = Owner(aws.zone)
    checks = {
        region: await owner.check(Type="TCP", FullyQualifiedDomainName=host(region), Port=443)
        for region in ("north", "south")
    }
    await owner.write(
        [
            valued(
                "primary", "CNAME", host("north").upper(), Failover="PRIMARY", HealthCheckId=checks["north"]
            ),
            valued(
                "secondary",
                "CNAME",
                host("south").rstrip("."),
                Failover="SECONDARY",
                HealthCheckId=checks["south"],
            ),
        ]
    )
    before = await owner.rows()
    zone = aws.zone
    async with story(
        steering(replace(zone, resolvers=zone.authoritative, authoritative=()), "north", "south"),
        north=3,
        south=1,
    ) as told:
        await told.lose_north()
        now = await owner.of("HealthCheckId", "CNAME")
        assert await owner.always_fails(now["primary"])
        assert now["secondary"] == checks["south"]
        run = await told.fail_back()
    assert any("fails back in one step" in note for note in run.plan.applications[0].notes)
    (seen,) = [step.verification for step in run.steps.values() if step.verification]
    assert [one.server for one in seen.servers] == ["route53 API"]
    assert await owner.rows() == before


async def test_latency_aliases_without_checks_of_their_own(aws: Route53World | MinistackWorld) -> None:
    owner = Owner(aws.zone)
    await owner.write([alias("north", Region="eu-west-1"), alias("south", Region="us-east-1")])
    before = await owner.rows()
    async with story(steering(aws.zone, "north", "south"), north=3, south=1) as told:
        (record,) = told.controller.status()["applications"][0]["records"]
        assert record["shares"] == {"north-1": 75, "south-1": 25}
        await told.lose_north()
        now = await owner.of("HealthCheckId")
        assert await owner.always_fails(now["north"])
        assert now["south"] is None
        await told.fail_back()
    assert await owner.rows() == before


async def test_fractions_at_cloud_dns_return_in_stages(clouddns: CloudDNSWorld) -> None:
    clouddns.fake.put(weighted_items(west=0.2, north=0.6, south=0.2))
    before = clouddns.fake.rows(NAME, f"_failover-resting.{NAME}")
    policy = steering(clouddns.zone, "north", "south", "west")
    policy = replace(policy, applications=(replace(policy.applications[0], failback_steps=(50, 100)),))
    async with story(policy, north=2, south=2, west=2) as told:
        await told.lose_north()
        assert [one["weight"] for one in clouddns.fake.rows(NAME)[0]["routingPolicy"]["wrr"]["items"]] == [
            0.2,
            0,
            0.2,
        ]
        run = await told.fail_back()
    stages = [step for step in run.plan.steps if isinstance(step, ChangeRecordsStep)]
    assert [(step.changes[0].after.weight_of(NORTH), step.traffic_percent) for step in stages] == [
        (0.3, 43),
        (0.6, 60),
    ]
    assert clouddns.fake.rows(NAME, f"_failover-resting.{NAME}") == before


async def test_a_change_that_was_accepted_and_lost_is_sent_again(route53: Route53World) -> None:
    owner = Owner(route53.zone)
    await owner.write([alias(region, Weight=1) for region in ("north", "south")])
    async with story(steering(route53.zone, "north", "south"), north=2, south=2) as told:
        route53.fake.faults.lose_changes = 1
        await told.lose_north()
        assert sum("dns.lost" in line for line in told.fleet.log.lines) == 1
    assert await owner.of("Weight") == {"north": 0, "south": 1}


async def test_a_name_with_weights_keeps_them_with_its_identifiers_and_foreign_members(
    route53: Route53World,
) -> None:
    owner = Owner(route53.zone)
    weights, addresses = (
        {"north": 70, "south": 30, "west": 0, "old": 1, "spare": 0},
        ADDRESSES | {"old": "192.0.2.7", "spare": "192.0.2.8"},
    )
    await owner.write([valued(name, "A", addresses[name], Weight=weight) for name, weight in weights.items()])
    before = await owner.rows()
    policy = steering(route53.zone, "north", "south", "west", record_type=RecordType.A, weighted=True)
    async with story(policy, north=2, south=2, west=2) as told:
        await told.command("adoption", "example-test")
        assert await owner.rows() == before
        await told.fleet.until(lambda: not told.controller.context.open_runs(), seconds=WITHIN_S)
        await told.controller.context.observed.refresh_all(policy)
        assert not told.controller.status()["differences"]
        await told.lose_north()
        assert await owner.of("Weight") == weights | {"north": 0}
        await told.fail_back()
    assert await owner.rows() == before


async def test_a_drain_stops_nothing_while_route_53_falls_back_to_its_member(route53: Route53World) -> None:
    owner = Owner(route53.zone)
    check = await owner.check(Type="TCP", FullyQualifiedDomainName=host("south"), Port=443)
    await owner.write(
        [
            valued("north", "CNAME", host("north"), Weight=1),
            valued("south", "CNAME", host("south"), Weight=1, HealthCheckId=check),
        ]
    )
    route53.fake.set_health(check, healthy=False)
    async with story(steering(route53.zone, "north", "south"), north=2, south=2) as told:
        answer = await told.controller.command(
            {"actor": "ada@desk", "verb": "start", "kind": "drain", "domain": "north"}
        )
        await told.fleet.until(lambda: "still-answered" in told.codes(), seconds=WITHIN_S)
        assert await owner.of("Weight", "CNAME") == {"north": 0, "south": 1}
        assert told.fleet.replicas(WEB)[NORTH] == (2, 2)
        route53.fake.set_health(check, healthy=True)
        await told.fleet.until(
            lambda: told.controller.context.runs[answer["run"]].state is RunState.DONE, seconds=WITHIN_S
        )
        assert told.fleet.replicas(WEB)[NORTH][0] == 0


async def test_a_member_returns_after_its_owner_has_renamed_it_and_deleted_its_check(
    route53: Route53World, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("CHECKS_EVERY_S", "CHECKS_WHILE_OFF_S"):  # the cached list of checks outlasts the test
        monkeypatch.setattr(f"failover.dnszones.route53.zone.{name}", 3600.0)
    owner = Owner(route53.zone)
    check = await owner.check(Type="TCP", FullyQualifiedDomainName=host("north"), Port=443)
    await owner.write(
        [alias("north", Region="eu-west-1", HealthCheckId=check), alias("south", Region="us-east-1")]
    )
    async with story(steering(route53.zone, "north", "south"), north=2, south=2) as told:
        await told.lose_north()
        (off,) = [row for row in await owner.rows() if row.get("SetIdentifier") == "north"]
        route53.fake.remove(off)
        route53.fake.put({**off, "SetIdentifier": "ireland"})
        del route53.fake.checks[check]
        run = await told.fail_back()
    assert await owner.of("HealthCheckId") == {"ireland": None, "south": None}
    assert any(f"{check} was deleted" in note for note in run.plan.applications[0].notes)


async def test_a_failback_goes_on_while_the_owner_edits_another_member(clouddns: CloudDNSWorld) -> None:
    clouddns.fake.put(weighted_items(north=50, south=30) | {"ttl": 3})
    policy = steering(clouddns.zone, "north", "south")
    policy = replace(policy, applications=(replace(policy.applications[0], failback_steps=(50, 100)),))

    def weights() -> list[float]:
        return [one["weight"] for one in clouddns.fake.rows(NAME)[0]["routingPolicy"]["wrr"]["items"]]

    async with story(policy, north=2, south=2) as told:
        await told.lose_north()
        returning = asyncio.create_task(told.fail_back())
        await told.fleet.until(lambda: weights() == [25, 30], seconds=WITHIN_S)
        clouddns.fake.put(weighted_items(north=25, south=31) | {"ttl": 3})
        await returning
    assert weights() == [50, 31]


async def test_a_dead_primary_gives_way_to_a_secondary_that_is_no_cluster(route53: Route53World) -> None:
    owner = Owner(route53.zone)
    await owner.write([alias("north", Failover="PRIMARY"), alias("sorry", Failover="SECONDARY")])
    before = await owner.rows()
    policy = steering(route53.zone, "north", "south", clusters=(NORTH,))
    async with story(policy, north=2, south=2) as told:
        await told.lose_north()
        assert route53.fake.shares(NAME) == {"sorry": 1}
        await told.fail_back()
    assert await owner.rows() == before
