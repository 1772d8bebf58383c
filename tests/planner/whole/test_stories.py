"""An application of several parts is whole in every cluster that serves it, whatever moves it."""

import re
from dataclasses import replace

import pytest

from failover.model.ids import ClusterName, DomainKind
from failover.model.plan import Plan, RunKind
from failover.model.policy import Mode, OnShortage, PlacementRule, Spread, TrafficOrder
from failover.model.replicas import ReplicaMode
from failover.model.schedule import Window
from failover.model.steps import ChangeRecordsStep
from failover.model.verdict import VerdictKind
from failover.planner import plan
from failover.planner.together.partially_running import partial_clusters
from failover.policy.released import with_releases
from tests.planner.fleet import EAST, NORTH, THREE, WEST, left_out, placed, totals
from tests.planner.whole.stage import App, Part, Stage

WEB, CART = Part("web", 6), Part("cart", 1)
DATABASE = Part("database", writer=True)
WEST_STANDS_BY = (*placed(EAST, NORTH), PlacementRule(cluster=WEST, group=1))
EAST_FIRST = (*placed(EAST), PlacementRule(cluster=NORTH, group=1), PlacementRule(cluster=WEST, group=1))


def shop(
    *parts: Part,
    rules: tuple[PlacementRule, ...] = placed(*THREE),
    room: tuple[int, ...] = (100, 100, 100),
    **more: object,
) -> Stage:
    return Stage(
        [App(parts or (WEB, CART), rules=rules, more=more)], room=dict(zip(THREE, room, strict=True))
    )


def with_parts(stage: Stage, *parts: Part) -> Stage:
    stage.apps[0] = replace(stage.apps[0], parts=parts)
    return stage


def notes(made: Plan) -> str:
    return "\n".join(note for part in made.applications for note in part.notes)


# -- deploy --------------------------------------------------------------------------------------------------------------


def test_a_deploy_divides_raises_repeats_and_leaves_zero_alone_and_says_which() -> None:
    stage = shop(
        WEB,
        Part("api", 2),
        CART,
        Part("cache", 2, mode=ReplicaMode.EACH),
        Part("off", 0),
        Part("scaled", None),
    )
    made = stage.deploy()
    assert stage.table() == dict.fromkeys(THREE, (2, 1, 1, 2, 0, 1))
    assert [
        row.reason.partition(": ")[2] for row in made.applications[0].placements if row.cluster == EAST
    ] == [
        "6 across all clusters",
        "2 across all clusters, raised to 3 so that each cluster has a replica",
        "1 in each cluster",
        "2 in each cluster",
        "0 across all clusters",
        "as many as the workload's autoscaler requests",
    ]
    assert "of cart, because `replicas: each`" in notes(made)
    assert "`writers: single`" in notes(made)


def test_a_deploy_leaves_out_later_groups_no_weight_and_a_cluster_without_room_for_one_of_each() -> None:
    rules = (*placed(EAST), PlacementRule(cluster=NORTH, weight=0), PlacementRule(cluster=WEST, group=1))
    assert shop(rules=rules).start().table() == {EAST: (6, 1)}
    stage = shop(room=(100, 100, 1))
    assert "west cannot run all workloads of application shop" in notes(stage.deploy())
    assert stage.table() == {EAST: (3, 1), NORTH: (3, 1)}


def test_fewer_replicas_leave_one_in_each_cluster_and_a_new_part_starts_in_all() -> None:
    stage = shop().start()
    with_parts(stage, Part("web", 2), CART, Part("search", 2)).deploy()
    assert stage.table() == dict.fromkeys(THREE, (1, 1, 1))


def test_workloads_that_need_not_stay_together_are_not_raised() -> None:
    stage = shop(Part("web", 2), Part("worker", 2), together=False).start()
    assert [sum(column) for column in zip(*stage.table().values(), strict=True)] == [2, 2]


def test_an_application_of_an_earlier_release_keeps_its_meaning_and_is_called_torn() -> None:
    stage = shop(Part("web", 1), CART).set(EAST, 1, 0).set(NORTH, 0, 1)
    releases = (replace(stage.apps[0].release, knows_together=False),)
    written = replace(stage.policy, applications=(stage.apps[0].application,))
    request = stage.request(RunKind.DEPLOY, by_person=True)
    made = plan(replace(stage.snapshot, releases=releases), written, request)
    assert made.is_empty
    assert "shop is partially running: east lacks deployment/shop/cart" in notes(made)
    assert "add `together: true`" in notes(made)
    (application,) = with_releases(written, releases).applications
    states = {
        (one.cluster, state.ref): state for one in stage.snapshot.inventories for state in one.workloads
    }
    assert set(partial_clusters(application, lambda name, ref: states[name, ref])) == {EAST, NORTH}

    said = replace(written, applications=(replace(written.applications[0], together_said=True),))
    stage.carry_out(plan(replace(stage.snapshot, releases=releases), said, request))
    assert stage.table() == dict.fromkeys(THREE, (1, 1))


# -- single writers ------------------------------------------------------------------------------------------------------


def test_a_writer_that_a_service_selects_binds_the_application_to_its_cluster() -> None:
    stage = shop(WEB, DATABASE, room=(4, 100, 100)).start()
    assert stage.table() == {NORTH: (6, 1)}, "the first cluster with room for all of it"
    assert stage.outcome(NORTH).waits == ("shop",)
    assert stage.rebalance().is_empty
    stage.drain(NORTH)
    assert (stage.table(), stage.published) == ({WEST: (6, 1)}, {"shop": {WEST}})
    stage.fail_back(NORTH)
    assert (stage.table(), stage.published) == ({NORTH: (6, 1)}, {"shop": {NORTH}})
    assert left_out(stage.lose(NORTH)) == "single-writer"
    stage.lose(NORTH, by_person=True, overrides=("single-writer",))
    assert (stage.table()[WEST], stage.published) == ((6, 1), {"shop": {WEST}})


def test_all_replicas_follow_their_writer_back_also_those_that_were_deployed_meanwhile() -> None:
    stage = shop(WEB, DATABASE).start()
    stage.drain(EAST)
    with_parts(stage, Part("web", 9), DATABASE).deploy()
    stage.fail_back(EAST)
    assert (stage.table(), stage.published) == ({EAST: (9, 1)}, {"shop": {EAST}})


def test_a_writer_gets_its_room_before_further_replicas_of_the_others() -> None:
    assert shop(WEB, DATABASE, rules=placed(EAST), room=(4, 0, 0)).start().table() == {EAST: (3, 1)}


def test_any_other_writer_runs_once_beside_the_rest_and_no_deploy_starts_a_second() -> None:
    stage = shop(WEB, replace(DATABASE, selected=False), rules=EAST_FIRST).start()
    assert stage.table() == {EAST: (6, 1)}
    stage.lose(EAST)
    assert stage.published == {"shop": {NORTH, WEST}}
    made = stage.deploy()
    assert made.is_empty
    assert "may still run in cluster east; no second" in notes(made)


def test_a_failback_sends_no_clients_to_a_cluster_that_lacked_the_writer() -> None:
    stage = shop(WEB, DATABASE).start().set(WEST, 2, 0)
    stage.published["shop"].add(WEST)
    stage.drain(WEST)
    assert stage.fail_back(WEST).undoes
    assert (set(stage.table()), stage.published) == ({EAST}, {"shop": {EAST}})


# -- losses --------------------------------------------------------------------------------------------------------------


def test_lost_replicas_of_each_are_no_shortage_and_the_plan_says_what_capacity_is_lost() -> None:
    stage = shop(on_shortage=OnShortage.HOLD, room=(4, 4, 4)).start()
    outcome = stage.outcome(EAST)
    assert (outcome.survives, outcome.lost, outcome.capacity_lost) == (True, 2, 1)
    made = stage.lose(EAST)
    (part,) = made.applications
    assert (part.lost, part.unplaced, part.demand, part.capacity_after, part.capacity_lost) == (2, 0, 8, 8, 1)
    assert "33 % of their capacity is lost" in notes(made)


def test_a_standby_cluster_is_opened_only_for_what_the_others_cannot_take() -> None:
    roomy = shop(rules=WEST_STANDS_BY).start()
    roomy.lose(EAST)
    assert WEST not in roomy.table()
    warm = (
        *placed(EAST),
        PlacementRule(cluster=NORTH, group=1, min_replicas=1),
        PlacementRule(cluster=WEST, group=1),
    )
    roomy = shop(rules=warm).start()
    roomy.lose(EAST)
    assert WEST not in roomy.table()
    tight = shop(rules=WEST_STANDS_BY, room=(5, 5, 100)).start()
    tight.lose(EAST)
    assert (tight.table()[WEST], tight.published) == ((2, 1), {"shop": {NORTH, WEST}})


def test_a_cluster_without_room_for_one_of_each_is_no_target() -> None:
    stage = shop(WEB, Part("cart", size=3), rules=EAST_FIRST, room=(100, 3, 3)).start()
    assert stage.outcome(EAST).survives is False
    made = stage.lose(EAST)
    assert (left_out(made), set(stage.table())) == ("no-target", {EAST})
    assert "north cannot run all workloads of application shop" in notes(made)


def test_a_move_mends_a_torn_cluster_or_does_not_count_on_it() -> None:
    stage = shop(rules=placed(EAST, NORTH)).start().set(NORTH, 3, 0)
    stage.drain(EAST)
    assert stage.table() == {NORTH: (6, 1)}
    stage = (
        shop(WEB, Part("cart", size=9), room=(100, 8, 100), on_shortage=OnShortage.HOLD)
        .start()
        .set(NORTH, 2, 0)
    )
    made = stage.drain(EAST)
    assert left_out(made) == "capacity-floor"
    assert re.search(r"north runs only some [\w ]*shop, [\w ]*do not count", notes(made))


def test_clients_that_move_first_still_wait_until_each_part_is_started() -> None:
    stage = shop(rules=EAST_FIRST, traffic=TrafficOrder.FIRST).start()
    made = stage.plan(RunKind.EVACUATION, EAST, assume_down=(EAST,))
    (records,) = (step for step in made.steps if isinstance(step, ChangeRecordsStep))
    assert set(records.needs) == {step.id for step in made.scales}


def test_replicas_beside_a_part_that_cannot_start_are_replaced_once() -> None:
    stage = shop(
        rules=(*WEST_STANDS_BY, PlacementRule(cluster=ClusterName("south"), group=2)), room=(4, 4, 100)
    )
    stage.room["south"] = 100
    stage.start().stuck.add((WEST, stage.apps[0].ref(CART)))
    stage.lose(EAST)
    assert stage.published == {"shop": {NORTH}}
    stage.lose(EAST)
    assert (stage.table()["south"], stage.published) == ((3, 1), {"shop": {NORTH, "south"}})
    assert stage.lose(EAST).is_empty
    stage.fail_back(EAST)
    assert stage.table() == {EAST: (3, 1), NORTH: (3, 1)}


def test_shedding_leaves_a_replica_of_each_part_and_a_failback_gives_back() -> None:
    rules = placed(EAST, NORTH)
    first = App((Part("web", 12), CART), rules=rules, more={"tier": 1, "on_shortage": OnShortage.SHED})
    later = App(
        (WEB, Part("api", 2), CART), name="blog", rules=placed(NORTH), more={"tier": 9, "mode": Mode.AUTO}
    )
    stage = Stage([first, later], room={EAST: 7, NORTH: 16}).start()
    stage.lose(EAST)
    assert stage.table()[NORTH] == (12, 1)
    assert stage.table("blog") == {NORTH: (1, 1, 1)}
    stage.fail_back(EAST)
    assert stage.table("blog") == {NORTH: (6, 2, 1)}


# -- going back ----------------------------------------------------------------------------------------------------------


def test_a_part_that_was_deployed_meanwhile_starts_in_the_cluster_that_returns() -> None:
    stage = shop(rules=EAST_FIRST[:2]).start()
    stage.drain(EAST)
    with_parts(stage, WEB, CART, Part("search")).deploy()
    assert stage.table() == {NORTH: (6, 1, 1)}
    stage.fail_back(EAST)
    assert (stage.table(), stage.published) == ({EAST: (6, 1, 1)}, {"shop": {EAST}})


def test_a_substitute_stays_whole_or_leaves_the_name() -> None:
    stage = shop(rules=EAST_FIRST[:2]).start()
    stage.lose(EAST)
    with_parts(stage, Part("web", 9), CART).deploy()
    stage.fail_back(EAST)
    assert stage.table() == {EAST: (9, 1)}, "the new total rests by the placement"

    stage = shop(rules=EAST_FIRST[:2]).start()
    stage.published["shop"].add(NORTH)
    stage.lose(EAST)
    stage.fail_back(EAST)
    assert (stage.table(), stage.published) == ({EAST: (6, 1)}, {"shop": {EAST}})


def test_a_false_alarm_leaves_a_cluster_whole_that_has_got_other_replicas_meanwhile() -> None:
    stage = shop(rules=EAST_FIRST[:2]).start()
    stage.prepare(EAST)
    stage.set(NORTH, 8, 1).end_preparation()
    assert stage.table()[NORTH] == (8, 1)


# -- rebalancing and windows ---------------------------------------------------------------------------------------------


def test_a_window_moves_the_whole_application_and_back() -> None:
    night = Window(
        name="night", cron="0 22 * * *", timezone="UTC", duration_s=3600, groups=((EAST, 1), (NORTH, 0))
    )
    stage = shop(rules=EAST_FIRST, windows=(night,)).start()
    stage.windows["shop"] = "night"
    made = stage.rebalance(moves=1)
    assert made.is_empty
    assert "north needs 2 more replicas at once" in notes(made)
    stage.rebalance()
    assert (stage.table(), stage.published) == ({NORTH: (6, 1)}, {"shop": {NORTH}})
    stage.windows.clear()
    stage.rebalance()
    assert (stage.table(), stage.published) == ({EAST: (6, 1)}, {"shop": {EAST}})


# -- the cluster's own probe ---------------------------------------------------------------------------------------------


def behind_probe(stage: Stage, part: Part, cluster: str = EAST, app: int = 0) -> Stage:
    stage.behind_probe.add((cluster, stage.apps[app].ref(part)))
    return stage


def test_no_drain_stops_the_pods_that_answer_the_probe_of_its_cluster() -> None:
    stage = behind_probe(shop().start(), WEB)
    assert re.search(r"keeps running in east, [\w' ]*probe", notes(stage.drain(EAST)))
    assert (stage.table()[EAST], stage.published) == ((2, 1), {"shop": {NORTH, WEST}})
    assert stage.drain(EAST).is_empty
    stage.fail_back(EAST)
    assert stage.table() == dict.fromkeys(THREE, (2, 1))
    assert left_out(behind_probe(shop(DATABASE).start(), DATABASE).drain(EAST)) == "single-writer"


def test_no_rebalancing_and_no_shedding_stops_them_either() -> None:
    for parts in ((WEB,), (WEB, CART)):
        stage = behind_probe(shop(*parts).start(), WEB)
        stage.cordoned.add(EAST)
        stage.rebalance()
        assert stage.table()[EAST] == (1,) * len(parts)
        assert sum(row[0] for row in stage.table().values()) == 6
    first = App(
        (Part("web", 12),), rules=placed(EAST, NORTH), more={"tier": 1, "on_shortage": OnShortage.SHED}
    )
    ingress = App((WEB,), name="ingress", rules=placed(NORTH), more={"tier": 9, "mode": Mode.AUTO})
    stage = behind_probe(Stage([first, ingress], room={EAST: 6, NORTH: 12}).start(), WEB, NORTH, app=1)
    stage.lose(EAST)
    assert stage.table("ingress") == {NORTH: (1,)}


# -- clusters that grow --------------------------------------------------------------------------------------------------


def test_existing_room_is_used_before_new_nodes() -> None:
    stage = shop(room=(3, 3, 100)).start()
    stage.new_nodes[NORTH] = 100
    assert stage.outcome(EAST).need_new_nodes == ()
    made = stage.lose(EAST)
    assert (stage.table()[WEST], made.applications[0].on_new_nodes) == ((4, 1), 0)


def test_a_spread_that_existing_room_keeps_asks_for_no_new_nodes() -> None:
    stage = shop(WEB).start()
    stage.room[NORTH], stage.new_nodes[NORTH] = 2, 100
    (written,) = stage.policy.applications
    spread = replace(written.workloads[0], spread=(Spread(over=DomainKind.REGION, at_least=2),))
    policy = replace(stage.policy, applications=(replace(written, workloads=(spread,)),))
    made = plan(stage.snapshot, policy, stage.request(RunKind.EVACUATION, EAST, assume_down=(EAST,)))
    assert totals(made) == {EAST: (2, 2), NORTH: (2, 2), WEST: (2, 4)}


def test_new_nodes_count_beside_those_that_exist_and_plan_and_promise_say_so() -> None:
    stage = shop(room=(3, 4, 3), on_shortage=OnShortage.HOLD).start()
    assert stage.outcome(EAST).survives is False
    stage.new_nodes[WEST] = 100
    outcome = stage.outcome(EAST)
    assert (outcome.survives, outcome.need_new_nodes) == (True, ("shop",))
    assert re.search(r"1 replica relies on new nodes [\w ]*in west", notes(stage.lose(EAST)))
    assert (stage.table()[NORTH], stage.table()[WEST]) == ((3, 1), (3, 1))


def test_new_nodes_of_the_first_group_come_before_a_standby_cluster() -> None:
    stage = shop(rules=WEST_STANDS_BY, room=(4, 4, 100)).start()
    stage.new_nodes[NORTH] = 100
    assert stage.outcome(EAST).need_new_nodes == ("shop",)
    assert stage.lose(EAST).applications[0].on_new_nodes == 3


def test_a_failback_and_a_rebalancing_say_what_relies_on_new_nodes() -> None:
    stage = shop().start()
    stage.drain(EAST)
    stage.room[EAST], stage.new_nodes[EAST] = 1, 100
    assert re.search(r"2 replicas rely on new nodes [\w ]*in east", notes(stage.fail_back(EAST)))
    stage = shop(room=(0, 100, 100)).start()
    stage.new_nodes[EAST] = 100
    assert re.search(r"3 replicas rely on new nodes [\w ]*in east", notes(stage.rebalance()))


def test_replicas_that_wait_for_new_nodes_have_used_that_room() -> None:
    stage = shop(WEB, rules=placed(EAST, NORTH), room=(3, 3, 0)).start().set(NORTH, 6)
    stage.new_nodes[NORTH], stage.kinds[EAST] = 7, VerdictKind.DOWN
    snapshot = stage.snapshot  # of which `assumedFree` is 4
    waiting = tuple(
        replace(one, workloads=(replace(one.workloads[0], ready=3, on_nodes=3, refused=3),))
        if one.cluster == NORTH
        else one
        for one in snapshot.inventories
    )
    made = plan(replace(snapshot, inventories=waiting), stage.policy, stage.request(RunKind.EVACUATION, EAST))
    assert (made.applications[0].replaced, made.applications[0].unplaced) == (1, 2)


@pytest.mark.parametrize(
    ("cart", "total"), [("completes the standby", 2), ("is usual", 3), ("is a person's", 3)]
)
def test_a_rebalancing_stops_only_the_replica_that_completed_a_standby(cart: str, total: int) -> None:
    stage = (
        shop(WEB, Part("cart", 2), rules=WEST_STANDS_BY).start().set(WEST, 2, int(cart == "is a person's"))
    )
    stage.sync()
    assert stage.table()[WEST] == (2, 1)
    usual = {
        ("shop", stage.apps[0].ref(CART)): dict.fromkeys(THREE if cart == "is usual" else (EAST, NORTH), 1)
    }
    request = stage.request(RunKind.REBALANCE, by_person=True)
    stage.carry_out(plan(replace(stage.snapshot, usual=usual), stage.policy, request))
    assert WEST not in stage.table()
    assert [sum(counts) for counts in zip(*stage.table().values(), strict=True)] == [8, total]
    assert stage.sync().is_empty


def test_prepared_replicas_that_are_shed_count_as_lost_and_unplaced() -> None:
    first = App((WEB,), more={"tier": 1, "mode": Mode.AUTO, "on_shortage": OnShortage.SHED})
    second = App((WEB,), name="batch", more={"tier": 9, "mode": Mode.AUTO})
    stage = Stage([first, second], room=dict.fromkeys(THREE, 5)).start()
    stage.carry_out(stage.plan(RunKind.PREPARATION, EAST, applications=("batch",)))
    assert stage.table("batch") == {EAST: (2,), NORTH: (3,), WEST: (3,)}
    found = {one.application: (one.lost, one.replaced, one.unplaced) for one in stage.lose(EAST).applications}
    assert found == {"shop": (2, 2, 0), "batch": (2, 0, 2)}


def test_a_rebalancing_waits_until_prepared_replicas_are_gone() -> None:
    stage = shop(WEB).start()
    stage.prepare(EAST)
    assert left_out(stage.rebalance()) == "incident"
    assert not left_out(stage.plan(RunKind.REBALANCE, by_person=True, overrides=("incident",)))
    stage.end_preparation()
    assert not left_out(stage.rebalance())


def test_a_rebalancing_refills_a_cluster_whose_shortage_caused_the_prescaling() -> None:
    stage = shop(Part("web", 12)).start().set(EAST, 2).set(WEST, 6)
    stage.prepare(EAST)
    request, (application,) = stage.request(RunKind.REBALANCE, by_person=True), stage.policy.applications
    assert left_out(plan(stage.snapshot, stage.policy, request)) == "incident", "2 may always have sufficed"
    usual = {(application.name, application.workloads[0].ref): dict.fromkeys(THREE, 4)}
    made = plan(replace(stage.snapshot, usual=usual), stage.policy, request)
    assert max(step.after for step in made.scales if step.cluster == EAST) >= 4


def test_a_deploy_takes_no_surplus_of_an_unreachable_cluster_from_the_others() -> None:
    stage = shop(WEB).start().set(WEST, 6).set(EAST, 3)
    stage.kinds[WEST] = VerdictKind.CONTROL_PLANE_DOWN
    made = stage.deploy()
    assert stage.table() == {EAST: (2,), NORTH: (2,), WEST: (6,)}
    assert re.search(r"6 across all clusters, but 10 [\w ]*later deploy [\w ]*west", notes(made))
    del stage.kinds[WEST]
    stage.deploy()
    assert stage.table() == dict.fromkeys(THREE, (2,))
