"""Only replicas that clients reach count, and no planned change starves a cluster."""

import re
from dataclasses import replace
from fractions import Fraction

from failover.model.inventory import Demand
from failover.model.plan import Plan, RunKind
from failover.model.policy import PlacementRule
from failover.model.zones import Publish
from failover.planner.clients.service import Need, service
from failover.planner.fleet_view import published_values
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
    dns,
    entry,
    left_out,
    placed,
    records,
    ref,
    state,
    totals,
    workload,
)


def drain(world: World) -> Plan:
    world.demands = [Demand(application=world.applications[0].name, workload=ref(), replicas=18)]
    return world.plan(RunKind.DRAIN, WEST, by_person=True)


def test_clients_fail_where_a_cluster_has_less_than_two_thirds_of_what_its_share_needs() -> None:
    held = records(*map(address, THREE))
    clients = clients_of(application(), {(ZONE, *held.key): held}, published_values(map(entry, THREE)), THREE)
    need = Need(demand=12, resting=dict.fromkeys(THREE, 4), follows_names=True)
    found = service(clients, need, {EAST: 7, NORTH: 3, WEST: 2}, floor=100)
    assert (found.served, found.starved(), found.keeps(100)) == (Fraction(11, 12), {WEST: 3}, True)
    assert (
        service(
            clients, replace(need, resting={EAST: 7, NORTH: 3, WEST: 2}), found.ready, floor=100
        ).starved()
        == {}
    )


def without_east_in_the_name(room: int) -> World:
    world = World(applications=[application(dns=(dns(clusters=(NORTH, WEST)),), floor=60)])
    world.record_sets = [records(address(NORTH), address(WEST))]
    return world.hold(NORTH, state(ref(), 6), room=room)


def test_replacements_go_where_the_clients_go() -> None:
    assert totals(drain(without_east_in_the_name(100))) == {EAST: (6, 6), NORTH: (6, 12), WEST: (6, 0)}


def test_replicas_that_no_client_reaches_do_not_count_towards_the_floor() -> None:
    assert left_out(drain(without_east_in_the_name(2))) == "capacity-floor"


def test_the_clients_of_a_drained_cluster_count_although_the_policy_no_longer_lists_it() -> None:
    world = World(applications=[application(dns=(dns(clusters=(EAST, NORTH)),), floor=60)])
    refusal = drain(world.hold(NORTH, state(ref(), 6, 4), room=0)).applications[0].left_out
    assert re.search(r"north \D*50 % \D*4 replicas of deployment/shop/web", str(refusal))


def test_a_name_that_publishes_one_cluster_gets_the_first_that_can_carry_its_clients() -> None:
    name = dns(publish=Publish.FIRST, clusters=(WEST, EAST, NORTH))
    world = World(applications=[application(dns=(name,))], record_sets=[records(address(WEST))])
    assert world.lose(WEST).after_records()[0].values == (address(EAST),)
    assert world.hold(EAST, state(ref(), 1), room=0).lose(WEST).after_records()[0].values == (address(NORTH),)


def with_a_standby(room: int) -> World:
    """North takes five of the six replicas, and east, which is empty, the last one."""
    rules = (PlacementRule(cluster=EAST, group=1), *placed(NORTH, WEST, high=11))
    world = World(applications=[application(workloads=(workload(clusters=rules),))])
    world.record_sets = [records(address(NORTH), address(WEST))]
    return world.hold(EAST, state(ref(), 0), room=room)


def test_a_cluster_that_is_opened_gets_the_replicas_that_its_share_of_the_clients_needs() -> None:
    made = with_a_standby(100).plan(RunKind.DRAIN, WEST, by_person=True)
    assert totals(made) == {EAST: (0, 4), NORTH: (6, 8), WEST: (6, 0)}


def test_a_drain_waits_where_that_cluster_has_no_room_for_them() -> None:
    made = with_a_standby(1).plan(RunKind.DRAIN, WEST, by_person=True)
    assert left_out(made) == "capacity-floor"
    assert re.search(
        r"east \D*50 % \D*1 replicas? of deployment/shop/web", str(made.applications[0].left_out)
    )
