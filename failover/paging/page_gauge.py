"""Keeps the pages of the metric `failover_page`. They follow the rules of notifiers, but need neither one nor the store."""

from collections.abc import Sequence

from failover.paging.alert import SPREAD, PagingAlert
from failover.paging.forecast_pages import forecast_pages
from failover.paging.incident_pages import ended_pages, incident_pages
from failover.status.causes import IncidentCause
from failover.status.condition import Condition
from failover.status.document import Status


class PageGauge:
    def __init__(self) -> None:
        self.open: dict[str, PagingAlert] = {}
        self._differs_since: dict[str, float] = {}
        """By key: since when a page has waited to begin or to end."""

    def labels(self) -> list[tuple[str, str]]:
        """The code and subject of each open page.

        The page about a fault that has spread shares both with the first page. It needs labels of its own to raise an alert.
        """
        return [
            (page.code, page.subject + (SPREAD if page.key.endswith(SPREAD) else ""))
            for page in self.open.values()
        ]

    def follow(
        self,
        status: Status,
        conditions: Sequence[Condition],
        causes: Sequence[IncidentCause],
        now_mono: float,
    ) -> None:
        for key in ended_pages(status, self.open.values()):
            del self.open[key]
        opened = self.open.values()
        pages = (*incident_pages(status, causes, opened), *forecast_pages(status, conditions, opened))
        active = {page.key: page for page in pages}
        before, self._differs_since = self._differs_since, {}
        for key in sorted(active.keys() ^ self.open.keys()):
            since = before.get(key, now_mono)
            if key in active and now_mono - since >= (active[key].begins_after_s or 0.0):
                self.open[key] = active[key]
            elif key not in active and now_mono - since >= self.open[key].ends_after_s:
                del self.open[key]
            else:
                self._differs_since[key] = since
