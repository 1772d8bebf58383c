"""Simulates operators who send commands at arbitrary moments: pause, abort, drain, evacuate, approve and others.

Each command is registered as a fault, so that the simulation mixes it at random with real failures.
"""

import asyncio
from collections.abc import Callable

from failover.lab.simulation import trace
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.simulated_operators import fail_back_regions
from failover.lab.simulation.world import SimulatedWorld
from failover.model.journal import RunOpened, RunState

from .registry import fault, undo_by_cancelling

TRIES, TRY_EVERY_S = 12, 10.0


@fault("pause", "people", longest_s=40)
async def pause(world: SimulatedWorld) -> Undo:
    await world.command("pause", reason="a test")
    return undo_with(world, "resume")


def undo_with(world: SimulatedWorld, verb: str, **request: object) -> Undo:
    return lambda: world.background_tasks.append(asyncio.ensure_future(retry_command(world, verb, **request)))


async def retry_command(world: SimulatedWorld, verb: str, **request: object) -> str:
    """Repeat a command until a controller accepts it. Returns the run that it opened, "" for none."""
    for _ in range(TRIES):
        answer = await world.command(verb, **request)
        if "error" not in answer:
            return str(answer.get("run") or "")
        await world.clock.sleep(TRY_EVERY_S)
    return ""


def send_command(world: SimulatedWorld, verb: str, **request: object) -> None:
    world.background_tasks.append(asyncio.ensure_future(world.command(verb, **request)))


@fault("resume", "people")
async def resume(world: SimulatedWorld) -> None:
    await world.command("resume")


@fault("ack", "people")
async def ack(world: SimulatedWorld) -> None:
    await world.command("ack")


@fault("abort", "people", longest_s=120)
async def abort(world: SimulatedWorld) -> Undo | None:
    """Abort all open runs; without one, abort the next run soon after it begins."""
    process = world.acting
    after_s = world.random.uniform(0.5, 5.0)
    runs = (
        process.controller.context.open_runs()
        if process is not None and process.controller is not None
        else ()
    )
    for run in runs:
        await world.command("abort", run=run.id, reason="a test")
    return (
        None if runs else command_next_run(world, "abort", after_s, lambda opened: not opened.plan.prepares)
    )


def command_next_run(
    world: SimulatedWorld, verb: str, after_s: float, meant: Callable[[RunOpened], bool]
) -> Undo:
    """Send the command `verb` for the next run that satisfies the predicate `meant`, `after_s` seconds after that run opens."""
    met: list[str] = []

    def answer(run: str) -> None:
        send_command(world, verb, run=run, reason="a test")

    def watch(event: trace.Event) -> None:
        if met or not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, RunOpened):
            return
        if meant(event.entry.entry):
            met.append(event.entry.run)
            asyncio.get_running_loop().call_later(after_s, answer, met[0])

    world.watchers.append(watch)
    return lambda: world.watchers.remove(watch)


@fault("cordon-region", "people", longest_s=60)
async def cordon_region(world: SimulatedWorld) -> Undo:
    target = f"region/{world.random.choice(world.regions)}"
    await world.command("cordon", target=target, reason="a test")
    return undo_with(world, "uncordon", target=target)


@fault("cordon-vantage", "people", longest_s=60)
async def cordon_vantage(world: SimulatedWorld) -> Undo:
    target = f"vantage/{world.random.choice(list(world.vantages))}"
    await world.command("cordon", target=target, reason="a test")
    return undo_with(world, "uncordon", target=target)


async def start_run(world: SimulatedWorld, kind: str, overrides: tuple[str, ...] = ()) -> None:
    domain = f"region/{world.random.choice(world.regions)}"
    await world.command("start", kind=kind, domain=domain, reason="a test", overrides=list(overrides))


@fault("failback-without-patience", "people", longest_s=120)
def failback_without_patience(world: SimulatedWorld) -> Undo:
    """An operator keeps requesting failback, even if the region has only just recovered."""
    task = asyncio.ensure_future(fail_back_regions(world, 600.0, keep_trying=True))
    world.background_tasks.append(task)
    return undo_by_cancelling(task)


@fault("drain-of-the-writer", "people")
async def drain_of_the_writer(world: SimulatedWorld) -> None:
    """A planned drain of the single writer's region. The old writer must be proven gone before the new one starts."""
    await world.command("start", kind="drain", domain="region/north", reason="maintenance")


@fault("evacuate-by-hand", "people")
async def evacuate(world: SimulatedWorld) -> None:
    await start_run(world, "evacuation")


@fault("evacuate-with-overrides", "people")
async def evacuate_with_overrides(world: SimulatedWorld) -> None:
    await start_run(
        world, "evacuation", ("still-serving", "serving-member", "regions-at-once", "capacity-floor")
    )


@fault("drain-by-hand", "people")
async def drain(world: SimulatedWorld) -> None:
    await start_run(world, "drain")


@fault("failback-by-hand", "people")
async def failback(world: SimulatedWorld) -> None:
    await start_run(world, "failback")


@fault("plan-only", "people")
async def plan_only(world: SimulatedWorld) -> None:
    domain = f"region/{world.random.choice(world.regions)}"
    await world.command("plan", kind="evacuation", domain=domain)


@fault("plan-then-start", "people")
async def plan_then_start(world: SimulatedWorld) -> None:
    """An operator asks for a plan, then starts exactly that plan by its hash."""
    asked = {
        "kind": world.random.choice(("drain", "drain", "evacuation")),
        "domain": f"region/{world.random.choice(world.regions)}",
    }
    shown = await world.command("plan", **asked)
    if "hash" in shown:
        await world.command("start", **asked, reason="as shown", hash=shown["hash"])


@fault("approve", "people", longest_s=120)
async def approve(world: SimulatedWorld) -> Undo | None:
    """Approve all runs that await approval; without one, approve the next that will."""
    process = world.acting
    after_s = world.random.uniform(0.5, 20.0)
    runs = (
        process.controller.context.open_runs()
        if process is not None and process.controller is not None
        else ()
    )
    waiting = [run for run in runs if run.state is RunState.AWAITING_APPROVAL]
    for run in waiting:
        await world.command("approve", run=run.id)
    return (
        None if waiting else command_next_run(world, "approve", after_s, lambda opened: not opened.approved)
    )
