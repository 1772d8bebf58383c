"""A copy that an archive feeds is ordinary, silence is no evidence, and `done` means that commits return."""

import re
from dataclasses import replace

import pytest

from failover.controller.diagnostics.database_checks import check_database
from failover.health.replication import after_answer
from failover.lab.fakes.database import InMemoryDatabaseDriver
from failover.model.databases import Driver, Promote
from failover.model.errors import FailoverError
from failover.model.journal import RunState
from failover.model.replication import MemberReport, MemberRole, Replication
from tests.support.database_fleet import NORTH, ORDERS, SOUTH, DatabaseFleet, database_policy, play

TIMEOUT_S = 120.0
SWITCH, PROMOTE = (
    "failover database switch orders --to south-1",
    "failover database promote orders --to south-1 --accept-loss",
)


async def fed_by_an_archive(fleet: DatabaseFleet, for_s: float = 2.5 * TIMEOUT_S) -> None:
    fleet.orders.archive_timeout_s = TIMEOUT_S
    await stays(fleet, set(), for_s)


async def stays(fleet: DatabaseFleet, allowed: set[str], for_s: float) -> None:
    for _ in range(int(for_s / 10)):
        await fleet.clock.sleep(10)
        assert fleet.conditions().keys() <= allowed, fleet.conditions()


def test_with_every_default_a_healthy_copy_is_not_behind_and_a_switch_loses_nothing() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fed_by_an_archive(fleet)
        assert (await fleet.type(SWITCH)).state is RunState.DONE
        assert (fleet.orders.writers(), fleet.orders.lost(SOUTH)) == ([SOUTH], [])
        await stays(fleet, set(), 1.5 * TIMEOUT_S)
        fleet.faults(NORTH).cut = True
        await fleet.until(lambda: "copy-behind" in fleet.conditions(), seconds=TIMEOUT_S + 70, step=5)
        assert re.search(r"archive_timeout of 120 s\. .*archive", fleet.conditions()["copy-behind"].sentence)

    play(story, database_policy())


def test_a_silent_api_server_pages_nobody_and_no_promotion_is_accepted() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fed_by_an_archive(fleet)
        fleet.faults(NORTH).unreachable = True
        await stays(fleet, {"database-unseen"}, 300)
        assert fleet.conditions()["database-unseen"].commands == ("failover validate --live",)
        with pytest.raises(FailoverError, match=r"no evidence .* orders at north-1 has stopped"):
            await fleet.type(f"{PROMOTE} --override copy-behind")
        assert fleet.orders.writers() == [NORTH]

    play(story, database_policy(promote=Promote.UNFENCED, after_s=30.0))


@pytest.mark.parametrize("archive", [False, True])
@pytest.mark.parametrize("instances", [1, 3])
def test_an_api_that_shows_no_primary_pages_at_once_or_after_the_election_time(
    archive: bool, instances: int
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.members[NORTH].instances = instances
        if archive:
            await fed_by_an_archive(fleet)
        fleet.faults(NORTH).crashed = True
        await stays(fleet, {"database-unseen"}, 110 if instances > 1 else 20)
        await fleet.until(
            lambda: "no-writer" in fleet.pages(), seconds=20 if archive or instances > 1 else 50, step=2
        )
        assert (await fleet.type(fleet.conditions()["no-writer"].commands[0])).state is RunState.DONE
        assert fleet.orders.writers() == [SOUTH]

    play(story, database_policy())


@pytest.mark.parametrize(("max_lag_s", "writers"), [(30.0, []), (200.0, [SOUTH])])
def test_automation_keeps_its_limit_unless_max_lag_is_set(max_lag_s: float, writers: list[str]) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fed_by_an_archive(fleet)
        await fleet.clock.sleep((90 - fleet.clock.now().mono) % TIMEOUT_S)
        fleet.kill(NORTH)
        await fleet.clock.sleep(120)
        assert (fleet.orders.writers(), "no-writer" in fleet.pages()) == (writers, not writers)

    play(story, database_policy(promote=Promote.UNFENCED, after_s=30.0, max_lag_s=max_lag_s))


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({}, ""),
        ({"max_lag_s": 200.0, "rpo_s": 200.0}, ""),
        ({"names_default_lag": True}, "maxLag (30 s)"),
        ({"rpo_s": 60.0}, "cannot meet the rpo of 60 s"),
        ({"promote": Promote.WHEN_FENCED}, "default maxLag of an automatic promotion"),
    ],
)
def test_the_live_check_names_a_limit_that_an_archive_cannot_meet(
    fields: dict[str, object], named: str
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.archive_timeout_s = TIMEOUT_S
        found = await check_database(
            fleet.policy.database(ORDERS), InMemoryDatabaseDriver(fleet.orders), (), fleet.clock
        )
        assert [(named in one.sentence, one.warning) for one in found] == [(True, False)] * bool(named)

    play(story, database_policy(**fields))


@pytest.mark.parametrize(("tail", "is_safe"), [(0, True), (0x60, True), (0x5000, False)])
def test_the_records_that_an_idle_server_never_archives_are_no_lag(tail: int, is_safe: bool) -> None:
    seen, boundary = Replication(), 5 << 24
    writer = MemberReport(role=MemberRole.WRITER, position=boundary + tail, archive_timeout_s=300.0)
    copy = MemberReport(role=MemberRole.COPY, position=boundary, from_archive=True)
    for second in range(0, 400, 2):
        for name, look in ((NORTH, writer), (SOUTH, copy)):
            seen = after_answer(seen, name, look, asked_mono=second, when_asked=seen, deposed=())
        assert not (tail and second <= 300 and seen.member(SOUTH).safe), "the tail may still hold a commit"
    safe = seen.member(SOUTH).safe
    assert (safe is not None and safe.mono == 398) is is_safe


def test_a_promotion_after_which_no_commit_returns_is_announced_ends_partial_and_keeps_the_page() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.members[SOUTH].strict = True
        await fleet.clock.sleep(10)
        (problem,) = await check_database(
            fleet.policy.database(ORDERS), InMemoryDatabaseDriver(fleet.orders), (), fleet.clock
        )
        assert "could not commit" in problem.sentence
        with pytest.raises(FailoverError, match="orders would hang at south-1"):
            await fleet.type(SWITCH)
        fleet.kill(NORTH)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=60, step=2)
        await fleet.clock.sleep(30)
        run = await fleet.type(fleet.conditions()["no-writer"].commands[0])
        assert any("will hang at south-1" in note for part in run.plan.applications for note in part.notes)
        assert (run.state, fleet.named_writer(), fleet.published()) == (RunState.PARTIAL, SOUTH, [SOUTH])
        assert re.search(r"cannot commit.*: strict", fleet.conditions()["no-writer"].sentence)
        assert not [one for one in fleet.orders.acknowledged if one.member == SOUTH]
        fleet.orders.members[SOUTH].instances = 2
        await fleet.until(lambda: "no-writer" not in fleet.conditions(), seconds=10, step=1)
        assert fleet.orders.acknowledged[-1].member == SOUTH

    play(story, database_policy())


def test_a_switch_to_a_strict_member_with_two_instances_is_done() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.members[SOUTH].strict, fleet.orders.members[SOUTH].instances = True, 2
        await fleet.clock.sleep(10)
        assert (await fleet.type(SWITCH)).state is RunState.DONE

    play(story, database_policy())


@pytest.mark.parametrize("same", [True, False])
def test_patroni_is_not_asked_to_rewind_between_equal_timelines(same: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        look = fleet.orders.look
        fleet.orders.look = lambda at: replace(look(at), timeline=5 if same or at == SOUTH else 4)
        await fleet.type(f"{PROMOTE} --override writer-answers")
        rejoin = "failover database rejoin orders --member north-1 --discard"
        if same:
            with pytest.raises(FailoverError, match=r"both on timeline 5, .*rewind nothing"):
                await fleet.type(rejoin)
        else:
            assert (await fleet.type(rejoin)).state is RunState.DONE

    play(story, database_policy(driver=Driver.PATRONI))


def test_a_lone_instance_that_its_operator_restarts_gets_the_election_time() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        look = fleet.orders.look
        fleet.orders.look = lambda at: replace(
            look(at), unsteady="its operator is restarting it" * (at == NORTH)
        )
        fleet.faults(NORTH).crashed = True
        await stays(fleet, {"database-unseen"}, 110)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=20, step=2)

    play(story, database_policy())


def test_a_switch_through_an_archive_pages_only_after_140_s_without_a_writer() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fed_by_an_archive(fleet)
        fleet.faults(SOUTH).hangs = True
        await fleet.ask("start", "switch", "orders", cluster=SOUTH)
        await fleet.until(lambda: not fleet.orders.writers(), seconds=2 * TIMEOUT_S, step=1)
        await fleet.clock.sleep(125)
        assert "no-writer" not in fleet.pages()
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=30, step=1)

    play(story, database_policy())
