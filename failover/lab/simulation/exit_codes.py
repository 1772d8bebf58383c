"""Finds out which commands of the simulated operators would exit with 0, so that the simulation can check each reported success.

A command such as `failover drain` starts a run and waits for its end. The result is computed by the same function as in the
CLI.
"""

from failover.execution.runs.fold import fold
from failover.execution.runs.outcome import outcome_of
from failover.model.codec import from_plain
from failover.model.journal import Run, RunClosed, RunState
from failover.model.plan import Plan

from . import trace
from .true_state import TrueState


class CommandFollower:
    """Watches the simulation's events, and emits `CommandSucceeded` for each command that would exit with 0."""

    def __init__(self, world: TrueState) -> None:
        self._world = world
        self._waiting: dict[str, trace.CommandAnswered] = {}

    def see(self, event: trace.Event) -> None:
        """Handle one event: remember a command that started a run, and evaluate it when the run closes (at once if there is no
        run).
        """
        if isinstance(event, trace.CommandAnswered) and event.verb == "start" and "plan" in event.answer:
            if event.answer.get("run"):
                self._waiting[str(event.answer["run"])] = event
            else:
                self._end(event, from_plain(Plan, event.answer["plan"]), None)
        elif isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunClosed):
            name = event.entry.run
            if (command := self._waiting.pop(name, None)) is not None:
                for run in fold(entry for entry in self._world.disk.journal if entry.run == name).values():
                    self._end(command, run.plan, run)

    def _end(self, command: trace.CommandAnswered, plan: Plan, run: Run | None) -> None:
        """Emit `CommandSucceeded` if the finished command's outcome is `done`."""
        if outcome_of(plan, run).state is RunState.DONE:
            name = run.id if run is not None else ""
            self._world.note(
                trace.CommandSucceeded(at=self._world.mono, command=command, plan=plan, run=name)
            )
