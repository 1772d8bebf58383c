"""One failover meets another loss, a recovery, or an older controller. Judged by DNS and replicas, in virtual time."""

from dataclasses import replace

import pytest

from failover.controller.automation.outages import Outage
from failover.model.fitness import LiveControllerState
from failover.model.observation import Outcome
from failover.model.policy import Application, OnShortage, PlacementRule, TrafficOrder, Workload, Writers
from failover.model.timing import Timing
from failover.model.traffic import StatedLoad
from tests.controller.test_moves_under_faults import command, published, ready
from tests.controller.test_region_loss_in_virtual_time import PERSON
from tests.controller.test_second_loss import a_fleet_of_five, five_regions
from tests.controller.test_suspended_addresses import SHOP, virtual
from tests.support.adaptive_fleet import ALL, SOUTH, WEST, AdaptiveFleet, adaptive, an_adaptive_fleet
from tests.support.policies import WEB

BATCH = replace(WEB, name="batch")


def batch_beside(shop: Application) -> Application:
    return replace(shop, name="batch", tier=9, dns=(), workloads=(replace(shop.workloads[0], ref=BATCH),))


@virtual
async def test_two_dead_regions_leave_dns_with_hold_if_the_capacity_suffices() -> None:
    made = five_regions()
    shop = replace(made.applications[0], on_shortage=OnShortage.HOLD, floor=100)
    fleet = await a_fleet_of_five(replace(made, applications=(shop,)))
    fleet.kill_cluster("east-1")
    fleet.kill_cluster("far-1")
    await fleet.clock.sleep(15)  # two losses at once freeze automation
    await command(fleet, "evacuation", domain="region/east")
    await fleet.until(lambda: len(published(fleet)) < 5, seconds=20)
    assert ready(fleet)[:3] == [10, 10, 10]
    await command(fleet, "evacuation", domain="region/far")
    await fleet.until(lambda: published(fleet) == ALL, seconds=20)
    await fleet.clock.sleep(15)
    assert ready(fleet)[:3] == [10, 10, 10]
    await fleet.stop()


@virtual
async def test_another_applications_pending_dns_step_blocks_no_failover() -> None:
    made = five_regions()
    (shop,) = made.applications
    name = replace(shop.dns[0], name="batch.example.test.")
    other = replace(batch_beside(shop), dns=(name,), on_shortage=OnShortage.HOLD, floor=100)
    fleet = await a_fleet_of_five(replace(made, applications=(shop, other)))
    fleet.kill_cluster("east-1")
    fleet.clusters["west-1"].faults.never_ready = True
    await fleet.until(lambda: len(published(fleet)) == 4, seconds=30)
    fleet.kill_cluster("far-1")
    await fleet.until(lambda: published(fleet) == ALL, seconds=40)
    assert len(fleet.addresses(name.zone, name.name)) == 5
    fleet.clusters["west-1"].faults.never_ready = False
    await fleet.until(lambda: fleet.addresses(name.zone, name.name) == ALL, seconds=60)
    await fleet.clock.sleep(15)
    assert ready(fleet)[:3] == [count for _, count in fleet.replicas(BATCH).values()][:3] == [10, 10, 10]
    await fleet.stop()


def batch_replicas(fleet: AdaptiveFleet) -> list[int]:
    return [wanted for wanted, _ in fleet.replicas(BATCH).values()]


@pytest.mark.parametrize("ending", ["before DNS changes", "soon", "while clients fail"])
@virtual
async def test_shed_replicas_come_back_after_the_region_recovers(ending: str) -> None:
    made = adaptive(confirm_s=6, on_shortage=OnShortage.SHED, tier=1, load=StatedLoad(utilisation=1.0))
    (shop,) = made.applications
    batch = batch_beside(SHOP)
    batch = replace(
        batch, workloads=(replace(batch.workloads[0], placement=batch.workloads[0].placement[1:]),)
    )
    fleet = await an_adaptive_fleet(replace(made, applications=(shop, batch)), ready_s=40)
    fleet.controller.decider._prescaling.kept_s = 30
    for name in batch.clusters:
        world = fleet.clusters[name]
        world.add(BATCH, 6)
        world.nodes, world.node_size = 1, replace(world.node_size, pods=12)
    await fleet.clock.sleep(30)
    fleet.kill_cluster("north-1")
    await fleet.until(lambda: max(batch_replicas(fleet)) < 6, seconds=60, step=1)
    if ending != "before DNS changes":
        await fleet.until(lambda: published(fleet) == (SOUTH, WEST), seconds=60, step=1)
    if ending == "while clients fail":
        fleet.paths.application_errors |= {("shop", name): 0.3 for name in batch.clusters}
        await fleet.clock.sleep(130)
    fleet.revive_cluster("north-1")
    await fleet.until(lambda: published(fleet) == ALL, seconds=120, step=1)
    fleet.paths.application_errors.clear()
    await fleet.until(
        lambda: (ready(fleet), batch_replicas(fleet)) == ([6] * 3, [6] * 2), seconds=150, step=5
    )
    assert published(fleet) == ALL
    await fleet.stop()


@virtual
async def test_no_steering_is_journaled_that_an_older_controller_cannot_read() -> None:
    fleet = await an_adaptive_fleet(adaptive(timing=Timing(), traffic=TrafficOrder.AFTER_CAPACITY))
    fleet.context.controllers = lambda: [
        LiveControllerState(name="old", region="", acting=False, checked=True, reads_suspensions=False)
    ]
    fleet.paths.application_errors["shop", "north-1"] = 0.75
    await fleet.clock.sleep(330)
    assert published(fleet) == ALL
    assert "older-controller" in {one["code"] for one in fleet.controller.status()["refusals"]}
    fleet.context.controllers = tuple
    await fleet.until(lambda: published(fleet) == (SOUTH, WEST), seconds=40, step=1)
    await fleet.stop()


@virtual
async def test_an_outage_that_ends_while_it_is_planned_is_no_refusal() -> None:
    fleet = await an_adaptive_fleet(adaptive(confirm_s=6, traffic=TrafficOrder.AFTER_CAPACITY))
    planner, planned = fleet.controller.decider.outages.planner, []
    plan = planner.plan

    async def slowly(outage: Outage) -> object:
        found = await plan(outage)
        await fleet.heal()
        planned.append(found)
        return found

    planner.plan = slowly
    fleet.paths.applications["shop", "north-1"] = Outcome.SERVER_ERROR
    await fleet.until(lambda: planned, seconds=200, step=1)
    await fleet.clock.sleep(2)
    assert (published(fleet), [one for one in fleet.log.lines if "guard.refused" in one]) == (ALL, [])
    await fleet.stop()


@virtual
async def test_a_single_writer_still_starts_once_if_its_run_gives_way() -> None:
    made = five_regions()
    (shop,) = made.applications
    rules = (PlacementRule(cluster="east-1"), PlacementRule(cluster="north-1"))
    writer = Workload(ref=BATCH, placement=rules, writers=Writers.SINGLE)
    books = replace(batch_beside(shop), workloads=(writer,))
    fleet = await a_fleet_of_five(replace(made, applications=(shop, books)))
    for name, world in fleet.clusters.items():
        world.add(BATCH, int(name == "east-1"), single_writer=True)
    fleet.clusters["north-1"].ready_s = 40
    await fleet.controller.command({**PERSON, "verb": "pause"})
    await fleet.clock.sleep(15)
    fleet.kill_cluster("east-1")
    await fleet.clock.sleep(10)
    run = (await command(fleet, "evacuation", domain="region/east", overrides=["single-writer"]))["run"]
    await fleet.controller.command({**PERSON, "verb": "resume"})
    await fleet.until(lambda: len(published(fleet)) == 4, seconds=10)
    fleet.kill_cluster("far-1")
    await fleet.until(lambda: published(fleet) == ALL, seconds=25)
    assert fleet.controller.context.runs[run].abort.gives_way_to
    await fleet.until(lambda: fleet.replicas(BATCH)["north-1"] == (1, 1), seconds=40, step=1)
    await fleet.stop()


@virtual
async def test_a_failover_that_waits_for_a_lost_cluster_blocks_no_failback() -> None:
    fleet = await an_adaptive_fleet(adaptive(confirm_s=6, traffic=TrafficOrder.AFTER_CAPACITY))
    fleet.clusters["west-1"].ready_s = 500
    fleet.kill_cluster("north-1")
    await fleet.until(lambda: published(fleet) == (SOUTH, WEST), seconds=60, step=1)
    fleet.revive_cluster("north-1")
    await fleet.clock.sleep(50)
    fleet.kill_cluster("west-1")
    await fleet.clock.sleep(40)
    await fleet.begin("failback", "north")
    await fleet.until(lambda: ALL[0] in published(fleet), seconds=30, step=1)
    await fleet.stop()


@virtual
async def test_a_failover_stops_waiting_for_replicas_in_a_cluster_that_dies() -> None:
    held = {"traffic": TrafficOrder.AFTER_CAPACITY, "on_shortage": OnShortage.HOLD, "floor": 100}
    fleet = await an_adaptive_fleet(adaptive(confirm_s=6, **held))
    fleet.clusters["west-1"].ready_s = 500
    fleet.kill_cluster("north-1")
    await fleet.until(
        lambda: any(run.plan.run_kind.answers_loss for run in fleet.context.open_runs()), seconds=60
    )
    (run,) = (run for run in fleet.context.open_runs() if run.plan.run_kind.answers_loss)
    await fleet.clock.sleep(40)
    fleet.kill_cluster("west-1")
    await fleet.until(lambda: fleet.context.runs[run.id].state.final, seconds=60, step=1)
    assert "outage in west-1" in fleet.context.runs[run.id].sentence
    assert published(fleet) == ALL
    await fleet.stop()
