"""A dead cluster answers again, and the vantages learn that one probe after the other."""

import pytest

from failover.controller.status.unserved import has_just_returned
from failover.model.observation import Outcome
from failover.model.verdict import VerdictKind
from failover.planner.clients.latest_probes import LatestProbes

from .world import BALANCED, D, World, fleet_policy


def about_to_be_confirmed() -> World:
    """Only two vantages are outside `north`, where the outage of `shop` lacks at most a second to its confirmation."""
    policy = fleet_policy(vantages=("north", "south", "east"), timing=BALANCED, applications=("shop",))
    world = World(policy, tick_s=0.5).warm()
    world.kill("north")

    def is_due() -> bool:
        shop = world.verdict("north-1", "shop")
        return shop.confirming_s is not None and shop.confirm_needed_s - shop.confirming_s <= 1

    world.until(lambda _: is_due())
    assert not world.verdict("north-1", "shop").confirmed
    return world


def south_reaches_the_cluster(world: World) -> None:
    world.tick([world.observation("south", world.verdict("north-1").subject, D, Outcome.OK)])
    assert world.kind("north-1") is VerdictKind.UNKNOWN


def pass_without_probes(world: World, seconds: float) -> None:
    world.see(None, region="north")
    world.see(None, region="north", application="shop")
    world.run(seconds)


@pytest.mark.parametrize("returns", [False, True])
def test_probes_from_before_the_return_confirm_no_outage_of_an_application(returns: bool) -> None:
    world = about_to_be_confirmed()
    if returns:
        south_reaches_the_cluster(world)
    pass_without_probes(world, 2)
    shop = world.verdict("north-1", "shop")
    assert shop.kind is VerdictKind.DATA_PLANE_DOWN
    assert shop.confirmed is not returns


def test_an_application_that_stays_down_is_confirmed_after_the_next_probes() -> None:
    world = about_to_be_confirmed()
    south_reaches_the_cluster(world)
    world.see(Outcome.OK, region="north")
    world.until(lambda _: world.verdict("north-1", "shop").confirmed, seconds=3 * BALANCED.interval_s)


def test_a_confirmed_outage_of_an_application_stays_confirmed() -> None:
    world = about_to_be_confirmed()
    world.run(2)
    south_reaches_the_cluster(world)
    world.tick([world.observation("south", world.verdict("north-1", "shop").subject, D, Outcome.REFUSED)])
    assert world.verdict("north-1", "shop").confirmed


def test_one_success_counts_as_a_return_for_one_probe_interval() -> None:
    world = about_to_be_confirmed()
    assert not has_just_returned(world.verdict("north-1"), BALANCED, world.now())
    south_reaches_the_cluster(world)
    verdict = world.verdict("north-1")
    assert has_just_returned(verdict, BALANCED, world.now())
    world.sleep(BALANCED.interval_s + 1)
    assert not has_just_returned(verdict, BALANCED, world.now())


def test_a_cluster_is_returning_only_during_its_first_passed_probes() -> None:
    world = about_to_be_confirmed()

    def is_returning() -> bool:
        probes = LatestProbes(judgement=world.judgement, fleet=world.policy.fleet, now_mono=world.now().mono)
        return probes.is_returning(world.verdict("north-1").subject.cluster)

    assert not is_returning()
    south_reaches_the_cluster(world)
    assert is_returning()
    world.see(Outcome.OK, region="north")
    world.until(lambda _: not is_returning(), seconds=4 * BALANCED.interval_s)


def test_a_vantage_that_falls_silent_is_no_return() -> None:
    world = about_to_be_confirmed()
    world.silence("south")
    world.until(lambda _: world.kind("north-1") is VerdictKind.UNKNOWN)
    assert not has_just_returned(world.verdict("north-1"), BALANCED, world.now())
