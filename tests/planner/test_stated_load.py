"""A stated load holds for each cluster, also where an application has several workloads."""

from dataclasses import replace

import pytest

from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import OnShortage
from failover.model.traffic import StatedLoad
from failover.planner.clients.needs import outlook_of
from failover.planner.fleet_view import view_fleet
from tests.planner.fleet import (
    EAST,
    NORTH,
    THREE,
    WEST,
    World,
    application,
    domain,
    left_out,
    ref,
    state,
    workload,
)

REFS = (ref(), ref("api"))


def two_workloads(room: dict[str, int], floor: int = 100) -> World:
    shop = application(workloads=(workload(), workload("api")), on_shortage=OnShortage.PARTIAL, floor=floor)
    world = World(applications=[replace(shop, load=StatedLoad(utilisation=0.8, collapses=True))])
    for cluster in THREE:
        world.hold(cluster, *(state(workload_ref, 6) for workload_ref in REFS), room=room.get(cluster, 100))
    return world


def test_one_full_cluster_keeps_a_dead_address_in_dns_although_the_other_has_capacity() -> None:
    (part,) = two_workloads({NORTH: 0}).lose(WEST).applications
    assert not part.records
    assert any("would collapse" in refusal.sentence for refusal in part.held_back)


@pytest.mark.parametrize(("room", "floor"), [({NORTH: 0}, 100), ({NORTH: 0, EAST: 0}, 50)])
def test_a_drain_overloads_no_replica_that_collapses(room: dict[str, int], floor: int) -> None:
    assert left_out(two_workloads(room, floor).plan(RunKind.DRAIN, WEST, by_person=True)) == "capacity-floor"


def test_the_load_is_that_of_each_cluster() -> None:
    world = two_workloads({})
    world.hold(NORTH, *(state(workload_ref, 6, 3) for workload_ref in REFS))
    request = PlanRequest(run_kind=RunKind.SYNC, domain=domain(NORTH), sources=())
    fleet = view_fleet(world.snapshot, world.policy, request)
    clusters = outlook_of(fleet, fleet.policy.applications[0]).now().clusters
    assert [float(clusters[name].load) for name in (EAST, NORTH)] == [0.8, 1.6]
