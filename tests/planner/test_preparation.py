"""What may begin on suspicion: replicas in free room, and nothing else. The evacuation counts them as its own."""

from dataclasses import replace

import pytest

from failover.model.ids import ApplicationName, ClusterName, RunId
from failover.model.inventory import Autoscaler, Demand
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import OnShortage
from failover.model.snapshot import Prepared, PreparedReplicas
from failover.model.steps import ScaleField, ScaleStep
from failover.model.verdict import VerdictKind
from failover.planner import end_preparation
from failover.planner import plan as make_plan
from tests.planner.fleet import (
    NOW,
    THREE,
    World,
    application,
    domain,
    kinds,
    placed,
    ref,
    state,
    totals,
    workload,
)

SHOP = ApplicationName("shop")
NEEDS_18 = [Demand(application=SHOP, workload=ref(), replicas=18)]


def suspect(world: World, cluster: str = "west") -> Plan:
    return world.judge(cluster, VerdictKind.DOWN).plan(RunKind.PREPARATION, cluster)


def prepared(minimum_before: int | None = None, **more: tuple[int, int]) -> PreparedReplicas:
    """By cluster: replicas before and after."""
    return {
        (ClusterName(cluster), ref()): Prepared(
            application=SHOP, before=before, after=after, minimum_before=minimum_before
        )
        for cluster, (before, after) in more.items()
    }


def test_it_adds_the_missing_replicas_and_does_nothing_else() -> None:
    made = suspect(World())
    assert totals(made) == {"east": (6, 9), "north": (6, 9), "west": (6, 6)}
    assert kinds(made) == ["scale", "scale"]
    assert not made.applications[0].records


def test_a_single_writer_is_not_started_and_nobody_sheds_for_it() -> None:
    books = workload("books", placed(*THREE), single=True)
    world = World(
        applications=[application(workloads=(workload(), books), on_shortage=OnShortage.SHED, tier=1)]
    )
    for name in THREE:
        world.hold(name, state(ref(), 6), state(books.ref, 1 if name == "west" else 0), room=2)
    made = suspect(world)
    assert {step.workload for step in made.steps if isinstance(step, ScaleStep)} == {ref()}
    assert not made.applications[0].sheds
    assert made.applications[0].replaced == 4, "only what has room"


def test_the_maximum_of_an_autoscaler_stays() -> None:
    world = World()
    limits = Autoscaler(name="web", min_replicas=2, max_replicas=7, resource_version="1")
    for name in THREE:
        world.hold(name, state(ref(), 6, autoscaler=limits))
    made = suspect(world)
    steps = [step for step in made.steps if isinstance(step, ScaleStep)]
    assert {(step.field, step.after, step.autoscaler_max) for step in steps} == {
        (ScaleField.AUTOSCALER_MIN, 7, None)
    }
    assert totals(made)["east"] == (6, 7)


@pytest.mark.parametrize("ready", [6, 9])
def test_an_evacuation_counts_what_was_prepared_as_its_own(ready: int) -> None:
    """Ready or not: the plan is the same, so that `hold` does not refuse it and its names wait for the same replicas."""
    alone = World(demands=NEEDS_18).lose("west")
    world = World(demands=NEEDS_18)
    for name in ("east", "north"):
        world.hold(name, state(ref(), 9, ready))
    world.judge("west", VerdictKind.DOWN)
    snapshot = replace(world.snapshot, prepared=prepared(east=(6, 9), north=(6, 9)))
    request = replace(_request(), sources=(ClusterName("west"),))
    made = make_plan(snapshot, world.policy, request)
    assert made.hash == alone.hash
    assert [step.id for step in made.steps] == [step.id for step in alone.steps]
    assert (made.applications[0].lost, made.applications[0].replaced) == (6, 6)


def test_what_stood_in_for_a_cluster_that_nobody_looked_at_is_taken_over_once() -> None:
    """Found by the disasters, random-102: its region returned to the policy dead, and was evacuated again every two seconds."""
    world = World(demands=NEEDS_18, away={(ClusterName("west"), SHOP)})
    world.hold("east", state(ref(), 9)).hold("north", state(ref(), 9)).hold("west")
    world.judge("west", VerdictKind.DOWN)
    request = replace(_request(), sources=(ClusterName("west"),))
    for away, scales in ((False, 2), (True, 0)):
        snapshot = replace(
            world.snapshot,
            prepared=prepared(east=(6, 9), north=(6, 9)),
            away=world.snapshot.away if away else frozenset(),
        )
        made = make_plan(snapshot, world.policy, request)
        assert kinds(made).count("scale") == scales


def _request() -> PlanRequest:
    return PlanRequest(run_kind=RunKind.EVACUATION, domain=domain("west"), sources=())


def test_what_was_prepared_goes_and_what_somebody_added_since_stays() -> None:
    world = World(demands=NEEDS_18).hold("east", state(ref(), 9)).hold("north", state(ref(), 10))
    before = suspect(World())
    snapshot = replace(world.snapshot, prepared=prepared(east=(6, 9), north=(6, 9)))
    made = end_preparation(snapshot, world.policy, ((RunId("prepa-1"), before),))
    assert totals(made) == {"east": (9, 6), "north": (10, 7), "west": (6, 6)}
    assert made.undoes == ("prepa-1",)
    assert made.ends_preparation
    assert not made.prepares


def test_an_autoscaler_gets_its_minimum_back() -> None:
    limits = Autoscaler(name="web", min_replicas=9, max_replicas=12, resource_version="1")
    world = World(demands=NEEDS_18).hold("east", state(ref(), 9, autoscaler=limits))
    snapshot = replace(world.snapshot, prepared=prepared(2, east=(6, 9)))
    made = end_preparation(snapshot, world.policy, ((RunId("prepa-1"), suspect(World())),))
    (step,) = (step for step in made.steps if isinstance(step, ScaleStep))
    assert (step.field, step.before, step.after) == (ScaleField.AUTOSCALER_MIN, 9, 2)


def test_a_cluster_that_cannot_be_asked_keeps_what_was_prepared_for_now() -> None:
    world = World(demands=NEEDS_18).hold("east", state(ref(), 9), age_s=NOW.mono)
    snapshot = replace(world.snapshot, prepared=prepared(east=(6, 9)))
    made = end_preparation(snapshot, world.policy, ((RunId("prepa-1"), suspect(World())),))
    assert made.applications[0].left_out is not None
    assert not made.steps


def test_what_was_prepared_in_a_cluster_that_then_fails_too_is_replaced_elsewhere() -> None:
    """Found by the simulation, seed 304: it stood in for the first loss, and the second one took it."""
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL)], demands=NEEDS_18)
    world.hold("east", state(ref(), 9)).hold("north", state(ref(), 9))
    world.judge("west", VerdictKind.DOWN).judge("east", VerdictKind.DATA_PLANE_DOWN)
    snapshot = replace(world.snapshot, prepared=prepared(east=(6, 9), north=(6, 9)))
    request = PlanRequest(run_kind=RunKind.EVACUATION, domain=domain("west"), sources=(ClusterName("west"),))
    made = make_plan(snapshot, world.policy, request)
    assert totals(made)["north"] == (6, 12)
    assert made.applications[0].lost == 6
