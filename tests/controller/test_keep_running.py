"""`drain --keep-running` and the drill `how: traffic` move the clients and stop nothing, in virtual time."""

import re
from dataclasses import replace

import pytest

from failover.execution.runs.outcome import outcome_of
from failover.lab.virtual import run_virtual
from failover.model.drills import DrillMethod, DrillOutcome
from failover.model.errors import Refused, UsageError
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.journal import RunState
from failover.model.records import RecordSet, RecordType
from failover.status.conditions import conditions_of
from tests.controller import test_cron_jobs as cron_jobs
from tests.controller.test_connection_drain import about_connections, shop_policy, ten_seconds_into_the_wait
from tests.controller.test_drills import MONTHLY, end, held_away, is_home, records, say
from tests.controller.test_writers_with_volumes import DATA, one_writer, with_writer, writer_at
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH, WEST, DatabaseFleet, database_policy, play
from tests.support.manifests import SITE
from tests.support.policies import NAME, WEB

TRAFFIC = replace(MONTHLY, how=DrillMethod.TRAFFIC)


async def clients_moved(fleet: DatabaseFleet) -> None:
    """Returns once the controller has read every cluster again."""
    assert (await fleet.carry_out("drain", "north", keep_running=True)).state is RunState.DONE
    await fleet.clock.sleep(40)


def told(fleet: DatabaseFleet) -> dict[str, str]:
    """Every condition, by its code."""
    assert fleet.controller is not None
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return {one.code: one.sentence for one in found}


def test_the_clients_move_and_status_says_that_the_replicas_keep_running() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        (sentence,) = about_connections(await fleet.ask("plan", "drain", "north", keep_running=True))
        assert "nothing stops in north-1" in sentence
        await clients_moved(fleet)
        assert (fleet.wanted(), fleet.published()) == ([2, 3, 3], [SOUTH, WEST])
        assert (list(told(fleet)), fleet.log.pages) == (["drained"], [])
        assert "keeps running the replicas of shop" in told(fleet)["drained"]
        assert "`failover drain region/north` stops the replicas" in told(fleet)["drained"]
        assert fleet.controller is not None
        assert not [one for one in fleet.controller.status()["clusters"] if one["duplicates"]]
        assert [one.replicas for one in fleet.controller.context.snapshot().demands] == [6]
        assert (await fleet.ask("plan", "sync", ""))["empty"]
        assert (await fleet.ask("plan", "drain", "north", keep_running=True))["empty"]

    play(story, shop_policy(600))


@pytest.mark.parametrize("then_drained", [False, True])
def test_a_later_drain_stops_the_replicas_and_a_failback_restores_everything(then_drained: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await clients_moved(fleet)
        await fleet.crash()
        await fleet.start()
        if then_drained:
            assert (await fleet.carry_out("drain", "north")).state is RunState.DONE
            await fleet.clock.sleep(40)
            assert (fleet.wanted(), list(told(fleet))) == ([0, 3, 3], ["drained"])
            assert "keeps running" not in told(fleet)["drained"]
        await fleet.clock.sleep(15)
        assert (await fleet.carry_out("failback", "north")).state is RunState.DONE
        await fleet.clock.sleep(40)
        assert (is_home(fleet), told(fleet)) == (True, {})

    play(story, shop_policy(20))


def test_a_later_drain_that_is_aborted_in_its_wait_changes_nothing_in_the_status() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        await clients_moved(fleet)
        before = fleet.controller.status()["moves"]
        run = (await fleet.ask("start", "drain", "north"))["run"]
        await fleet.clock.sleep(30)
        await say(fleet, "abort", run=run)
        await fleet.finish(run)
        assert (fleet.wanted(), fleet.controller.status()["moves"]) == ([2, 3, 3], before)

    play(story, shop_policy(600))


def test_status_says_that_the_replicas_of_a_drain_that_was_aborted_in_its_wait_keep_running() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        run = await ten_seconds_into_the_wait(fleet)
        assert "the abort does not undo that" in (await say(fleet, "abort", run=run))["note"]
        await fleet.finish(run)
        assert fleet.wanted() == [2, 3, 3]
        assert "keeps running the replicas of shop" in told(fleet)["drained"]

    play(story, shop_policy(600))


@pytest.mark.parametrize("at_the_standby", [0, 2])
def test_the_plan_says_that_the_failback_will_empty_a_standby_cluster(at_the_standby: int) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.clusters[SOUTH].set_replicas(WEB, at_the_standby, "kubectl")
        await fleet.clock.sleep(40)
        (sentence,) = about_connections(await fleet.ask("plan", "drain", "north", keep_running=True))
        assert bool(re.search(r"failback stops the replicas [^.]* in south-1", sentence)) is (
            at_the_standby == 0
        )

    play(story, shop_policy())


def test_the_loss_of_another_region_is_answered_while_the_replicas_keep_running() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await clients_moved(fleet)
        fleet.kill(SOUTH)
        await fleet.until(lambda: SOUTH not in fleet.published(), seconds=60)
        await fleet.finish(fleet.runs()[-1].id)
        wanted = dict(zip(CLUSTERS, fleet.wanted(), strict=True))
        assert sum(wanted[name] for name in fleet.published()) == 6

    guards = GuardSettings(changes_per_second=100.0, regions_at_once=2, add_replicas=AddReplicas.ON_VERDICT)
    play(story, replace(shop_policy(), guards=guards))


@pytest.mark.parametrize("overrides", [[], ["single-writer"]])
def test_a_single_writer_keeps_running_and_the_rest_moves(overrides: list[str]) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await one_writer(fleet)
        run = await fleet.carry_out("drain", "north", keep_running=True, overrides=overrides)
        assert any(
            re.search(f"{DATA} .*single writer.* running in north-1", note)
            for note in run.plan.applications[0].notes
        )
        await fleet.clock.sleep(40)
        assert (writer_at(fleet), fleet.published(), fleet.conditions()) == ([NORTH], [SOUTH, WEST], {})
        await fleet.carry_out("failback", "north")
        assert (writer_at(fleet), is_home(fleet)) == ([NORTH], True)

    play(story, with_writer(together=False, volumes_follow=True))


def test_a_later_drain_moves_the_single_writer() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await one_writer(fleet)
        await clients_moved(fleet)
        await fleet.carry_out("drain", "north")
        assert (writer_at(fleet), fleet.wanted()) == ([SOUTH], [0, 3, 3])

    play(story, with_writer(together=False, volumes_follow=True))


def test_an_application_that_needs_its_single_writer_beside_it_is_refused() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await one_writer(fleet)
        answer = await fleet.ask("plan", "drain", "north", keep_running=True)
        assert ([one["code"] for one in answer["refusals"]], answer["plan"]["steps"]) == (
            ["keep-running"],
            [],
        )
        assert answer["override_command"] == answer["expected_outcome"]["next_command"] == ""

    play(story, with_writer(together=True, volumes_follow=True))


@pytest.mark.parametrize("beside", [True, False])
def test_the_writer_of_a_database_stays_with_the_applications_beside_it(beside: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        if beside:
            with pytest.raises(Refused, match="same region as the writer of database orders"):
                await clients_moved(fleet)
        else:
            await clients_moved(fleet)
        assert fleet.published() == ([NORTH] if beside else [SOUTH, WEST])
        assert (fleet.orders.writers(), fleet.conditions()) == ([NORTH], {})

    play(story, database_policy(beside=beside))


def test_a_saved_plan_and_the_command_after_an_abort_keep_the_replicas_running() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.clusters[SOUTH].ready_s = 60.0
        shown = await fleet.ask("plan", "drain", "north", keep_running=True)
        run = (await say(fleet, "apply", plan=shown["plan"], hash=shown["hash"]))["run"]
        await say(fleet, "abort", run=run)
        aborted = await fleet.finish(run)
        assert outcome_of(aborted.plan, aborted).next_command.endswith("--keep-running")

    play(story, shop_policy())


def test_options_that_contradict_it_are_refused() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        with pytest.raises(UsageError, match="is for a drain"):
            await fleet.ask("plan", "evacuation", "north", keep_running=True)
        with pytest.raises(UsageError, match="--keep-running and --connection-drain"):
            await fleet.ask("plan", "drain", "north", keep_running=True, connection_drain_s=5)

    play(story, shop_policy())


def test_a_traffic_drill_moves_the_clients_away_and_back() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        assert (fleet.wanted(), fleet.published(), fleet.conditions()) == ([2, 3, 3], [SOUTH, WEST], {})
        outcome, sentence = await end(fleet)
        assert (outcome, is_home(fleet), fleet.log.pages) == (DrillOutcome.PASSED, True, [])
        assert "no replicas were stopped" in sentence
        assert not [one for run in fleet.runs() for one in run.plan.scales if one.cluster == NORTH]
        measured = records(fleet)[-1].measured
        assert measured is not None
        assert [one.kept for one in measured.recoveries] == [True]

    play(story, replace(shop_policy(900, rto_s=60.0), drills=(TRAFFIC,)))


def test_a_traffic_drill_is_refused_where_vantages_cannot_see_which_cluster_answers() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        (zone,) = fleet.zones.values()
        zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=("203.0.113.200",)))
        await fleet.clock.sleep(30)
        refusals = (await say(fleet, "drill-plan"))["refusals"]
        assert [one for one in refusals if "a proxy" in one["sentence"]], refusals

    play(story, replace(shop_policy(), drills=(TRAFFIC,)))


def test_a_cron_job_follows_the_clients_and_leaves_no_drift() -> None:
    async def story() -> None:
        async with cron_jobs.deployed() as site:
            run = await cron_jobs.start(site, "drain", applications=[SITE], keep_running=True)
            assert (await cron_jobs.ended(site, run)).state is RunState.DONE
            await site.fleet.clock.sleep(60)
            assert (cron_jobs.due(site), site.replicas["north-1"]) == (["south-1"], 2)
            assert site.fleet.controller is not None
            assert not site.fleet.controller.status()["differences"]

    run_virtual(story())
