"""A person knows better than a check: the planner then uses the cluster with what is known of it."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from failover.model.verdict import VerdictKind
from tests.planner.fleet import World, address, inventory, left_out, ref, state, totals

Spoil = Callable[[World, str], object]


def nodes_unknown(world: World, cluster: str) -> None:
    seen = inventory(cluster, state(ref(), 6))
    world.inventories[cluster] = replace(seen, nodes=(), nodes_total=0)


@pytest.mark.parametrize(
    ("rule", "spoil"),
    [
        ("cordoned", lambda world, cluster: world.cordon(cluster)),
        ("not-healthy", lambda world, cluster: world.judge(cluster, VerdictKind.PATH_PROBLEM)),
        ("inventory-too-old", lambda world, cluster: world.hold(cluster, state(ref(), 6), age_s=900)),
        ("no-capacity", nodes_unknown),
    ],
)
def test_each_reason_why_no_cluster_takes_replicas_is_overridden_by_its_name(rule: str, spoil: Spoil) -> None:
    world = World()
    for cluster in ("east", "north"):
        spoil(world, cluster)
    made = world.lose("west", by_person=True)
    assert left_out(made) in ("capacity-floor", "no-target")
    refusal = made.applications[0].left_out
    assert refusal is not None
    assert refusal.to_override == (rule,)
    made = world.lose("west", by_person=True, overrides=(rule,))
    assert left_out(made) == ""
    assert totals(made) == {"east": (6, 9), "north": (6, 9), "west": (6, 6)}
    assert made.overridden == (rule,)


def test_a_cluster_that_a_quorum_sees_down_takes_nothing_whatever_is_overridden() -> None:
    world = World().judge("east", VerdictKind.DOWN)
    made = world.lose("west", by_person=True, overrides=("not-healthy", "cordoned", "capacity-floor"))
    assert totals(made)["east"] == (6, 6)
    assert totals(made)["north"][1] > 6


def test_without_any_target_a_person_moves_the_names_alone() -> None:
    world = World()
    for cluster in ("east", "north"):
        world.hold(cluster, state(ref(), 6), room=0)
    assert left_out(world.lose("west", by_person=True)) != ""
    made = world.lose("west", by_person=True, overrides=("no-target", "capacity-floor"))
    assert left_out(made) == ""
    assert made.after_records()[0].values == (address("east"), address("north"))


def test_an_unused_override_is_not_reported_as_used() -> None:
    made = World().lose("west", by_person=True, overrides=("cordoned", "single-writer"))
    assert made.overrides == ("cordoned", "single-writer")
    assert made.overridden == ()
