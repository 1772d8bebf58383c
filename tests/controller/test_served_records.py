"""A DNS name without `type` and `ttl` follows what its zone serves: the AAAA record moves too, and the TTL stays."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

import pytest

from failover.execution.runs.outcome import outcome_of
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.journal import Run
from failover.model.policy import Mode, OnShortage, PlacementRule, Policy, Writers
from failover.model.records import RecordSet, RecordType
from failover.model.steps import WaitStep
from failover.model.zones import Publish
from failover.status.condition import Severity
from failover.status.conditions import conditions_of
from tests.support.adaptive_fleet import AdaptiveFleet, adaptive
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

A, AAAA = RecordType.A, RecordType.AAAA
NORTH, SOUTH, WEST = ALL = ("north-1", "south-1", "west-1")


def dual_stack(
    *, ipv6: tuple[str, ...] = ALL, adopt: bool = True, name: dict[str, Any] | None = None, **fields: Any
) -> Policy:
    """`name` and `fields` change the DNS name and the application. `ipv6`: the clusters that have such an endpoint."""
    made = policy(timing=SLOW_PROBES)
    clusters = tuple(
        replace(entry, ipv6=(f"2001:db8::{number}",)) if entry.name in ipv6 else entry
        for number, entry in enumerate(made.fleet.clusters, 1)
    )
    (shop,) = made.applications
    unstated = replace(shop.dns[0], **{"both_families": True, "keeps_ttl": True, "ttl": 60} | (name or {}))
    return replace(
        made,
        fleet=replace(made.fleet, clusters=clusters),
        zones=(replace(made.zones[0], adopt=adopt),),
        applications=(replace(shop, dns=(unstated,), **fields),),
    )


class DualStackFleet(AdaptiveFleet):
    def addresses_of(self, kind: RecordType, cluster: str) -> tuple[str, ...]:
        entry = self.policy.fleet.cluster(cluster)
        return entry.ipv4 if kind is A else entry.ipv6

    def publish(self, kind: RecordType, clusters: tuple[str, ...], ttl: int = 5) -> None:
        values = tuple(value for cluster in clusters for value in self.addresses_of(kind, cluster))
        self.zone.set_records(RecordSet(name=NAME, record_type=kind, ttl=ttl, values=values))

    def named(self, kind: RecordType) -> tuple[str, ...]:
        values = set(self.addresses("example-test", NAME, kind))
        return tuple(cluster for cluster in ALL if values.intersection(self.addresses_of(kind, cluster)))

    def running(self, cluster: str) -> int:
        return self.replicas(WEB)[cluster][0]

    async def move(self, kind: str, region: str = "north") -> Run:
        return await self.ended(await self.begin(kind, region))

    async def lose_north(self) -> float:
        """Returns the seconds until the A record has left it."""
        began = self.clock.now().mono
        self.kill_cluster(NORTH)
        await self.until(lambda: NORTH not in self.named(A), seconds=120, step=0.25)
        return self.clock.now().mono - began

    def pages(self) -> str:
        return self.conditions(Severity.PAGE)

    def conditions(self, severity: Severity) -> str:
        conditions = conditions_of(self.controller.status(), self.clock.now().wall.timestamp())
        return " ".join(condition.sentence for condition in conditions if condition.severity is severity)


@asynccontextmanager
async def started(
    made: Policy,
    *,
    ipv4: tuple[str, ...] = ALL,
    ipv6: tuple[str, ...] = ALL,
    ttl: int = 5,
    counts: tuple[int, ...] = (4, 4, 4),
) -> AsyncIterator[DualStackFleet]:
    """`ipv4` and `ipv6`: the clusters that each record names."""
    fleet = DualStackFleet(made, VirtualClock(), seed=1)
    for cluster, count in zip(fleet.clusters.values(), counts, strict=True):
        cluster.add(WEB, count)
    fleet.publish(A, ipv4, ttl)
    if ipv6:
        fleet.publish(AAAA, ipv6, ttl)
    await fleet.start()
    try:
        yield fleet
    finally:
        await fleet.stop()


@asynccontextmanager
async def with_stuck_ipv6(cause: str, **fields: Any) -> AsyncIterator[DualStackFleet]:
    """A fleet in which north cannot leave the AAAA record."""
    ipv6 = (NORTH,) if cause == "would-be-empty" else ALL
    made = dual_stack(ipv6=ipv6, adopt=cause != "not-adopted", **fields)
    async with started(made, ipv6=() if cause == "not-adopted" else ipv6) as fleet:
        if cause == "refused":
            fleet.zone.refused_types.add(AAAA)
        if cause == "not-adopted":
            await fleet.ended((await fleet.ask("start", kind="adoption", domain="zone/example-test"))["run"])
            fleet.publish(AAAA, ALL)
            await fleet.until(lambda: len(fleet.context.policy.applications[0].dns) == 2, seconds=60, step=1)
        yield fleet


CAUSES = ("refused", "not-adopted", "would-be-empty")


def test_a_drain_and_its_failback_move_both_records() -> None:
    async def story() -> None:
        async with started(dual_stack()) as fleet:
            await fleet.carry_out("drain", "north")
            assert fleet.named(A) == fleet.named(AAAA) == (SOUTH, WEST)
            assert fleet.running(NORTH) == 0
            await fleet.carry_out("failback", "north")
            assert fleet.named(A) == fleet.named(AAAA) == ALL

    run_virtual(story())


def test_a_suspension_and_its_return_move_both_records() -> None:
    async def story() -> None:
        async with started(adaptive(dual_stack())) as fleet:
            await fleet.suspend()
            assert fleet.named(A) == fleet.named(AAAA) == (SOUTH, WEST)
            await fleet.heal()
            assert await fleet.order(100) == "done"
            assert fleet.named(A) == fleet.named(AAAA) == ALL

    run_virtual(story())


@pytest.mark.parametrize("held", [(), ("2001:db8:cd::1",)], ids=["missing", "of-a-cdn"])
def test_an_aaaa_record_that_leads_to_no_cluster_is_neither_created_nor_changed(
    held: tuple[str, ...],
) -> None:
    async def story() -> None:
        async with started(dual_stack(), ipv6=()) as fleet:
            if held:
                fleet.zone.set_records(RecordSet(name=NAME, record_type=AAAA, ttl=5, values=held))
            await fleet.carry_out("drain", "north")
            await fleet.carry_out("failback", "north")
            assert fleet.addresses("example-test", NAME, AAAA) == held

    run_virtual(story())


def test_a_stated_type_manages_only_that_record() -> None:
    async def story() -> None:
        async with started(dual_stack(name={"both_families": False})) as fleet:
            await fleet.lose_north()
            await fleet.clock.sleep(20)
            assert fleet.named(AAAA) == ALL

    run_virtual(story())


@pytest.mark.parametrize("on_shortage", [OnShortage.HOLD, OnShortage.PARTIAL])
@pytest.mark.parametrize("cause", CAUSES)
def test_after_a_loss_a_stuck_aaaa_record_does_not_delay_the_a_record_and_pages(
    cause: str, on_shortage: OnShortage
) -> None:
    async def story() -> None:
        async with with_stuck_ipv6(cause, on_shortage=on_shortage) as fleet:
            assert await fleet.lose_north() < 23  # 21 s without any AAAA record
            await fleet.clock.sleep(60)
            assert NORTH in fleet.named(AAAA)
            assert "AAAA" in fleet.pages()

    run_virtual(story())


def test_a_suspension_ends_although_the_aaaa_record_was_refused() -> None:
    async def story() -> None:
        async with started(adaptive(dual_stack())) as fleet:
            fleet.zone.refused_types.add(AAAA)
            await fleet.fail()
            assert await fleet.order(0) == "partial"
            assert (fleet.named(A), fleet.named(AAAA)) == ((SOUTH, WEST), ALL)
            assert "IPv6 clients stay behind" in fleet.pages()
            await fleet.heal()
            assert await fleet.order(100) == "done"
            assert (fleet.named(A), fleet.suspended) == (ALL, [])

    run_virtual(story())


@pytest.mark.parametrize("cause", CAUSES)
def test_a_drain_moves_the_a_record_and_keeps_the_replicas_that_a_stuck_aaaa_record_needs(cause: str) -> None:
    async def story() -> None:
        async with with_stuck_ipv6(cause) as fleet:
            run = await fleet.move("drain")
            outcome = outcome_of(run.plan, run)
            assert (outcome.state, fleet.named(A), fleet.running(NORTH)) == ("partial", (SOUTH, WEST), 4)
            assert "AAAA" in outcome.summary

    run_virtual(story())


def test_after_its_adoption_the_same_drain_moves_the_aaaa_record_and_stops_the_replicas() -> None:
    async def story() -> None:
        async with with_stuck_ipv6("not-adopted") as fleet:
            await fleet.move("drain")
            replacements = fleet.running(SOUTH)
            await fleet.clock.sleep(20)
            assert "left over" not in fleet.conditions(Severity.WARN)
            await fleet.ended((await fleet.ask("start", kind="adoption", domain="zone/example-test"))["run"])
            await fleet.carry_out("drain", "north")
            assert (fleet.named(AAAA), fleet.running(NORTH), fleet.running(SOUTH)) == (
                (SOUTH, WEST),
                0,
                replacements,
            )

    run_virtual(story())


@pytest.mark.parametrize("cause", CAUSES)
def test_the_forecast_and_the_status_say_no_while_the_aaaa_record_is_stuck(cause: str) -> None:
    async def story() -> None:
        async with with_stuck_ipv6(cause) as fleet:
            await fleet.ask("survivability")
            assert "AAAA" in fleet.conditions(Severity.WARN)
            north = (await fleet.context.survivability()).outcomes[0]
            assert [(one.answer, "AAAA" in one.why) for one in north.forecasts] == [("no", True)]

    run_virtual(story())


@pytest.mark.parametrize("lost", [False, True], ids=["drained", "lost"])
def test_a_standby_without_ipv6_gets_the_a_record(lost: bool) -> None:
    async def story() -> None:
        made = dual_stack(ipv6=(NORTH,), name={"publish": Publish.FIRST})
        (shop,) = made.applications
        rules = (PlacementRule(cluster=NORTH), PlacementRule(cluster=SOUTH, group=1))
        made = replace(
            made, applications=(replace(shop, workloads=(replace(shop.workloads[0], placement=rules),)),)
        )
        async with started(made, ipv4=(NORTH,), ipv6=(NORTH,), counts=(4, 0, 0)) as fleet:
            await (fleet.lose_north() if lost else fleet.move("drain"))
            assert (fleet.named(A), fleet.running(SOUTH), fleet.running(NORTH)) == ((SOUTH,), 4, 4)

    run_virtual(story())


@pytest.mark.parametrize("is_refused", [False, True], ids=["would-be-empty", "refused"])
def test_a_single_writer_is_not_drained_away_from_a_stuck_aaaa_record(is_refused: bool) -> None:
    async def story() -> None:
        made = dual_stack(ipv6=ALL if is_refused else (NORTH,), name={"publish": Publish.FIRST})
        (shop,) = made.applications
        writer = replace(
            shop.workloads[0],
            writers=Writers.SINGLE,
            placement=tuple(PlacementRule(cluster=cluster) for cluster in ALL),
        )
        made = replace(made, applications=(replace(shop, workloads=(writer,)),))
        async with started(made, ipv4=(NORTH,), ipv6=(NORTH,), counts=(1, 0, 0)) as fleet:
            if is_refused:
                fleet.zone.refused_types.add(AAAA)
                await fleet.clock.sleep(15)
            (part,) = (await fleet.ask("plan", kind="drain", domain="region/north"))["plan"]["applications"]
            assert part["left_out"]["code"] == ("in-vain" if is_refused else "empty-record-set")

    run_virtual(story())


def test_a_failback_returns_the_a_record_in_all_its_stages_although_aaaa_is_refused() -> None:
    async def story() -> None:
        made = dual_stack()
        north, *others = made.fleet.clusters
        north = replace(north, ipv4=tuple(f"198.51.100.{number}" for number in range(101, 105)))
        async with started(replace(made, fleet=replace(made.fleet, clusters=(north, *others)))) as fleet:
            await fleet.carry_out("drain", "north")
            replacements = fleet.running(SOUTH)
            fleet.zone.refused_types.add(AAAA)
            run = await fleet.move("failback")
            assert set(fleet.held.values) >= set(north.ipv4)
            assert (run.state, fleet.running(SOUTH)) == ("partial", replacements)

    run_virtual(story())


def test_a_sync_keeps_replicas_in_the_only_cluster_of_the_aaaa_record() -> None:
    async def story() -> None:
        made = dual_stack(ipv6=(NORTH,))
        async with started(made, ipv6=(NORTH,)) as fleet:
            (shop,) = made.applications
            web = replace(
                shop.workloads[0],
                placement=(PlacementRule(cluster=NORTH, weight=0), *shop.workloads[0].placement[1:]),
            )
            shop = replace(shop, workloads=(web,), dns=(replace(shop.dns[0], clusters=(SOUTH, WEST)),))
            await fleet.controller.in_force.use_policy(
                replace(made, generation="0" * 16, applications=(shop,))
            )
            await fleet.clock.sleep(20)
            await fleet.ended((await fleet.ask("start", kind="sync", applications=["shop"]))["run"])
            assert (fleet.named(A), fleet.named(AAAA)) == ((SOUTH, WEST), (NORTH,))
            assert fleet.running(NORTH) > 0

    run_virtual(story())


@pytest.mark.parametrize("ttl", [0, 10, 90])
def test_moves_keep_the_served_ttl_and_wait_for_it(ttl: int) -> None:
    async def story() -> None:
        async with started(dual_stack(), ttl=ttl) as fleet:
            run = await fleet.move("drain")
            assert run.state == "done"
            assert ttl + 5 in [step.seconds for step in run.plan.steps if isinstance(step, WaitStep)]
            assert {held.ttl for held in fleet.zone.current.record_sets.values()} == {ttl}

    run_virtual(story())


def test_a_drain_waits_for_a_ttl_that_was_lowered_just_before() -> None:
    async def story() -> None:
        async with started(dual_stack(), ttl=90) as fleet:
            fleet.publish(A, ALL, ttl=10)
            fleet.publish(AAAA, ALL, ttl=10)
            for waits_s in (95, 15):
                plan = (await fleet.ask("plan", kind="drain", domain="region/north"))["plan"]
                assert waits_s in [step.get("seconds") for step in plan["steps"]]
                await fleet.clock.sleep(95)

    run_virtual(story())


def test_a_failback_keeps_a_ttl_that_the_owner_has_lowered_since_the_drain() -> None:
    async def story() -> None:
        async with started(dual_stack(name={"keeps_ttl": False, "ttl": 5}), ipv6=(), ttl=30) as fleet:
            await fleet.carry_out("drain", "north")
            await fleet.controller.in_force.use_policy(replace(dual_stack(), generation="0" * 16))
            fleet.publish(A, (SOUTH, WEST), ttl=2)
            await fleet.carry_out("failback", "north")
            assert fleet.held.ttl == 2

    run_virtual(story())


@pytest.mark.parametrize(
    ("name", "remedy"),
    [
        (
            {},
            "write `ttl: 60s` beside shop.example.test in the policy, then run `failover dns repair example-test`",
        ),
        ({"keeps_ttl": False}, "To lower the TTL, run `failover dns repair example-test`"),
    ],
    ids=["unstated", "stated"],
)
def test_an_rto_counts_the_served_ttl_and_says_how_to_lower_it(name: dict[str, Any], remedy: str) -> None:
    async def story() -> None:
        made = dual_stack(name=name, rto_s=180.0, mode=Mode.RECOMMEND)
        async with started(made, ttl=600) as fleet:
            (rto,) = (await fleet.ask("survivability"))["rto"]
            assert (rto["ttl_s"], rto["holds"]) == (600, False)
            assert rto["sentence"].endswith(remedy)

            stated = dual_stack(name={"keeps_ttl": False}, rto_s=180.0, mode=Mode.RECOMMEND)
            await fleet.controller.in_force.use_policy(replace(stated, generation="0" * 16))
            await fleet.ended((await fleet.ask("start", kind="repair", domain="zone/example-test"))["run"])
            await fleet.clock.sleep(10)
            (rto,) = (await fleet.ask("survivability"))["rto"]
            assert (rto["ttl_s"], rto["holds"]) == (60, True)

    run_virtual(story())
