"""Demand: how many replicas of each application the fleet must run, wherever they run now."""

from dataclasses import replace
from datetime import timedelta

import pytest

from failover.controller.state.demand import DemandTracker, MovesAwaitingFailback
from failover.model.baseline_records import BaselineRecord, BaselineReplicas
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory, WaitCause, WaitingReplicas, WorkloadState
from failover.model.policy import PlacementRule, Policy, Workload, WorkloadRef
from failover.model.time import EPOCH_START, Now
from tests.support.policies import WEB, policy

API = WorkloadRef(object_kind="Deployment", namespace="ledger", name="api")
NOW = Now(mono=100.0, wall=EPOCH_START)
NOTHING_MOVED = MovesAwaitingFailback()


def shop_and_ledger() -> Policy:
    """Two applications with one workload each, both in all three clusters."""
    one = policy()
    shop = one.applications[0]
    rules = tuple(PlacementRule(cluster=entry.name) for entry in one.fleet.clusters)
    ledger = replace(shop, name="ledger", workloads=(Workload(ref=API, placement=rules),), dns=())
    return replace(one, applications=(shop, ledger))


def four_ready_in_each_cluster(of: Policy, *workloads: WorkloadRef) -> dict[ClusterName, ClusterInventory]:
    """Inventories in which every cluster runs four replicas of each of these workloads."""
    states = tuple(WorkloadState(ref=ref, exists=True, wanted=4, ready=4) for ref in workloads)
    return {
        entry.name: ClusterInventory(cluster=entry.name, uid="u", taken_mono=100.0, workloads=states)
        for entry in of.fleet.clusters
    }


def test_replicas_in_a_cluster_that_their_application_was_moved_off_are_no_demand() -> None:
    """The ledger was moved off north-1. The shop was not, so its replicas there still count."""
    both = shop_and_ledger()
    inventories = four_ready_in_each_cluster(both, WEB, API)
    tracker = DemandTracker()
    tracker.note(both, inventories, NOTHING_MOVED, NOW)
    moved = MovesAwaitingFailback(away=frozenset({("north-1", "ledger")}))
    demands = tracker.demands(both, inventories, moved, NOW)
    assert {item.application: item.replicas for item in demands} == {"shop": 12, "ledger": 8}


def test_replicas_that_were_moved_away_and_found_no_place_are_demand() -> None:
    both = shop_and_ledger()
    inventories = four_ready_in_each_cluster(both, WEB, API)
    tracker = DemandTracker()
    tracker.note(both, inventories, NOTHING_MOVED, NOW)
    resting = BaselineReplicas(application="ledger", workload=API, cluster="north-1", replicas=3)
    moved = MovesAwaitingFailback(
        away=frozenset({("north-1", "ledger")}),
        records={API: {"north-1": BaselineRecord(resting=resting, run="run-1", set_to=4)}},
    )
    demands = tracker.demands(both, inventories, moved, NOW)
    assert {item.application: item.replicas for item in demands} == {"shop": 12, "ledger": 11}


def test_replicas_in_a_cluster_without_an_inventory_are_still_demand() -> None:
    """What runs there is unknown, not 0. Found by seed 3794: the cluster was down when it returned to the policy."""
    shop = policy()
    inventories = four_ready_in_each_cluster(shop, WEB)
    tracker = DemandTracker()
    tracker.note(shop, inventories, NOTHING_MOVED, NOW)
    without_north = {name: item for name, item in inventories.items() if name != "north-1"}
    north_without_workloads = {**inventories, "north-1": replace(inventories["north-1"], workloads=())}
    for known in (without_north, north_without_workloads):
        (demand,) = tracker.demands(shop, known, NOTHING_MOVED, NOW)
        assert demand.replicas == 12


def test_replicas_of_a_workload_that_was_deleted_are_no_demand() -> None:
    shop = policy()
    inventories = four_ready_in_each_cluster(shop, WEB)
    tracker = DemandTracker()
    tracker.note(shop, inventories, NOTHING_MOVED, NOW)
    deleted = replace(inventories["north-1"], workloads=(WorkloadState(ref=WEB, exists=False),))
    (demand,) = tracker.demands(shop, {**inventories, "north-1": deleted}, NOTHING_MOVED, NOW)
    assert demand.replicas == 8


def test_a_cluster_that_was_looked_at_again_counts_with_its_new_replicas_only() -> None:
    both = shop_and_ledger()
    inventories = four_ready_in_each_cluster(both, WEB, API)
    more = WorkloadState(ref=WEB, exists=True, wanted=7, ready=7)
    tracker = DemandTracker()
    tracker.note(both, inventories, NOTHING_MOVED, NOW)
    inventories["north-1"] = replace(inventories["north-1"], workloads=(more,))
    for _ in range(2):
        tracker.note(both, inventories, NOTHING_MOVED, NOW)
    assert {
        item.application: item.replicas for item in tracker.demands(both, inventories, NOTHING_MOVED, NOW)
    } == {
        "shop": 15,
        "ledger": 12,
    }
    moved = MovesAwaitingFailback(away=frozenset({("south-1", "shop")}))
    fresh = DemandTracker()
    for one in (tracker, fresh):
        one.note(both, inventories, moved, replace(NOW, wall=EPOCH_START + timedelta(hours=1)))
    latest, expected = ([max(row[-1].items()) for row in one.dump()] for one in (tracker, fresh))
    assert latest == expected


def test_a_cluster_that_was_lost_outside_the_placement_and_never_read_there_is_still_demand() -> None:
    shop, tracker = policy(), DemandTracker()
    inventories = four_ready_in_each_cluster(shop, WEB)
    tracker.note(shop, inventories, NOTHING_MOVED, NOW)
    inventories["north-1"] = replace(inventories["north-1"], workloads=())
    records = {
        name: BaselineRecord(
            resting=BaselineReplicas(application="shop", workload=WEB, cluster=name, replicas=4),
            run="run-1",
            set_to=4,
        )
        for name in ("south-1", "west-1")
    }
    moved = MovesAwaitingFailback(away=frozenset({("north-1", "shop")}), records={WEB: records})
    assert tracker.demands(shop, inventories, moved, NOW)[0].replicas == 12


@pytest.mark.parametrize(
    ("cause", "silent_s", "demand"),
    [(WaitCause.STARTING, 60, 12), (WaitCause.STARTING, 5, 8), (WaitCause.FAILING, 60, 8)],
)
def test_replicas_that_were_starting_when_their_cluster_fell_silent_are_demand(
    cause: WaitCause, silent_s: float, demand: int
) -> None:
    shop, tracker = policy(), DemandTracker()
    inventories = four_ready_in_each_cluster(shop, WEB)
    waiting = (WaitingReplicas(replicas=4, cause=cause, since_mono=0.0),)
    state = WorkloadState(ref=WEB, exists=True, wanted=4, ready=0, waiting=waiting)
    inventories["north-1"] = replace(
        inventories["north-1"], workloads=(state,), taken_mono=NOW.mono - silent_s
    )
    tracker.note(shop, inventories, NOTHING_MOVED, NOW)
    assert tracker.demands(shop, inventories, NOTHING_MOVED, NOW)[0].replicas == demand


def test_a_shortage_of_days_lowers_the_demand_only_once_nothing_awaits_failback() -> None:
    shop, tracker = policy(), DemandTracker()
    inventories = four_ready_in_each_cluster(shop, WEB)
    tracker.note(shop, inventories, NOTHING_MOVED, NOW)
    one_ready = (WorkloadState(ref=WEB, exists=True, wanted=6, ready=1),)
    short = {name: replace(one, workloads=one_ready) for name, one in inventories.items()}
    moved = MovesAwaitingFailback(away=frozenset({("north-1", "shop")}))
    for days, moves, expected in ((2, moved, 12), (4, moved, 12), (6, NOTHING_MOVED, 3)):
        later = Now(mono=NOW.mono, wall=NOW.wall + timedelta(days=days))
        tracker.note(shop, short, moves, later)
        assert tracker.demands(shop, short, moves, later)[0].replicas == expected
