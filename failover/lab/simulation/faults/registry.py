"""The table of all faults that the simulation can inject, and the decorator `@fault` that adds to it.

A fault is a function that breaks something in the simulated fleet, and may return an `Undo` function that repairs it. A "seed"
is one random simulation, which "draws" (randomly picks) its faults from this table.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.world import SimulatedWorld

Begin = Callable[[SimulatedWorld], "Undo | Awaitable[Undo | None] | None"]


class NoEffect(Exception):
    """Raised by a fault that would have no effect now. It does not count towards coverage."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """A fault that the simulation can inject.

    * `longest_s`: the maximum duration in seconds.
    * `lasting`: the fault often continues after all other faults end, like a region that stays lost. Other faults do so only
    occasionally.
    * `drawn`: seeds choose the fault at random. Other faults are used only where they are named, because adding a drawn fault
    changes every seed.
    """

    name: str
    area: str
    begin: Begin
    longest_s: float = 60.0
    lasting: bool = False
    drawn: bool = True


FAULTS: dict[str, Fault] = {}


def drawn_faults() -> list[str]:
    """Names of the faults that seeds draw, sorted."""
    return sorted(name for name, item in FAULTS.items() if item.drawn)


def faults_of(area: str) -> list[str]:
    """Return the sorted names of the faults in one area, such as "manifests". Used for areas that are scheduled separately."""
    return sorted(name for name, item in FAULTS.items() if item.area == area)


def fault(
    name: str, area: str, *, longest_s: float = 60.0, lasting: bool = False, drawn: bool = True
) -> Callable[[Begin], Begin]:
    """Add a function to the table of faults."""

    def entered(begin: Begin) -> Begin:
        if name in FAULTS:
            raise ValueError(f"there are two faults called {name}")
        FAULTS[name] = Fault(
            name=name, area=area, begin=begin, longest_s=longest_s, lasting=lasting, drawn=drawn
        )
        return begin

    return entered


def combine_undos(*undos: Undo) -> Undo:
    """One undo function that calls all of these."""

    def undo() -> None:
        for one in undos:
            one()

    return undo


def undo_by_cancelling(task: asyncio.Task[None]) -> Undo:
    """An undo function that cancels the fault's task."""

    def undo() -> None:
        task.cancel()

    return undo
