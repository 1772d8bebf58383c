"""A standby record inherits the weight that is switched off: if that relieves the others, and does not overload it."""

from dataclasses import replace

import pytest

from failover.model.ids import Domain, DomainKind
from failover.model.inventory import Demand
from failover.model.members import BaselineWeight
from failover.model.plan import Plan, RunKind
from failover.model.policy import OnShortage
from failover.model.verdict import VerdictKind
from tests.planner.fleet import (
    ZONE,
    World,
    address,
    application,
    dns,
    entry,
    placed,
    records,
    ref,
    state,
    verdict,
    workload,
)
from tests.planner.test_worse_off import OK, VANTAGES, probed

WEIGHTS = {"east": 200, "north": 10, "south": 10, "west": 0}


def a_world() -> World:
    name = replace(dns("shop.example.test.", clusters=tuple(WEIGHTS)), weighted=True)
    workloads = (workload(clusters=placed(*WEIGHTS)),)
    world = World(
        applications=[application(workloads=workloads, dns=(name,), on_shortage=OnShortage.PARTIAL)],
        entries=[entry(one) for one in WEIGHTS],
        verdicts={one: verdict(one) for one in WEIGHTS},
        record_sets=[replace(records(*map(address, WEIGHTS)), weights=tuple(WEIGHTS.values()))],
    )
    for cluster, count in zip(WEIGHTS, (4, 6, 6, 1), strict=True):
        world.hold(cluster, state(ref(), count))
    return world


def weights_after(made: Plan) -> tuple[float, ...]:
    return made.applications[0].records[0].after.weights


@pytest.mark.parametrize(("standby", "weight"), [(1, 0), (16, 200)])
def test_a_repair_raises_a_standby_again_only_if_it_can_serve(standby: int, weight: int) -> None:
    world = a_world()
    (owned,) = world.record_sets
    world.finished(world.lose("east")).hold("west", state(ref(), standby))
    reapplied = (
        BaselineWeight(value=address(one), weight=WEIGHTS[one], overwritten=True) for one in ("east", "west")
    )
    world.record_sets = [replace(owned, resting=tuple(reapplied))]
    made = world.plan(RunKind.REPAIR, domain=Domain(kind=DomainKind.ZONE, name=ZONE), members_only=True)
    assert weights_after(made) == (0, 10, 10, weight)


def test_a_failover_during_a_drain_gives_the_drained_weight_to_no_small_cluster() -> None:
    world = a_world()
    world.finished(world.plan(RunKind.DRAIN, "east", by_person=True, keep_running=True))
    for cluster, held in list(world.inventories.items()):
        world.hold(cluster, *held.workloads, room=0)
    assert weights_after(world.lose("north")) == (0, 0, 10, 0)


@pytest.mark.parametrize(("north", "repairs"), [(4, False), (16, True)])
def test_a_repair_takes_clients_from_a_cluster_that_has_just_returned_only_without_an_overload(
    north: int, repairs: bool
) -> None:
    world = a_world()
    world.vantages = VANTAGES
    owned = replace(world.record_sets[0], weights=(200, 100, 10, 10))
    world.record_sets = [owned]
    world.finished(world.lose("east")).hold("north", state(ref(), north)).hold("south", state(ref(), 16))
    world.record_sets = [
        replace(owned, resting=(BaselineWeight(value=address("east"), weight=200, overwritten=True),))
    ]
    world.demands = [Demand(application=world.applications[0].name, workload=ref(), replicas=17)]
    probed(world, "east", VerdictKind.UNKNOWN, OK, OK)
    made = world.plan(RunKind.REPAIR, domain=Domain(kind=DomainKind.ZONE, name=ZONE), members_only=True)
    assert bool(made.steps) is repairs


@pytest.mark.parametrize(("weights", "standby_weight"), [((100, 20, 180), 100), ((100, 100, 100), 0)])
def test_a_standby_takes_over_if_the_others_reach_the_floor_but_one_is_overloaded(
    weights: tuple[int, ...], standby_weight: int
) -> None:
    """`north` and `south` end at their `max` of 5, which is 10 of 12 replicas. Those carry half of the clients each, but not 90 %."""
    world = a_world()
    (shop,) = world.applications
    world.applications = [replace(shop, workloads=(workload(clusters=placed(*WEIGHTS, high=5)),), floor=60)]
    world.record_sets = [replace(world.record_sets[0], weights=(*weights, 0))]
    for cluster, count in zip(WEIGHTS, (4, 4, 4, 0), strict=True):
        world.hold(cluster, state(ref(), count))
    assert weights_after(world.lose("east")) == (0, *weights[1:], standby_weight)
