"""Results that the planner reuses follow each of their inputs."""

from dataclasses import replace
from fractions import Fraction

from failover.model.members import Routing
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.records import RecordChange, RecordType
from failover.planner.fleet_view import published_values, view_fleet
from failover.planner.records.clients import clients_of
from tests.planner.fleet import (
    EAST,
    NORTH,
    THREE,
    WEST,
    ZONE,
    World,
    address,
    application,
    domain,
    entry,
    placed,
    records,
    workload,
)


def test_published_values_follow_an_edited_endpoint() -> None:
    assert published_values([entry(EAST)]) is published_values([entry(EAST)])
    edited = published_values([replace(entry(EAST), ipv4=("192.0.2.7",))])
    assert edited.owners[RecordType.A, "192.0.2.7"] == (EAST,)


def test_shares_follow_the_baseline_and_the_records() -> None:
    held = replace(records(address(EAST), address(WEST)), routing=Routing.LATENCY)
    clients = clients_of(application(), {(ZONE, *held.key): held}, published_values(map(entry, THREE)), THREE)
    clients.shares({EAST: 1, WEST: 3}).clear()
    assert clients.shares({EAST: 1, WEST: 3})[EAST] == Fraction(1, 4)
    assert clients.shares({EAST: 3, WEST: 1})[EAST] == Fraction(3, 4)
    assert clients.baseline_shares({}) == {}
    assert clients.baseline_shares({}, beside=[NORTH]) == {NORTH: 1}
    weighted = replace(held, routing=None, weights=(0.25, 1))
    changed = clients.after([(ZONE, RecordChange(before=held, after=weighted))])
    assert changed.shares({EAST: 1, WEST: 3})[EAST] == Fraction(1, 5)


def test_replicas_follow_the_placement_and_a_changed_view() -> None:
    world, shop, narrow = World(), application().name, workload(clusters=placed(EAST))
    request = PlanRequest(run_kind=RunKind.DRAIN, domain=domain(WEST), sources=(WEST,))
    fleet = view_fleet(world.snapshot, world.policy, request)
    assert fleet.replicas(shop, workload()).keys() == set(THREE)
    assert fleet.replicas(shop, narrow).keys() == {EAST}
    assert not replace(fleet, inventories={}).replicas(shop, narrow)
