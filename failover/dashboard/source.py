"""Builds each dashboard page from the store. Used by a single thread."""

import time
from pathlib import Path
from typing import TYPE_CHECKING

from jinja2 import UndefinedError

from failover.dashboard import pages
from failover.dashboard.overview import highlighted_run
from failover.dashboard.run_view import RunView, run_view
from failover.execution.runs.fold import fold
from failover.model.ids import RunId
from failover.model.journal import JournalEntry
from failover.model.traffic_history import TrafficHistory
from failover.model.user import User
from failover.status.document import Status
from failover.store.address_runs import address_entries_near
from failover.store.reader import NoStore, open_reader
from failover.store.status_reading import entries_in, explain_status_errors, status_in
from failover.store.traffic_reading import recent_traffic

if TYPE_CHECKING:
    from failover.model.ports import StoreReader

RUNS_KEPT = 4


class StoreSource:
    """Builds pages from the store. Reopens the store for each page, because it may have been restored or replaced."""

    def __init__(self, state: Path) -> None:
        self._state = state
        self._last: Status | None = None
        self._history = TrafficHistory()
        self._runs: dict[str, tuple[list[JournalEntry], RunView]] = {}

    def overview(self, user: User | None = None) -> pages.HtmlPage:
        """The overview page. While the store is unreadable, shows the error above the last status in grey."""
        now = time.time()
        try:
            with open_reader(self._state) as reader, explain_status_errors():
                status = status_in(reader, now)
                run, history = self._highlighted_view(reader, status, now), recent_traffic(reader)
                page = pages.overview_page(status, run, now, user=user, history=history)
                self._last, self._history = status, history
                return page
        except (NoStore, OSError) as error:
            trouble = str(error)
        except UndefinedError as error:
            trouble = f"the status was written by another version of failover ({error}): run that version"
        if self._last is None:
            return pages.trouble_page(trouble)
        return pages.overview_page(
            {**self._last, "controller": "unknown"}, None, now, trouble=trouble, history=self._history
        )

    def _highlighted_view(self, reader: StoreReader, status: Status, now: float) -> RunView | None:
        """Returns the view of the highlighted run. None if the journal is unreadable, so that the status is still shown."""
        row = highlighted_run(status, now)
        try:
            return self._view(reader, row["id"]) if row is not None else None
        except NoStore:
            return None

    def traffic(self, name: str) -> pages.HtmlPage:
        now = time.time()
        try:
            with open_reader(self._state) as reader, explain_status_errors():
                return pages.traffic_page(name, recent_traffic(reader), status_in(reader, now), now)
        except (NoStore, OSError) as error:
            return pages.trouble_page(str(error), depth=1)

    def run(self, name: str) -> pages.HtmlPage:
        now = time.time()
        try:
            with open_reader(self._state) as reader, explain_status_errors():
                view = self._view(reader, name)
                if view is None:
                    return pages.not_found(f"There is no run {name}.", depth=1)
                return pages.run_page(view, status_in(reader, now), now)
        except (NoStore, OSError) as error:
            return pages.trouble_page(str(error), depth=1)

    def _view(self, reader: StoreReader, name: str) -> RunView | None:
        """Decodes only the entries that are new: a large run has a hundred thousand."""
        known, view = self._runs.pop(name, ([], None))
        last = reader.entries(after=known[-1].sequence - 1, limit=1) if known else []
        if not last or last[0]["hash"] != known[-1].hash:
            known, view = [], None
        new = entries_in(reader, run=name, after=known[-1].sequence if known else 0)
        entries = [*known, *new]
        if new and (run := fold(entries).get(RunId(name))) is not None:
            view = run_view(
                run, entries, address_entries_near(reader, run, entries) if run.state.final else ()
            )
        if view is not None:
            self._runs = {**dict(list(self._runs.items())[1 - RUNS_KEPT :]), name: (entries, view)}
        return view
