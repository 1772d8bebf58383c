"""North has recovered and is still out of DNS when west fails. The page offers the failback, unless that may do harm."""

from dataclasses import replace

import pytest

from failover.controller.decisions.offered_commands import request_of_command
from failover.model.checks import Answer
from failover.model.errors import Refused
from failover.model.policy import OnShortage, PlacementRule, Workload, Writers
from tests.controller.test_suspended_addresses import virtual
from tests.paging.stories import PAGER
from tests.support.adaptive_fleet import NORTH, AdaptiveFleet, an_adaptive_fleet
from tests.support.policies import FAST, WEB, policy

BOOKS = replace(WEB, name="books")
FAILBACK = request_of_command("failover failback region/north")


async def north_stays_out(writer_in: str = "") -> AdaptiveFleet:
    made = policy(notifiers=(PAGER,), timing=replace(FAST, stable_s=1800))
    shop = replace(made.applications[0], on_shortage=OnShortage.PARTIAL)
    if writer_in:
        rules = tuple(PlacementRule(cluster=name) for name in shop.clusters)
        books = Workload(
            ref=BOOKS, placement=rules, writers=Writers.SINGLE, writers_said=True, volumes_follow=True
        )
        shop = replace(shop, workloads=(*shop.workloads, books))
    fleet = await an_adaptive_fleet(replace(made, applications=(shop,)))
    for name, cluster in fleet.clusters.items() if writer_in else ():
        cluster.add(BOOKS, int(name == writer_in))
    await fleet.clock.sleep(60)
    fleet.kill_cluster("north-1")
    await fleet.until(lambda: NORTH not in fleet.held.values, seconds=120, step=1)
    await fleet.clock.sleep(30)
    return fleet


async def offered_once_west_fails(fleet: AdaptiveFleet) -> list[str]:
    """The failbacks in the page about the failing clients."""
    await fleet.clock.sleep(60)
    before = len(fleet.receivers.received)
    fleet.paths.answers["shop", "west-1"] = Answer.SERVER_ERROR
    await fleet.clock.sleep(90)
    pages = [sent.message for sent in fleet.receivers.received[before:] if "west" in sent.message.title]
    assert pages, [sent.message.title for sent in fleet.receivers.received]
    return [command for command in pages[-1].commands if "failback" in command]


@pytest.mark.parametrize("writer_in", ["", "south-1", "north-1"])
@virtual
async def test_the_offered_failback_runs_and_leaves_a_writer_where_it_is(writer_in: str) -> None:
    fleet = await north_stays_out(writer_in)
    fleet.revive_cluster("north-1")
    (command,) = await offered_once_west_fails(fleet)
    assert command == "failover failback region/north --application shop --override not-stable"
    writers = fleet.replicas(BOOKS)
    run = await fleet.ended((await fleet.ask(**request_of_command(command)))["run"])
    assert (run.state, NORTH in fleet.held.values, fleet.replicas(BOOKS)) == ("done", True, writers), (
        run.sentence
    )


@pytest.mark.parametrize("west_fails", [True, False])
@virtual
async def test_a_failback_waits_for_stable_only_while_clients_are_served(west_fails: bool) -> None:
    fleet = await north_stays_out("south-1")
    fleet.revive_cluster("north-1")
    await (offered_once_west_fails(fleet) if west_fails else fleet.clock.sleep(150))
    if west_fails:
        assert (await fleet.ended((await fleet.ask(**FAILBACK))["run"])).state == "done"
    else:
        with pytest.raises(Refused, match="not-stable"):
            await fleet.ask(**FAILBACK)
    assert (NORTH in fleet.held.values) == west_fails


@virtual
async def test_a_cordoned_region_is_not_offered() -> None:
    fleet = await north_stays_out()
    fleet.revive_cluster("north-1")
    await fleet.ask("cordon", target="region/north", reason="repairs")
    assert await offered_once_west_fails(fleet) == []


@virtual
async def test_a_region_in_which_the_application_still_fails_is_not_offered() -> None:
    fleet = await north_stays_out()
    fleet.revive_cluster("north-1")
    fleet.paths.answers["shop", "north-1"] = Answer.SERVER_ERROR
    assert await offered_once_west_fails(fleet) == []


@virtual
async def test_a_failback_that_would_move_a_writer_is_not_offered() -> None:
    fleet = await north_stays_out("north-1")
    await fleet.carry_out("evacuation", "north", overrides=["single-writer"])
    assert fleet.replicas(BOOKS)["south-1"][0] + fleet.replicas(BOOKS)["west-1"][0] == 1
    fleet.revive_cluster("north-1")
    assert await offered_once_west_fails(fleet) == []
    with pytest.raises(Refused, match="not-stable"):
        await fleet.ask(**FAILBACK)
