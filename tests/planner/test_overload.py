"""How many replicas each cluster needs for its clients, judged by the replicas that have served them before."""

from dataclasses import replace
from fractions import Fraction

import pytest

from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.policy import PlacementRule
from failover.model.snapshot import Snapshot
from failover.model.traffic import StatedLoad
from failover.planner.clients.replica_load import ASSUMED_LOAD
from failover.planner.clients.usual_demand import proven_demand
from failover.planner.desired.drift import find_drift
from failover.planner.desired.overload import Load
from tests.planner.fleet import EAST, NORTH, THREE, WEST
from tests.planner.test_replicas_follow_clients import Shop
from tests.planner.test_replicas_follow_clients import shop as listing
from tests.planner.test_target import differences, shop
from tests.planner.whole.stage import App, Part, Stage


def shares(east: int, west: int) -> dict[ClusterName, Fraction]:
    return {name: Fraction(one, east + west) for name, one in ((EAST, east), (WEST, west)) if one}


@pytest.mark.parametrize(
    ("usual", "weights", "unlisted", "load"),
    [
        pytest.param((6, 6), (1, 1), (), 12, id="an even fleet"),
        pytest.param((10, 2), (1, 1), (), 6, id="2 replicas have always carried half of the clients"),
        pytest.param((6, 0), (1, 1), (), 6, id="DNS has never had that cluster"),
        pytest.param((6, 6), (9, 1), (), 10, id="the owner of the DNS name has chosen these weights"),
        pytest.param((6, 6), (1, 0), (WEST,), 12, id="the policy has taken a cluster out of the name"),
        pytest.param((2, 10), (1, 0), (WEST,), 6, id="and that cluster had replicas to spare"),
    ],
)
def test_the_replicas_that_clients_need(
    usual: tuple[int, int], weights: tuple[int, int], unlisted: tuple[ClusterName, ...], load: int
) -> None:
    served = {name: count for name, count in zip((EAST, WEST), usual, strict=True) if count}
    assert proven_demand(served, shares(*weights), ASSUMED_LOAD, unlisted) == load


def with_unready(inventory: ClusterInventory, unready: int) -> ClusterInventory:
    states = tuple(replace(state, ready=state.ready - unready) for state in inventory.workloads)
    return replace(inventory, workloads=states)


def load_of(
    stage: Stage,
    usual: dict[ClusterName, int],
    *,
    listed: tuple[ClusterName, ...] = THREE,
    age_s: float = 0.0,
    utilisation: float | None = None,
    unready: int = 0,
) -> Load:
    """The load with these clusters `listed` for the DNS name, and inventories of this age.

    `unready`: the replicas in `west` that are still starting.
    """
    (application,), snapshot = stage.policy.applications, stage.snapshot
    application = replace(application, dns=(replace(application.dns[0], clusters=listed),))
    application = replace(application, load=StatedLoad(utilisation=utilisation))
    ref = application.workloads[0].ref
    inventories = tuple(replace(one, taken_mono=one.taken_mono - age_s) for one in snapshot.inventories)
    inventories = tuple(with_unready(one, unready) if one.cluster == WEST else one for one in inventories)
    snapshot = replace(snapshot, usual={(application.name, ref): usual}, inventories=inventories)
    desired, _ = find_drift(snapshot, replace(stage.policy, applications=(application,)))[application.name]
    return desired.loads[ref]


def overloaded(load: Load) -> dict[ClusterName, tuple[int, int]]:
    return {one.cluster: (one.ready, one.needed) for one in load.overloaded}


def test_the_clients_of_clusters_that_the_policy_takes_out_of_a_name_still_count() -> None:
    stage = shop()
    stage.published["shop"] = {WEST}
    assert overloaded(load_of(stage, dict.fromkeys(THREE, 4), listed=(WEST,))) == {WEST: (4, 12)}


def test_a_cluster_without_a_recent_inventory_is_overloaded_only_by_clients_that_it_takes_over() -> None:
    stage = shop().set(WEST, 1).set(EAST, 7)
    assert not load_of(stage, dict.fromkeys(THREE, 4), age_s=600).overloaded
    stage.published["shop"] = {NORTH}
    assert overloaded(load_of(stage, dict.fromkeys(THREE, 4), age_s=600)) == {NORTH: (4, 12)}


def test_a_name_that_moves_to_a_cluster_of_the_same_size_overloads_nothing() -> None:
    stage = shop()
    stage.published["shop"] = {WEST}
    assert not load_of(stage, {EAST: 4}, listed=(WEST,)).overloaded


@pytest.mark.parametrize(
    ("utilisation", "wanted", "unready", "expected"),
    [
        pytest.param(None, 2, 0, {WEST: (2, 4)}, id="half of the replicas, by the assumption"),
        pytest.param(0.2, 2, 0, {}, id="half of the replicas carry 20 %"),
        pytest.param(0.2, 4, 2, {}, id="also if the others crash"),
        pytest.param(None, 3, 0, {}, id="three quarters, by the assumption"),
        pytest.param(0.9, 3, 0, {WEST: (3, 4)}, id="three quarters do not carry 90 %"),
        pytest.param(0.9, 4, 1, {}, id="a rollout at 90 %"),
        pytest.param(0.9, 4, 2, {WEST: (2, 4)}, id="more than a rollout stops"),
    ],
)
def test_the_stated_load_decides_whether_fewer_replicas_are_overloaded(
    utilisation: float | None, wanted: int, unready: int, expected: dict[ClusterName, tuple[int, int]]
) -> None:
    stage = shop().set(WEST, wanted).set(EAST, 8 - wanted)
    load = load_of(stage, dict.fromkeys(THREE, 4), utilisation=utilisation, unready=unready)
    assert overloaded(load) == expected


def test_a_small_new_cluster_does_not_prove_that_clients_are_fewer() -> None:
    stage = shop().set(EAST, 6).set(NORTH, 5).set(WEST, 1)
    assert overloaded(load_of(stage, {EAST: 6, NORTH: 6})) == {WEST: (1, 4)}


@pytest.mark.parametrize(("before", "at_once"), [((3, 4, 4), False), ((3, 3, 3), True), ((3, 4, 5), True)])
def test_only_a_change_of_all_clusters_or_one_that_keeps_the_load_is_usual_at_once(
    before: tuple[int, ...], at_once: bool
) -> None:
    usual, running = dict(zip(THREE, before, strict=True)), dict.fromkeys(THREE, 4)
    load = load_of(shop(), usual)
    assert (load.usual, load.unproven) == ((running, None) if at_once else (usual, running))


def test_the_only_workload_has_clients_although_its_manifests_have_no_service() -> None:
    stage = shop().set(WEST, 1).set(EAST, 7)
    (app,) = stage.apps
    stage.apps[0] = replace(app, parts=(replace(app.parts[0], selected=False),))
    assert overloaded(load_of(stage, dict.fromkeys(THREE, 4))) == {WEST: (1, 4)}


def test_status_offers_a_sync_for_the_clients_of_clusters_that_have_left_the_name() -> None:
    stage = listing(WEST)
    stage.published["shop"] = {WEST}
    assert differences(stage) == ["too-few-replicas"]
    stage.sync()
    assert (stage.table()[WEST], differences(stage)) == ((12,), [])


class WithStandby(Shop):
    @property
    def snapshot(self) -> Snapshot:
        whole = super().snapshot
        return replace(whole, usual={key: {EAST: 4, NORTH: 4} for key in whole.usual})


def test_a_standby_stands_in_for_a_delisted_cluster_if_the_other_is_at_its_maximum() -> None:
    homes = (PlacementRule(cluster=name, max_replicas=5) for name in (EAST, NORTH))
    stage = WithStandby([App((Part("web", 8),), rules=(*homes, PlacementRule(cluster=WEST, group=1)))])
    stage.start()
    stage.listed, stage.published["shop"] = (NORTH, WEST), {NORTH}
    stage.sync()
    assert (stage.table()[WEST], stage.published["shop"], differences(stage)) == ((4,), {NORTH, WEST}, [])
    stage.listed = THREE
    stage.sync()
    assert (stage.table(), stage.published["shop"]) == ({EAST: (4,), NORTH: (4,)}, {EAST, NORTH})
