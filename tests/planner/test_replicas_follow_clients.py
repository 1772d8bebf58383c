"""A sync, failback, deploy or rebalance leaves each cluster the replicas that its clients need."""

from dataclasses import replace

import pytest

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import PlacementRule, Policy
from failover.model.snapshot import Snapshot
from failover.model.steps import ChangeRecordsStep, WaitReadyStep
from failover.model.zones import Publish
from tests.planner.fleet import EAST, NORTH, THREE, WEST, World, address, placed, records, ref, state
from tests.planner.test_target import differences, edited, running
from tests.planner.whole.stage import App, Part, Stage

TAKEN_OVER = {EAST: 6, NORTH: 6, WEST: 4}


class Shop(Stage):
    """Three clusters that usually run 4 replicas each. The DNS name lists the clusters `listed`."""

    listed: tuple[ClusterName, ...] = THREE
    publish: Publish = Publish.ALL
    floor: int | None = None
    unread: ClusterName | None = None

    @property
    def policy(self) -> Policy:
        whole = super().policy
        (shop,) = whole.applications
        shop = replace(shop, floor=self.floor or shop.floor)
        return replace(
            whole,
            applications=(
                replace(shop, dns=(replace(shop.dns[0], clusters=self.listed, publish=self.publish),)),
            ),
        )

    @property
    def snapshot(self) -> Snapshot:
        (shop,) = self.policy.applications
        whole = super().snapshot
        read = (
            replace(seen, taken_mono=-9000) if seen.cluster == self.unread else seen
            for seen in whole.inventories
        )
        usual = {(shop.name, shop.workloads[0].ref): dict.fromkeys(THREE, 4)}
        return replace(whole, usual=usual, inventories=tuple(read))


def shop(*listed: ClusterName, room: int = 100) -> Shop:
    stage = Shop([App((Part("web", 12),))], room=dict.fromkeys(THREE, room))
    stage.start()
    stage.listed = listed or THREE
    return stage


def test_the_others_replace_a_cluster_for_as_long_as_the_name_does_not_list_it() -> None:
    stage = shop(EAST, NORTH)
    for command in (stage.sync, stage.sync, stage.deploy, stage.rebalance):
        command()
        assert (running(stage), stage.published["shop"], differences(stage)) == (
            TAKEN_OVER,
            {EAST, NORTH},
            [],
        )
    stage.listed = THREE
    stage.sync()
    assert (running(stage), stage.published["shop"]) == (dict.fromkeys(THREE, 4), set(THREE))


def test_stopping_the_idle_replicas_makes_no_replacement_unneeded() -> None:
    stage = shop(EAST, NORTH)
    stage.sync()
    assert stage.set(WEST, 0).sync().is_empty


def test_the_idle_replicas_replace_none_that_are_lost() -> None:
    stage = shop(EAST, NORTH)
    stage.sync()
    stage.lose(EAST)
    assert running(stage)[NORTH] == 12
    stage.fail_back(EAST)
    assert running(stage) == TAKEN_OVER


@pytest.mark.parametrize(("listed", "floor"), [((EAST, NORTH), 100), ((EAST,), 30)])
def test_a_cluster_keeps_its_clients_while_their_replicas_fit_nowhere_else(
    listed: tuple[ClusterName, ...], floor: int
) -> None:
    stage = edited(shop(*listed, room=5), more={"floor": floor})
    assert [one.code for one in stage.sync().applications[0].held_back] == ["capacity-floor"]
    stage.deploy()
    assert (running(stage), stage.published["shop"]) == (dict.fromkeys(THREE, 4), set(THREE))


def test_a_name_that_changes_to_one_cluster_at_a_time_is_held_back_too() -> None:
    stage = shop(EAST, NORTH, room=5)
    stage.publish = Publish.FIRST
    assert [one.code for one in stage.sync().applications[0].held_back] == ["capacity-floor"]
    assert (running(stage), stage.published["shop"]) == (dict.fromkeys(THREE, 4), set(THREE))


def test_weights_that_are_edited_during_a_move_overload_no_cluster_at_the_failback() -> None:
    stage = shop()
    stage.lose(EAST)
    edited(stage, rules=(PlacementRule(cluster=EAST, weight=10), *placed(NORTH, WEST))).fail_back(EAST)
    assert (running(stage), differences(stage)) == (dict.fromkeys(THREE, 4), [])


def test_a_rebalance_relieves_overloaded_clusters_whatever_their_weights() -> None:
    stage = shop().set(EAST, 10).set(NORTH, 1).set(WEST, 1)
    edited(stage, rules=(PlacementRule(cluster=EAST, weight=10), *placed(NORTH, WEST))).rebalance()
    assert running(stage) == dict.fromkeys(THREE, 4)


def test_a_sync_waits_for_starting_replicas_before_it_sends_clients_to_them() -> None:
    world = World().hold(WEST, state(ref(), 6, ready=1))
    world.record_sets = [records(address(EAST), address(NORTH))]
    wait, change = world.plan(RunKind.SYNC, by_person=True).steps
    assert isinstance(wait, WaitReadyStep)
    assert isinstance(change, ChangeRecordsStep)
    assert wait.id in change.needs


def test_a_delisted_cluster_keeps_its_clients_while_the_others_have_never_carried_them() -> None:
    stage = shop(EAST, NORTH, room=5)
    stage.floor = 50
    stage.sync()
    assert stage.published["shop"] == set(THREE)


def test_a_delisted_cluster_keeps_its_clients_also_if_it_cannot_be_read() -> None:
    stage = shop(EAST, NORTH, room=5)
    stage.unread = WEST
    stage.sync()
    assert stage.published["shop"] == set(THREE)


def test_a_failback_gives_a_cluster_the_replicas_for_the_clients_of_one_that_stays_out_of_dns() -> None:
    stage = shop()
    stage.lose(EAST)
    stage.published["shop"] = {NORTH}
    stage.unread = WEST
    stage.fail_back(EAST)
    assert stage.published["shop"] == {EAST, NORTH}
    assert running(stage)[EAST] == 6
