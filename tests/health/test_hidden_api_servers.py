"""API servers that tell vantages nothing: the controller's own reading says "up" there, and nothing is ever "down" by it."""

import random

import pytest

from failover.health import durable, restore
from failover.model.observation import Outcome
from failover.model.timing import Timing
from failover.model.verdict import SignalState, VerdictKind, Vote
from tests.policy.facts import mentions

from .world import BALANCED, FAST, C, D, World, fleet_policy

V = VerdictKind
NORTH = "north-1"
ANONYMOUS_OFF, PRIVATE = Outcome.LOCAL, Outcome.TIMEOUT


def hiding(outcome: Outcome, *, timing: Timing = FAST) -> World:
    """A fleet that is warm. North's API server hides from every vantage, and the controller reads it."""
    world = World(fleet_policy(timing=timing), tick_s=timing.interval_s / 2)
    world.see(outcome, cluster=NORTH, signals=(C,))
    world.readable = {"north-1", "south-1", "east-1"}
    world.until(lambda judgement: judgement.warm_up is None)
    world.run(2 * timing.inventory_interval_s + 2 * timing.interval_s)
    return world


@pytest.mark.parametrize("outcome", [ANONYMOUS_OFF, PRIVATE])
@pytest.mark.parametrize("timing", [FAST, BALANCED], ids=["fast", "balanced"])
def test_a_cluster_that_only_the_controller_can_ask_is_healthy(outcome: Outcome, timing: Timing) -> None:
    world = hiding(outcome, timing=timing)
    verdict = world.verdict(NORTH)
    assert verdict.kind is V.HEALTHY
    assert mentions(verdict.sentence, "API server answers the controller ... 5 of 5 vantages")
    assert {vote.vote for vote in verdict.control.votes} == {Vote.UNKNOWN}
    began = world.seconds
    world.run(60)
    assert world.kinds_since(NORTH, began) == [V.HEALTHY]


@pytest.mark.parametrize("outcome", [ANONYMOUS_OFF, PRIVATE])
def test_a_failed_reading_leaves_the_control_plane_unknown(outcome: Outcome) -> None:
    world = hiding(outcome)
    world.readable.clear()
    began = world.seconds
    world.run(120)
    assert world.kinds_since(NORTH, began) == [V.HEALTHY, V.CONTROL_PLANE_UNKNOWN]
    assert "controller has not read" in world.verdict(NORTH).sentence


@pytest.mark.parametrize("outcome", [ANONYMOUS_OFF, PRIVATE])
@pytest.mark.parametrize("restarted", [False, True])
def test_its_loss_is_confirmed_by_vantages_and_is_never_an_evacuation(
    outcome: Outcome, restarted: bool
) -> None:
    world = hiding(outcome)
    world.readable.clear()
    world.see(Outcome.TIMEOUT, cluster=NORTH)
    world.run(5)
    if restarted:
        world.state = restore(durable(world.state, world.now()), world.now())
    began = world.seconds
    world.run(60)
    assert V.DOWN not in world.kinds_since(NORTH, began)
    assert world.kind(NORTH) is V.DATA_PLANE_DOWN
    assert world.verdict(NORTH).confirmed


def test_vantages_that_may_ask_again_vote_again() -> None:
    world = hiding(ANONYMOUS_OFF)
    world.see(Outcome.OK, cluster=NORTH, signals=(C,))
    began = world.seconds
    world.run(60)
    assert world.kinds_since(NORTH, began) == [V.HEALTHY]
    assert {vote.vote for vote in world.verdict(NORTH).control.votes} == {Vote.UP}
    world.kill("north")
    world.readable.clear()
    world.until(lambda judgement: world.kind(NORTH) is V.DOWN, seconds=10)


def test_a_few_vantages_that_cannot_ask_cost_nothing() -> None:
    world = World(tick_s=0.5)
    world.readable = {NORTH}
    world.see(PRIVATE, cluster=NORTH, signals=(C,), vantages=("far-1", "far-2"))
    world.warm().run(40)
    assert world.kind(NORTH) is V.HEALTHY
    world.readable.clear()
    world.see(Outcome.REFUSED, cluster=NORTH)
    world.until(lambda judgement: world.kind(NORTH) is V.DOWN, seconds=10)


def test_an_api_server_that_says_it_is_not_ready_is_down_although_it_can_be_read() -> None:
    world = World(tick_s=0.5).warm()
    world.readable = {NORTH}
    world.see(Outcome.SERVER_ERROR, cluster=NORTH, signals=(C,))
    world.run(60)
    assert world.kind(NORTH) is V.CONTROL_PLANE_DOWN


@pytest.mark.parametrize("seed", range(4))
def test_readings_never_change_the_data_plane_and_never_make_anything_down(seed: int) -> None:
    """The same story with and without readings, under faults at random."""
    dice = random.Random(seed)
    read, blind = World(seed=seed, tick_s=0.5), World(seed=seed, tick_s=0.5)
    for _ in range(6):
        outcome = dice.choice((*Outcome, Outcome.OK, Outcome.OK))
        vantages = dice.sample([item.name for item in read.policy.fleet.vantages], dice.randint(1, 5))
        signals = dice.choice(((C,), (D,), (C, D)))
        for world in (read, blind):
            world.see(outcome, cluster=NORTH, signals=signals, vantages=vantages)
        read.readable = {NORTH} if dice.random() < 0.7 else set()
        for _ in range(20):
            read.run(1.0)
            blind.run(1.0)
            with_it, without = read.verdict(NORTH), blind.verdict(NORTH)
            assert with_it.data == without.data
            assert with_it.kind.no_longer_serves == without.kind.no_longer_serves
            assert with_it.kind is not V.DOWN or without.kind is V.DOWN
            assert with_it.control.state is not SignalState.DOWN or without.control.state is SignalState.DOWN
