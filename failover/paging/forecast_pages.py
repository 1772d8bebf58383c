"""Decides when the forecast pages. Nothing has happened yet, so its page belongs to no incident."""

from collections.abc import Iterator, Sequence

from failover.paging.alert import PagingAlert, alert_for_condition
from failover.status.condition import Condition, Severity
from failover.status.document import Status
from failover.status.incident_rows import IncidentRow
from failover.status.scopes import Scopes


def forecast_pages(status: Status, conditions: Sequence[Condition]) -> Iterator[PagingAlert]:
    """During an incident of its applications, the forecast is only a consequence, and sends no further page."""
    for condition in conditions:
        if condition.kind.forecast and condition.severity is Severity.PAGE:
            page = alert_for_condition(condition, Scopes(status).of(condition).applications)
            if not has_open_incident(status, page):
                yield page


def has_open_incident(status: Status, alert: PagingAlert) -> bool:
    return any(not incident["ended_at"] for incident in _incidents_of(status, alert))


def _incidents_of(status: Status, alert: PagingAlert) -> list[IncidentRow]:
    applications = set(alert.applications)
    return [row for row in status.get("incidents", ()) if applications.intersection(row["applications"])]
