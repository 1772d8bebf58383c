"""Keeps the rows of the status that follow from runs and the policy alone. Building one reads every step of its runs."""

from typing import Any

from failover.controller.state.observed import ObservedFleet
from failover.controller.status.placement import placement_of
from failover.controller.status.run_rows import BlockedReasons, recent_runs, run_row
from failover.execution.journal.run_history import RunHistory
from failover.model.ids import ApplicationName, RunId
from failover.model.journal import Run
from failover.status.document import RunRow

PlacementRows = dict[ApplicationName, dict[str, Any]]


class HistoryRows:
    """Successive statuses share these rows, so a reader must not change them."""

    def __init__(self) -> None:
        self._runs: dict[RunId, tuple[Run, RunRow]] = {}
        self._placements: tuple[object, PlacementRows] = (None, {})

    def runs(self, history: RunHistory, observed: ObservedFleet, held: BlockedReasons) -> list[RunRow]:
        """The rows of the recent runs. Only that of an unfinished run depends on the fleet."""
        before, self._runs = self._runs, {}
        for run in recent_runs(history.runs):
            known = before.get(run.id)
            if known is None or known[0] is not run or not run.state.final:
                known = (run, run_row(run, observed, held))
            self._runs[run.id] = known
        return [row for _, row in self._runs.values()]

    def placements(self, history: RunHistory, windows: dict[ApplicationName, str]) -> PlacementRows:
        """The placement of each application. `windows`: the time windows in force."""
        if self._placements[0] != (history, windows):
            rows = {
                one.name: placement_of(one, history.runs, windows.get(one.name, ""))
                for one in history.policy.applications
            }
            self._placements = ((history, windows), rows)
        return self._placements[1]
