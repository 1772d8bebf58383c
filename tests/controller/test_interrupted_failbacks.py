"""A failback gives way to a failover after its DNS change. Judged by DNS and replicas, in virtual time."""

from dataclasses import replace

from failover.model.policy import GuardSettings, TrafficOrder
from tests.controller.test_moves_under_faults import published, ready
from tests.controller.test_suspended_addresses import virtual
from tests.support.adaptive_fleet import ALL, NORTH, SOUTH, WEST, AdaptiveFleet, adaptive, an_adaptive_fleet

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
    assert ready(fleet)[1:] == [9, 9]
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
