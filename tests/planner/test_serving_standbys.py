"""A standby that has clients gets the replicas for them, and keeps those until a sync takes it out of DNS."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from failover.model.plan import RunKind
from failover.model.policy import Mode, OnShortage
from failover.model.steps import ChangeRecordsStep, WaitReadyStep
from failover.model.verdict import VerdictKind
from failover.planner import end_prescaling, plan
from failover.planner.explain import blast_radius
from tests.planner.fleet import EAST, NORTH, THREE, WEST, domain, placed
from tests.planner.test_target import differences, running
from tests.planner.whole.stage import App, Part, Stage


@pytest.mark.parametrize("in_dns", [True, False])
def test_a_standby_keeps_its_replacement_replicas_only_while_it_is_in_dns(in_dns: bool) -> None:
    rules = tuple(replace(one, group=int(one.cluster == WEST), max_replicas=5) for one in placed(*THREE))
    stage = Stage([App((Part("web", 8),), rules=rules, more={"mode": Mode.AUTO})]).start()
    usual = stage.table()
    stage.kinds[EAST] = VerdictKind.DOWN
    move = stage.plan(RunKind.EVACUATION, EAST)
    stage.carry_out(replace(move, run_kind=RunKind.PREPARATION, steps=move.scales))
    stage.kinds.clear()
    stage.published["shop"] |= {WEST} if in_dns else set()
    stage.carry_out(end_prescaling(stage.snapshot, stage.policy, [(stage.runs[-1].id, stage.runs[-1].plan)]))
    assert stage.table() == usual | ({WEST: (3,)} if in_dns else {})
    stage.carry_out(stage.plan(RunKind.SYNC, by_person=True))
    assert stage.table() == usual


def started_without_the_zone(kind: RunKind, most: int = 7, room: int = 100) -> Stage:
    """`east` is lost while the zone cannot be read, so the standby gets only what exceeds the `most` replicas of `north`."""
    rules = tuple(replace(one, group=int(one.cluster == WEST), max_replicas=most) for one in placed(*THREE))
    stage = Stage([App((Part("web", 8),), rules=rules, more={"mode": Mode.AUTO})]).start()
    stage.kinds[EAST], stage.room[WEST] = VerdictKind.DOWN, room
    stage.carry_out(plan(replace(stage.snapshot, zones=()), stage.policy, stage.request(kind, EAST)))
    assert running(stage) == {EAST: 4, NORTH: most, WEST: 8 - most}
    return stage


@pytest.mark.parametrize("kind", [RunKind.PREPARATION, RunKind.EVACUATION])
@pytest.mark.parametrize(("room", "expected"), [(100, 3), (1, 1)])
def test_a_standby_that_joins_dns_gets_the_replicas_for_its_clients(
    kind: RunKind, room: int, expected: int
) -> None:
    stage = started_without_the_zone(kind, room=room)
    steps = stage.lose(EAST).steps
    assert (running(stage)[WEST], stage.published["shop"]) == (expected, {NORTH, WEST})
    change = next(one for one in steps if isinstance(one, ChangeRecordsStep))
    for wait in (one for one in steps if one.id in change.needs):  # the dead address waits for no new pod
        assert isinstance(wait, WaitReadyStep)
        assert wait.threshold(sum(count for _, _, count in wait.targets)) <= 8
    assert stage.lose(EAST).is_empty
    stage.fail_back(EAST)
    assert (running(stage), differences(stage)) == ({EAST: 4, NORTH: 4}, [])


@pytest.mark.parametrize(("most", "drift"), [(7, ["misplaced-replicas"]), (5, [])])
def test_a_sync_is_offered_for_an_overloaded_standby_once_the_usual_clusters_serve(
    most: int, drift: list[str]
) -> None:
    stage = started_without_the_zone(RunKind.PREPARATION, most)
    stage.published["shop"].add(WEST)
    assert "misplaced-replicas" not in differences(stage)
    stage.kinds.clear()
    assert differences(stage) == drift
    stage.sync()
    assert (running(stage), stage.published["shop"]) == ({EAST: 4, NORTH: 4}, {EAST, NORTH})


@pytest.mark.parametrize(("replicas", "joins"), [(1, False), (3, True)])
def test_a_standby_started_by_hand_joins_dns_only_if_it_can_carry_its_share(
    replicas: int, joins: bool
) -> None:
    rules = tuple(replace(one, group=int(one.cluster == WEST)) for one in placed(*THREE))
    stage = Stage([App((Part("web", 8),), rules=rules)]).start().set(WEST, replicas)
    repair = replace(stage.request(RunKind.REPAIR, by_person=True), domain=domain(stage.policy.zones[0].name))
    assert plan(stage.snapshot, stage.policy, repair).is_empty != joins
    assert bool(differences(stage)) == joins
    stage.sync()
    assert (WEST in stage.published["shop"], running(stage)[WEST]) == (joins, replicas)
    stage.lose(EAST, NORTH, by_person=True)
    assert (stage.published["shop"], running(stage)[WEST]) == ({WEST}, 8 + replicas)


@pytest.mark.parametrize("selected", [True, False], ids=["with a Service", "without one"])
@pytest.mark.parametrize("on_shortage", [OnShortage.PARTIAL, OnShortage.HOLD])
@pytest.mark.parametrize("move", [Stage.lose, Stage.drain])
def test_a_move_sends_no_clients_to_one_replica_in_a_standby(
    move: Callable[[Stage, str], object], on_shortage: OnShortage, selected: bool
) -> None:
    rules = tuple(replace(one, group=int(one.cluster == WEST)) for one in placed(*THREE))
    more = {"mode": Mode.AUTO, "floor": 100, "on_shortage": on_shortage}
    stage = Stage([App((Part("web", 12, selected=selected),), rules=rules, more=more)]).start().set(WEST, 1)
    move(stage, EAST)
    assert (running(stage)[NORTH] >= 12, stage.published["shop"], differences(stage)) == (True, {NORTH}, [])
    stage.fail_back(EAST)
    assert (running(stage), stage.published["shop"]) == ({EAST: 6, NORTH: 6, WEST: 1}, {EAST, NORTH})


def test_rebalancing_empties_a_standby_and_counts_the_clusters_that_it_changes() -> None:
    rules = tuple(replace(one, group=int(one.cluster == WEST)) for one in placed(*THREE))
    stage = Stage([App((Part("web", 12),), rules=rules)]).start().set(WEST, 2)
    assert "affects 3 of 3 clusters" in blast_radius(stage.rebalance(), stage.policy)[0]
    assert running(stage) == {EAST: 7, NORTH: 7}
