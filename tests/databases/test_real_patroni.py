"""Real Patroni and PostgreSQL under the shipped controller, with a client that writes and remembers."""

import json
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from failover.model.databases import Database, DatabaseMember, Driver
from failover.model.drills import Drill, DrillMethod, DrillOutcome
from failover.model.errors import Refused
from failover.model.ids import ClusterName
from failover.model.journal import RunState
from failover.model.reasons import SHELL_PROMPT
from failover.model.replication import MemberState
from failover.status.conditions import conditions_of
from tests.databases.driving import fleet_around, offered, printed_time, private_file
from tests.servers.patroni.sites import PASSWORD, USER, Sites, running_sites
from tests.support.database_fleet import NORTH, ORDERS, PERSON, SOUTH, DatabaseFleet

pytestmark = pytest.mark.usefixtures("patroni_tier")

SWITCH = "failover database switch orders --to {}"
REJOIN = f"failover database rejoin orders --member {NORTH} --discard"


def database_of(sites: Sites) -> Database:
    members = (
        DatabaseMember(
            cluster=name, host="127.0.0.1", port=site.port, urls=tuple(one.url for one in site.instances)
        )
        for name, site in ((NORTH, sites.north), (SOUTH, sites.south))
    )
    credentials = private_file(sites.folder / "credentials", f"{USER}:{PASSWORD}\n")
    return Database(name=ORDERS, driver=Driver.PATRONI, members=tuple(members), credentials_file=credentials)


@asynccontextmanager
async def story(**more: Any) -> AsyncIterator[tuple[Sites, DatabaseFleet]]:
    async with running_sites(**more) as sites, fleet_around(database_of(sites)) as fleet:
        yield sites, fleet
        assert PASSWORD not in "".join(fleet.log.lines)


def seen(fleet: DatabaseFleet, cluster: ClusterName) -> MemberState:
    assert fleet.controller is not None
    return fleet.controller.context.databases.states(fleet.clock.now())[ORDERS].member(cluster)


async def switch(sites: Sites, fleet: DatabaseFleet, target: ClusterName) -> None:
    await fleet.until(
        lambda: seen(fleet, target).follows and not seen(fleet, target).look.unsteady, seconds=90
    )
    await sites.written(5)
    began = fleet.clock.now().wall
    assert (await fleet.type(SWITCH.format(target))).state is RunState.DONE
    await sites.written(20)
    times = [began, *(at for at in sites.acknowledged().values() if at > began)]
    print(
        f"writes paused for {max(after - before for before, after in pairwise(times))} on the way to {target}"
    )
    assert (await sites.lost(sites.north if target == NORTH else sites.south), fleet.published()) == (
        [],
        [target],
    )


@pytest.mark.parametrize("instances", [1, 2])
async def test_a_switch_there_and_back_loses_nothing_and_keeps_the_owners_settings(instances: int) -> None:
    owners = {"restore_command": "false", "create_replica_methods": ["basebackup"]}
    async with story(instances=instances, standby=owners) as (sites, fleet):
        before = json.loads(await sites.south.ask("GET", "/config"))
        assert await fleet.drivers[ORDERS].check() == ()
        await switch(sites, fleet, SOUTH)
        await switch(sites, fleet, NORTH)
        await fleet.until(lambda: seen(fleet, SOUTH).follows, seconds=90)
        assert json.loads(await sites.south.ask("GET", "/config")) == before
        assert fleet.log.pages == []


async def test_a_drill_switches_the_writer_there_and_back_and_loses_nothing() -> None:
    drill = Drill(
        name="monthly", domains=("region/north",), how=DrillMethod.REGION, hold_s=10.0, databases=(ORDERS,)
    )
    async with (
        running_sites() as sites,
        fleet_around(replace(database_of(sites), rpo_s=5.0), (drill,)) as fleet,
    ):
        assert fleet.controller is not None
        await fleet.until(lambda: not seen(fleet, SOUTH).look.unsteady, seconds=90)
        await sites.written(20)
        journal = fleet.controller.context.journal
        assert (answer := await fleet.controller.command({**PERSON, "verb": "drill-run"}))[
            "outcome"
        ] is None, answer
        await fleet.until(lambda: journal.drills.drills[-1].measured, seconds=180)
        await sites.written(5)
        assert (await sites.lost(sites.south), fleet.published()) == ([], [SOUTH])
        await fleet.until(lambda: journal.drills.drills[-1].ended, seconds=300)
        await sites.written(20)
        assert (await sites.lost(sites.north), fleet.published()) == ([], [NORTH])
        record = journal.drills.drills[-1]
        assert (record.outcome, [one.kept for one in record.began.lags]) == (DrillOutcome.PASSED, [True]), (
            record.ended
        )
        assert fleet.log.pages == []


async def test_a_failover_inside_the_writer_pages_nobody_and_the_copy_follows_it() -> None:
    async with story(instances=2) as (sites, fleet):
        history, leader = seen(fleet, NORTH).look.history, await sites.north.leader()
        assert leader is not None
        leader.kill()
        await fleet.until(lambda: seen(fleet, NORTH).look.history not in ("", history), seconds=90)
        await switch(sites, fleet, SOUTH)
        assert fleet.log.pages == []


async def type_printed_commands(sites: Sites, fleet: DatabaseFleet, command: str) -> None:
    """On the instances that each step names. The last command only watches, which the caller does."""
    with pytest.raises(Refused) as refused:
        await fleet.type(command)
    instances = sites.north.instances
    for line in refused.value.refusals[0].evidence[:-1]:
        if not line.startswith(SHELL_PROMPT):
            instances = sites.north.instances[: None if "On every instance" in line else 1]
            continue
        for one in instances:
            await one.shell(line.removeprefix(SHELL_PROMPT))


async def test_the_whole_circle_by_what_status_offers_and_rejoin_prints() -> None:
    async with story(instances=2) as (sites, fleet):
        await switch(sites, fleet, SOUTH)
        await switch(sites, fleet, NORTH)
        await fleet.until(lambda: seen(fleet, SOUTH).look.streaming, seconds=90)
        sites.north.flows.clear()
        await sites.written(100)
        assert seen(fleet, SOUTH).look.streaming, "a stalled copy is known to say so"
        sites.north.kill()
        fleet.kill_cluster(NORTH)
        sentence, commands = await offered(fleet, "no-writer")
        assert (await fleet.type(*commands)).state is RunState.DONE
        lost, printed = await sites.lost(sites.south), printed_time(sentence, fleet.clock.now().wall)
        print(f"{len(lost)} writes are lost, the first one {lost[0] - printed} after the printed time")
        assert len(lost) >= 100
        assert 0 <= (lost[0] - printed).total_seconds() < 10
        sites.north.start()
        fleet.revive_cluster(NORTH)
        assert "stop it by hand" in (await offered(fleet, "two-writers"))[0]
        assert "two-writers" in fleet.pages()
        with pytest.raises(Refused, match="two writers"):
            await fleet.type(SWITCH.format(NORTH))

        # It has promoted itself to the number of the new writer's timeline, so Patroni sees no reason to rewind it.
        _, (command,) = await offered(fleet, "unfenced")
        assert command == f"{REJOIN} --print-commands"
        kept = await sites.south.rows()
        await type_printed_commands(sites, fleet, command)
        await fleet.until(
            lambda: "rejoin" not in str(fleet.conditions()) and seen(fleet, NORTH).follows, seconds=120
        )
        await sites.written(20)
        lost = await sites.lost(sites.south)

        await fleet.until(
            lambda: (
                "failover failback region/north" in str(conditions_of(fleet.controller.status(), time.time()))
            ),
            seconds=120,
        )
        await fleet.until(lambda: not seen(fleet, NORTH).look.unsteady, seconds=90)
        assert (await fleet.carry_out("failback", "region/north")).state is RunState.DONE
        await sites.written(20)
        assert (await sites.lost(sites.north), fleet.published()) == (lost, [NORTH])
        assert kept < await sites.north.rows()


async def test_a_rejoin_rewinds_an_old_writer_that_has_kept_running() -> None:
    async with story() as (sites, fleet):
        promote = f"failover database promote orders --to {SOUTH} --accept-loss --override writer-answers"
        assert (await fleet.type(promote)).state is RunState.DONE
        await offered(fleet, "two-writers")
        assert await sites.north.rows() - await sites.south.rows()
        assert (await fleet.type(REJOIN)).state is RunState.DONE
        await sites.written(20)
        assert await sites.north.rows() <= await sites.south.rows()
        await fleet.until(
            lambda: not {"two-writers", "copy-diverged", "unfenced"} & set(fleet.conditions()), seconds=30
        )


async def test_a_paused_copy_or_a_wrong_password_changes_no_role() -> None:
    async with story() as (sites, fleet):
        await sites.south.ask("PATCH", "/config", {"pause": True})
        await fleet.until(lambda: seen(fleet, SOUTH).look.obstacle, seconds=30)
        with pytest.raises(Refused, match="patronictl resume"):
            await fleet.type(SWITCH.format(SOUTH))
        private_file(sites.folder / "credentials", f"{USER}:wrong")
        problems = await fleet.drivers[ORDERS].check()
        assert [(one.target, "`credentialsFile`" in one.sentence) for one in problems] == [
            (NORTH, True),
            (SOUTH, True),
        ]
        sites.north.kill()
        fleet.kill_cluster(NORTH)
        _, commands = await offered(fleet, "no-writer")
        with pytest.raises(Refused, match="patronictl resume"):
            await fleet.type(*commands)
        assert json.loads(await sites.south.ask("GET", "/config"))["standby_cluster"]["host"] == "127.0.0.1"
