"""The driver for Aurora Global Database with the real SDK, against the strict fake."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from failover.databases.aurora_global.driver import AuroraDriver
from failover.health.replication import after_answer
from failover.model.database_steps import PromotionMethod
from failover.model.databases import Database
from failover.model.errors import Conflict, LocalFault, OutcomeUnknown, Rejected, Unavailable
from failover.model.replication import MemberRole, Replication
from tests.databases.aurora_fake import EU, SECRET, US, AuroraFake, Fault, database_at, serving
from tests.databases.driving import EXPIRED, PERMIT, SkippingClock, change_of
from tests.support.database_fleet import NORTH, SOUTH

WRITER, COPY, UNKNOWN = MemberRole.WRITER, MemberRole.COPY, MemberRole.UNKNOWN


@dataclass
class World:
    twin: AuroraFake
    clock: SkippingClock
    database: Database
    driver: AuroraDriver

    async def roles(self) -> list[tuple[MemberRole, MemberRole]]:
        return [
            (look.configured, look.role) for look in [await self.driver.look(one) for one in (NORTH, SOUTH)]
        ]


@pytest.fixture
async def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[World]:
    monkeypatch.setattr("failover.databases.aurora_global.driver.LAG_WAIT_S", 60.0)
    twin = AuroraFake(clock := SkippingClock())
    async with serving(twin, tmp_path) as database:
        made = World(twin, clock, database, AuroraDriver(database, {}, clock))
        yield made
        await made.driver.close()


async def test_a_switchover_goes_to_the_writers_region_once_and_never_shows_two_writers(world: World) -> None:
    assert await world.roles() == [(WRITER, WRITER), (COPY, COPY)]
    assert await world.driver.check() == ()
    change = await change_of(world.driver, "promote", SOUTH, NORTH)
    await world.driver.promote(PERMIT, change)
    assert await world.roles() == [(COPY, UNKNOWN), (WRITER, COPY)]
    assert "switchover" in (await world.driver.look(SOUTH)).unsteady
    await world.driver.promote(PERMIT, change)
    world.clock.skipped_s += 41
    assert await world.roles() == [(COPY, COPY), (WRITER, WRITER)]
    await world.driver.promote(PERMIT, change)
    assert [one for one in world.twin.calls if "over" in one[1]] == [(EU, "SwitchoverGlobalCluster")]
    old = await world.driver.look(NORTH)
    assert (old.source, old.estimate, old.streaming) == (SOUTH, None, False)
    world.clock.skipped_s += 180
    assert (await world.driver.look(NORTH)).streaming


async def test_a_dead_region_is_no_writer_and_only_a_lossy_way_leaves_it(world: World) -> None:
    await world.roles()
    world.twin.regions[EU].dead = True
    world.clock.skipped_s += 5
    with pytest.raises(Unavailable):
        await world.driver.look(NORTH)
    planned = await change_of(world.driver, "promote", SOUTH, NORTH)
    with pytest.raises(OutcomeUnknown):
        await world.driver.promote(PERMIT, planned)
    assert (world.twin.moves, (await world.driver.look(SOUTH)).configured) == ([], COPY)
    await world.driver.promote(PERMIT, replace(planned, way=PromotionMethod.UNFENCED))
    assert world.twin.moves == [(US, "FailoverGlobalCluster")]
    world.twin.regions[EU].dead = False
    assert await world.roles() == [(WRITER, WRITER), (WRITER, COPY)]
    world.clock.skipped_s += 240
    assert await world.roles() == [(COPY, COPY), (WRITER, WRITER)]
    assert not (await world.driver.look(NORTH)).streaming


async def test_the_new_writer_is_steady_although_rds_still_shows_the_failover(world: World) -> None:
    world.twin.waits_for_old_region = world.twin.regions[EU].dead = True
    change = replace(await change_of(world.driver, "promote", SOUTH, NORTH), way=PromotionMethod.UNFENCED)
    await world.driver.promote(PERMIT, change)
    assert (await world.driver.look(SOUTH)).role is COPY
    world.twin.regions[US].status = "modifying"
    world.clock.skipped_s += 41
    assert (await world.driver.look(SOUTH)).role is UNKNOWN
    world.twin.regions[US].status = "available"
    world.clock.skipped_s += 5
    look = await world.driver.look(SOUTH)
    assert (look.configured, look.role, look.unsteady) == (WRITER, WRITER, "")
    await world.driver.promote(PERMIT, change)
    assert world.twin.moves == [(US, "FailoverGlobalCluster")]


async def test_a_lost_answer_is_not_retried_and_the_next_look_shows_the_move(world: World) -> None:
    world.twin.regions[EU].loses_answers = True
    with pytest.raises(OutcomeUnknown):
        await world.driver.promote(PERMIT, await change_of(world.driver, "promote", SOUTH, NORTH))
    assert world.twin.calls.count((EU, "SwitchoverGlobalCluster")) == 1
    assert (await world.driver.look(SOUTH)).configured is WRITER


async def test_an_expired_permit_or_a_moved_writer_sends_nothing(world: World) -> None:
    change = await change_of(world.driver, "promote", SOUTH, NORTH)
    with pytest.raises(Conflict, match="expired before"):
        await world.driver.promote(EXPIRED, change)
    with pytest.raises(Conflict, match="has moved"):
        await world.driver.promote(PERMIT, replace(change, version="another writer"))
    assert not [one for one in world.twin.calls if "over" in one[1]]


async def test_a_region_that_hangs_holds_up_no_other_and_gathers_no_requests(world: World) -> None:
    world.twin.regions[EU].hangs = True
    for _ in range(5):
        look = asyncio.ensure_future(world.driver.look(NORTH))
        assert (await world.driver.look(SOUTH)).role is COPY
        assert look.cancel()
        world.clock.skipped_s += 6
    world.twin.released.set()
    assert (await world.driver.look(NORTH)).role is WRITER
    assert world.twin.calls.count((EU, "DescribeDBClusters")) <= 2


async def test_two_minutes_of_looks_ask_rds_every_six_seconds_and_cloudwatch_twice(world: World) -> None:
    for _ in range(58):
        await world.driver.look(SOUTH)
        world.clock.skipped_s += 2
    assert world.twin.calls.count((US, "DescribeGlobalClusters")) in range(20, 30)
    assert world.twin.calls.count((US, "GetMetricStatistics")) in (2, 3)


@pytest.mark.parametrize("metric", ["AuroraGlobalDBRPOLag", "AuroraGlobalDBReplicationLag"])
@pytest.mark.parametrize("writer_lives", [True, False])
async def test_the_estimate_stays_before_a_stall_and_the_lag_counts_while_the_writer_answers(
    world: World, metric: str, writer_lives: bool
) -> None:
    world.twin.regions[US].metric = metric
    await world.driver.look(NORTH)
    first, stall = await world.driver.look(SOUTH), world.clock.now().wall
    assert (first.streaming, first.lag_s) == (True, 0.8)
    world.twin.regions[US].stalled_at = stall.timestamp()
    world.clock.skipped_s += 600
    if writer_lives:
        await world.driver.look(NORTH)
    look = await world.driver.look(SOUTH)
    assert look.estimate is not None
    assert look.lag_s is not None
    assert 0 <= (stall - look.estimate).total_seconds() <= 61
    assert (look.streaming, look.lag_s > 480) == (False, writer_lives)


async def test_without_cloudwatch_the_role_is_known_and_the_time_is_not(world: World) -> None:
    world.twin.regions[US].refuses["GetMetricStatistics"] = Fault("AccessDeniedException", status=403)
    look = await world.driver.look(SOUTH)
    assert (look.role, look.estimate, look.streaming) == (COPY, None, False)
    (problem,) = await world.driver.check()
    assert (problem.target, problem.warning) == (SOUTH, False)
    assert "cloudwatch:GetMetricStatistics: grant" in problem.sentence
    world.twin.regions[US].refuses, world.twin.regions[US].metric = {}, "none"
    assert [
        (one.warning, "no replication lag data" in one.sentence) for one in await world.driver.check()
    ] == [(True, True)]


@pytest.mark.parametrize(
    ("fault", "role", "words"),
    [
        ({"instances": 0}, COPY, "has no DB instance: add one"),
        ({"version": "16.4"}, COPY, "version 16.4, but the writer has 16.6"),
        ({"joined": False}, UNKNOWN, "not a member of the global cluster orders"),
    ],
)
async def test_a_target_that_aws_would_refuse_has_an_obstacle(
    world: World, fault: dict[str, Any], role: MemberRole, words: str
) -> None:
    world.twin.regions[US] = replace(world.twin.regions[US], **fault)
    look = await world.driver.look(SOUTH)
    assert (look.role, words in look.obstacle) == (role, True)
    with pytest.raises((Rejected, LocalFault, Conflict)):
        await world.driver.promote(PERMIT, await change_of(world.driver, "promote", SOUTH, NORTH))
    assert world.twin.moves == []


@pytest.mark.parametrize("fault", [{"status": "stopped"}, {"status": "failing-over"}, {"instances": 0}])
async def test_a_primary_that_serves_nobody_is_no_writer(world: World, fault: dict[str, Any]) -> None:
    world.twin.regions[EU] = replace(world.twin.regions[EU], **fault)
    look = await world.driver.look(NORTH)
    assert (look.configured, look.role, bool(look.detail)) == (WRITER, UNKNOWN, True)


@pytest.mark.parametrize(
    ("code", "words"),
    [
        ("Throttling", "too many requests"),
        ("AccessDenied", "rds:DescribeGlobalClusters: grant"),
        ("SignatureDoesNotMatch", "does not match the access key"),
        ("GlobalClusterNotFoundFault", "check `globalCluster`"),
    ],
)
async def test_a_refusal_of_a_look_is_our_fault_and_quotes_no_secret(
    world: World, code: str, words: str
) -> None:
    world.twin.regions[EU].refuses["DescribeGlobalClusters"] = Fault(code, f"x-amz-security-token:{SECRET}")
    for _ in range(2):
        with pytest.raises(LocalFault, match=words) as raised:
            await world.driver.look(NORTH)
    assert (SECRET in str(raised.value), len(world.twin.calls)) == (False, 2)


async def test_corrected_credentials_are_read_without_a_restart(world: World, tmp_path: Path) -> None:
    database_at("", tmp_path, key="AKIAGONE")
    with pytest.raises(LocalFault, match="does not know the access key"):
        await world.driver.look(NORTH)
    database_at("", tmp_path)
    world.clock.skipped_s += 5
    assert (await world.driver.look(NORTH)).role is WRITER


async def test_a_patch_that_only_one_member_lacks_is_a_warning(world: World) -> None:
    world.twin.regions[US].pending_patch = "Upgrade to Aurora PostgreSQL 16.6.3"
    (problem,) = await world.driver.check()
    assert (problem.target, problem.warning, "16.6.3" in problem.sentence) == (SOUTH, True, True)
    world.twin.regions[EU].pending_patch = world.twin.regions[US].pending_patch
    assert await world.driver.check() == ()
    world.twin.regions[EU].refuses["DescribePendingMaintenanceActions"] = Fault("AccessDenied", status=403)
    (problem,) = await world.driver.check()
    assert (problem.warning, "rds:DescribePendingMaintenanceActions" in problem.sentence) == (True, True)


@pytest.mark.parametrize("was_member", [True, False])
async def test_a_cluster_outside_the_global_one_is_a_writer_only_if_it_was_a_member(
    world: World, was_member: bool
) -> None:
    seen = Replication()
    for mono, joined in enumerate((was_member, False, False)):
        world.twin.regions[US].joined = joined
        world.clock.skipped_s += 6
        look = await world.driver.look(SOUTH)
        seen = after_answer(seen, SOUTH, look, asked_mono=mono, when_asked=seen, deposed=())
    assert seen.member(SOUTH).look.role is (WRITER if was_member else UNKNOWN)
