"""The planner and clusters that fail an application's check, or whose certificate does not cover its DNS name."""

from dataclasses import replace

import pytest

from failover.forecast import survivability
from failover.model.ids import ApplicationName, DomainKind
from failover.model.inventory import Demand
from failover.model.plan import Plan, RunKind
from failover.model.policy import OnShortage, PlacementRule
from failover.model.records import RecordChange
from failover.model.verdict import VerdictKind
from failover.model.zones import Publish
from failover.planner.fleet_view import published_values
from failover.planner.records.moved_clients import moved_clients
from tests.planner.fleet import (
    EAST,
    NORTH,
    THREE,
    WEST,
    World,
    address,
    application,
    dns,
    domain,
    entry,
    left_out,
    records,
    ref,
    state,
    totals,
    workload,
)

SHOP = ApplicationName("shop")
NOT_FOUND, OTHER_NAME = (
    "shop.example.test: HTTP 404",
    "shop.example.test: the certificate is for another name",
)


def published(made: Plan) -> list[str]:
    (after,) = made.after_records()
    return [name for name in THREE if address(name) in after.answered]


def with_standbys(publish: Publish = Publish.FIRST) -> World:
    """East has all clients and replicas. North and then west stand by."""
    rules = tuple(PlacementRule(cluster=name, group=group) for group, name in enumerate(THREE))
    shop = application(
        workloads=(workload(clusters=rules),), dns=(dns(publish=publish),), survives=DomainKind.REGION
    )
    world = World(applications=[shop], record_sets=[records(address(EAST))])
    return world.hold(NORTH, state(ref(), 0)).hold(WEST, state(ref(), 0))


def test_clusters_gain_clients_when_another_address_leaves() -> None:
    change = RecordChange(before=records(*map(address, THREE)), after=records(address(NORTH), address(WEST)))
    moved = moved_clients([change], published_values(map(entry, THREE)))
    assert (moved.gaining, moved.losing) == ({NORTH, WEST}, {EAST})
    assert (moved.sent_to([NORTH], unserved=[]), moved.sent_to([NORTH], unserved=[EAST])) == ([NORTH], [])


@pytest.mark.parametrize("kind", [RunKind.EVACUATION, RunKind.DRAIN])
def test_a_standby_cluster_with_a_wrong_certificate_is_passed_over(kind: RunKind) -> None:
    world = with_standbys()
    assert published(world.plan(kind, EAST)) == [NORTH]
    world.uncovered_names[SHOP, NORTH] = OTHER_NAME
    made = world.plan(kind, EAST)
    assert (published(made), totals(made)[WEST]) == ([WEST], (0, 6))
    assert any(OTHER_NAME in note for note in made.applications[0].notes)


def test_after_a_loss_a_drained_cluster_that_fails_returns_to_dns_only_if_it_is_needed() -> None:
    world = World()
    world.finished(world.plan(RunKind.DRAIN, NORTH, by_person=True, keep_running=True))
    world.demands = [Demand(application=SHOP, workload=ref(), replicas=18)]
    assert published(world.lose(EAST)) == [NORTH, WEST]
    world.failing_checks[SHOP, NORTH] = NOT_FOUND
    made = world.lose(EAST)
    assert (published(made), totals(made)[WEST]) == ([WEST], (9, 18))
    made = world.hold(WEST, state(ref(), 9), room=0).lose(EAST)
    assert (left_out(made), published(made)) == ("", [NORTH, WEST])


def with_north_drained(on_shortage: OnShortage, *, keep_running: bool = False) -> World:
    rules = tuple(PlacementRule(cluster=name, min_replicas=1) for name in THREE)
    shop = application(workloads=(workload(clusters=rules),), floor=100, on_shortage=on_shortage)
    world = World(applications=[shop], demands=[Demand(application=SHOP, workload=ref(), replicas=18)])
    return world.finished(world.plan(RunKind.DRAIN, NORTH, by_person=True, keep_running=keep_running))


def test_the_minimum_of_a_placement_does_not_undo_a_drain() -> None:
    made = with_north_drained(OnShortage.PARTIAL).lose(EAST)
    assert (published(made), totals(made)[WEST]) == ([WEST], (9, 18))


@pytest.mark.parametrize("keep_running", [False, True])
@pytest.mark.parametrize(
    ("on_shortage", "room", "expected"),
    [
        pytest.param(OnShortage.PARTIAL, 100, [WEST], id="all fit"),
        pytest.param(OnShortage.PARTIAL, 6, [WEST], id="enough fit"),
        pytest.param(OnShortage.PARTIAL, 0, [NORTH, WEST], id="overloaded"),
        pytest.param(OnShortage.HOLD, 6, [NORTH, WEST], id="blocked"),
    ],
)
def test_a_drained_cluster_whose_probes_fail_is_published_only_if_clients_need_it(
    on_shortage: OnShortage, room: int, expected: list[str], keep_running: bool
) -> None:
    world = with_north_drained(on_shortage, keep_running=keep_running)
    world.judge(NORTH, VerdictKind.DEGRADED, missed_percent=30.0).hold(WEST, state(ref(), 9), room=room)
    assert published(world.lose(EAST)) == expected


def test_after_a_loss_a_failing_standby_cluster_is_published_only_if_no_other_can_carry_the_clients() -> None:
    world = with_standbys().hold(NORTH, state(ref(), 1))
    world.failing_checks[SHOP, NORTH] = NOT_FOUND
    assert published(world.lose(EAST)) == [WEST]
    made = world.hold(WEST, state(ref(), 0), room=0).lose(EAST)
    assert (left_out(made), published(made)) == ("", [NORTH])


def test_the_order_is_given_up_where_it_would_hold_the_clients_at_a_lost_cluster() -> None:
    """West has room for half of the replicas, and the DNS name publishes one cluster."""
    world = with_standbys().hold(WEST, state(ref(), 0), room=3)
    world.uncovered_names[SHOP, NORTH] = OTHER_NAME
    made = world.lose(EAST)
    assert (left_out(made), published(made), totals(made)[NORTH]) == ("", [NORTH], (0, 6))


def test_a_sync_does_not_publish_a_failing_cluster() -> None:
    world = World(record_sets=[records(address(EAST), address(WEST))])
    assert published(world.plan(RunKind.SYNC)) == list(THREE)
    world.failing_checks[SHOP, NORTH] = NOT_FOUND
    made = world.plan(RunKind.SYNC)
    assert (left_out(made), made.steps) == ("failing-check", ())
    assert published(world.plan(RunKind.SYNC, overrides=("failing-check",))) == list(THREE)


def test_a_sync_may_take_a_cluster_without_replicas_out_of_dns() -> None:
    world = with_standbys(Publish.ALL).hold(NORTH, state(ref(), 6))
    world.record_sets = [records(*map(address, THREE))]
    world.failing_checks[SHOP, NORTH] = NOT_FOUND
    assert published(world.plan(RunKind.SYNC)) == [EAST, NORTH]


def test_a_failback_that_first_brings_the_missing_replicas_is_allowed() -> None:
    world = World()
    world.finished(world.plan(RunKind.DRAIN, EAST, by_person=True))
    world.failing_checks[SHOP, EAST] = NOT_FOUND
    made = world.plan(RunKind.FAILBACK, EAST, by_person=True)
    assert (left_out(made), published(made)) == ("", list(THREE))


def test_a_rebalance_does_not_move_the_clients_to_a_failing_cluster() -> None:
    world = with_standbys().hold(EAST, state(ref(), 1)).hold(NORTH, state(ref(), 5))
    world.record_sets = [records(address(NORTH))]
    assert published(world.plan(RunKind.REBALANCE, moves=10)) == [EAST]
    world.failing_checks[SHOP, EAST] = NOT_FOUND
    assert left_out(world.plan(RunKind.REBALANCE, moves=10)) == "failing-check"


def test_survivability_counts_on_no_standby_cluster_with_a_wrong_certificate() -> None:
    world = with_standbys()
    world.uncovered_names[SHOP, NORTH] = OTHER_NAME
    found = survivability(world.snapshot, world.policy, [domain(EAST)])
    assert (found.broken, found.unknown) == ((), (f"north cannot serve shop: {OTHER_NAME}",))
    world.hold(WEST, state(ref(), 0), room=0)
    found = survivability(world.snapshot, world.policy, [domain(EAST)])
    assert "north, which cannot serve them" in found.outcomes[0].forecasts[0].why
    assert found.broken_by_checks == {(SHOP, domain(EAST))}


def test_an_objective_that_lacks_capacity_too_is_not_put_down_to_the_check() -> None:
    world = with_standbys().hold(NORTH, state(ref(), 0), room=0).hold(WEST, state(ref(), 0), room=0)
    snapshot = replace(world.snapshot, uncovered_names={(SHOP, NORTH): OTHER_NAME})
    found = survivability(snapshot, world.policy, [domain(EAST)])
    assert (found.broken, found.broken_by_checks) == (((SHOP, domain(EAST)),), frozenset())
