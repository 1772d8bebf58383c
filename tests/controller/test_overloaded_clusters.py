"""An application in mode auto that fails under its load in a cluster gets more replicas there. The tests order the DNS changes."""

from dataclasses import replace
from typing import Any

import pytest

from failover.model.guard_settings import AddReplicas
from failover.model.inventory import Autoscaler
from failover.model.policy import Mode, Policy, TrafficOrder
from failover.model.suspensions import AddressReason
from failover.model.traffic import StatedLoad
from tests.controller.test_intended_state import wanted
from tests.controller.test_suspended_addresses import virtual
from tests.controller.test_traffic import QUERIES, SOURCES
from tests.support.adaptive_fleet import AdaptiveFleet, adaptive, an_adaptive_fleet
from tests.support.policies import WEB
from tests.support.steered_fleet import latency, steered_policy

KEPT_S = 100


def measured(made: Policy | None = None, **fields: Any) -> Policy:
    """Prometheus counts the requests, and losses are pre-scaled for."""
    made = adaptive(made, metrics=QUERIES, **fields)
    clusters = tuple(replace(entry, prometheus=SOURCES[entry.name]) for entry in made.fleet.clusters)
    guards = replace(made.guards, add_replicas=AddReplicas.ON_SUSPICION)
    return replace(made, fleet=replace(made.fleet, clusters=clusters), guards=guards)


def report(fleet: AdaptiveFleet, cluster: str, *, total: float = 50, failed: float = 0) -> None:
    fleet.metrics.answer(SOURCES[cluster], QUERIES.total, {"": total})
    fleet.metrics.answer(SOURCES[cluster], QUERIES.failed, {"": failed})


async def a_measured_fleet(made: Policy, **options: Any) -> AdaptiveFleet:
    """Six replicas in each of north, south and west get 50 requests a second."""
    fleet = await an_adaptive_fleet(made, **options)
    assert fleet.controller is not None
    fleet.controller.decider._prescaling.kept_s = KEPT_S
    for cluster in SOURCES:
        report(fleet, cluster)
    await fleet.clock.sleep(20)
    return fleet


def surging(**fields: Any) -> Policy:
    return measured(load=StatedLoad(requests_per_replica=10), **fields)


@virtual
async def test_a_cluster_that_fails_under_its_neighbours_clients_is_scaled_up_and_not_replaced() -> None:
    fleet = await a_measured_fleet(measured(steered_policy()), routing=latency(), ready_s=40)
    await fleet.fail("west-1")
    await fleet.clock.sleep(70)
    await fleet.suspend("west-1")
    await fleet.clock.sleep(60)
    assert wanted(fleet)[:2] == [10, 10]
    report(fleet, "south-1", total=100, failed=30)
    await fleet.until(lambda: wanted(fleet)[:2] != [10, 10], seconds=30)
    await fleet.clock.sleep(70)  # the errors outlast the start of the new pods
    assert wanted(fleet)[:2] == [10, 12]
    report(fleet, "south-1", total=100)
    await fleet.clock.sleep(2 * KEPT_S)
    assert wanted(fleet)[:2] == [12, 12], "north may get as many clients, and 10 have failed under them"
    await fleet.heal("west-1")
    assert await fleet.order(100, "west-1") == "done"
    await fleet.until(lambda: wanted(fleet) == [6, 6, 6], seconds=5 * KEPT_S, step=2)


@virtual
async def test_the_replicas_for_an_overload_stay_until_the_failback_of_an_evacuated_neighbour() -> None:
    fleet = await a_measured_fleet(measured(steered_policy(), confirm_s=10), routing=latency())
    fleet.kill_cluster("west-1")
    await fleet.until(lambda: fleet.answered == {"north", "south"}, seconds=90, step=1)
    await fleet.clock.sleep(90)
    report(fleet, "south-1", total=100, failed=30)
    await fleet.until(lambda: wanted(fleet) == [10, 12, 6], seconds=30, step=0.1)
    report(fleet, "south-1", total=100)
    await fleet.clock.sleep(3 * KEPT_S)
    assert wanted(fleet)[1] == 12
    await fleet.heal("west-1")
    await fleet.clock.sleep(60)
    await fleet.carry_out("failback", "west", overrides=["not-stable", "held-down"])
    assert wanted(fleet) == [6, 12, 6], "those of the rise go in steps"
    await fleet.until(lambda: wanted(fleet)[1] <= 7, seconds=5 * KEPT_S, step=2)


@virtual
async def test_a_surge_keeps_its_replicas_while_it_lasts() -> None:
    fleet = await a_measured_fleet(surging(), ready_s=40)
    report(fleet, "south-1", total=80, failed=20)
    await fleet.clock.sleep(25)
    assert wanted(fleet) == [6, 10, 6]  # 80 / 10 * 5/4
    report(fleet, "south-1", total=80)
    await fleet.clock.sleep(3 * KEPT_S)
    assert wanted(fleet) == [6, 10, 6]
    report(fleet, "south-1")
    await fleet.until(lambda: wanted(fleet) == [6, 6, 6], seconds=3 * KEPT_S, step=2)


@virtual
async def test_a_scale_up_stays_within_the_placement_and_the_autoscaler() -> None:
    fleet = await a_measured_fleet(
        surging(made=steered_policy(max_replicas=8)), routing=latency(), ready_s=60
    )
    west = fleet.clusters["west-1"].workloads[WEB]
    west.autoscaler = Autoscaler(name="web", min_replicas=2, max_replicas=9, resource_version="1")
    await fleet.clock.sleep(30)
    for cluster in SOURCES:
        report(fleet, cluster, total=200, failed=100)
    await fleet.clock.sleep(40)
    assert (wanted(fleet)[:2], west.autoscaler.min_replicas, west.autoscaler.max_replicas) == ([8, 8], 9, 9)


@pytest.mark.parametrize(
    ("fields", "total", "failed", "replicas"),
    [
        ({"traffic": TrafficOrder.FIRST}, 80, 20, 10),
        ({}, 50, 20, 12),
        ({"mode": Mode.APPROVE}, 80, 20, 6),
        ({}, 80, 0, 6),
    ],
    ids=["not adaptive", "usual load", "not auto", "nothing fails"],
)
@virtual
async def test_a_rise_takes_only_errors_and_mode_auto(fields, total, failed, replicas) -> None:
    fleet = await a_measured_fleet(surging(**fields))
    report(fleet, "south-1", total=total, failed=failed)
    await fleet.clock.sleep(40)
    assert wanted(fleet)[1] == replicas


@virtual
async def test_a_cluster_that_passes_without_clients_gets_them_back_with_the_replicas_of_its_rise() -> None:
    fleet = await a_measured_fleet(measured())
    report(fleet, "north-1", failed=20)
    await fleet.until(lambda: fleet.fails("north-1"), seconds=90, step=1)
    await fleet.clock.sleep(20)
    assert await fleet.order(0, reason=AddressReason.OUTLIER) == "done"
    await fleet.clock.sleep(20)
    report(fleet, "north-1")
    await fleet.heal()
    await fleet.clock.sleep(20)
    assert wanted(fleet) == [12, 9, 9]
    assert await fleet.order(100) == "done"
    await fleet.until(lambda: wanted(fleet) == [6, 6, 6], seconds=5 * KEPT_S, step=2)
