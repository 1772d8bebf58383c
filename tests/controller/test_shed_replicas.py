"""A region recovers after a long outage, while the clients of `ledger` lack the replicas that were shed for `shop`."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.decisions.offered_commands import request_of_command
from failover.controller.status.drift_rows import with_lacking_replicas
from failover.execution.journal.run_history import RunHistory
from failover.lab.simulation.expectations import ChangeRecorder
from failover.lab.simulation.fleet import MAIN_WORKLOADS, SHAPES
from failover.lab.simulation.scenario_file import Script
from failover.lab.simulation.scenario_player import SimulatedScenarioResult, Timeline, apply_settings
from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.simulation.world import PACE, SimulatedWorld
from failover.lab.virtual import run_virtual
from failover.model.plan import RunKind
from failover.model.policy import OnShortage
from failover.status.causes import causes_of
from failover.status.conditions import conditions_of
from failover.status.suggested_commands import suggest_commands
from tests.planner.fleet import THREE, WALL, World, application, finished_run, ref, state, workload


@asynccontextmanager
async def after_the_outage(traffic: str) -> AsyncIterator[SimulatedWorld]:
    """`stable` and the time for which unneeded replicas stay are the defaults: 30 and 10 minutes."""
    script = Script(
        story="see above",
        does="returns the shed replicas",
        policy={"timing": "balanced", "traffic": traffic, "on-shortage": "shed"},
        timeline=[{"at": 5, "fault": "region-killed", "of": ["west"], "lasts": 200}],
        expect={"lost-max": 0},
    )
    world = SimulatedWorld(1, SHAPES["small-short"], replace(PACE, keeps_prepared_s=600))
    world.full_policy = apply_settings(world.policy, script.policy)
    world.enforce_policy(world.full_policy)
    world.boot()
    world.start_vantages()
    await wait_until_healthy(world)
    await Timeline(world, ChangeRecorder(), SimulatedScenarioResult(lines=world.lines), None).play(script)
    assert ledger(world) == [2, 2]
    yield world
    await world.stop()


def ledger(world: SimulatedWorld) -> list[int]:
    return [world.ready(name, MAIN_WORKLOADS["ledger"]) for name in ("north-a1", "south-a1")]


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


def test_replacements_that_outlast_an_urgent_return_give_borrowed_capacity_back_early() -> None:
    async def story() -> None:
        async with after_the_outage("adaptive") as world:
            world.clusters["north-a1"].set_replicas(MAIN_WORKLOADS["shop"], 1, "kubectl")
            await until(world, lambda: ledger(world)[1] == 4, 130)
            *_, back, removal = world.acting.controller.context.runs.values()
            assert back.plan.run_kind is RunKind.FAILBACK
            assert removal.plan.ends_preparation

    run_virtual(story())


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
