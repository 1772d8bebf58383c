"""A plan's summary describes only the changes that the plan makes."""

from dataclasses import replace

from failover.execution.guards.rules import refuse
from failover.model.plan import RunKind
from failover.planner.explain import blast_radius, totals, with_parts
from tests.planner.fleet import World


def test_the_records_of_a_refused_application_are_not_announced() -> None:
    world = World()
    made = world.lose("west", "north")
    parts = tuple(replace(part, left_out=refuse("mode", "a test")) for part in made.applications)
    refused = replace(with_parts(made, parts), steps=())
    assert "shop.example.test" not in " ".join(blast_radius(refused, world.policy))
    assert totals(made.run_kind, made.applications) in set(made.reasons) - set(refused.reasons)


def test_an_empty_rebalancing_moves_no_application() -> None:
    world = World()
    made = world.plan(RunKind.REBALANCE, by_person=True)
    assert not made.steps
    assert blast_radius(made, world.policy)[1].startswith("0 of 1 ")
