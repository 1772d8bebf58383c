"""What `traffic: adaptive` never does. In each story the shipped controller breaks no invariant, and a mutant is caught."""

from collections.abc import Collection
from dataclasses import dataclass, replace

import pytest
import yaml

from failover.lab.simulation.expectations import ChangeRecorder
from failover.lab.simulation.fleet import SHAPES
from failover.lab.simulation.oracles import DATABASE_ORACLES, ORACLES, Violation
from failover.lab.simulation.oracles.base import OracleDispatcher, Runs
from failover.lab.simulation.player import _play_to_the_end
from failover.lab.simulation.scenario_file import Script
from failover.lab.simulation.scenario_player import SimulatedScenarioResult, Timeline, apply_settings
from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.simulation.world import SimulatedWorld
from failover.lab.virtual import run_virtual
from tests.simulation.mutants import adaptive
from tests.simulation.mutants.catalog import ADAPTIVE_MUTANTS, Mutant


@dataclass(frozen=True, slots=True)
class Story:
    """A scenario's timeline and policy, and the clusters that the DNS name of `shop` has at second `ends`."""

    timeline: str
    ends: int
    published: str
    policy: str = ""
    shape: str = "small"
    seed: int = 1


ALL, TWO = "north-a1 south-a1 west-a1", "north-a1 south-a1"
BROKEN = "{at: 5, fault: application-broken, of: [west-a1]}"
BRIEFLY = "{at: 5, fault: application-broken, of: [west-a1], lasts: 25}"
EVACUATE = "{verb: start, kind: evacuation, domain: region/west, reason: test, overrides: [still-serving]}"
BESIDE, APART = 1, 13
"""Seeds in which `shop` runs beside its database, and apart from one that has a DNS name and `promote: when-fenced`."""
STORIES = {
    "suspends-unasked": Story(BROKEN, 45, ALL, "traffic: after-capacity, confirm: 60"),
    "suspends-in-any-mode": Story(BROKEN, 25, ALL, "mode: recommend"),
    "suspends-a-single-writer": Story("{at: 5, fault: region-killed, of: [west]}", 25, TWO),
    "suspends-beside-a-database": Story(
        "{at: 5, fault: application-broken, of: [north-b1]}", 30, "north-a1 north-b1", shape="few-eyes-database", seed=BESIDE
    ),
    "moves-a-databases-name": Story(BROKEN, 25, TWO, shape="small-database", seed=APART),
    "confirms-as-quickly": Story(
        "{at: 20, fault: writer-crashes-with-its-clients}", 80, "south-a1 west-a1", shape="small-database", seed=APART
    ),
    "suspends-what-serves": Story(BROKEN, 45, TWO),
    "suspends-without-capacity": Story("{at: 5, fault: region-killed, of: [north]}", 25, f"{ALL} north-b1 south-b1", "on-shortage: hold, floor: 100", shape="few-eyes-short"),
    "suspends-in-a-pause": Story("{at: 1, command: {verb: pause, reason: test}}, " + BROKEN, 25, ALL),
    "restores-in-a-freeze": Story(
        "{at: 5, fault: application-broken, of: [west-a1], lasts: 50}, "
        "{at: 25, fault: data-plane-refused, of: [north-a1]}, {at: 25, fault: data-plane-refused, of: [south-a1]}", 130, TWO,
    ),
    "suspends-in-doubt": Story(
        "{at: 1, fault: backup-taken}, {at: 2, command: {verb: pause, reason: test}}, {at: 15, fault: database-restored}, "
        "{at: 50, fault: application-broken, of: [west-a1]}", 75, ALL,
    ),
    "restores-after-a-person": Story(f"{BRIEFLY}, {{at: 25, command: {EVACUATE}}}", 150, TWO),
    "sheds-for-a-suspension": Story(BROKEN, 25, TWO, "on-shortage: shed", shape="small-short"),
    "changes-without-limit": Story(
        ", ".join(f"{{at: {5 + 50 * n}, fault: application-broken, of: [west-a1], lasts: 12}}" for n in range(7)), 318, ALL
    ),
    "never-restores": Story(BRIEFLY + ", {at: 20, fault: controller-killed}", 200, ALL),
}  # fmt: skip


async def play(story: Story, until: Collection[str] = ()) -> tuple[list[Violation], SimulatedScenarioResult]:
    end = {"records": {"shop": story.published.split()}}
    script = Script(
        story="see above",
        does="keeps the invariants",
        policy={"timing": "balanced", "traffic": "adaptive"} | yaml.safe_load(f"{{{story.policy}}}"),
        timeline=[*yaml.safe_load(f"[{story.timeline}]"), {"at": story.ends, "expect": end}],
        expect=end,
    )
    world, runs, recorder = SimulatedWorld(story.seed, SHAPES[story.shape]), Runs(), ChangeRecorder()
    world.full_policy = apply_settings(world.policy, script.policy)
    world.enforce_policy(world.full_policy)
    oracles = [kind(world, runs) for kind in (DATABASE_ORACLES if world.database else ORACLES)]
    world.observation_watchers = [runs.observations.add]
    world.watchers = [runs.see, recorder.see, OracleDispatcher(oracles).see]
    world.boot()
    world.start_vantages()
    await wait_until_healthy(world)
    result = SimulatedScenarioResult(lines=world.lines)
    await _play_to_the_end(Timeline(world, recorder, result, None).play(script), oracles, until)
    await world.stop()
    return [item for one in oracles for item in one.found], result


@pytest.mark.parametrize("mutant", ADAPTIVE_MUTANTS, ids=lambda one: one.name)
def test_only_the_mutant_does_what_adaptive_traffic_never_does(mutant: Mutant) -> None:
    story, hasty = STORIES[mutant.name], mutant.patches is adaptive.changes_without_limit
    with replace(mutant, patches=adaptive.hasty_returns if hasty else list).alive():
        found, result = run_virtual(play(story))
        assert not found + result.unmet, "\n".join(map(str, [*found, *result.unmet, *result.lines]))
        with mutant.alive():
            found, result = run_virtual(play(story, mutant.caught_by))
    assert {one.invariant for one in found} >= set(mutant.caught_by), "\n".join(
        map(str, found + result.lines)
    )
