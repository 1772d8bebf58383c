"""Shedding takes what the borrower's clients need, where they go, and gives it back once they do not."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from failover.execution.journal.run_history import RunHistory
from failover.model.ids import ApplicationName, RunId
from failover.model.plan import Plan, RunKind
from failover.model.policy import Mode, OnShortage
from failover.model.service import FailureCause, FailureEvidence, ServiceHealth, ServiceState, Strength
from failover.model.steps import is_shed
from failover.model.traffic import StatedLoad
from failover.model.verdict import VerdictKind
from failover.model.zones import Publish
from failover.planner import plan
from failover.planner.failback.give_back import plan_give_back
from tests.planner.fleet import EAST, NORTH, THREE, WEST
from tests.planner.whole.stage import App, Part, Stage

SHOP = ApplicationName("shop")
UNSTATED, WEB = StatedLoad(), Part("web", 12)
ERRORS = FailureEvidence(
    cause=FailureCause.SERVER_ERROR, strength=Strength.MEASURED, sentence="503", share=0.2
)
FAILING = ServiceHealth(state=ServiceState.FAILING, sentence="503", failures=(ERRORS,))


def full_fleet(load: StatedLoad = UNSTATED, *, room: int = 8, **shop: Any) -> Stage:
    """Each of three clusters runs 4 replicas of `shop` and 4 of `blog`."""
    rules = {"mode": Mode.AUTO, "together": False}
    first = App((WEB,), more={**rules, "tier": 1, "on_shortage": OnShortage.SHED, "load": load})
    second = App((WEB,), name="blog", more={**rules, "tier": 9})
    return Stage([replace(first, **shop), second], room=dict.fromkeys(THREE, room)).start()


def replicas(stage: Stage, cluster: str) -> tuple[int, int]:
    return stage.table()[cluster][0], stage.table("blog")[cluster][0]


def evacuation(stage: Stage, **facts: Any) -> Plan:
    snapshot = replace(stage.snapshot, **facts)
    return plan(snapshot, stage.policy, stage.request(RunKind.EVACUATION, EAST))


def give_back(stage: Stage, **facts: Any) -> Plan:
    shed = RunHistory(tuple(stage.runs), stage.policy).shed
    return plan_give_back(replace(stage.snapshot, **facts), stage.policy, shed).plan


def after_shedding() -> Stage:
    stage = full_fleet(StatedLoad(utilisation=1.0))
    stage.lose(EAST)
    assert replicas(stage, WEST) == (6, 2)
    return stage


def with_clients_back(stage: Stage) -> Stage:
    del stage.kinds[EAST]
    stage.published[SHOP].add(EAST)
    return stage


@pytest.mark.parametrize(
    ("load", "expected"),
    [
        (UNSTATED, (4, 4)),
        (StatedLoad(utilisation=0.6), (4, 4)),
        (StatedLoad(utilisation=0.75), (5, 3)),
        (StatedLoad(utilisation=0.75, collapses=True), (6, 2)),
        (StatedLoad(utilisation=0.9), (6, 2)),
    ],
)
def test_only_what_the_clients_need_is_shed(load: StatedLoad, expected: tuple[int, int]) -> None:
    stage = full_fleet(load)
    stage.lose(EAST)
    assert replicas(stage, NORTH) == replicas(stage, WEST) == expected
    assert stage.published[SHOP] == {NORTH, WEST}
    assert not evacuation(stage).steps, "a later plan agrees"


@pytest.mark.parametrize(("load", "shed"), [(UNSTATED, 0), (StatedLoad(utilisation=0.75), 1)])
def test_an_unreadable_zone_limits_shedding_in_total(load: StatedLoad, shed: int) -> None:
    stage = full_fleet(load)
    stage.kinds[EAST] = VerdictKind.DOWN
    steps = evacuation(stage, zones=()).scales
    assert sum(step.before - step.after for step in steps if is_shed(step)) == shed


def test_an_unreadable_zone_is_no_reason_to_shed_for_clients_who_are_served() -> None:
    stage = full_fleet()
    stage.lose(EAST)
    shop = stage.apps[0]
    stage.apps[0] = replace(shop, more=shop.more | {"load": StatedLoad(utilisation=0.9)})
    now, (move,) = stage.snapshot.now, stage.snapshot.displacements
    facts = {"zones": (), "displacements": (replace(move, finished_at=now.wall - timedelta(hours=1)),)}
    passed = {(SHOP, NORTH): now.mono, (SHOP, WEST): now.mono}
    assert any(map(is_shed, evacuation(stage, **facts).steps))
    assert not any(map(is_shed, evacuation(stage, **facts, served_mono=passed).steps))


def test_free_capacity_serves_the_whole_demand() -> None:
    stage = full_fleet(StatedLoad(utilisation=0.5), room=10)
    stage.lose(EAST)
    assert replicas(stage, WEST) == (6, 4)


def test_nothing_is_shed_in_a_cluster_that_gets_no_clients() -> None:
    stage = full_fleet(StatedLoad(utilisation=1.0), publish=Publish.FIRST)
    (active,) = stage.published[SHOP]
    made = stage.lose(active)
    assert {step.cluster for step in made.steps if is_shed(step)} <= stage.published[SHOP]
    assert len(stage.published[SHOP]) == 1


def test_workloads_that_serve_all_clusters_are_limited_in_total() -> None:
    stage = full_fleet(
        StatedLoad(utilisation=0.75),
        room=9,
        parts=(replace(WEB, selected=False), Part("cart", 3, selected=False)),
    )
    stage.lose(EAST)
    left = [stage.table()[name] for name in (NORTH, WEST)]
    assert [sum(counts) for counts in zip(*left, strict=True)] == [9, 3]


def test_an_application_without_dns_names_sheds_for_its_demand() -> None:
    stage = full_fleet(publish=None)
    stage.lose(EAST)
    assert replicas(stage, WEST) == (6, 2)


def failing(share: float, *, recent: bool = True) -> dict[tuple[str, str], ServiceHealth]:
    health = replace(FAILING, failures=(replace(ERRORS, share=share, recent=recent),))
    return {(SHOP, NORTH): health, (SHOP, WEST): health}


@pytest.mark.parametrize(
    ("load", "share", "expected"),
    [
        (UNSTATED, 0.02, (5, 3)),
        (UNSTATED, 0.2, (5, 3)),
        (UNSTATED, 0.25, (6, 2)),
        (UNSTATED, 1.0, (6, 2)),
        (StatedLoad(utilisation=0.5, collapses=True), 0.1, (6, 2)),
    ],
)
def test_measured_failures_raise_the_limit_by_what_they_show(
    load: StatedLoad, share: float, expected: tuple[int, int]
) -> None:
    stage = full_fleet(load)
    stage.lose(EAST)
    stage.carry_out(evacuation(stage, services=failing(share)))
    assert replicas(stage, NORTH) == replicas(stage, WEST) == expected
    assert not give_back(stage).steps, "the checks pass only thanks to these replicas"


@pytest.mark.parametrize(
    ("ready_for_s", "recent", "sheds_more"), [(2, True, False), (30, False, False), (30, True, True)]
)
def test_only_failures_after_the_latest_replicas_ask_for_more(
    ready_for_s: int, recent: bool, sheds_more: bool
) -> None:
    stage = full_fleet(StatedLoad(utilisation=0.75))
    stage.lose(EAST)
    (move,) = stage.snapshot.displacements
    moved = replace(move, finished_at=stage.snapshot.now.wall - timedelta(seconds=ready_for_s))
    made = evacuation(stage, displacements=(moved,), services=failing(0.1, recent=recent))
    assert any(map(is_shed, made.steps)) == sheds_more


def test_errors_from_before_the_move_show_no_overload() -> None:
    stage = full_fleet()
    stage.kinds[EAST] = VerdictKind.DOWN
    assert not any(map(is_shed, evacuation(stage, services=failing(0.2)).steps))


def test_replicas_go_to_the_cluster_that_fails_under_the_moved_clients() -> None:
    shop = App((WEB,), more={"mode": Mode.AUTO, "together": False})
    stage = Stage([shop], room={EAST: 8, NORTH: 8, WEST: 4}).start()
    stage.lose(EAST)
    assert stage.table()[WEST][0] == 4
    stage.room[WEST] = 8
    made = evacuation(stage, services={(SHOP, WEST): FAILING})
    stage.carry_out(made)
    assert stage.table()[WEST][0] == 6
    assert not any("last resort" in note for note in made.applications[0].notes)


@pytest.mark.parametrize(("passed_after_s", "sheds_in"), [(1, {NORTH, WEST}), (3600, {NORTH})])
def test_nothing_is_shed_where_the_clients_have_arrived_and_are_served(
    passed_after_s: int, sheds_in: set[str]
) -> None:
    stage = full_fleet()
    stage.lose(EAST)
    shop = stage.apps[0]
    stage.apps[0] = replace(shop, more=shop.more | {"load": StatedLoad(utilisation=0.9)})
    now, (move,) = stage.snapshot.now, stage.snapshot.displacements
    moved = replace(move, finished_at=now.wall - timedelta(seconds=passed_after_s))
    made = evacuation(stage, displacements=(moved,), served_mono={(SHOP, WEST): now.mono})
    assert {step.cluster for step in made.steps if is_shed(step)} == sheds_in


def test_replicas_return_once_the_source_has_its_clients_again() -> None:
    stage = after_shedding()
    assert not give_back(stage).steps
    del stage.kinds[EAST]
    assert not give_back(stage).steps, "east serves, but gets no clients"
    stage.published[SHOP].add(EAST)
    made = stage.carry_out(give_back(stage))
    assert (made.run_kind, made.steps) == (RunKind.SYNC, made.scales)
    assert replicas(stage, NORTH) == replicas(stage, WEST) == (4, 4)
    assert not RunHistory(tuple(stage.runs), stage.policy).shed


def test_nothing_returns_while_the_source_may_lose_its_clients_again() -> None:
    stage = with_clients_back(after_shedding())
    assert not give_back(stage, services={(SHOP, EAST): FAILING}).steps
    stage.ready[EAST, stage.apps[0].ref(WEB)] = 1
    assert not give_back(stage).steps
    stage.kinds[EAST] = VerdictKind.DOWN
    assert not give_back(stage).steps


def test_replicas_return_into_capacity_that_has_appeared() -> None:
    stage = after_shedding()
    stage.room[WEST] += 2
    stage.carry_out(give_back(stage))
    assert (replicas(stage, NORTH), replicas(stage, WEST)) == ((6, 2), (6, 4))
    assert not any(map(is_shed, evacuation(stage).steps))


def test_capacity_that_the_borrower_may_still_need_is_not_given_away() -> None:
    stage = full_fleet(StatedLoad(utilisation=0.75))
    stage.lose(EAST)
    stage.room[WEST] += 1
    assert not give_back(stage).steps


def test_replicas_return_when_the_demand_falls() -> None:
    stage = after_shedding()
    demands = tuple(
        replace(row, replicas=10) if row.application == SHOP else row for row in stage.snapshot.demands
    )
    stage.carry_out(give_back(stage, demands=demands))
    assert replicas(stage, WEST) == (5, 3)
    assert not any(map(is_shed, evacuation(stage, demands=demands).steps))


@pytest.mark.parametrize("mode", [Mode.APPROVE, Mode.RECOMMEND])
@pytest.mark.parametrize("position", [0, 1], ids=["borrower", "owner"])
def test_both_applications_must_be_in_mode_auto(position: int, mode: Mode) -> None:
    stage = with_clients_back(after_shedding())
    stage.apps[position] = replace(stage.apps[position], more=stage.apps[position].more | {"mode": mode})
    assert not give_back(stage).steps


@pytest.mark.parametrize("name", ["shop", "blog"])
def test_another_run_comes_first(name: str) -> None:
    stage = with_clients_back(after_shedding())
    assert not give_back(stage, busy=((name, RunId("run-9")),)).steps
