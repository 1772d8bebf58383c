"""Which vantages would see the loss of a region, with some of them away."""

import re
from dataclasses import replace

from failover.forecast import Survivability, survivability
from failover.forecast.witnesses import (
    blind_vantages,
    cordon_warnings,
    needed_vantages,
    undetectable_losses,
)
from failover.model.ids import Domain, DomainKind, VantageName
from failover.model.observation import Outcome
from failover.model.policy import VantageEntry
from failover.model.verdict import Judgement, Vote, VoteView
from tests.planner.fleet import NOW, THREE, World, application

FIVE = ("far", "off", *THREE)
BLIND = "the latest probe result is too old"


def fleet_of(*vantages: str) -> World:
    """A vantage that is named like a region sits in it."""
    seats = (VantageEntry(name=VantageName(name), region=name if name in THREE else "") for name in vantages)
    return World(applications=[application(survives=DomainKind.REGION)], vantages=tuple(seats))


def asked(world: World, *cordoned: str) -> Survivability:
    for name in cordoned:
        world.cordon(f"vantage/{name}")
    return survivability(world.snapshot, world.policy)


def lost_by(world: World, vantage: str, *cordoned: str) -> tuple[str, ...]:
    """What the cordon of one more vantage costs."""
    known = frozenset(map(VantageName, cordoned))
    fleet = world.policy.fleet
    return cordon_warnings(
        fleet, blind_vantages(fleet, world.snapshot.judgement, known, NOW), VantageName(vantage)
    )


def vote(world: World, cluster: str, vantage: str, *, cast: Vote = Vote.UNKNOWN, age_s: float = 1000) -> None:
    """Add a vote to the verdict on a cluster."""
    before = world.verdicts[cluster]
    view = VoteView(
        vantage=VantageName(vantage),
        vote=cast,
        outcome=Outcome.OK,
        measured_mono=NOW.mono - age_s,
        reason="" if cast is not Vote.UNKNOWN else BLIND,
    )
    world.verdicts[cluster] = replace(before, data=replace(before.data, votes=(*before.data.votes, view)))


def test_five_vantages_see_every_loss_with_one_to_spare() -> None:
    found = asked(fleet_of(*FIVE))
    assert [(len(item.seeing), item.quorum) for item in found.witnesses] == [(4, 3)] * 3
    assert (undetectable_losses(found.witnesses), needed_vantages(found.witnesses)) == ((), ())
    assert found.broken == ()


def test_one_cordoned_vantage_leaves_none_to_spare() -> None:
    found = asked(fleet_of(*FIVE), "off")
    assert found.broken == ()
    assert any(
        re.search("vantage far, north or west .*loss of east could not", one)
        for one in needed_vantages(found.witnesses)
    )


def test_two_cordoned_vantages_make_losses_invisible_and_break_the_promise() -> None:
    found = asked(fleet_of(*FIVE), "off", "far")
    (told,) = undetectable_losses(found.witnesses)
    assert re.search("of east, north or west .*undetected: only 2 vantages", told)
    assert told.endswith(" 3 votes (far: cordoned; off: cordoned)")
    region = Domain(kind=DomainKind.REGION, name="west")
    outcome = next(item for item in found.outcomes if item.domains == (region,))
    assert (outcome.witnessed, outcome.survives, outcome.broken) == (False, False, ("shop",))


def test_a_vantage_inside_the_region_is_no_witness_of_its_loss() -> None:
    found = asked(fleet_of(*FIVE), "off", "west")
    assert [item.region for item in found.witnesses if not item.enough] == ["east", "north"]


def test_a_vantage_that_sees_no_cluster_of_a_region_is_away_there_and_only_there() -> None:
    world = fleet_of(*FIVE)
    for name in ("far", "off"):
        vote(world, "east", name)
        vote(world, "north", name, cast=Vote.UP, age_s=1)
    (told,) = undetectable_losses(asked(world).witnesses)
    assert "of east would go undetected" in told
    assert f"far: {BLIND}" in told


def test_a_vantage_that_waits_for_its_next_probe_still_sees() -> None:
    world = fleet_of(*FIVE)
    for name in ("far", "off"):
        vote(world, "east", name, age_s=1)
    assert undetectable_losses(asked(world).witnesses) == ()


def test_a_vantage_that_sees_one_cluster_of_the_region_is_a_witness() -> None:
    world = fleet_of(*FIVE)
    world.entries = [replace(entry, region="east") for entry in world.entries]  # type: ignore[arg-type]
    vote(world, "east", "far", cast=Vote.UP, age_s=1)
    vote(world, "north", "far")
    (found,) = asked(world).witnesses
    assert "far" in found.seeing


def test_a_silent_vantage_and_one_that_distrusts_itself_are_named() -> None:
    world = fleet_of(*FIVE)
    vote(world, "east", "far")
    judged = Judgement(
        verdicts=tuple(world.verdicts.values()),
        silent_vantages=(VantageName("far"),),
        suspect_vantages=(VantageName("off"),),
    )
    blind = blind_vantages(world.policy.fleet, judged, (), NOW)
    assert blind["east"] == {"far": "silent", "off": "failed its own network check"}  # type: ignore[index]


def test_a_cordon_says_what_is_lost_by_it() -> None:
    world = fleet_of(*FIVE)
    (told,) = lost_by(world, "off")
    assert re.search("of east, north or west .*all remaining vantages", told)
    (told,) = lost_by(world, "far", "off")
    assert re.search("of east, north or west .*undetected: only 2 vantages", told)
    assert lost_by(world, "off", "off") == (), "it is cordoned already"


def test_cordoning_the_last_outside_vantage_warns_that_none_would_vote() -> None:
    (told,) = lost_by(fleet_of("far"), "far")
    assert re.search(r"undetected: no vantage \D*1 vote", told)


def test_a_cordon_that_costs_nothing_has_no_warning() -> None:
    assert lost_by(fleet_of(*FIVE, "more", "most"), "off") == ()
