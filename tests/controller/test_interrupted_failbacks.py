"""A failback gives way to a failover after its DNS change. Judged by DNS and replicas, in virtual time."""

from dataclasses import replace

from failover.model.policy import GuardSettings, TrafficOrder
from tests.controller.test_intended_state import start, told, wanted
from tests.controller.test_moves_under_faults import published, ready
from tests.controller.test_region_loss_in_virtual_time import PERSON, runs
from tests.controller.test_steered_names import ended, run_by_hand
from tests.controller.test_suspended_addresses import virtual
from tests.support.adaptive_fleet import ALL, NORTH, SOUTH, WEST, AdaptiveFleet, adaptive, an_adaptive_fleet
from tests.support.steered_fleet import a_steered_fleet, weighted

EARLY = ["not-stable", "held-down"]


async def after_an_interrupted_failback(traffic: TrafficOrder) -> AdaptiveFleet:
    """West was lost before the failback of north could remove the replacements, and has failed back since."""
    fleet = await an_adaptive_fleet(replace(adaptive(confirm_s=30, traffic=traffic), guards=GuardSettings()))
    await fleet.carry_out("drain", "north", connection_drain_s=0)
    run = await fleet.begin("failback", "north", overrides=EARLY, connection_drain_s=300)
    await fleet.until(lambda: published(fleet) == ALL, seconds=60, step=1)
    fleet.kill_cluster("west-1")
    await fleet.until(lambda: published(fleet) == (NORTH, SOUTH), seconds=90, step=1)
    assert (await fleet.ended(run)).abort.gives_way_to
    fleet.revive_cluster("west-1")
    await fleet.until(lambda: all(one.serves for one in fleet.context.judgement.verdicts), seconds=90, step=1)
    await fleet.clock.sleep(20)
    await fleet.carry_out("failback", "west", overrides=EARLY, connection_drain_s=0)
    assert (published(fleet), ready(fleet)) == (ALL, [6, 6, 6])
    return fleet


@virtual
async def test_a_later_loss_of_the_region_waits_for_new_pods() -> None:
    fleet = await after_an_interrupted_failback(TrafficOrder.AFTER_CAPACITY)
    for world in fleet.clusters.values():
        world.ready_s = 35
    fleet.kill_cluster("north-1")
    await fleet.until(lambda: published(fleet) == (SOUTH, WEST), seconds=90, step=1)
    assert sum(ready(fleet)[1:]) > 12
    await fleet.until(lambda: ready(fleet)[1:] == [9, 9], seconds=40, step=1)
    await fleet.stop()


@virtual
async def test_a_later_partial_failure_of_the_region_gets_replacements_and_a_suspension() -> None:
    fleet = await after_an_interrupted_failback(TrafficOrder.ADAPTIVE)
    del fleet.controller.decider._suspender.due  # automation suspends addresses from here on
    fleet.paths.application_errors["shop", "north-1"] = 0.3
    await fleet.until(lambda: published(fleet) == (SOUTH, WEST), seconds=60, step=1)
    await fleet.until(lambda: ready(fleet)[1:] == [9, 9], seconds=10, step=1)
    await fleet.stop()


@virtual
async def test_a_second_failback_removes_the_replacements_that_the_first_one_left() -> None:
    fleet = await an_adaptive_fleet()
    await fleet.carry_out("drain", "north", connection_drain_s=0)
    run = await fleet.begin("failback", "north", overrides=EARLY, connection_drain_s=300)
    await fleet.until(lambda: published(fleet) == ALL, seconds=60, step=1)
    await fleet.ask("abort", run=run)
    await fleet.ended(run)
    assert ready(fleet) == [6, 9, 9]
    await fleet.carry_out("failback", "north", overrides=EARLY, connection_drain_s=0)
    assert (published(fleet), ready(fleet)) == (ALL, [6, 6, 6])
    assert not fleet.context.history.displacements
    await fleet.stop()


@virtual
async def test_a_failback_that_stops_between_two_weights_has_brought_the_region_back_into_use() -> None:
    fleet = await a_steered_fleet(weighted(10, 10, 10))
    assert fleet.controller is not None
    await run_by_hand(fleet, "drain", "north")
    await start(fleet, "failback", domain="region/north")
    await fleet.until(lambda: fleet.weights == (1, 10, 10), seconds=120, step=1)
    await fleet.controller.command({**PERSON, "verb": "abort", "run": runs(fleet)[-1].id})
    await ended(fleet, 2)
    assert not fleet.controller.context.history.away
    assert (fleet.weights, wanted(fleet), told(fleet)[0]) == ((1, 10, 10), [6, 9, 9], "WARNING")
    await run_by_hand(fleet, "failback", "north")
    assert (fleet.weights, wanted(fleet), told(fleet)) == ((10, 10, 10), [6, 6, 6], ("OK", {}))
    await fleet.stop()
