"""The target follows from the policy, the resting replicas, the open moves and the present fleet, whatever ran before."""

from dataclasses import replace
from itertools import permutations

import pytest

from failover.execution.journal.run_history import RunHistory
from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Mode, OnShortage, PlacementRule
from failover.model.verdict import VerdictKind
from failover.planner.desired.drift import find_drift
from failover.planner.planning import plan
from tests.planner.fleet import EAST, NORTH, THREE, WEST, World, application, placed, ref, state, workload
from tests.planner.whole.stage import App, Part, Stage

FIVE = (*THREE, ClusterName("south"), ClusterName("center"))


def shop(replicas: int = 12, clusters: tuple[ClusterName, ...] = THREE) -> Stage:
    app = App((Part("web", replicas),), rules=placed(*clusters))
    return Stage([app], room=dict.fromkeys(clusters, 100)).start()


def running(stage: Stage, application: str = "shop") -> dict[str, int]:
    return {name: row[0] for name, row in stage.table(application).items()}


def differences(stage: Stage) -> list[str]:
    return [one.code for _, some in find_drift(stage.snapshot, stage.policy).values() for one in some]


def edited(stage: Stage, **more: object) -> Stage:
    stage.apps[0] = replace(stage.apps[0], **more)
    return stage


def test_a_deploy_while_two_clusters_are_down_leaves_no_lopsided_fleet() -> None:
    stage = shop()
    stage.kinds |= dict.fromkeys((EAST, NORTH), VerdictKind.DOWN)
    stage.deploy()
    stage.kinds.clear()
    assert (running(stage), differences(stage)) == ({EAST: 4, NORTH: 4, WEST: 12}, ["surplus-replicas"])
    stage.sync()
    assert (running(stage), differences(stage)) == (dict.fromkeys(THREE, 4), [])


def test_a_deploy_brings_back_the_resting_replicas_that_a_cluster_lacks() -> None:
    stage = shop()
    stage.kinds[EAST] = VerdictKind.DOWN
    stage.set(EAST, 0).deploy()
    stage.kinds.clear()
    assert running(stage) == {NORTH: 6, WEST: 6}
    stage.deploy()
    assert (running(stage), differences(stage)) == (dict.fromkeys(THREE, 4), [])


def test_a_deploy_leaves_its_share_with_an_empty_cluster_whose_inventory_is_too_old() -> None:
    stage = shop().set(EAST, 0)
    inventories = tuple(
        replace(seen, taken_mono=seen.taken_mono - 600) if seen.cluster == EAST else seen
        for seen in stage.snapshot.inventories
    )
    request = stage.request(RunKind.DEPLOY, by_person=True)
    stage.carry_out(plan(replace(stage.snapshot, inventories=inventories), stage.policy, request))
    assert running(stage) == {NORTH: 6, WEST: 6}
    stage.sync()
    assert running(stage) == dict.fromkeys(THREE, 4)


def test_replicas_that_were_scaled_by_hand_before_the_move_return() -> None:
    stage = shop().set(EAST, 9)
    assert differences(stage) == []
    stage.drain(EAST)
    stage.fail_back(EAST)
    assert (running(stage), differences(stage)) == ({EAST: 9, NORTH: 4, WEST: 4}, [])
    assert not stage.snapshot.resting, "the record is forgotten"


def test_a_number_that_a_person_sets_during_a_move_asks_for_no_other_change() -> None:
    stage = shop()
    stage.lose(EAST)
    stage.set(NORTH, 7)
    assert differences(stage) == []
    assert stage.plan(RunKind.EVACUATION, EAST).is_empty
    stage.fail_back(EAST)
    assert running(stage) == {EAST: 4, NORTH: 7, WEST: 4}


def test_stopping_the_duplicates_of_a_lost_cluster_does_not_lower_the_total() -> None:
    stage = shop()
    stage.lose(EAST)
    stage.set(EAST, 0).fail_back(EAST)
    assert running(stage) == dict.fromkeys(THREE, 4)


def test_after_a_deploy_during_a_move_the_replicas_rest_by_the_total_and_the_placement() -> None:
    stage = shop().set(WEST, 8)
    stage.lose(EAST)
    edited(stage, parts=(Part("web", 18),)).deploy()
    stage.fail_back(EAST)
    assert (running(stage), differences(stage)) == (dict.fromkeys(THREE, 6), [])


def test_after_an_edit_of_the_weights_during_a_move_likewise_and_in_a_quiet_fleet_not() -> None:
    heavy = (PlacementRule(cluster=EAST, weight=2), *placed(NORTH, WEST))
    assert differences(edited(shop(), rules=heavy)) == []
    stage = shop()
    stage.lose(EAST)
    edited(stage, rules=heavy).fail_back(EAST)
    assert running(stage) == {EAST: 6, NORTH: 3, WEST: 3}


@pytest.mark.parametrize("when", ["before the move", "before the edit", "after the edit"])
def test_undoing_an_edit_brings_back_the_count_that_a_person_has_set(when: str) -> None:
    stage = shop()
    if when == "before the move":
        stage.set(NORTH, 10)
    stage.lose(EAST)
    if when == "before the edit":
        stage.set(NORTH, 10)
    edited(stage, rules=(PlacementRule(cluster=EAST, weight=4), *placed(NORTH, WEST))).drain(WEST)
    if when == "after the edit":
        stage.set(NORTH, 10)
    stage.fail_back(WEST)
    edited(stage, rules=placed(*THREE)).fail_back(EAST)
    assert (running(stage), differences(stage)) == ({EAST: 4, NORTH: 10, WEST: 4}, [])


def test_an_edit_gives_no_share_to_a_cluster_whose_deleted_workload_is_not_in_the_total() -> None:
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL)])
    world.hold("north", replace(state(ref(), 0), exists=False))
    world.finished(world.lose("west")).judge("west", VerdictKind.HEALTHY)
    web = workload("web", (PlacementRule(cluster=NORTH, weight=2), *placed(EAST, WEST)))
    world.applications = [application(on_shortage=OnShortage.PARTIAL, workloads=(web,))]
    made = plan(world.snapshot, world.policy, Stage([]).request(RunKind.FAILBACK, WEST, by_person=True))
    assert {row.cluster: row.replicas for row in made.resting} == {EAST: 6, NORTH: 0, WEST: 6}


def test_undoing_an_edit_does_not_undo_a_deploy() -> None:
    stage = shop()
    stage.lose(EAST)
    edited(stage, rules=(PlacementRule(cluster=EAST, weight=4), *placed(NORTH, WEST)))
    edited(stage, parts=(Part("web", 18),)).deploy()
    edited(stage, rules=placed(*THREE)).fail_back(EAST)
    assert running(stage) == dict.fromkeys(THREE, 6)


@pytest.mark.parametrize("north", [6, 7])
def test_an_empty_cluster_that_rejoins_the_placement_gets_the_share_that_a_deploy_gave_away(
    north: int,
) -> None:
    stage = shop().set(EAST, 0)
    snapshot = replace(edited(stage, rules=placed(NORTH, WEST)).snapshot, hosting=frozenset({(EAST, "shop")}))
    stage.carry_out(plan(snapshot, stage.policy, stage.request(RunKind.DEPLOY, by_person=True)))
    if north != running(stage)[NORTH]:
        stage.set(NORTH, north)
    snapshot = edited(stage, rules=placed(*THREE)).snapshot
    inventories = {one.cluster: one for one in snapshot.inventories}
    moves = RunHistory(tuple(stage.runs), stage.policy).moves_as_read(inventories, snapshot.now)
    request = stage.request(RunKind.SYNC, by_person=True)
    stage.carry_out(plan(replace(snapshot, resting=moves.records), stage.policy, request))
    assert running(stage) == {EAST: 4, NORTH: 4 if north == 6 else 7, WEST: 4}


def test_replicas_that_a_deploy_cannot_remove_are_surplus() -> None:
    stage = shop()
    stage.kinds[EAST] = VerdictKind.CONTROL_PLANE_DOWN
    edited(stage, parts=(Part("web", 9),)).deploy()
    stage.kinds.clear()
    assert (running(stage)[EAST], differences(stage)) == (4, ["surplus-replicas"])
    stage.sync()
    assert running(stage) == dict.fromkeys(THREE, 3)


@pytest.mark.parametrize("order", list(permutations(THREE)))
def test_equal_open_moves_give_equal_replicas_in_whichever_order_they_came(
    order: tuple[ClusterName, ...],
) -> None:
    stage = shop(20, FIVE)
    for name in order:
        stage.drain(name)
        stage.cordoned.add(name)
    for name in (one for one in reversed(order) if one != EAST):
        stage.cordoned.remove(name)
        stage.fail_back(name)
    assert running(stage) == dict.fromkeys(FIVE[1:], 5)


def test_a_cluster_that_returns_while_others_are_away_gets_the_replicas_that_its_clients_need() -> None:
    stage = shop(20, FIVE)
    stage.lose(*FIVE[:4])
    stage.fail_back(EAST)
    assert running(stage)[EAST] == running(stage)["center"] == 10


def test_stuck_replicas_move_by_a_sync_and_do_not_move_back() -> None:
    stage = shop(18)
    place = (EAST, stage.apps[0].ref(stage.apps[0].parts[0]))
    stage.stuck.add(place)
    stage.ready[place] = 4
    assert differences(stage) == ["stuck-replicas"]
    stage.sync()
    assert (running(stage), differences(stage)) == ({EAST: 4, NORTH: 7, WEST: 7}, [])


def test_a_cluster_with_too_few_replicas_that_start_leaves_the_name() -> None:
    stage = shop(18)
    place = (EAST, stage.apps[0].ref(stage.apps[0].parts[0]))
    stage.stuck.add(place)
    stage.ready[place] = 1
    stage.sync()
    assert (running(stage), stage.published["shop"]) == ({NORTH: 9, WEST: 9}, {NORTH, WEST})


def two_in_a_full_fleet() -> Stage:
    rules = {"mode": Mode.AUTO, "floor": 50}
    first = App((Part("web", 12),), more={**rules, "tier": 1, "on_shortage": OnShortage.SHED})
    second = App((Part("web", 12),), name="blog", more={**rules, "tier": 2})
    return Stage([first, second], room=dict.fromkeys(THREE, 8)).start()


def test_what_was_shed_stays_in_the_total_and_returns_with_the_failback() -> None:
    stage = two_in_a_full_fleet()
    stage.lose(EAST)
    assert running(stage, "blog") == {EAST: 4, NORTH: 2, WEST: 2}
    assert find_drift(stage.snapshot, stage.policy)[stage.apps[1].application.name][0].replicas == {
        stage.apps[1].ref(stage.apps[1].parts[0]): 12
    }
    stage.fail_back(EAST)
    assert running(stage) == running(stage, "blog") == dict.fromkeys(THREE, 4)


def test_a_baseline_that_does_not_fit_takes_no_room_that_another_application_has_lent() -> None:
    stage = two_in_a_full_fleet()
    usual = {(one.application.name, one.ref(one.parts[0])): dict.fromkeys(THREE, 4) for one in stage.apps}
    stage.lose(EAST)
    stage.kinds.clear()
    back = stage.plan(RunKind.FAILBACK, EAST, by_person=True)
    regains = {step.id for step in back.scales if step.owner == "blog"}
    web = stage.apps[0].ref(stage.apps[0].parts[0])
    # Somebody asks for 10 replicas in west during the failback, which also fails to give blog its room back.
    rows = (
        replace(row, replicas=10) if (row.workload, row.cluster) == (web, WEST) else row
        for row in back.resting or ()
    )
    steps = (step for step in back.steps if step.id not in regains)
    stage.carry_out(replace(back, steps=tuple(steps), resting=tuple(rows)))
    assert running(stage, "blog") == {EAST: 4, NORTH: 2, WEST: 2}
    snapshot = replace(stage.snapshot, usual=usual)
    stage.carry_out(plan(snapshot, stage.policy, stage.request(RunKind.SYNC, by_person=True)))
    assert running(stage) == running(stage, "blog") == dict.fromkeys(THREE, 4)
    shop_now, _ = find_drift(replace(stage.snapshot, usual=usual), stage.policy)[
        stage.apps[0].application.name
    ]
    assert (shop_now.replicas[web], shop_now.starved) == (18, ()), (
        "4 replicas have always served the clients of west"
    )


def test_two_applications_cannot_hold_each_others_room() -> None:
    stage = two_in_a_full_fleet()
    stage.room = dict.fromkeys(THREE, 100)
    for cluster, name, substitute in ((EAST, "shop", NORTH), (NORTH, "blog", EAST)):
        stage.cordoned = set(THREE) - {cluster, substitute}
        stage.carry_out(
            stage.plan(
                RunKind.DRAIN, cluster, by_person=True, applications=(name,), overrides=("capacity-floor",)
            )
        )
    stage.cordoned, stage.room = set(), dict.fromkeys(THREE, 8)
    assert (running(stage), running(stage, "blog")) == ({NORTH: 8, WEST: 4}, {EAST: 8, WEST: 4})
    for cluster in (EAST, NORTH):
        stage.fail_back(cluster)
    for _ in range(4):
        stage.sync()
        assert all(stage.used(name) <= 8 for name in THREE)
    assert running(stage) == running(stage, "blog") == dict.fromkeys(THREE, 4)
    assert (stage.published, differences(stage)) == ({"shop": set(THREE), "blog": set(THREE)}, [])


def test_an_application_that_was_never_deployed_needs_a_deploy_and_no_sync() -> None:
    stage = Stage([App((Part("web", 12),))], room=dict.fromkeys(THREE, 100))
    empty = tuple(
        replace(seen, workloads=tuple(replace(one, exists=False) for one in seen.workloads))
        for seen in stage.snapshot.inventories
    )
    ((_, found),) = find_drift(replace(stage.snapshot, inventories=empty, objects=()), stage.policy).values()
    assert [(one.code, one.command) for one in found] == [("not-deployed", "failover deploy shop")]
    assert differences(stage.start()) == []


def test_a_drained_cluster_takes_only_the_replicas_that_fit_nowhere_else() -> None:
    for room, expected in ((100, {WEST: 12}), (9, {NORTH: 4, WEST: 8})):
        stage = shop()
        stage.drain(NORTH)
        stage.room[WEST], stage.kinds[EAST] = room, VerdictKind.DOWN
        assert {step.cluster: step.after for step in stage.plan(RunKind.EVACUATION, EAST).scales} == expected


def nine_each_in_a_full_fleet() -> Stage:
    rules = {"mode": Mode.AUTO, "floor": 50, "together": False}
    first = App((Part("web", 9),), more={**rules, "tier": 1, "on_shortage": OnShortage.SHED})
    second = App((Part("web", 9),), name="blog", more={**rules, "tier": 9})
    return Stage([first, second], room=dict.fromkeys(THREE, 6)).start()


def test_shedding_leaves_a_replica_where_a_name_sends_clients() -> None:
    stage = nine_each_in_a_full_fleet()
    stage.lose(NORTH)
    (short,) = find_drift(stage.snapshot, stage.policy)[stage.apps[1].application.name][1]
    assert "blog has only 3 of 9 replicas" in short.sentence
    stage.lose(EAST)
    assert (running(stage)[WEST], running(stage, "blog")[WEST]) == (5, 1)


def test_an_edit_of_the_weights_during_a_move_gives_no_cluster_more_than_fits() -> None:
    stage = Stage([App((Part("web", 12),))], room={EAST: 4, NORTH: 100, WEST: 100}).start()
    stage.lose(EAST)
    edited(stage, rules=(PlacementRule(cluster=EAST, weight=2), *placed(NORTH, WEST))).fail_back(EAST)
    assert (running(stage), differences(stage)) == (dict.fromkeys(THREE, 4), [])
    assert not stage.snapshot.resting, "the fleet is back at its baseline"


def test_a_sync_is_offered_only_once_there_is_capacity_for_the_missing_replicas() -> None:
    def commands() -> list[str]:
        return [one.command for one in find_drift(stage.snapshot, stage.policy)["shop"][1]]

    stage = Stage([App((Part("web", 12),))], room=dict.fromkeys(THREE, 5)).start()
    stage.lose(EAST)
    assert (differences(stage), commands()) == (["too-few-replicas"], ["failover explain shop"])
    stage.room[WEST] = 7
    assert commands() == ["failover sync shop"]


def test_a_rebalancing_takes_no_replica_from_a_cluster_that_has_too_few_for_its_clients() -> None:
    stage = shop(18).set(NORTH, 3).set(WEST, 9)
    edited(stage, rules=(PlacementRule(cluster=EAST, weight=7), *placed(NORTH, WEST))).rebalance(moves=20)
    assert running(stage) == {EAST: 12, NORTH: 3, WEST: 3}


@pytest.mark.parametrize(("left", "published"), [(2, {EAST, WEST}), (3, set(THREE))])
def test_a_cluster_whose_capacity_a_person_has_taken_leaves_the_name_if_its_clients_fail(
    left: int, published: set[ClusterName]
) -> None:
    stage = two_in_a_full_fleet()
    stage.lose(EAST)
    blog = (NORTH, stage.apps[1].ref(stage.apps[1].parts[0]))
    stage.set(NORTH, 7).room[NORTH] = 7 + left
    stage.fail_back(EAST)
    stage.sync()
    assert (stage.wanted[blog], stage.published["blog"]) == (left, published)
    assert stage.sync().is_empty
    stage.room[NORTH] = 12
    stage.sync()
    assert (stage.wanted[blog], stage.published["blog"], differences(stage)) == (4, set(THREE), [])


def test_a_single_writer_that_was_scaled_while_it_was_away_stays_in_its_original_cluster() -> None:
    stage = Stage([App((Part("books", writer=True),), publish=None)]).start()
    ((home, _),) = running(stage).items()
    stage.drain(home)
    ((substitute, _),) = running(stage).items()
    stage.set(substitute, 2).fail_back(home)
    assert (running(stage), differences(stage)) == ({home: 1}, [])


@pytest.mark.parametrize(("clusters", "in_west"), [(THREE, 6), ((EAST, WEST), 8)])
def test_the_failback_of_an_unlisted_cluster_keeps_the_replicas_that_its_clients_need(
    clusters: tuple[ClusterName, ...], in_west: int
) -> None:
    stage = shop(4 * len(clusters), clusters)
    stage.lose(EAST)
    stage.kinds.clear()
    (listed,) = stage.policy.applications
    unlisted = replace(listed, dns=(replace(listed.dns[0], clusters=clusters[1:]),))
    usual = {(listed.name, listed.workloads[0].ref): dict.fromkeys(clusters, 4)}
    request = stage.request(RunKind.FAILBACK, EAST, by_person=True)
    stage.carry_out(
        plan(replace(stage.snapshot, usual=usual), replace(stage.policy, applications=(unlisted,)), request)
    )
    assert running(stage)[WEST] == in_west
