"""Under latency records any one neighbour may get all clients of a region, so each gets the replicas for that."""

from dataclasses import replace

import pytest

from failover.model.ids import ApplicationName
from failover.model.inventory import Demand
from failover.model.members import Member, Routing
from failover.model.plan import Plan, RunKind
from failover.model.policy import OnShortage
from failover.model.records import RecordType
from failover.model.traffic import StatedLoad
from failover.model.verdict import VerdictKind
from tests.planner.fleet import (
    THREE,
    World,
    application,
    dns,
    entry,
    inventory,
    left_out,
    placed,
    records,
    ref,
    state,
    totals,
    verdict,
    workload,
)

EQUAL = dict.fromkeys(THREE, 12)
FIVE = dict.fromkeys((*THREE, "south", "center"), 12)
UNEVEN = {"east": 70, "north": 20, "west": 10}


def by_latency(
    replicas: dict[str, int], *, room: int = 100, high: int | None = None, **fields: object
) -> World:
    web, names = workload(clusters=placed(*replicas, high=high)), sorted(replicas)
    routed = replace(
        records(*names, record_type=RecordType.STEERED),
        routing=Routing.LATENCY,
        weights=(1,) * len(names),
        members=tuple(Member(value=name, records=()) for name in names),
    )
    name = dns(record_type=RecordType.STEERED, clusters=tuple(names))
    return World(
        applications=[application(workloads=(web,), dns=(name,), **fields)],
        entries=[entry(name) for name in replicas],
        inventories={
            name: inventory(name, state(ref(), count), room=room) for name, count in replicas.items()
        },
        verdicts={name: verdict(name) for name in replicas},
        record_sets=[routed],
        demands=[
            Demand(application=ApplicationName("shop"), workload=ref(), replicas=sum(replicas.values()))
        ],
    )


def leave(world: World, kind: RunKind, cluster: str) -> Plan:
    if kind is not RunKind.DRAIN:
        world.judge(cluster, VerdictKind.DOWN)
    return world.plan(kind, cluster, by_person=kind is RunKind.DRAIN)


def others(plan: Plan) -> list[int]:
    return [after for name, (_, after) in sorted(totals(plan).items()) if name not in plan.sources]


@pytest.mark.parametrize("kind", [RunKind.PREPARATION, RunKind.EVACUATION, RunKind.DRAIN])
@pytest.mark.parametrize(
    ("replicas", "leaving", "expected"),
    [
        (EQUAL, "west", [20, 20]),  # (12 + 12) * 5/6
        (FIVE, "west", [20, 20, 20, 20]),
        (UNEVEN, "east", [75, 67]),  # (20 + 70) * 5/6 and (10 + 70) * 5/6
    ],
)
def test_each_cluster_can_carry_all_clients_that_move(
    kind: RunKind, replicas: dict[str, int], leaving: str, expected: list[int]
) -> None:
    plan = leave(by_latency(replicas), kind, leaving)
    assert (left_out(plan), others(plan)) == ("", expected)
    (part,) = plan.applications
    assert (part.lost, part.replaced, part.unplaced) == (replicas[leaving], replicas[leaving], 0)


def test_a_low_stated_load_needs_only_the_lost_replicas() -> None:
    assert others(by_latency(EQUAL, load=StatedLoad(utilisation=0.3)).lose("west")) == [18, 18]


def test_free_capacity_and_the_placement_limit_the_further_replicas() -> None:
    assert others(by_latency(EQUAL, room=7).lose("west")) == [19, 19]
    assert others(by_latency(EQUAL, high=19).lose("west")) == [19, 19]
    assert others(replace(by_latency(EQUAL, room=8), headroom=10).lose("west")) == [19, 19]


@pytest.mark.parametrize("kind", [RunKind.PREPARATION, RunKind.EVACUATION, RunKind.DRAIN])
def test_the_loss_of_a_small_region_adds_few_replicas(kind: RunKind) -> None:
    east, north = others(leave(by_latency(UNEVEN), kind, "west"))
    assert north >= 25  # (20 + 10) * 5/6
    assert east + north <= 102


def test_a_drain_needs_no_room_for_the_cautious_margin() -> None:
    plan = leave(by_latency(FIVE, room=4), RunKind.DRAIN, "west")
    assert (left_out(plan), others(plan)) == ("", [16, 16, 16, 16])  # (12 + 12) * 2/3


def test_they_take_no_capacity_from_the_lost_replicas_of_a_later_tier() -> None:
    world = by_latency(EQUAL, on_shortage=OnShortage.SHED, tier=1)
    world.applications.append(application("mail", workloads=(workload("mail"),), dns=(), tier=2))
    for name in THREE:
        world.hold(name, state(ref(), 12), state(ref("mail"), 4), room=9)
    plan = world.lose("west")
    assert (others(plan), totals(plan, "mail")["east"]) == ([19, 19], (4, 6))
    assert not plan.applications[0].sheds


def test_they_are_added_once_and_stay_until_the_failback() -> None:
    world = by_latency(FIVE)
    world.finished(leave(world, RunKind.PREPARATION, "west"), run="prepa-1")
    evacuation = world.lose("west")
    assert all(step.after == 20 for step in evacuation.scales)
    world.finished(evacuation)
    assert not world.lose("west").scales
    assert not world.plan(RunKind.SYNC).scales
    failback = world.judge("west", VerdictKind.HEALTHY).plan(RunKind.FAILBACK, "west", by_person=True)
    assert others(failback) == [12, 12, 12, 12]


def test_the_first_of_two_failbacks_leaves_both_clusters_the_replicas_for_the_absent_ones_clients() -> None:
    world = by_latency(EQUAL, load=StatedLoad(utilisation=0.9), on_shortage=OnShortage.PARTIAL)
    world.finished(world.lose("west"), run="evacu-1")
    world.finished(world.lose("north"), run="evacu-2")
    failback = world.judge("north", VerdictKind.HEALTHY).plan(RunKind.FAILBACK, "north", by_person=True)
    after = {name: after for name, (_, after) in totals(failback).items()}
    assert (left_out(failback), after["east"], after["north"]) == ("", 22, 22)  # (12 + 12) * 0.9
