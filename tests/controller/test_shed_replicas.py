"""A full fleet loses a region: when replicas of `ledger` are shed for `shop`, and when they return."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractContextManager, asynccontextmanager
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.decisions.offered_commands import request_of_command
from failover.controller.status.drift_rows import with_lacking_replicas
from failover.execution.journal.run_history import RunHistory
from failover.lab.simulation.behaviour import Behaviour
from failover.lab.simulation.client_load import follow_clients
from failover.lab.simulation.expectations import ChangeRecorder
from failover.lab.simulation.faults.policies import distribute_policy
from failover.lab.simulation.fleet import APEX, MAIN_WORKLOADS, SHAPES, ZONE
from failover.lab.simulation.oracles import Violation
from failover.lab.simulation.oracles.base import OracleDispatcher, Runs
from failover.lab.simulation.oracles.shedding import SHEDDING
from failover.lab.simulation.scenario_file import Script
from failover.lab.simulation.scenario_player import SimulatedScenarioResult, Timeline, apply_settings
from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.simulation.world import PACE, SimulatedWorld
from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Mode, OnShortage
from failover.status.causes import causes_of
from failover.status.conditions import conditions_of
from failover.status.suggested_commands import suggest_commands
from tests.planner.fleet import THREE, WALL, World, application, finished_run, ref, state, workload
from tests.simulation.mutants import shedding as mutants
from tests.simulation.mutants.catalog import Mutant

HOT = Behaviour(probes_feel_load=True, headroom=1.1, stated_utilisation=0.9)


@asynccontextmanager
async def full_fleet(
    traffic: str, behaviour: Behaviour, *timeline: Any, found: list[Violation] | None = None
) -> AsyncIterator[SimulatedWorld]:
    """`stable` and the time for which unneeded replicas stay are the defaults: 30 and 10 minutes.

    `found` gets the violations of the invariants on shedding. Without it there must be none.
    """
    script = Script(
        story="see above",
        does="returns the shed replicas",
        policy={"timing": "balanced", "traffic": traffic, "on-shortage": "shed"},
        timeline=list(timeline),
        expect={"lost-max": 0},
    )
    shape = replace(SHAPES["small-short"], behaviour=behaviour)
    world, runs = SimulatedWorld(1, shape, replace(PACE, keeps_prepared_s=600)), Runs()
    world.full_policy = apply_settings(world.policy, script.policy)
    world.enforce_policy(world.full_policy)
    oracles = [kind(world, runs) for kind in SHEDDING]
    world.watchers = [runs.see, OracleDispatcher(oracles).see]
    world.boot()
    world.start_vantages()
    await wait_until_healthy(world)
    world.background_tasks.append(asyncio.ensure_future(follow_clients(world)))
    await Timeline(world, ChangeRecorder(), SimulatedScenarioResult(lines=world.lines), None).play(script)
    yield world
    await world.stop()
    violations = [violation for oracle in oracles for violation in oracle.found]
    if found is None:
        assert not violations
    else:
        found += violations


def west_is_lost(seconds: int) -> dict[str, Any]:
    return {"at": 5, "fault": "region-killed", "of": ["west"], "lasts": seconds}


@asynccontextmanager
async def after_the_outage(
    traffic: str, found: list[Violation] | None = None
) -> AsyncIterator[SimulatedWorld]:
    async with full_fleet(traffic, HOT, west_is_lost(200), found=found) as world:
        assert ledger(world) == [2, 2]
        yield world


def ledger(world: SimulatedWorld) -> list[int]:
    return [world.ready(name, MAIN_WORKLOADS["ledger"]) for name in ("north-a1", "south-a1")]


def kinds_of_runs(world: SimulatedWorld) -> list[RunKind]:
    return [
        run.plan.run_kind for run in world.acting.controller.context.runs.values() if not run.plan.prepares
    ]


def alive(patches: Callable[[], Any]) -> AbstractContextManager[None]:
    return Mutant(name="shedding", about="see its function", caught_by=("I61",), patches=patches).alive()


async def until(world: SimulatedWorld, condition: Callable[[], object], seconds: float) -> None:
    end = world.mono + seconds
    while not condition():
        assert world.mono < end, "\n".join(world.lines)
        await world.clock.sleep(2)


def advised(world: SimulatedWorld) -> str:
    """The command for the most urgent cause, if it can run now."""
    status, now = world.acting.controller.status(), world.clock.now().wall.timestamp()
    first = causes_of(status, conditions_of(status, now))[0].command
    return first if first and not suggest_commands(status, [first], now)[0].unless else ""


def test_the_page_offers_a_failback_that_does_not_wait_for_stable() -> None:
    command = "failover failback region/west --override not-stable"

    async def story() -> None:
        async with after_the_outage("after-capacity") as world:
            assert "failback" not in advised(world)
            await until(world, lambda: advised(world) == command, 70)
            assert "error" not in await world.command(**request_of_command(f"{command} --application ledger"))
            await until(world, lambda: not world.acting.controller.context.open_runs(), 60)
            assert ledger(world) == [2, 2]
            await until(world, lambda: advised(world) == command, 30)
            assert "error" not in await world.command(**request_of_command(command))
            await until(world, lambda: ledger(world) == [4, 4], 60)

    run_virtual(story())


def test_an_adaptive_borrower_fails_back_by_itself() -> None:
    async def story() -> None:
        async with after_the_outage("adaptive") as world:
            recovered = world.mono
            await until(world, lambda: ledger(world) == [4, 4], 110)
            assert world.mono - recovered >= 60

    run_virtual(story())


@pytest.mark.parametrize(("mutant", "left"), [(list, [4, 4]), (mutants.sheds_for_the_demand, [2, 2])])
def test_nothing_is_shed_for_clients_who_are_served(mutant: Callable[[], Any], left: list[int]) -> None:
    found: list[Violation] = []

    async def story() -> None:
        async with full_fleet(
            "after-capacity", Behaviour(probes_feel_load=True), west_is_lost(120), found=found
        ) as world:
            assert ledger(world) == left

    with alive(mutant):
        run_virtual(story())
    assert {violation.check for violation in found} == (
        set() if mutant is list else {"I61 ShedsOnlyForClients"}
    )


def test_nothing_is_shed_once_the_address_has_left_and_the_checks_pass() -> None:
    overstated = Behaviour(probes_feel_load=True, headroom=2.0, stated_utilisation=0.7)

    async def story() -> None:
        async with full_fleet("adaptive", overstated, west_is_lost(120)) as world:
            assert kinds_of_runs(world)[:2] == [RunKind.ADDRESS_SUSPENSION, RunKind.EVACUATION]
            assert ledger(world) == [4, 4]

    run_virtual(story())


@pytest.mark.parametrize("traffic", ["adaptive", "after-capacity"])
def test_an_underestimated_load_sheds_up_to_the_demand_and_keeps_it(traffic: str) -> None:
    async def story() -> None:
        async with full_fleet(
            traffic, Behaviour(probes_feel_load=True, headroom=1.1), west_is_lost(250)
        ) as world:
            assert ledger(world) == [2, 2]
            assert RunKind.SYNC not in kinds_of_runs(world)

    run_virtual(story())


def return_clients_by_hand(world: SimulatedWorld) -> None:
    zone = world.zones[ZONE]
    held = zone.current.record_sets[f"shop.{APEX}", "A"]
    west = world.policy.fleet.cluster(ClusterName("west-a1"))
    zone.set_records(replace(held, values=(*held.values, *west.ipv4)))


@pytest.mark.parametrize("traffic", ["adaptive", "after-capacity"])
def test_replicas_return_without_a_failback_once_the_clients_have_left(traffic: str) -> None:
    async def story() -> None:
        async with after_the_outage(traffic) as world:
            return_clients_by_hand(world)
            returned = world.mono
            await until(world, lambda: ledger(world) == [4, 4], 55)
            assert world.mono - returned > world.ttl_s("shop")
            assert kinds_of_runs(world)[-1] is RunKind.SYNC
            assert RunKind.FAILBACK not in kinds_of_runs(world)

    run_virtual(story())


@pytest.mark.parametrize(
    ("mutant", "mode", "left"),
    [
        (list, Mode.APPROVE, [2, 2]),
        (mutants.gives_back_in_any_mode, Mode.APPROVE, [4, 4]),
        (mutants.never_gives_back, Mode.AUTO, [2, 2]),
    ],
)
def test_replicas_return_in_mode_auto_only(mutant: Callable[[], Any], mode: Mode, left: list[int]) -> None:
    found: list[Violation] = []

    async def story() -> None:
        async with after_the_outage("after-capacity", found) as world:
            applications = tuple(replace(application, mode=mode) for application in world.policy.applications)
            world.full_policy = replace(world.policy, applications=applications, generation="in-another-mode")
            await distribute_policy(world)
            return_clients_by_hand(world)
            await world.clock.sleep(120)
            assert ledger(world) == left

    with alive(mutant):
        run_virtual(story())
    assert {violation.check for violation in found} == (
        set() if mutant is list else {"I61 ShedReplicasReturn"}
    )


@pytest.mark.parametrize("traffic", ["adaptive", "after-capacity"])
def test_status_counts_shed_replicas_as_needed_and_names_the_borrower(traffic: str) -> None:
    async def story() -> None:
        async with after_the_outage(traffic) as world:
            status = world.acting.controller.status()
            row = next(one for one in status["applications"] if one["name"] == "ledger")
            assert (row["ready"], row["wanted"]) == (4 + 1, 12 + 1), "the main workload and the single writer"
            first = causes_of(status, conditions_of(status, world.clock.now().wall.timestamp()))[0]
            assert first.doing.startswith("A failover scaled ledger down to free capacity for shop.")
            assert "shed load" not in first.doing

    run_virtual(story())


@pytest.mark.parametrize("on_shortage", [OnShortage.SHED, OnShortage.PARTIAL])
def test_unplaced_replicas_are_still_needed_after_the_run(on_shortage: OnShortage) -> None:
    late = application("late", workloads=(workload("late"),), dns=(), tier=9, on_shortage=OnShortage.PARTIAL)
    world = World(applications=[application(tier=1, on_shortage=on_shortage), late])
    for name in THREE:
        world.hold(
            name, state(ref(), 4), state(ref("late"), 4), room=0 if on_shortage is OnShortage.SHED else 2
        )
    plan = world.lose("west", by_person=True)
    assert plan.applications[1].unplaced == 4
    run = finished_run(plan, plan.steps, "run-1", WALL)
    row: Any = {"name": "late", "wanted": 4, "intended": {"replicas": 12}}
    found = with_lacking_replicas(row, RunHistory((run,), world.policy))
    assert found["wanted"] == 12
    assert found.get("shed_for") == (["shop"] if on_shortage is OnShortage.SHED else None)
    assert with_lacking_replicas(row, RunHistory((), world.policy)) == row
