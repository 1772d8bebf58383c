"""What may begin on suspicion: replicas in free room, and nothing else. The evacuation counts them as its own."""

import pytest

from failover.model.ids import ApplicationName, RunId
from failover.model.inventory import Autoscaler, Demand
from failover.model.plan import Plan, RunKind
from failover.model.policy import OnShortage
from failover.model.steps import ScaleField, ScaleStep
from failover.model.verdict import VerdictKind
from failover.planner import end_prescaling
from tests.planner.fleet import (
    NOW,
    THREE,
    World,
    application,
    kinds,
    left_out,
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


def prepared(world: World) -> World:
    """West was suspected, and the replicas that were prepared for it stand."""
    return world.finished(suspect(world), run="prepa-1")


def ended(world: World) -> Plan:
    """The end of the preparation, after west has recovered."""
    standing = ((RunId("prepa-1"), suspect(World())),)
    return end_prescaling(world.judge("west", VerdictKind.HEALTHY).snapshot, world.policy, standing)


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
    world = prepared(World(demands=NEEDS_18))
    for name in ("east", "north"):
        world.hold(name, state(ref(), 9, ready))
    made = world.lose("west")
    assert made.hash == alone.hash
    assert [step.id for step in made.steps] == [step.id for step in alone.steps]
    assert (made.applications[0].lost, made.applications[0].replaced) == (6, 6)


def test_what_stood_in_for_a_cluster_that_nobody_looked_at_is_taken_over_once() -> None:
    """Found by the disasters, random-102: its region returned to the policy dead, and was evacuated again every two seconds."""
    world = prepared(World(demands=NEEDS_18)).hold("west")
    made = world.lose("west")
    assert kinds(made).count("scale") == 2
    assert kinds(world.finished(made).lose("west")).count("scale") == 0


def test_what_was_prepared_goes_and_a_number_that_somebody_set_since_stays() -> None:
    made = ended(prepared(World(demands=NEEDS_18)).hold("north", state(ref(), 10, managers=("kubectl",))))
    assert totals(made) == {"east": (9, 6), "north": (10, 10), "west": (6, 6)}
    assert made.undoes == ("prepa-1",)
    assert made.ends_preparation
    assert not made.prepares


def test_an_autoscaler_gets_its_minimum_back() -> None:
    limits = Autoscaler(name="web", min_replicas=2, max_replicas=12, resource_version="1")
    made = ended(prepared(World(demands=NEEDS_18).hold("east", state(ref(), 6, autoscaler=limits))))
    (step,) = (step for step in made.steps if isinstance(step, ScaleStep) and step.cluster == "east")
    assert (step.field, step.before, step.after) == (ScaleField.AUTOSCALER_MIN, 9, 2)


def test_a_cluster_that_cannot_be_asked_keeps_what_was_prepared_for_now() -> None:
    made = ended(prepared(World(demands=NEEDS_18)).hold("east", state(ref(), 9), age_s=NOW.mono))
    assert (left_out(made), made.steps) == ("control-plane", ())


def test_what_was_prepared_in_a_cluster_that_then_fails_too_is_replaced_elsewhere() -> None:
    """Found by the simulation, seed 304: it stood in for the first loss, and the second one took it."""
    world = prepared(World(applications=[application(on_shortage=OnShortage.PARTIAL)], demands=NEEDS_18))
    made = world.judge("east", VerdictKind.DATA_PLANE_DOWN).lose("west")
    assert totals(made)["north"] == (6, 12)
    assert made.applications[0].lost == 6
