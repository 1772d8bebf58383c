"""Without a `connectionDrain`, replicas stop only after their ingress has closed a connection. In virtual time."""

from dataclasses import replace

import pytest

from failover.controller.decisions.offered_commands import request_of_command
from failover.model.drills import DrillOutcome
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.journal import Run, RunState
from failover.model.observation import ProbeKind
from failover.model.policy import DataProbe, PlacementRule, Workload
from failover.model.steps import watched_waits
from failover.planner.moves.connections import WATCH_MAX_S
from tests.controller.test_connection_drain import (
    AFTER_TTL_S,
    about_connections,
    seconds_from_dns_to_stop,
    shop_policy,
    ten_seconds_into_the_wait,
)
from tests.controller.test_drills import MONTHLY, end, is_home, say
from tests.controller.test_writers_with_volumes import one_writer, with_writer, writer_at
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH, WEST, database_policy
from tests.support.keeping_fleet import KeepingFleet, play_keeping
from tests.support.policies import WEB

UNSTATED = shop_policy(None)


def offered(fleet: KeepingFleet) -> str:
    return fleet.controller.status()["runs"][-1]["next_command"]


async def type_offered(fleet: KeepingFleet, command: str) -> Run:
    return await fleet.finish((await say(fleet, **request_of_command(command)))["run"])


@pytest.mark.parametrize("age_max_s", [0, 60])
def test_the_replicas_stop_once_the_ingress_has_closed_a_connection(age_max_s) -> None:
    async def story(fleet: KeepingFleet) -> None:
        answer = await fleet.ask("start", "drain", "north")
        assert await seconds_from_dns_to_stop(fleet, NORTH) == pytest.approx(
            AFTER_TTL_S + age_max_s + 1, abs=2
        )
        assert (await fleet.finish(answer["run"])).state is RunState.DONE
        (sentence,) = about_connections(answer)
        assert "shop in cluster north-1 stop once the ingress has closed a test connection" in sentence
        assert [(connection.cluster, connection.failed) for connection in fleet.connections] == [(NORTH, 0)]

    play_keeping(story, UNSTATED, age_max_s=age_max_s)


def test_an_open_connection_keeps_the_replicas_until_the_offered_command() -> None:
    async def story(fleet: KeepingFleet) -> None:
        for _ in range(2):  # the second drain no longer finds the cluster in DNS
            run = await fleet.carry_out("drain", "north")
            assert (run.state, fleet.wanted(), fleet.published()) == (
                RunState.PARTIAL,
                [2, 3, 3],
                [SOUTH, WEST],
            )
            assert (
                "shop in north-1 keep running for open connections: the ingress did not close" in run.sentence
            )
        await fleet.clock.sleep(100)
        assert all(connection.ended for connection in fleet.connections)
        assert (fleet.log.pages, fleet.failed) == ([], 0)
        command = offered(fleet)
        assert command == "failover drain region/north --application shop --connection-drain 0s"
        assert fleet.conditions()["run-partial"].commands == (command,)
        assert ((await type_offered(fleet, command)).state, fleet.wanted()) == (RunState.DONE, [0, 3, 3])
        await fleet.carry_out("failback", "north")
        assert is_home(fleet)

    play_keeping(story, UNSTATED)


def test_a_failback_undoes_a_drain_that_left_the_replicas() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await fleet.carry_out("drain", "north")
        assert (await fleet.carry_out("failback", "north")).state is RunState.DONE
        await fleet.clock.sleep(30)
        assert (is_home(fleet), fleet.conditions()) == (True, {})

    play_keeping(story, UNSTATED)


def test_a_drain_after_keep_running_waits_too() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await fleet.carry_out("drain", "north", keep_running=True)
        assert ((await fleet.carry_out("drain", "north")).state, fleet.wanted()[0]) == (RunState.PARTIAL, 2)

    play_keeping(story, UNSTATED)


@pytest.mark.parametrize(
    "shop", [{"checked": False}, {"data_probe": DataProbe(probe=ProbeKind.TCP, port=5672)}]
)
def test_connections_that_cannot_be_watched_are_not_taken_for_closed(shop) -> None:
    async def story(fleet: KeepingFleet) -> None:
        run = await fleet.carry_out("drain", "north")
        assert (run.state, fleet.wanted()[0]) == (RunState.PARTIAL, 2)
        assert "cannot see connections close" in run.sentence

    play_keeping(story, shop_policy(None, **shop), age_max_s=0)


def test_a_new_leader_watches_a_connection_of_its_own() -> None:
    async def story(fleet: KeepingFleet) -> None:
        run = await ten_seconds_into_the_wait(fleet)
        await fleet.crash()
        await fleet.clock.sleep(WATCH_MAX_S)
        await fleet.start()
        assert (await fleet.finish(run)).state is RunState.DONE
        _, second = fleet.connections
        assert fleet.clock.now().mono - second.opened_mono >= 60

    play_keeping(story, UNSTATED, age_max_s=60)


def test_the_watch_gives_way_to_a_loss_and_closes_its_connection() -> None:
    async def story(fleet: KeepingFleet) -> None:
        run = await ten_seconds_into_the_wait(fleet)
        fleet.kill(SOUTH)
        await fleet.until(lambda: SOUTH not in fleet.published(), seconds=40)
        assert (await fleet.finish(run)).state is RunState.ABORTED
        await fleet.until(lambda: all(connection.ended for connection in fleet.connections), seconds=3)
        assert fleet.wanted()[0] >= 2

    guards = GuardSettings(changes_per_second=100.0, regions_at_once=2, add_replicas=AddReplicas.ON_VERDICT)
    play_keeping(story, replace(UNSTATED, guards=guards))


def test_a_single_writer_moves_although_a_connection_stays_open() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await one_writer(fleet)
        run = await fleet.carry_out("drain", "north")
        assert (run.state, writer_at(fleet), fleet.wanted()[0]) == (RunState.PARTIAL, [SOUTH], 2)

    play_keeping(story, with_writer(together=False, volumes_follow=True))


def test_an_application_without_dns_names_stops_at_once() -> None:
    async def story(fleet: KeepingFleet) -> None:
        answer = await fleet.ask("start", "drain", "north")
        run = await fleet.finish(answer["run"])
        assert (run.state, fleet.wanted()[0], watched_waits(run.plan.steps)) == (RunState.DONE, 0, [])
        assert about_connections(answer) == []

    (shop,) = UNSTATED.applications
    play_keeping(story, replace(UNSTATED, applications=(replace(shop, dns=()),)))


def test_a_rebalance_and_the_sync_after_it_leave_the_replicas() -> None:
    async def story(fleet: KeepingFleet) -> None:
        for kind in ("rebalance", "sync"):
            answer = await fleet.ask("start", kind, "")
            if answer["run"]:
                assert (await fleet.finish(answer["run"])).state is RunState.PARTIAL
            assert (fleet.wanted()[0], NORTH in fleet.published()) == (2, False)
        await type_offered(fleet, offered(fleet))
        assert fleet.wanted()[0] == 0

    rules = tuple(PlacementRule(cluster=name, group=1 + (name == NORTH)) for name in CLUSTERS)
    play_keeping(story, shop_policy(None, workloads=(Workload(ref=WEB, placement=rules),)))


def test_a_database_switch_offers_the_sync_that_empties_the_old_region() -> None:
    async def story(fleet: KeepingFleet) -> None:
        run = await fleet.finish((await fleet.ask("start", "switch", "orders", cluster=SOUTH))["run"])
        assert (run.state, fleet.orders.writers(), fleet.published()) == (RunState.PARTIAL, [SOUTH], [SOUTH])
        assert fleet.wanted()[0]
        await type_offered(fleet, offered(fleet))
        assert not fleet.wanted()[0]

    play_keeping(story, database_policy())


@pytest.mark.parametrize(("age_max_s", "what"), [(20, "emptied"), (3600, "drained")])
def test_a_drill_fails_no_request_and_passes(age_max_s, what) -> None:
    async def story(fleet: KeepingFleet) -> None:
        await say(fleet, "drill-run")
        outcome, sentence = await end(fleet)
        assert (outcome, fleet.failed, is_home(fleet)) == (DrillOutcome.PASSED, 0, True)
        assert f"region/north was {what} and brought back" in sentence
        assert ("shop in north-1 kept running for open connections" in sentence) is (what == "drained")
        await fleet.clock.sleep(30)
        assert (fleet.log.pages, fleet.conditions()) == ([], {})

    play_keeping(story, replace(shop_policy(None, rto_s=60.0), drills=(MONTHLY,)), age_max_s=age_max_s)


def test_a_drill_whose_failback_leaves_the_standby_running_ends_at_home() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await say(fleet, "drill-run")
        outcome, sentence = await end(fleet)
        assert (outcome, fleet.published(), len(fleet.runs())) == (DrillOutcome.PASSED, [NORTH], 2)
        await fleet.clock.sleep(100)
        assert (fleet.log.pages, bool(fleet.wanted()[1])) == ([], True)
        command = offered(fleet)
        assert f"`{command}`" in sentence
        await type_offered(fleet, command)
        await fleet.clock.sleep(30)
        assert (fleet.wanted()[1], fleet.conditions()) == (0, {})

    drill = replace(MONTHLY, databases=("orders",))
    play_keeping(story, replace(database_policy(), drills=(drill,)), age_max_s=5, endless=(SOUTH,))
