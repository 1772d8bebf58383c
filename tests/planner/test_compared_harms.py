"""After a loss, harms are compared: what can go goes, the rest waits alone, and clients leave a dead address early."""

from dataclasses import replace

import pytest

from failover.model.ids import VantageName
from failover.model.policy import OnShortage
from failover.model.steps import ChangeRecordsStep, ScaleStep, WaitReadyStep
from failover.model.traffic import StatedLoad
from failover.model.verdict import VerdictKind, Vote, VoteView
from failover.model.zones import Publish
from tests.planner.fleet import (
    World,
    address,
    application,
    dns,
    kinds,
    left_out,
    placed,
    records,
    ref,
    state,
    totals,
    verdict,
    workload,
)


def seen_by_one(world: World, cluster: str) -> None:
    """One vantage reaches the cluster, and too few others vote for a verdict."""
    found = verdict(cluster, VerdictKind.UNKNOWN)
    votes = (VoteView(vantage=VantageName("control"), vote=Vote.UP),)
    world.verdicts[cluster] = replace(found, data=replace(found.data, votes=votes))


@pytest.mark.parametrize(
    ("floor", "load", "on_shortage", "needed"),
    [
        (100, StatedLoad(), OnShortage.PARTIAL, 15),  # the assumed two thirds of 18, and a quarter more
        (100, StatedLoad(utilisation=0.4), OnShortage.PARTIAL, 8),
        (100, StatedLoad(utilisation=0.4, collapses=True), OnShortage.PARTIAL, 9),
        (60, StatedLoad(), OnShortage.PARTIAL, 11),  # the floor caps the wait
        (100, StatedLoad(utilisation=0.4), OnShortage.HOLD, 18),
    ],
)
def test_an_evacuation_moves_clients_once_the_ready_replicas_carry_them(
    floor: int, load: StatedLoad, on_shortage: OnShortage, needed: int
) -> None:
    shop = replace(application(floor=floor, on_shortage=on_shortage), load=load)
    steps = World(applications=[shop]).lose("west").steps
    assert next(step for step in steps if isinstance(step, WaitReadyStep)).threshold(18) == needed


def test_one_witness_makes_a_target_that_gets_the_replicas_for_its_clients() -> None:
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL)])
    seen_by_one(world, "east")
    assert totals(world.lose("west")) == {"east": (6, 9), "north": (6, 9), "west": (6, 6)}
    seen_by_one(world, "north")
    assert totals(world.lose("west")) == {"east": (6, 9), "north": (6, 9), "west": (6, 6)}


def test_a_degraded_cluster_takes_what_the_healthy_ones_cannot() -> None:
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL)])
    world.judge("east", VerdictKind.DEGRADED).hold("north", state(ref(), 6), room=2)
    assert totals(world.lose("west")) == {"east": (6, 10), "north": (6, 8), "west": (6, 6)}


def test_names_change_although_no_api_server_can_be_asked() -> None:
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL)])
    for name in ("east", "north"):
        world.judge(name, VerdictKind.CONTROL_PLANE_DOWN).hold(name, state(ref(), 6), age_s=600)
    made = world.lose("west")
    assert kinds(made) == ["wait-ready", "change-records"]
    assert made.after_records()[0].values == (address("east"), address("north"))
    assert made.applications[0].unplaced == 6


def test_a_cluster_that_was_emptied_gets_no_clients_whatever_answers_there() -> None:
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL)])
    world.record_sets = [records(address("east"), address("west"))]
    world.judge("north", VerdictKind.CONTROL_PLANE_UNKNOWN)
    world.application_verdicts = [verdict("north", application="shop")]
    assert world.lose("west").after_records()[0].values == (address("east"), address("north"))
    world.hold("north", state(ref(), 0))
    assert world.lose("west").after_records()[0].values == (address("east"),)


def test_a_single_writer_holds_back_only_itself() -> None:
    both = (workload(), workload("db", placed("east", "west"), single=True))
    world = World(applications=[application(workloads=both)])
    db = ref("db", "StatefulSet")
    world.hold("east", state(ref(), 6), state(db, 0)).hold("west", state(ref(), 6), state(db, 1))
    made = world.lose("west")
    assert [refusal.code for refusal in made.applications[0].held_back] == ["single-writer"]
    assert not any(isinstance(step, ScaleStep) and step.workload == db for step in made.steps)
    assert any(isinstance(step, ChangeRecordsStep) for step in made.steps)


@pytest.mark.parametrize(("on_shortage", "floor"), [(OnShortage.PARTIAL, 100), (OnShortage.HOLD, 50)])
def test_a_dead_address_leaves_before_a_new_one_is_ready(on_shortage: OnShortage, floor: int) -> None:
    """With `hold`, other clusters may reach the floor alone: then clients came to a cluster without a ready replica (seed 1367)."""
    world = World(applications=[application(on_shortage=on_shortage, floor=floor)])
    world.hold("north", state(ref(), 0)).record_sets = [records(address("east"), address("west"))]
    made = world.lose("west")
    leaves, comes = (step for step in made.steps if isinstance(step, ChangeRecordsStep))
    assert leaves.changes[0].after.values == (address("east"),)
    assert comes.changes[0].after.values == (address("east"), address("north"))
    floor_is_ready, ready = (
        step for step in made.steps if isinstance(step, WaitReadyStep) and step.id in comes.needs
    )
    assert floor_is_ready.id in leaves.needs
    assert {cluster for cluster, _, _ in ready.targets} == {"north"}
    assert kinds(made)[-1] == "wait-ready", "the run ends once every replacement is ready"


@pytest.mark.parametrize("floor", [60, 100])
def test_with_hold_no_name_leads_to_fewer_replicas_than_the_floor(floor: int) -> None:
    """East carries half of the demand, so clients wait until enough replicas in north are ready too (seed 1207)."""
    world = World(applications=[application(on_shortage=OnShortage.HOLD, floor=floor)])
    world.hold("north", state(ref(), 0)).record_sets = [records(address("east"), address("west"))]
    made = world.lose("west")
    (step,) = (step for step in made.steps if isinstance(step, ChangeRecordsStep))
    assert step.changes[0].after.values == (address("east"), address("north"))
    (wait,) = (wait for wait in made.steps if isinstance(wait, WaitReadyStep) and wait.id in step.needs)
    assert {cluster for cluster, _, _ in wait.targets} == {"east", "north"}


def test_where_nothing_else_answers_the_name_waits_for_the_new_cluster() -> None:
    name = dns(publish=Publish.FIRST, clusters=("west", "east"))
    world = World(applications=[application(dns=(name,), on_shortage=OnShortage.PARTIAL)])
    world.hold("east", state(ref(), 0)).record_sets = [records(address("west"))]
    (step,) = (step for step in world.lose("west").steps if isinstance(step, ChangeRecordsStep))
    assert step.changes[0].after.values == (address("east"),)
    assert any("published" in need for need in step.needs)


def test_a_workload_that_fits_nowhere_leaves_its_clients_where_they_are_and_the_others_grow() -> None:
    both = (workload(), workload("api", placed("east", "west")))
    world = World(applications=[application(workloads=both, on_shortage=OnShortage.PARTIAL)])
    world.hold("east", state(ref(), 6), state(ref("api"), 0, exists=False))
    world.hold("west", state(ref(), 6), state(ref("api"), 6))
    made = world.lose("west")
    assert left_out(made) == ""
    assert [refusal.code for refusal in made.applications[0].held_back] == ["no-target"]
    assert set(kinds(made)) == {"scale", "wait-ready"}
