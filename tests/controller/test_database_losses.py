"""The loss of a database's writer and its return, against the shipped controller in virtual time."""

import re
from dataclasses import replace
from datetime import datetime

import pytest

from failover.lab.fakes.database import InMemoryDatabaseDriver
from failover.model.databases import Driver, Promote
from failover.model.errors import Refused
from failover.model.journal import RunState
from failover.model.observation import Outcome
from failover.model.policy import Mode
from failover.model.replication import MemberRole
from tests.controller.test_database_switches import CART_NAME, with_cart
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

UNFENCED = {"promote": Promote.UNFENCED, "after_s": 90.0}


def actions(fleet: DatabaseFleet) -> list[tuple[str, str]]:
    return [(one.action, one.cluster) for one in fleet.orders.changes]


def printed_time(fleet: DatabaseFleet) -> datetime:
    (text,) = re.findall(r"writes after (\S+) UTC may be lost", fleet.conditions()["no-writer"].sentence)
    return datetime.fromisoformat(f"{fleet.clock.now().wall.date()}T{text}Z")


@pytest.mark.parametrize("restarts", [False, True], ids=["", "controller-restarts"])
def test_a_person_promotes_by_the_pages_command_and_the_printed_time_holds(restarts: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(SOUTH).cut = True
        await fleet.clock.sleep(6)
        fleet.kill(NORTH)
        if restarts:
            await fleet.crash()
            await fleet.start()
        await fleet.clock.sleep(120)
        assert (actions(fleet), fleet.wanted(), fleet.published()) == ([], [6, 6, 0], [NORTH])
        assert (fleet.pages(), len(fleet.runs())) == ({"loss", "no-writer", "dead-address"}, 1)
        first_lost = fleet.orders.lost(SOUTH)[0].at
        assert 0 <= (first_lost - printed_time(fleet)).total_seconds() <= (9 if restarts else 4)
        fleet.faults(SOUTH).cut = False
        assert (await fleet.type(*fleet.conditions()["no-writer"].commands)).state is RunState.DONE
        assert (fleet.orders.writers(), fleet.named_writer(), fleet.published()) == ([SOUTH], SOUTH, [SOUTH])
        await fleet.clock.sleep(5)
        assert set(fleet.conditions()) - {"vantage-silent", "few-vantages"} == {"loss", "unfenced"}

    play(story, database_policy())


@pytest.mark.parametrize("cloned", [True, False], ids=["cloned-anew", "on-its-old-data"])
def test_an_old_writer_that_somebody_starts_is_fenced_again_only_as_a_writer(cloned: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=200, step=1.0)
        fleet.faults(NORTH).starting = True
        await fleet.revive(NORTH)
        assert actions(fleet) == [("promote", SOUTH), ("fence", NORTH)]
        old = fleet.orders.members[NORTH]
        old.fenced = False
        await fleet.clock.sleep(60)
        assert (len(actions(fleet)), "unfenced" in fleet.conditions()) == (2, True)
        if cloned:
            fleet.orders.clone(NORTH, SOUTH)
        else:
            old.role, old.faults.starting = MemberRole.WRITER, False
        await fleet.clock.sleep(10)
        assert actions(fleet)[2:] == ([] if cloned else [("fence", NORTH)])
        assert (fleet.orders.writers(), "copy-diverged" in fleet.conditions()) == ([SOUTH], not cloned)

    play(story, database_policy(**UNFENCED))


@pytest.mark.parametrize("promote", [{}, UNFENCED], ids=["person", "unfenced"])
def test_a_switchover_that_a_dying_region_never_took_keeps_no_failover_out(
    promote: dict[str, object],
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.drivers[ORDERS] = InMemoryDatabaseDriver(fleet.orders)  # AWS answers without the cluster
        await fleet.crash()
        await fleet.start()
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: "writer-stranded" in fleet.pages(), seconds=60, step=1.0)
        await fleet.clock.sleep(10)
        run = (await fleet.ask("start", "switch", "orders", cluster=SOUTH))["run"]
        fleet.faults(NORTH).dead = True
        died = fleet.clock.now().mono
        assert (await fleet.finish(run)).state is not RunState.DONE
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=120, step=1.0)
        assert fleet.clock.now().mono - died < 30
        if not promote:
            assert (await fleet.type(*fleet.conditions()["no-writer"].commands)).state is RunState.DONE
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=200, step=1.0)
        assert [(one.cluster, one.way.lossy, one.other) for one in fleet.orders.changes] == [
            (SOUTH, True, NORTH)
        ]

    play(story, database_policy(driver=Driver.AURORA_GLOBAL, **promote))


def test_the_old_writer_is_fenced_at_its_return_and_the_failback_waits_for_its_rejoin() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.cut_off_region(NORTH)
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=200, step=1.0)
        assert fleet.orders.writers() == [NORTH, SOUTH]
        await fleet.clock.sleep(30)
        fleet.revive_cluster(NORTH)
        assert await fleet.until(lambda: fleet.orders.writers() == [SOUTH], seconds=60) <= 5
        await fleet.revive(NORTH)
        assert "bytes of WAL" in fleet.conditions()["copy-diverged"].sentence
        with pytest.raises(Refused, match="not a standby database yet"):
            await fleet.carry_out("failback", "north")
        with pytest.raises(Refused, match="By hand:"):
            await fleet.type(*fleet.conditions()["copy-diverged"].commands)
        fleet.orders.clone(NORTH, SOUTH)
        await fleet.clock.sleep(10)
        kept = list(fleet.orders.members[SOUTH].log)
        assert (await fleet.carry_out("failback", "north")).state is RunState.DONE
        assert (fleet.orders.writers(), fleet.published(), fleet.wanted()) == ([NORTH], [NORTH], [6, 0, 0])
        assert fleet.orders.members[NORTH].log[: len(kept)] == kept
        await fleet.clock.sleep(40)
        assert (fleet.conditions(), fleet.log.pages.count("database")) == ({}, 1)

    play(story, database_policy(**UNFENCED))


@pytest.mark.parametrize("promote", [Promote.PERSON, Promote.WHEN_FENCED])
def test_a_partition_promotes_nothing_and_the_writer_stays(promote: Promote) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.cut_off_region(NORTH)
        await fleet.clock.sleep(200)
        assert fleet.published(CART_NAME) == [SOUTH, WEST]
        await fleet.revive(NORTH)
        assert (await fleet.carry_out("failback", "north")).state is RunState.DONE
        assert (actions(fleet), fleet.published(), fleet.wanted()) == ([], [NORTH], [6, 0, 0])
        await fleet.clock.sleep(40)
        assert fleet.conditions() == {}

    play(story, with_cart(database_policy(promote=promote), beside=False))


def test_replicas_that_waited_for_a_promotion_go_by_a_sync_once_the_writer_is_back() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.cut_off_region(NORTH)
        await fleet.until(lambda: fleet.wanted() == [6, 6, 0], seconds=120, step=1.0)
        await fleet.clock.sleep(30)
        await fleet.revive(NORTH)
        await fleet.until(lambda: "`failover sync shop`" in "".join(fleet.log.lines), seconds=60, step=1.0)
        assert (await fleet.carry_out("sync", "")).state is RunState.DONE
        assert (actions(fleet), fleet.published(), fleet.wanted()) == ([], [NORTH], [6, 0, 0])

    play(story, database_policy())


def test_when_fenced_stops_the_writer_first_and_takes_the_most_advanced_copy() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(SOUTH).cut = True
        await fleet.clock.sleep(5)
        fleet.faults(NORTH).crashed, fleet.paths.data[NORTH] = True, Outcome.REFUSED
        await fleet.until(lambda: fleet.published() == [WEST], seconds=120, step=1.0)
        assert actions(fleet) == [("fence", NORTH), ("promote", WEST), ("follow", SOUTH)]
        fleet.faults(NORTH).crashed = False
        assert fleet.orders.writers() == [WEST]

    play(story, database_policy(promote=Promote.WHEN_FENCED, members=3))


@pytest.mark.parametrize("beside", [True, False])
def test_a_writer_that_still_answers_moves_only_for_an_application_beside_it(beside: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.data[NORTH] = Outcome.REFUSED
        await fleet.until(lambda: NORTH not in fleet.published(), seconds=120, step=1.0)
        await fleet.clock.sleep(20)
        writer = SOUTH if beside else NORTH
        assert (fleet.orders.writers(), fleet.orders.lost(writer)) == ([writer], [])

    play(story, database_policy(beside=beside))


@pytest.mark.parametrize("hindrance", ["stale-copy", "pause", "strict-mode", "still-connected"])
def test_unfenced_waits(hindrance: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        if hindrance == "stale-copy":
            fleet.faults(SOUTH).cut = True
            await fleet.clock.sleep(60)
        if hindrance == "pause":
            await fleet.controller.command({**PERSON, "verb": "pause"})
        fleet.kill_cluster(NORTH)
        fleet.faults(NORTH).dead = hindrance != "still-connected"
        await fleet.clock.sleep(250)
        assert (actions(fleet), fleet.published()) == ([], [NORTH])
        assert ("--override copy-behind" in fleet.conditions()["no-writer"].commands[0]) == (
            hindrance == "stale-copy"
        )

    mode = Mode.RECOMMEND if hindrance == "strict-mode" else Mode.AUTO
    play(story, with_cart(database_policy(**UNFENCED), beside=False, mode=mode))


def test_under_approve_the_promotion_waits_with_the_applications_beside_it() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.clock.sleep(150)
        (run,) = (one for one in fleet.runs() if not one.state.final and "shop" in one.applications)
        assert (run.state, actions(fleet)) == (RunState.AWAITING_APPROVAL, [])
        await fleet.controller.command({**PERSON, "verb": "approve", "run": run.id})
        await fleet.finish(run.id)
        assert (fleet.orders.writers(), fleet.published()) == ([SOUTH], [SOUTH])

    play(story, with_cart(database_policy(**UNFENCED), beside=False, mode=Mode.APPROVE))


@pytest.mark.parametrize(("seconds", "pages"), [(40, 0), (110, 0), (150, 1)])
def test_a_failover_inside_a_member_pages_only_if_slow_and_a_fork_under_the_copy_is_named(
    seconds: int, pages: int
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.members[NORTH].instances, fleet.faults(NORTH).crashed = 2, True
        await fleet.clock.sleep(seconds)
        fleet.orders.elect(NORTH, loses=20)
        await fleet.clock.sleep(45)
        assert (len(fleet.log.pages), actions(fleet), set(fleet.conditions())) == (
            pages,
            [],
            {"copy-diverged"},
        )

    play(story, database_policy(promote=Promote.WHEN_FENCED))


@pytest.mark.parametrize(
    ("fault", "code", "pages"),
    [
        ("forbidden", "database-unseen", False),
        ("unreachable", "database-unseen", False),
        ("crashed", "no-writer", True),
        ("paused", "member-not-ready", False),
    ],
)
def test_a_writer_that_is_unwell_pages_only_if_it_is_seen_to_be_gone(
    fault: str, code: str, pages: bool
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        setattr(fleet.faults(NORTH), fault, True)
        await fleet.clock.sleep(90)
        assert (set(fleet.conditions()), bool(fleet.pages())) == ({code}, pages)

    play(story, database_policy(promote=Promote.WHEN_FENCED))


def test_of_two_writers_a_person_keeps_one() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        south = fleet.orders.members[SOUTH]
        south.source, south.role = None, MemberRole.WRITER
        await fleet.clock.sleep(10)
        assert (fleet.pages(), actions(fleet)) == ({"two-writers"}, [])
        with pytest.raises(Refused, match="two writers"):
            await fleet.carry_out("drain", "north")
        await fleet.type(*fleet.conditions()["two-writers"].commands)
        assert (fleet.orders.writers(), fleet.published(), fleet.pages()) == ([NORTH], [NORTH], set())

    play(story, database_policy())


def test_a_promotion_beside_a_writer_that_answers_is_refused() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        with pytest.raises(Refused, match="writer-answers"):
            await fleet.type("failover database promote orders --to south-1 --accept-loss")

    play(story, database_policy())


def test_patroni_without_a_fence_pages_two_writers_until_a_person_discards() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=200, step=1.0)
        with pytest.raises(Refused, match="only rewind a running member"):
            await fleet.type("failover database rejoin orders --member north-1 --discard")
        await fleet.revive(NORTH)
        assert ("two-writers" in fleet.pages(), actions(fleet)) == (True, [("promote", SOUTH)])
        with pytest.raises(Refused, match="two writers"):
            await fleet.carry_out("failback", "north")
        assert (
            await fleet.type("failover database rejoin orders --member north-1 --discard")
        ).state is RunState.DONE
        assert (await fleet.carry_out("failback", "north")).state is RunState.DONE
        assert (fleet.orders.writers(), fleet.published()) == ([NORTH], [NORTH])

    play(story, database_policy(driver=Driver.PATRONI, **UNFENCED))


def test_with_the_manual_driver_a_persons_word_makes_the_old_writer_a_copy() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.wanted() == [6, 6, 0], seconds=120, step=1.0)
        await fleet.clock.sleep(20)
        await fleet.type(*fleet.conditions()["no-writer"].commands)
        await fleet.revive(NORTH)
        assert (await fleet.type(*fleet.conditions()["unfenced"].commands)).state is RunState.DONE
        with pytest.raises(Refused, match="failover database switch orders --to north-1"):
            await fleet.carry_out("failback", "north")
        assert (await fleet.type("failover database switch orders --to north-1")).state is RunState.DONE
        assert (fleet.named_writer(), fleet.published(), fleet.wanted()) == (NORTH, [NORTH], [6, 0, 0])
        await fleet.clock.sleep(40)
        assert fleet.conditions() == {}

    play(story, database_policy(driver=Driver.MANUAL))


@pytest.mark.parametrize("automatic", [False, True])
def test_survivability_says_who_promotes(automatic: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        answer = await fleet.controller.command(
            {**PERSON, "verb": "survivability", "domains": ["region/north", "region/south"]}
        )
        north, south = answer["outcomes"]
        assert (north["survives"], north["unplaced"], south["survives"]) == (automatic, 0, True)
        assert north["databases"][0]["copy"] == SOUTH

    play(story, database_policy(**UNFENCED if automatic else {}))


def test_a_forked_copy_stays_diverged_when_the_writer_passes_its_position() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.idle = True
        await fleet.clock.sleep(5)
        fleet.orders.elect(NORTH, loses=4)
        await fleet.until(lambda: "copy-diverged" in fleet.conditions(), seconds=10, step=1.0)
        north, south = (fleet.orders.members[name].log for name in (NORTH, SOUTH))
        north += [replace(one, number=-one.number) for one in south[len(north) :]]
        await fleet.clock.sleep(10)
        assert "copy-diverged" in fleet.conditions()

    play(story, database_policy())


@pytest.mark.parametrize("beyond", [False, True])
def test_a_copy_that_missed_the_promotion_gets_a_new_source_unless_it_has_more_writes(beyond: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(SOUTH if beyond else WEST).cut = fleet.faults(WEST).unreachable = True
        await fleet.clock.sleep(12)
        fleet.kill(NORTH)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=120, step=1.0)
        await fleet.type(*fleet.conditions()["no-writer"].commands)
        fleet.faults(SOUTH).cut = fleet.faults(WEST).cut = fleet.faults(WEST).unreachable = False
        await fleet.clock.sleep(45)
        command = "failover database switch orders --to south-1"
        assert list(fleet.conditions()["copy-diverged" if beyond else "copy-behind"].commands) == [
            command
        ] * (not beyond)
        if beyond:
            await fleet.ask("start", "switch", "orders", cluster=SOUTH)
            await fleet.clock.sleep(10)
        else:
            await fleet.type(command)
        assert fleet.orders.members[WEST].source == (NORTH if beyond else SOUTH)

    play(story, database_policy(members=3))


def test_a_sync_takes_the_clients_from_a_writer_that_cannot_be_fenced() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        south = fleet.orders.members[SOUTH]
        south.source, south.role = None, MemberRole.WRITER
        await fleet.until(lambda: "two-writers" in fleet.pages(), seconds=20, step=1.0)
        await fleet.type(*fleet.conditions()["two-writers"].commands)
        assert (await fleet.carry_out("sync", "", applications=["shop"])).state is RunState.DONE
        assert fleet.published() == [NORTH, WEST]

    play(story, database_policy(driver=Driver.PATRONI, beside=False, shop={"floor": 60}))


def test_a_copy_of_the_old_writer_is_not_safe_with_one_that_others_have_promoted() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        south, promoted = fleet.orders.members[SOUTH], fleet.clock.now().wall
        south.source, south.role = None, MemberRole.WRITER
        await fleet.clock.sleep(10)
        fleet.faults(NORTH).unreachable = True
        await fleet.clock.sleep(45)
        context = fleet.controller.context
        state = context.databases.states(context.now())[ORDERS]
        assert (state.writer, state.safe_until(WEST, context.now()) <= promoted) == (SOUTH, True)
        await fleet.type("failover database switch orders --to south-1")
        assert (fleet.orders.members[WEST].source, "copy-diverged" in fleet.conditions()) == (NORTH, True)

    play(story, database_policy(members=3))


def test_a_copy_with_writes_that_the_writer_has_lost_is_named_also_once_the_writer_is_gone() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.elect(NORTH, loses=12)
        await fleet.until(lambda: "copy-diverged" in fleet.conditions(), seconds=30)
        assert "save its data" in fleet.conditions()["copy-diverged"].sentence
        fleet.orders.members[NORTH].instances, fleet.faults(NORTH).crashed = 2, True
        await fleet.clock.sleep(20)
        assert (set(fleet.conditions()), fleet.pages()) == ({"copy-diverged", "database-unseen"}, set())
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=135)
        await fleet.until(lambda: bool(fleet.conditions()["no-writer"].commands), seconds=105)
        await fleet.type(fleet.conditions()["no-writer"].commands[0])
        assert fleet.orders.writers() == [SOUTH]

    play(story, database_policy())


def test_a_plan_says_that_a_copy_loses_what_an_unfenced_writer_still_sends_it() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=120, step=1.0)
        run = await fleet.type(*fleet.conditions()["no-writer"].commands)
        assert ("follow", WEST) in actions(fleet)
        warning = re.compile(r"at west-1 .* from south-1 .*north-1.* erased .* only at north-1")
        assert any(warning.search(note) for part in run.plan.applications for note in part.notes)

    play(story, database_policy(members=3))


def test_a_copy_keeps_its_source_while_that_is_seen_to_write() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(NORTH).cut = True
        await fleet.clock.sleep(12)
        await fleet.type(
            "failover database promote orders --to south-1 --accept-loss --override writer-answers"
        )
        assert actions(fleet) == [("promote", SOUTH)]

    play(story, database_policy(members=3, driver=Driver.PATRONI))


def test_a_fencing_that_failed_stops_paging_once_the_old_writer_is_stopped() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=200, step=1.0)
        fleet.faults(NORTH).ignores = True
        await fleet.revive(NORTH)
        await fleet.until(lambda: "run-partial" in fleet.pages(), seconds=120, step=1.0)
        fleet.orders.configure(NORTH, fenced=True, source=None)
        await fleet.until(lambda: not fleet.pages(), seconds=60, step=1.0)

    play(story, database_policy(**UNFENCED))


def test_a_saved_plan_is_refused_if_it_showed_a_later_recovery_point() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.controller.command({**PERSON, "verb": "pause", "reason": "by hand"})
        fleet.kill(NORTH)
        await fleet.clock.sleep(150)
        saved = await fleet.ask("plan", "evacuation", "region/north")
        apply = {**PERSON, "verb": "apply", "plan": saved["plan"], "hash": saved["hash"]}
        (move,) = (one["database"] for one in saved["plan"]["applications"] if one.get("database"))
        actual, move["safe_until"] = move["safe_until"], fleet.clock.now().wall.isoformat()
        with pytest.raises(Refused, match="more-loss"):
            await fleet.controller.command(apply)
        assert actions(fleet) == []
        move["safe_until"] = actual
        await fleet.finish((await fleet.controller.command(apply))["run"])
        assert fleet.orders.writers() == [SOUTH]

    play(story, database_policy(**UNFENCED))


def test_an_approval_is_refused_once_the_shown_recovery_point_is_lost() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.clock.sleep(150)
        (run,) = (one for one in fleet.runs() if not one.state.final and "shop" in one.applications)
        approve, seen = {**PERSON, "verb": "approve", "run": run.id}, fleet.controller.context.databases._seen
        ((name, (identity, known)),) = seen.items()
        members = tuple(replace(one, safe=None) for one in known.members)
        seen[name] = identity, replace(known, samples=(), members=members)
        with pytest.raises(Refused, match="more-loss"):
            await fleet.controller.command(approve)
        assert actions(fleet) == []
        seen[name] = identity, known
        await fleet.controller.command(approve)
        await fleet.finish(run.id)
        assert fleet.orders.writers() == [SOUTH]

    play(story, with_cart(database_policy(**UNFENCED), beside=False, mode=Mode.APPROVE))


def test_a_saved_plan_does_not_stand_for_accept_loss() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.clock.sleep(60)
        shown = await fleet.ask("plan", "switch", "orders", cluster=SOUTH, accept_loss=True)
        with pytest.raises(Refused, match="stale-plan"):
            await fleet.controller.command(
                {**PERSON, "verb": "apply", "plan": shown["plan"], "hash": shown["hash"]}
            )
        assert actions(fleet) == []

    play(story, database_policy(shop={"mode": Mode.RECOMMEND}))


def test_an_old_writer_that_returns_out_of_reach_pages_until_it_is_fenced() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=200, step=1.0)
        fleet.faults(NORTH).unreachable = True
        await fleet.revive(NORTH)
        assert "unfenced" not in fleet.pages()
        await fleet.until(lambda: "unfenced" in fleet.pages(), seconds=30, step=2.0)
        assert fleet.orders.writers() == [NORTH, SOUTH]
        fleet.faults(NORTH).unreachable = False
        await fleet.until(lambda: fleet.orders.writers() == [SOUTH], seconds=30, step=2.0)
        assert not fleet.pages()

    play(story, database_policy(**UNFENCED))


def test_a_promotion_by_hand_beside_an_unreadable_writer_may_make_two_writers() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(NORTH).unreachable = True
        south = fleet.orders.members[SOUTH]
        south.source, south.role = None, MemberRole.WRITER
        await fleet.until(lambda: "two-writers" in fleet.pages(), seconds=45, step=2.0)
        assert "dead-address" not in fleet.conditions()
        assert (await fleet.type(*fleet.conditions()["two-writers"].commands)).state is RunState.DONE
        assert (fleet.named_writer(), fleet.published(), fleet.pages()) == (SOUTH, [SOUTH], set())
        fleet.faults(NORTH).unreachable = False
        await fleet.until(lambda: fleet.orders.writers() == [SOUTH], seconds=30, step=2.0)

    play(story, database_policy())


def test_an_incomplete_rejoin_pages_until_the_member_replicates() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=200, step=1.0)
        await fleet.revive(NORTH)
        fleet.faults(SOUTH).cut = True
        await fleet.type("failover database rejoin orders --member north-1 --discard")
        assert "run-partial" in fleet.pages()
        fleet.faults(SOUTH).cut = False
        fleet.orders.clone(NORTH, SOUTH)
        await fleet.until(lambda: not fleet.pages(), seconds=30, step=2.0)

    play(story, database_policy(driver=Driver.PATRONI, **UNFENCED))
