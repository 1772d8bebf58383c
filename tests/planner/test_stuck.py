"""Replicas that cannot start count as lost: they are placed elsewhere, once, and released when others do their work."""

from dataclasses import replace

import pytest

from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import Autoscaler, Demand, WaitCause, WaitingReplicas
from failover.model.plan import Plan
from failover.model.policy import OnShortage
from failover.model.resources import Resources
from failover.model.steps import Phase, ScaleStep, WaitReadyStep
from failover.planner.moves.stuck import stuck_after_s
from tests.planner.fleet import NOW, World, application, entry, ref, state, totals

READ_S = 5.0
"""The age of this fleet's inventories."""


def wait(replicas: int, cause: WaitCause, waited_s: float) -> WaitingReplicas:
    """Replicas that had waited so long when the inventory was read."""
    return WaitingReplicas(
        replicas=replicas, cause=cause, since_mono=NOW.mono - READ_S - waited_s, reason="R", message="m"
    )


def moved(**policy: object) -> World:
    """West is lost; north and east got three more replicas each."""
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL, **policy)])
    world.demands = [Demand(application=ApplicationName("shop"), workload=ref(), replicas=18)]
    return world.finished(world.lose("west"))


def held(world: World, cluster: str, *waiting: WaitingReplicas, room: int = 100) -> World:
    """The cluster wants nine replicas, and these are not ready."""
    ready = 9 - sum(item.replicas for item in waiting)
    return world.hold(cluster, state(ref(), 9, ready, waiting=waiting), room=room)


def scales(made: Plan) -> dict[str, tuple[int, int]]:
    return {step.cluster: (step.before, step.after) for step in made.steps if isinstance(step, ScaleStep)}


def test_stuck_replicas_are_placed_elsewhere_and_taken_back_when_those_are_ready() -> None:
    made = held(moved(), "north", wait(3, WaitCause.NO_NODE, 30.0)).lose("west")
    assert scales(made) == {"east": (9, 12), "north": (9, 6)}
    back = next(step for step in made.steps if isinstance(step, ScaleStep) and step.cluster == "north")
    waits = [step.id for step in made.steps if isinstance(step, WaitReadyStep)]
    assert back.phase is Phase.RELEASE
    assert waits
    assert set(waits) <= set(back.needs)
    assert "R: m" in back.reason
    assert totals(made)["north"] == (9, 6)


@pytest.mark.parametrize(
    ("cause", "waited_s", "stuck"),
    [
        (WaitCause.NO_NODE, 29.0, False),
        (WaitCause.NO_NODE, 30.0, True),
        (WaitCause.QUOTA, 0.0, True),
        (WaitCause.FAILING, 89.0, False),
        (WaitCause.FAILING, 90.0, True),
        (WaitCause.STARTING, 599.0, False),
        (WaitCause.STARTING, 600.0, True),
    ],
)
def test_how_long_a_replica_may_wait_depends_on_the_cause(
    cause: WaitCause, waited_s: float, stuck: bool
) -> None:
    made = held(moved(), "north", wait(3, cause, waited_s)).lose("west")
    assert bool(scales(made)) == stuck


def test_the_policy_says_how_long_one_may_fail() -> None:
    world = held(moved(moves_on_after_s=20.0), "north", wait(3, WaitCause.FAILING, 20.0))
    assert scales(world.lose("west"))


def test_nodes_that_are_made_on_demand_get_five_minutes() -> None:
    world = held(moved(), "north", wait(3, WaitCause.NO_NODE, 299.0))
    world.entries = [replace(one, assumed_free=Resources(cpu_m=1)) for one in world.entries]
    assert not scales(world.lose("west"))
    assert scales(held(world, "north", wait(3, WaitCause.NO_NODE, 300.0)).lose("west"))


@pytest.mark.parametrize(
    ("longest_s", "patience"), [(None, 600.0), (1.0, 90.0), (100.0, 200.0), (400.0, 600.0)]
)
def test_one_that_starts_gets_twice_the_longest_recent_start(
    longest_s: float | None, patience: float
) -> None:
    found = stuck_after_s(WaitCause.STARTING, entry("north"), application(), state(ref(), 1), longest_s)
    assert found == patience


def test_the_longest_start_of_any_cluster_counts() -> None:
    world = held(moved(), "north", wait(3, WaitCause.STARTING, 150.0))
    world.hold("east", state(ref(), 9, longest_start_s=70.0))
    assert scales(world.lose("west"))
    world.hold("east", state(ref(), 9, longest_start_s=80.0))
    assert not scales(world.lose("west"))


def test_nothing_goes_back_to_where_it_was_stuck() -> None:
    """Both survivors are stuck: nothing moves, and the plan says why."""
    world = held(moved(), "north", wait(3, WaitCause.QUOTA, 5.0))
    made = held(world, "east", wait(3, WaitCause.FAILING, 95.0)).lose("west")
    assert scales(made) == {}
    assert made.is_empty
    assert made.applications[0].unplaced == 6
    assert any("cannot start in north" in note and "R: m" in note for note in made.applications[0].notes)


def test_what_found_no_other_place_keeps_waiting() -> None:
    world = held(moved(), "north", wait(3, WaitCause.NO_NODE, 40.0))
    world.hold("east", state(ref(), 9), room=2)
    made = world.lose("west")
    assert scales(made) == {"east": (9, 11), "north": (9, 7)}
    assert made.applications[0].unplaced == 1


def test_replicas_that_no_run_added_stay() -> None:
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL)])
    world.demands = [Demand(application=ApplicationName("shop"), workload=ref(), replicas=18)]
    world.hold("north", state(ref(), 6, 4, waiting=(wait(2, WaitCause.FAILING, 999.0),)))
    made = world.lose("west")
    assert scales(made) == {"east": (6, 12)}, "and north gets no more"


def test_the_rest_is_taken_back_later_if_a_run_ended_before_that() -> None:
    world = held(moved(), "north", wait(3, WaitCause.QUOTA, 5.0))
    world.hold("east", state(ref(), 12))
    assert scales(world.lose("west")) == {"north": (9, 6)}
    world.hold("east", state(ref(), 12, 10))
    assert scales(world.lose("west")) == {"north": (9, 8)}, "as many as are missing may start yet"


def test_an_autoscalers_replicas_wait_for_the_failback() -> None:
    owner = Autoscaler(name="web", min_replicas=9, max_replicas=20, resource_version="1")
    world = moved()
    stuck = (wait(3, WaitCause.QUOTA, 5.0),)
    world.hold("north", state(ref(), 9, 6, waiting=stuck, autoscaler=owner))
    assert scales(world.lose("west")) == {"east": (9, 12)}


def test_an_old_inventory_says_nothing_of_the_present() -> None:
    world = moved()
    world.hold("north", state(ref(), 9, 6, waiting=(wait(3, WaitCause.QUOTA, 5.0),)), age_s=31.0)
    assert scales(world.lose("west")) == {}


def test_replicas_that_got_ready_since_do_not_count() -> None:
    world = held(moved(), "north", wait(3, WaitCause.QUOTA, 5.0))
    seen = world.inventories["north"]
    world.inventories["north"] = seen.with_newer((state(ref(), 9, 8),))
    assert world.inventories["north"].workloads[0].waiting, "the pods were not read again"
    assert scales(world.lose("west")) == {"east": (9, 10), "north": (9, 8)}
    assert ClusterName("north") in totals(world.lose("west"))
