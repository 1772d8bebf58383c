"""The listed stories in which clients fail until a person acts: what that person is told, and what `traffic: adaptive` changes."""

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.controller.decisions.offered_commands import request_of_command
from failover.lab.simulation import player
from failover.lab.simulation.faults.policies import distribute_policy
from failover.lab.simulation.findings import Harm
from failover.lab.simulation.judge.cost import AVOIDABLE_S, Intolerable
from failover.lab.simulation.judge.record import Second
from failover.lab.simulation.saved_seed import SavedSeed, read_saved_seed
from failover.lab.simulation.world import SimulatedWorld
from failover.status.condition import Severity
from failover.status.conditions import conditions_of
from failover.status.suggested_commands import suggest_commands
from tests.simulation.over_a_minute import (
    BROKEN_PATHS,
    COLLISION,
    DELISTED,
    NO_NAMESPACE,
    expect_over_a_minute,
)
from tests.simulation.test_seeds import UNFIXED


def story_of(name: str) -> SavedSeed:
    return read_saved_seed(Path(__file__).parent / "corpus" / f"{name}.json")


def paged_remedies(world: SimulatedWorld) -> list[str]:
    """The failbacks and syncs that the paging conditions offer, and that need not wait."""
    status, now = world.acting.controller.status(), world.clock.now().wall.timestamp()
    return [
        offer.command
        for one in conditions_of(status, now)
        if one.severity is Severity.PAGE
        for offer in suggest_commands(status, one.commands, now)
        if offer.command.split()[1] in ("failback", "sync") and not offer.unless
    ]


@pytest.mark.parametrize(
    ("name", "possible_at", "served_at"),
    [(BROKEN_PATHS, 105, 240), (COLLISION, 177, 245), (NO_NAMESPACE, 97, 160)],
)
def test_an_open_page_offers_the_remedy(
    name: str, possible_at: int, served_at: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`possible_at`: when the region recovers, or the namespace goes. The person looks every 5 s.

    A healthy verdict takes 30 s. In the first story the failback also waits for the move, whose pods are ready after 36 s.
    """
    story, worlds = story_of(name), list[SimulatedWorld]()
    typed: dict[float, asyncio.Future[dict[str, Any]]] = {}
    seen: list[Second] = []

    def new_world(*arguments: Any) -> SimulatedWorld:
        worlds.append(SimulatedWorld(*arguments))
        return worlds[0]

    def follow_pages(now: Second, _: object) -> bool:
        seen.append(now)
        runs = worlds[0].acting.controller.context.open_runs()
        waits = now.at < possible_at or any(run.actor != "automation" for run in runs)
        if now.pages and not waits and (commands := paged_remedies(worlds[0])):
            typed[now.at] = asyncio.ensure_future(worlds[0].command(**request_of_command(commands[0])))
        return now.at >= served_at

    monkeypatch.setattr(player, "SimulatedWorld", new_world)
    player.play(story.seed, story.schedule, shape=story.fleet, stop=follow_pages)
    assert min(typed) <= possible_at + 45
    assert [one.result().get("error") for one in typed.values()] == [None] * len(typed)
    assert max(map(sum, seen[-1].failures.values())) < 0.01


@pytest.mark.parametrize("name", [BROKEN_PATHS, COLLISION, DELISTED, NO_NAMESPACE])
def test_adaptive_traffic_stays_within_the_minute(name: str, request: pytest.FixtureRequest) -> None:
    """The clients of `shop` return by themselves, also where its name has lost one of the region's clusters. `ledger` may not."""
    story = story_of(name)
    result = replace(story, behaviour=replace(story.behaviour, adaptive=("shop", "ledger"))).play(tell=True)
    opened = [line for line in result.lines if "run.opened" in line]
    returns = [line for line in opened if "(failback of" in line or "(address-restore of" in line]
    by_hand = [line for line in result.lines if "'kind': 'failback'" in line and "'error'" not in line]
    assert len(returns) > len(by_hand)
    assert [str(one) for one in UNFIXED.new(name, result.violations) if one.harm is not Harm.LESSER] == []
    assert set(result.intolerable) <= {Intolerable.AVOIDABLE}
    if name == COLLISION:
        expect_over_a_minute(request, name)
    assert result.cost.longest_avoidable_s <= AVOIDABLE_S


def test_a_cluster_without_the_namespace_leaves_dns_if_its_probe_needs_a_replica() -> None:
    story = story_of(NO_NAMESPACE)
    result = replace(story, behaviour=replace(story.behaviour, probes_feel_load=True)).play()
    assert (result.violations, result.intolerable) == ([], [])


def test_status_names_the_edit_that_keeps_shed_capacity(monkeypatch: pytest.MonkeyPatch) -> None:
    """The person undoes the edit as advised, and the fleet ends as it began."""
    story, worlds = story_of(DELISTED), list[SimulatedWorld]()

    def new_world(*arguments: Any) -> SimulatedWorld:
        worlds.append(SimulatedWorld(*arguments))
        return worlds[0]

    def follow_advice(now: Second, _: object) -> bool:
        (world,) = worlds
        if world.unnamed and now.at > 330:  # after both failbacks
            found = conditions_of(world.acting.controller.status(), world.clock.now().wall.timestamp())
            if any("north-b1 out of the DNS names of shop" in one.sentence for one in found):
                world.unnamed.clear()
                world.background_tasks.append(asyncio.ensure_future(distribute_policy(world)))
        return False

    monkeypatch.setattr(player, "SimulatedWorld", new_world)
    result = player.play(story.seed, story.schedule, shape=story.fleet, stop=follow_advice)
    assert (worlds[0].unnamed, result.violations) == ([], [])
