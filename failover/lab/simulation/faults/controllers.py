"""Simulated faults of controllers: killed, frozen, several at once, clock jumps, and failures of the disk or state store.

A "frozen" process is suspended, as by SIGSTOP, until it is "thawed". A controller writes each change to its journal as an
"intent" before sending it; some faults strike exactly between those two steps. A fault that lasts returns the function that
ends it (`Undo`).
"""

import asyncio
from collections.abc import Callable, Coroutine
from datetime import timedelta
from typing import Any

from failover.lab.simulation import trace
from failover.lab.simulation.controller_processes import SimProcess
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.world import SimulatedWorld
from failover.model.journal import IntentRecorded

from .policies import apply_policy
from .registry import NoEffect, fault

CONTROLLERS_MAX = 4
"""The maximum number of controllers that share one store."""


@fault("controller-killed", "controller")
async def controller_killed(world: SimulatedWorld) -> None:
    await kill_active_controller(world)
    world.boot()


async def kill_active_controller(world: SimulatedWorld) -> None:
    process = world.acting
    if process is None:
        raise NoEffect
    await world.kill(process)


@fault("controller-killed-and-away", "controller", longest_s=40)
async def controller_killed_and_away(world: SimulatedWorld) -> Undo:
    """The leader dies, and no other controller starts for a while."""
    await kill_active_controller(world)
    return world.revive


@fault("controller-killed-before-an-effect", "controller", longest_s=90)
def controller_killed_before_an_effect(world: SimulatedWorld) -> Undo:
    """The controller dies between its next journaled intent and the change."""
    return kill_at(world, journals_an_intent)


@fault("controller-killed-after-an-effect", "controller", longest_s=90)
def controller_killed_after_an_effect(world: SimulatedWorld) -> Undo:
    """The controller dies between its next change and the journal entry for it."""
    return kill_at(world, lambda event: isinstance(event, trace.Applied))


def journals_an_intent(event: trace.Event) -> bool:
    return isinstance(event, trace.Journaled) and isinstance(event.entry.entry, IntentRecorded)


def freeze_at(
    world: SimulatedWorld,
    moment: Callable[[trace.Event], bool],
    then: Callable[[SimProcess], Coroutine[Any, Any, None]],
) -> tuple[list[SimProcess], Undo]:
    """Freeze the next controller that causes an event matching `moment`, at that event, and pass it to `then`.

    Returns a list to which the frozen controller will be added, and the function that stops watching for the event.
    """
    stopped: list[SimProcess] = []

    def watch(event: trace.Event) -> None:
        process = next((item for item in world.processes if item.holder == event.holder), None)
        if not stopped and process is not None and process.clock.running.is_set() and moment(event):
            stopped.append(process)
            process.clock.running.clear()  # it does nothing more in this iteration of the event loop
            world.background_tasks.append(asyncio.ensure_future(then(process)))

    world.watchers.append(watch)
    return stopped, lambda: world.watchers.remove(watch)


def kill_at(world: SimulatedWorld, moment: Callable[[trace.Event], bool]) -> Undo:
    """Kill the next controller that causes a matching event, at that event."""

    async def strike(process: SimProcess) -> None:
        await world.kill(process)
        world.revive()

    return freeze_at(world, moment, strike)[1]


def freeze(world: SimulatedWorld) -> Undo | None:
    """Suspend the leader, and return the function that resumes it. Returns None if no leader is running."""
    process = world.acting
    if process is None or not process.clock.running.is_set():
        return None
    process.clock.running.clear()
    world.note(trace.ControllerEvent(at=world.mono, holder=process.holder, what="frozen"))
    return lambda: thaw(world, process)


def thaw(world: SimulatedWorld, process: SimProcess) -> None:
    process.clock.running.set()
    world.thawed_at = world.mono
    world.note(trace.ControllerEvent(at=world.mono, holder=process.holder, what="thawed"))
    if (
        process.alive
        and process.controller is not None
        and process.controller.policy.generation != world.policy.generation
    ):
        # The policy changed while it was frozen. It reads its files as soon as it continues.
        world.background_tasks.append(asyncio.ensure_future(apply_policy([process], world.policy)))


def freeze_or_skip(world: SimulatedWorld) -> Undo:
    undo = freeze(world)
    if undo is None:
        raise NoEffect
    return undo


@fault("controller-frozen", "controller", longest_s=40)
def controller_frozen(world: SimulatedWorld) -> Undo:
    return freeze_or_skip(world)


@fault("controller-frozen-and-succeeded", "controller", longest_s=90)
def controller_frozen_and_succeeded(world: SimulatedWorld) -> Undo:
    """The leader is frozen for longer than its lease.

    Another controller takes over, and the former leader resumes later.
    """
    undo = freeze_or_skip(world)
    world.boot()
    return undo


@fault("controller-frozen-before-it-sends", "controller", longest_s=120)
def controller_frozen_before_it_sends(world: SimulatedWorld) -> Undo:
    """A controller is frozen between its journaled intent and the request, for longer than its lease. Its request is
    stale when it wakes up.
    """

    async def succeed(process: SimProcess) -> None:
        world.note(trace.ControllerEvent(at=world.mono, holder=process.holder, what="frozen"))
        world.boot()

    caught, end = freeze_at(world, journals_an_intent, succeed)

    def undo() -> None:
        end()
        for process in caught:
            thaw(world, process)

    return undo


@fault("controller-frozen-for-minutes", "controller")
def controller_frozen_for_minutes(world: SimulatedWorld) -> None:
    """The leader is frozen for 40 s or ten minutes, and no other controller takes over."""
    asyncio.get_running_loop().call_later(
        world.random.choice((40.0, 40.0, 40.0, 600.0)), freeze_or_skip(world)
    )


@fault("two-controllers", "controller")
def two_controllers(world: SimulatedWorld) -> None:
    if world.homes or sum(process.alive for process in world.processes) >= CONTROLLERS_MAX:
        raise NoEffect
    world.boot()


@fault("one-controller-cut-off", "controller", longest_s=90)
def one_controller_cut_off(world: SimulatedWorld) -> Undo:
    """One of two controllers on the same store loses its network to clusters and name servers."""
    for _ in range(2 - sum(process.alive for process in world.processes)):
        world.boot()
    if not any(process.alive for process in world.processes):
        raise NoEffect
    process = world.random.choice([process for process in world.processes if process.alive])
    world.log(f"cut off: {process.holder}")
    return process.disconnected.put("network")


@fault("clock-forward", "clock")
def clock_forward(world: SimulatedWorld) -> None:
    world.clock.wall_offset += timedelta(seconds=world.random.choice((15, 3600, 90_000)))


@fault("clock-back", "clock")
def clock_back(world: SimulatedWorld) -> None:
    world.clock.wall_offset -= timedelta(seconds=world.random.choice((15, 3600, 90_000)))


@fault("disk-full", "disk", longest_s=45)
def disk_full(world: SimulatedWorld) -> Undo:
    """Another process fills the disk, and the journal continues in its reserved space."""
    return world.attribute_overrides.set(world.disk, "full", True)


@fault("disk-full-without-reserve", "disk", longest_s=45, drawn=False)
def disk_full_without_reserve(world: SimulatedWorld) -> Undo:
    return world.attribute_overrides.set(world.disk, "trouble", "database or disk is full")


@fault("disk-io-error", "disk", longest_s=8)
def disk_io_error(world: SimulatedWorld) -> Undo:
    return world.attribute_overrides.set(world.disk, "trouble", "disk I/O error")


@fault("disk-fsync-error", "disk", longest_s=20)
async def disk_fsync_error(world: SimulatedWorld) -> Undo:
    """Writes reach the journal, but `fsync` reports an error. The process dies for another reason before it can write
    again.
    """
    whole_again = world.attribute_overrides.set(world.disk, "tearing", True)
    process = world.acting

    async def undo() -> None:
        whole_again()
        if world.disk.torn and not world.disk.tearing and process is not None and process.alive:
            await world.kill(process)
            world.boot()

    return lambda: world.background_tasks.append(asyncio.ensure_future(undo()))


@fault("database-restored", "disk")
async def database_restored(world: SimulatedWorld) -> None:
    """All controllers die, and the state store is restored from the latest backup."""
    if not world.backups:
        raise NoEffect("there is no backup")
    for process in [item for item in world.processes if item.alive]:
        await world.kill(process)
    world.restore_disk(world.backups[0])
    world.log("the controllers' state store is restored from a backup")
    world.boot()


@fault("backup-taken", "disk")
def backup_taken(world: SimulatedWorld) -> None:
    world.backups[:] = [world.disk.copy()]
