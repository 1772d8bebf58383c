"""Planned moves of a database's writer, against the shipped controller in virtual time. The fake's clients are the witness."""

import asyncio
from dataclasses import replace

import pytest

from failover.model.changes import DatabaseChange
from failover.model.database_steps import DatabaseAction
from failover.model.databases import DatabaseUse, Driver
from failover.model.errors import Refused
from failover.model.ids import ApplicationName
from failover.model.journal import RunState
from failover.model.policy import Policy, WorkloadRef
from failover.model.replication import MemberRole
from tests.support.database_fleet import (
    NORTH,
    ORDERS,
    PERSON,
    SOUTH,
    WEST,
    DatabaseFleet,
    database_policy,
    play,
)
from tests.support.policies import WEB

CART, CART_NAME = WorkloadRef(object_kind="Deployment", namespace="cart", name="cart"), "cart.example.test."


def with_cart(policy: Policy, *, beside: bool, **more: object) -> Policy:
    (shop,) = policy.applications
    cart = replace(
        shop,
        name=ApplicationName("cart"),
        workloads=(replace(shop.workloads[0], ref=CART),),
        dns=(replace(shop.dns[0], name=CART_NAME),),
        databases=(DatabaseUse(database=ORDERS, beside=beside),),
        **more,
    )
    return replace(policy, applications=(cart, shop))


def assert_all_at(fleet: DatabaseFleet, cluster: str, wanted: list[int]) -> None:
    assert (fleet.orders.writers(), fleet.named_writer(), fleet.published()) == (
        [cluster],
        cluster,
        [cluster],
    )
    assert (fleet.wanted(), fleet.orders.lost(fleet.orders.writers()[0])) == (wanted, [])


@pytest.mark.parametrize("standby", [0, 1])
def test_a_drain_and_its_failback_lose_nothing(standby: int) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.conditions() == {}
        assert (await fleet.carry_out("drain", "north")).state is RunState.DONE
        assert_all_at(fleet, SOUTH, [0, 6 + standby, 0])
        await fleet.clock.sleep(40)
        assert fleet.conditions() == {}
        assert (await fleet.carry_out("failback", "north")).state is RunState.DONE
        assert_all_at(fleet, NORTH, [6, standby, 0])
        await fleet.clock.sleep(40)
        assert (fleet.conditions(), fleet.log.pages) == ({}, [])
        assert fleet.clusters[NORTH].workloads[WEB].restarted_for == "orders-2"

    policy = database_policy(restart=True)
    (shop,) = policy.applications
    shop = replace(shop, workloads=(replace(shop.workloads[0], standby=standby),))
    play(story, replace(policy, applications=(shop,)))


def test_a_switch_stays_through_sync_and_failback() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert (await fleet.type("failover database switch orders --to south-1")).state is RunState.DONE
        assert_all_at(fleet, SOUTH, [0, 6, 0])
        assert fleet.orders.members[WEST].source == SOUTH
        await fleet.clock.sleep(40)
        assert fleet.conditions() == {}
        assert (await fleet.ask("plan", "sync", ""))["empty"]
        assert (await fleet.ask("plan", "switch", "orders", cluster=SOUTH))["empty"]
        await fleet.carry_out("drain", "south")
        assert_all_at(fleet, NORTH, [6, 0, 0])
        await fleet.clock.sleep(10)
        await fleet.type("failover database switch orders --to west-1")
        await fleet.clock.sleep(10)
        await fleet.carry_out("failback", "south")
        assert_all_at(fleet, WEST, [0, 0, 6])
        await fleet.clock.sleep(40)
        assert fleet.conditions() == {}

    play(story, database_policy(members=3))


def test_a_switch_after_which_the_old_writer_follows_nothing_is_not_done() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        def on_change(change: DatabaseChange) -> None:
            world.members[NORTH].faults.cut = change.action is DatabaseAction.PROMOTE

        world = fleet.orders
        world.on_change = on_change
        run = await fleet.type("failover database switch orders --to south-1")
        assert (run.state, "north-1 must replicate from south-1" in run.sentence) == (
            RunState.PARTIAL,
            True,
        )
        assert_all_at(fleet, SOUTH, [0, 6, 0])
        assert "copy-behind" in fleet.conditions()
        print(fleet.conditions())

    play(story, database_policy())


def test_a_drain_of_some_applications_leaves_the_database() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert (await fleet.carry_out("drain", "north", applications=["cart"])).state is RunState.DONE
        with pytest.raises(Refused, match="cannot move alone"):
            await fleet.carry_out("drain", "north", applications=["shop"])
        assert_all_at(fleet, NORTH, [6, 0, 0])
        assert fleet.published(CART_NAME) == [SOUTH, WEST]

    play(story, with_cart(database_policy(), beside=False))


def test_the_writer_stays_if_one_application_beside_it_cannot_move() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        del fleet.clusters[SOUTH].workloads[CART]
        with pytest.raises(Refused, match="moves only together with cart"):
            await fleet.carry_out("drain", "north")
        assert fleet.orders.changes == []

    play(story, with_cart(database_policy(), beside=True))


@pytest.mark.parametrize(
    ("fault", "sentence"),
    [
        ("cut", "s behind .* maxLag is 30 s"),
        ("paused", "resume it"),
        ("forbidden", "lacks the permission"),
        ("dead", "does not answer"),
    ],
)
def test_a_copy_that_is_not_sound_takes_no_move(fault: str, sentence: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        setattr(fleet.faults(SOUTH), fault, True)
        await fleet.clock.sleep(45)
        with pytest.raises(Refused, match=sentence):
            await fleet.carry_out("drain", "north")
        assert (fleet.orders.changes, fleet.pages()) == ([], set())
        assert ("copy-behind" in fleet.conditions()) == (fault != "paused")

    play(story, database_policy())


def test_a_copy_that_was_just_cut_off_says_that_it_streams_and_nothing_is_demoted() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(SOUTH).cut = True
        run = await fleet.carry_out("drain", "north")
        assert (run.state, fleet.orders.changes, fleet.published()) == (RunState.PARTIAL, [], [NORTH])

    play(story, database_policy())


def test_members_of_different_databases_are_named_and_never_promoted() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.members[SOUTH].system = "another"
        await fleet.clock.sleep(5)
        assert "system identifier" in fleet.conditions()["copy-diverged"].sentence
        fleet.faults(NORTH).crashed = True
        with pytest.raises(Refused, match="system identifier"):
            await fleet.type(
                "failover database promote orders --to south-1 --accept-loss --override copy-behind"
            )

    play(story, database_policy())


@pytest.mark.parametrize("member", [NORTH, SOUTH])
def test_a_move_that_hangs_without_a_writer_pages_long_before_it_gives_up(member: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(member).hangs = True
        moving = asyncio.ensure_future(fleet.carry_out("drain", "north"))
        await fleet.until(lambda: fleet.orders.changes, seconds=120)
        fleet.faults(NORTH).crashed = member == NORTH
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=75)
        assert not moving.done()
        assert "still waiting" in fleet.conditions()["no-writer"].sentence
        await moving

    play(story, database_policy())


def test_a_move_whose_target_is_promoted_by_hand_ends_and_pages_within_a_minute() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        moving = asyncio.ensure_future(fleet.carry_out("drain", "north"))
        await fleet.until(lambda: fleet.orders.changes, seconds=120)
        south = fleet.orders.members[SOUTH]
        south.source, south.role = None, MemberRole.WRITER
        await fleet.until(lambda: "run-partial" in fleet.pages(), seconds=60)
        assert (await moving).state is RunState.PARTIAL
        assert fleet.orders.writers() == [SOUTH]

    play(story, database_policy())


@pytest.mark.parametrize(
    ("member", "fault", "ends_at"),
    [(NORTH, "hangs", NORTH), (SOUTH, "ignores", SOUTH), (SOUTH, "hangs", SOUTH)],
)
def test_after_a_move_that_stops_halfway_one_command_gives_a_writer(
    member: str, fault: str, ends_at: str
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        setattr(fleet.faults(member), fault, True)
        assert (await fleet.carry_out("drain", "north")).state is RunState.PARTIAL
        assert fleet.published() == [NORTH]
        if member == NORTH:
            fleet.faults(NORTH).crashed = True
        await fleet.clock.sleep(5)
        (command,) = fleet.conditions()["no-writer"].commands
        assert command == f"failover database switch orders --to {ends_at}"
        setattr(fleet.faults(member), fault, False)
        fleet.faults(NORTH).crashed = False
        assert (await fleet.type(command)).state is RunState.DONE
        assert_all_at(fleet, ends_at, [6, 0, 0] if ends_at == NORTH else [0, 6, 0])

    play(story, database_policy())


@pytest.mark.parametrize("fault", ["dead", "unreachable"])
def test_a_demotion_is_undone_if_the_target_is_lost_before_its_promotion(fault: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        run = (await fleet.ask("start", "drain", "north"))["run"]
        await fleet.until(lambda: fleet.orders.changes, seconds=120, step=0.01)
        setattr(fleet.faults(SOUTH), fault, True)
        await fleet.until(lambda: not fleet.orders.writers(), seconds=10)
        await fleet.until(lambda: fleet.orders.writers() == [NORTH], seconds=35)
        assert (await fleet.finish(run)).state is RunState.PARTIAL
        assert (fleet.published(), fleet.orders.lost(NORTH)) == ([NORTH], [])
        setattr(fleet.faults(SOUTH), fault, False)
        await fleet.clock.sleep(30)
        assert (await fleet.carry_out("drain", "north")).state is RunState.DONE
        assert_all_at(fleet, SOUTH, [0, 6, 0])

    play(story, database_policy())


@pytest.mark.parametrize("crashes", [False, True])
def test_a_demotion_is_undone_once_if_the_target_stops_replaying(*, crashes: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        run = (await fleet.ask("start", "drain", "north"))["run"]
        await fleet.until(lambda: fleet.orders.changes, seconds=120, step=0.01)
        fleet.faults(SOUTH).paused = True
        if crashes:
            await fleet.until(lambda: len(fleet.orders.changes) == 2, seconds=180, step=0.01)
            await fleet.crash()
            controller = fleet.boot()
            await fleet.until(lambda: controller.acting, seconds=60)
        assert (await fleet.finish(run)).state is RunState.PARTIAL
        changes = [(one.action, one.cluster) for one in fleet.orders.changes]
        assert changes == [("demote", NORTH), ("promote", NORTH)]
        assert (fleet.orders.writers(), fleet.published(), fleet.orders.lost(NORTH)) == ([NORTH], [NORTH], [])

    play(story, database_policy())


def test_a_demotion_stands_once_the_promotion_was_sent() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(SOUTH).lose_answers = 1
        await fleet.ask("start", "drain", "north")
        await fleet.until(lambda: len(fleet.orders.changes) == 2, seconds=120, step=0.01)
        fleet.faults(SOUTH).unreachable = True
        await fleet.clock.sleep(60)
        assert fleet.orders.writers() == [SOUTH]

    play(story, database_policy())


@pytest.mark.parametrize("after_s", [0.6, 1.4, 2.0, 3.5, 5.0, 5.6, 6.5, 8.0, 9.5])
def test_a_crash_or_an_abort_in_mid_switch_promotes_once(after_s: float) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(NORTH).lose_answers = fleet.faults(SOUTH).lose_answers = 1
        run = (await fleet.ask("start", "switch", "orders", cluster=SOUTH))["run"]
        await fleet.clock.sleep(after_s)
        await fleet.crash()
        controller = fleet.boot()
        await fleet.until(lambda: controller.acting, seconds=60)
        await controller.command({**PERSON, "verb": "abort", "run": run})
        await fleet.finish(run)
        changes = [(one.action, one.cluster) for one in fleet.orders.changes]
        assert changes in ([], [("demote", NORTH), ("promote", SOUTH)])
        writer = SOUTH if changes else NORTH
        assert (fleet.orders.writers(), fleet.published(), fleet.orders.lost(writer)) == (
            [writer],
            [writer],
            [],
        )

    play(story, database_policy())


def test_a_handover_that_the_member_forgets_is_in_the_journal() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(SOUTH).ignores = True
        await fleet.carry_out("switch", "orders", cluster=SOUTH)
        fleet.orders.members[NORTH].handover, fleet.faults(SOUTH).ignores = None, False
        await fleet.carry_out("switch", "orders", cluster=SOUTH)
        assert fleet.orders.changes[-1].token.startswith(NORTH)
        assert_all_at(fleet, SOUTH, [0, 6, 0])

    play(story, database_policy())


def test_with_the_manual_driver_a_drain_adds_replicas_and_waits_for_the_writers_name() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        answer = await fleet.ask("start", "drain", "north")
        await fleet.finish(answer["run"])
        command = answer["expected_outcome"]["next_command"]
        assert (answer["expected_outcome"]["state"], fleet.wanted(), fleet.published()) == (
            "partial",
            [6, 6, 0],
            [NORTH],
        )
        assert (await fleet.type(command)).state is RunState.DONE
        assert (fleet.named_writer(), fleet.published(), fleet.wanted()) == (SOUTH, [SOUTH], [0, 6, 0])
        await fleet.clock.sleep(40)
        assert (fleet.orders.changes, fleet.conditions()) == ([], {})

    play(story, database_policy(driver=Driver.MANUAL))
