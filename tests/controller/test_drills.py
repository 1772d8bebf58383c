"""Drills against the shipped controller in virtual time. Clusters, zone and database are the witnesses."""

import asyncio
import re
from dataclasses import replace
from typing import Any

import pytest

from failover.cli.actions.history import find_run
from failover.execution.drills.fold import DrillRecord
from failover.model.drills import Drill, DrillMethod, DrillOutcome
from failover.model.errors import Refused
from failover.model.observation import Outcome
from failover.model.policy import Mode, Policy
from failover.model.verdict import VerdictKind
from tests.support.database_fleet import (
    CLUSTERS,
    NORTH,
    ORDERS,
    PERSON,
    SOUTH,
    WEST,
    DatabaseFleet,
    database_policy,
    play,
)

MONTHLY = Drill(name="monthly", domains=("region/north", "region/south"), how=DrillMethod.REGION, hold_s=40.0)


def drilled(*, beside: bool = False, shop: dict[str, Any] | None = None, **drill: Any) -> Policy:
    policy = database_policy(beside=beside, shop=shop, rpo_s=5.0)
    return replace(policy, drills=(replace(MONTHLY, **drill),))


async def say(fleet: DatabaseFleet, verb: str, **more: Any) -> dict[str, Any]:
    assert fleet.controller is not None
    return await fleet.controller.command({**PERSON, "verb": verb, **more})


def records(fleet: DatabaseFleet) -> tuple[DrillRecord, ...]:
    return fleet.controller.context.journal.drills.drills if fleet.controller else ()


async def held_away(fleet: DatabaseFleet) -> None:
    assert (answer := await say(fleet, "drill-run"))["outcome"] is None, answer
    await fleet.until(lambda: records(fleet)[-1].measured, seconds=120, step=0.5)


async def end(fleet: DatabaseFleet) -> tuple[DrillOutcome, str]:
    await fleet.until(
        lambda: records(fleet) and all(one.ended for one in records(fleet)), seconds=400, step=0.5
    )
    ended = max(records(fleet), key=lambda one: one.last_entry).ended
    assert ended is not None
    return ended.outcome, ended.sentence


def is_home(fleet: DatabaseFleet) -> bool:
    return (fleet.wanted(), fleet.published()) == ([2, 2, 2], list(CLUSTERS))


def test_a_region_goes_away_and_comes_back_and_the_next_has_its_turn() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        assert (fleet.wanted(), fleet.published(), fleet.orders.writers()) == (
            [0, 3, 3],
            [SOUTH, WEST],
            [NORTH],
        )
        with pytest.raises(Refused, match="would undo your drain"):
            await fleet.ask("start", "drain", "north")
        second = await say(fleet, "drill-run")
        assert second["outcome"] == "refused"
        assert "is under way" in second["sentence"]
        assert not fleet.pages()
        assert await end(fleet) == (
            DrillOutcome.PASSED,
            "region/north was drained and brought back, and no request failed",
        )
        assert is_home(fleet)
        first = records(fleet)[0]
        assert first.began.stays == ("database orders stayed in north-1",)
        assert first.measured is not None
        assert first.measured.recoveries[0].kept
        assert (await say(fleet, "drill-plan"))["domain"] == "region/south"

    play(story, drilled(shop={"mode": Mode.RECOMMEND, "rto_s": 180.0}))


def test_a_broken_promise_fails_it_by_the_predicted_detection() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.FAILED
        assert re.search(r"predicted detection.*`rto`\D* 5 s", sentence)
        assert is_home(fleet)

    play(story, drilled(shop={"rto_s": 5.0}))


def test_a_named_database_is_switched_and_loses_nothing() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        assert (fleet.orders.writers(), fleet.published()) == ([SOUTH], [SOUTH])
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert (fleet.orders.writers(), fleet.published(), fleet.orders.lost(NORTH)) == ([NORTH], [NORTH], [])
        assert [one.kept for one in records(fleet)[0].began.lags] == [True]

    play(story, drilled(beside=True, databases=(ORDERS,), shop={"mode": Mode.RECOMMEND}))


@pytest.mark.parametrize("beside", [True, False])
def test_a_missing_database_host_refuses_one(beside: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.host_lookup.missing = {"db.south-1.example.net"}
        await fleet.clock.sleep(11)
        assert "db.south-1.example.net" in (await say(fleet, "drill-run"))["sentence"]
        assert not fleet.runs()

    play(story, drilled(beside=beside, databases=(ORDERS,)))


def test_a_pause_refuses_one_and_holds_one_that_was_stopped() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await say(fleet, "pause", reason="busy")
        assert "paused" in (await say(fleet, "drill-run"))["sentence"]
        assert not fleet.runs()
        await say(fleet, "resume")
        await held_away(fleet)
        await say(fleet, "pause", reason="busy")
        await say(fleet, "drill-stop", reason="enough")
        await fleet.clock.sleep(150)
        assert fleet.wanted() == [0, 3, 3]
        assert not fleet.pages()
        await say(fleet, "resume")
        assert await end(fleet) == (DrillOutcome.STOPPED, "ada@desk stopped the drill: enough")
        assert is_home(fleet)

    play(story, drilled())


@pytest.mark.parametrize("after_s", [0.2, 6.0, 30.0, 62.0])
def test_the_next_leader_brings_it_home(after_s: float) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await say(fleet, "drill-run")
        await fleet.clock.sleep(after_s)
        await fleet.crash()
        await fleet.clock.sleep(20)
        await fleet.start()
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert is_home(fleet)

    play(story, drilled())


def test_a_real_loss_comes_first_and_is_measured() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        await held_away(fleet)
        fleet.kill_cluster(WEST)
        assert (await end(fleet))[0] is DrillOutcome.STOPPED
        history = fleet.controller.context.journal
        await fleet.until(lambda: history.drills.incidents, seconds=120, step=0.5)
        assert (fleet.wanted()[:2], fleet.published()) == ([3, 3], [NORTH, SOUTH])
        assert history.drills.incidents[0].recoveries[0].kept
        last = find_run(await fleet.controller.context.ports.store.entries(), "last")
        assert (last.id, fleet.runs()[-1].plan.run_kind) == (history.drills.incidents[0].run, "failback")

    play(story, drilled(shop={"rto_s": 180.0}))


@pytest.mark.parametrize("outcome", [Outcome.TIMEOUT, Outcome.REFUSED])
def test_an_incident_begins_when_the_first_failed_probe_was_sent(outcome: Outcome) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        context = fleet.controller.context
        await fleet.until(lambda: context.name_samples.since("shop", 0.0), seconds=60, step=0.5)
        lost_at = context.now().wall
        fleet.paths.kill(WEST, outcome=outcome)
        await fleet.until(lambda: context.journal.drills.incidents, seconds=300, step=0.5)
        (incident,) = context.journal.drills.incidents
        failed_at, timing = context.runs[incident.run].failed_at, context.policy.fleet.timing
        assert failed_at is not None
        waited_s = timing.timeout_s if outcome is Outcome.TIMEOUT else 0.0
        assert (failed_at - incident.began_at).total_seconds() == pytest.approx(waited_s, abs=0.1)
        assert -0.1 < (incident.began_at - lost_at).total_seconds() < timing.interval_s

    play(story, drilled(shop={"rto_s": 180.0}))


def test_it_stays_away_from_a_region_that_has_died_and_pages() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await say(fleet, "drill-run", domain="south")
        await fleet.until(lambda: records(fleet)[-1].measured, seconds=120, step=0.5)
        fleet.kill(SOUTH)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.FAILED
        assert "region/south still awaits failback" in sentence
        assert fleet.published() == [NORTH, WEST]
        assert "drill-away" in fleet.pages()

    play(story, drilled())


def lose_the_api_server(fleet: DatabaseFleet) -> None:
    fleet.clusters[WEST].faults.down = True
    fleet.paths.control[WEST] = Outcome.REFUSED


def test_it_takes_its_replicas_from_a_cluster_that_its_failback_could_not_reach() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        lose_the_api_server(fleet)
        await fleet.until(lambda: fleet.wanted() == [2, 2, 3], seconds=200, step=0.5)
        await fleet.until(lambda: fleet.runs()[-1].state.final, seconds=100, step=0.5)
        await fleet.clock.sleep(10)
        assert records(fleet)[-1].ended is None
        fleet.revive_cluster(WEST)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.STOPPED, sentence
        assert is_home(fleet)
        assert "drill-away" not in fleet.pages()

    play(story, drilled(shop={"floor": 50}))


def test_it_pages_while_its_extra_replicas_stay() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        lose_the_api_server(fleet)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.FAILED
        assert f"{WEST} still has 1 extra replica" in sentence
        fleet.revive_cluster(WEST)
        await fleet.until(lambda: fleet.verdict(WEST) is VerdictKind.HEALTHY, seconds=60)
        await fleet.clock.sleep(15)
        assert fleet.conditions()["drill-away"].commands == ("failover sync shop",)
        await fleet.carry_out("sync", "", applications=["shop"])
        await fleet.until(lambda: is_home(fleet) and "drill-away" not in fleet.pages(), seconds=60)

    play(story, drilled(shop={"floor": 50}))


@pytest.mark.parametrize("domain", ["region/north", "region/west"])
def test_the_replicas_for_a_delisted_cluster_are_no_leftovers(domain: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(30)
        await fleet.crash()
        (shop,) = fleet.policy.applications
        names = tuple(replace(one, clusters=(NORTH, SOUTH)) for one in shop.dns)
        fleet.policy = replace(fleet.policy, applications=(replace(shop, dns=names),))
        fleet.boot()
        await fleet.clock.sleep(90)
        await fleet.carry_out("sync", "", applications=["shop"])
        await fleet.clock.sleep(30)
        assert (fleet.wanted(), fleet.published()) == ([3, 3, 2], [NORTH, SOUTH])
        await held_away(fleet)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.PASSED, sentence
        assert (fleet.wanted(), fleet.published()) == ([3, 3, 2], [NORTH, SOUTH])
        assert not fleet.pages()

    play(story, drilled(domains=(domain,)))


def test_it_does_not_pass_while_its_region_stays_out_of_the_name() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        fleet.clusters[NORTH].workloads.clear()
        outcome, sentence = await end(fleet)
        assert (outcome, fleet.published()) == (DrillOutcome.FAILED, [SOUTH, WEST]), sentence
        assert "drill-away" in fleet.pages()

    play(story, drilled())


def test_it_is_not_home_while_its_zone_cannot_be_read() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        await fleet.until(lambda: fleet.published() == list(CLUSTERS), seconds=200, step=0.5)
        await fleet.clock.sleep(2)
        servers = [one for zone in fleet.zones.values() for one in zone.servers]
        for server in servers:
            server.stopped = True
        await fleet.clock.sleep(60)
        assert (fleet.runs()[1].state, records(fleet)[-1].ended) == ("done", None)
        for server in servers:
            server.stopped = False
        await end(fleet)
        assert is_home(fleet)

    play(story, drilled())


@pytest.mark.parametrize(
    ("run_ends", "outcome"), [(True, DrillOutcome.PASSED), (False, DrillOutcome.REFUSED)]
)
def test_a_drill_that_is_due_waits_for_a_run_within_its_window(run_ends: bool, outcome: DrillOutcome) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        calendar = asyncio.ensure_future(fleet.controller.calendar.run())
        fleet.clusters[NORTH].ready_s = fleet.clusters[SOUTH].ready_s = 200.0
        await fleet.ask("start", "drain", "west", applications=["shop"])
        await fleet.until(
            lambda: any(" drill.waits " in line for line in fleet.log.lines), seconds=130, step=0.5
        )
        assert not records(fleet)
        fleet.clusters[NORTH].ready_s = fleet.clusters[SOUTH].ready_s = 1.0
        if run_ends:
            await fleet.until(lambda: fleet.runs()[-1].state.final, seconds=200, step=0.5)
            await fleet.ask("start", "failback", "west", overrides=["not-stable"])
        else:
            await say(fleet, "pause")
        await fleet.until(lambda: records(fleet), seconds=3700, step=2)
        assert (await end(fleet))[0] is outcome
        calendar.cancel()

    play(story, drilled(cron="2,22 * * * *"))


def test_the_next_leader_takes_over_the_wait_of_a_drill() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        calendar = asyncio.ensure_future(fleet.controller.calendar.run())
        fleet.clusters[NORTH].ready_s = fleet.clusters[SOUTH].ready_s = 200.0
        await fleet.ask("start", "drain", "west", applications=["shop"])
        await fleet.until(
            lambda: any(" drill.waits " in line for line in fleet.log.lines), seconds=130, step=0.5
        )
        calendar.cancel()
        await fleet.crash()
        fleet.clusters[NORTH].ready_s = fleet.clusters[SOUTH].ready_s = 1.0
        await fleet.start()
        calendar = asyncio.ensure_future(fleet.controller.calendar.run())
        await fleet.until(lambda: fleet.runs()[-1].state.final, seconds=200, step=0.5)
        assert not records(fleet)
        await fleet.ask("start", "failback", "west", overrides=["not-stable"])
        await fleet.until(lambda: records(fleet), seconds=3700, step=2)
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert len(records(fleet)) == 1
        calendar.cancel()

    play(story, drilled(cron="2 * * * *"))


def test_the_calendar_starts_it_and_journals_one_that_nobody_could_start() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        calendar = asyncio.ensure_future(fleet.controller.calendar.run())
        await fleet.until(lambda: records(fleet), seconds=130, step=0.5)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.PASSED, sentence
        assert not fleet.runs()
        calendar.cancel()
        await fleet.crash()
        await fleet.clock.sleep(130)
        await fleet.start()
        calendar = asyncio.ensure_future(fleet.controller.calendar.run())
        await fleet.until(lambda: len(records(fleet)) == 2, seconds=10)
        assert (await end(fleet))[0] is DrillOutcome.MISSED
        calendar.cancel()

    play(story, drilled(how=DrillMethod.PLAN, cron="*/2 * * * *"))


def test_a_target_that_only_clients_find_broken_stops_it() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        fleet.break_for_clients("shop", SOUTH)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.STOPPED
        assert "DNS names of shop failed" in sentence
        assert is_home(fleet)
        assert (await say(fleet, "drill-run"))["outcome"] == "refused"

    play(story, drilled())


def test_a_plan_that_waits_for_a_person_is_not_called_complete() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        answer = await say(fleet, "drill-run")
        assert (answer["outcome"], "needs a person" in answer["sentence"]) == (
            "passed",
            True,
        ), answer

    play(story, drilled(beside=True, how=DrillMethod.PLAN))


def lack(kind: str) -> dict[str, Any]:
    return {"kind": kind, "name": "example", "sentence": "its key is refused", "plain": False}


@pytest.mark.parametrize(
    ("standby", "fault"),
    [
        ({}, ""),
        ({"lacks": [lack("certificate")]}, ""),
        ({"lacks": [lack("zone")]}, "cannot use zone example: its key is refused"),
        ({"state": "silent"}, "is not reporting"),
        ({"state": "entry 7 is unreadable"}, "cannot lead: entry 7 is unreadable"),
        ({"checked": False}, "has not finished checking"),
    ],
)
def test_a_plan_fails_for_a_standby_controller_that_could_not_act(
    standby: dict[str, Any], fault: str
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        leader = {"holder": "a", "vantage": "north", "state": "acts", "checked": True, "lacks": []}
        rows = [leader, {**leader, "holder": "b", "vantage": "south", "state": "stands by", **standby}]
        own = fleet.controller.status
        fleet.controller.status = lambda: own() | {"controllers": rows, "members": []}
        answer = await say(fleet, "drill-run")
        assert answer["outcome"] == ("failed" if fault else "passed"), answer
        assert not fault or re.fullmatch(f"standby controller south {fault}[^;]*", answer["sentence"])

    play(story, drilled(how=DrillMethod.PLAN))
