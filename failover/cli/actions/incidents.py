"""Reads incidents for `history --incidents` and `report`."""

from datetime import datetime

from failover.cli import clock, exit_codes, render
from failover.cli.actions.history import objective_results_of, write_page
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.suggestions import no_such
from failover.cli.views.incidents import write_incident_report, write_incidents
from failover.dashboard.incident_report import IncidentReport, incident_report, with_estimates
from failover.execution.drills.report import ObjectiveResult
from failover.model.codec import to_plain
from failover.model.traffic_history import TrafficHistory
from failover.status.document import Status
from failover.status.incident_rows import IncidentRow
from failover.status.times import seconds_of
from failover.store.incident_entries import incident_entries
from failover.store.status_reading import status_in
from failover.store.traffic_reading import incident_traffic

ALWAYS_KEPT = 5
"""With fewer incidents, the controller has dropped none."""
LAST_RUN = "`failover report last` shows the last run"


def show_incidents(place: Place, limit: int, output: render.Format, since: datetime | None = None) -> None:
    """Print the latest incidents, newest last. `since`: leave out those that had ended by then."""
    with place.reader() as reader:
        status = status_in(reader, clock.now())
    rows = kept = _incidents_in(status)
    if since is not None:
        rows = [
            row for row in kept if not row["ended_at"] or seconds_of(row["ended_at"]) >= since.timestamp()
        ]
        if len(kept) >= ALWAYS_KEPT:
            render.print_message(
                "the controller keeps only its latest incidents, so this list may be incomplete"
            )
    rows = rows[-limit:]
    if render.data(rows, output):
        return
    if rows:
        write_incidents(rows, status["at"], wide=output is render.Format.WIDE)
    else:
        render.print_message(
            "no incident is recorded" + (f" since {since:%Y-%m-%d %H:%M} UTC" if since else "")
        )


def show_incident_report(place: Place, name: str | None, output: render.Format) -> None:
    made, history, objectives = _read_report(place, name)
    traffic = [
        {"application": application, "cluster": cluster, "points": [one._asdict() for one in points]}
        for (application, cluster), points in history.series.items()
    ]
    if not render.data(to_plain(made) | {"promises": to_plain(objectives), "traffic": traffic}, output):
        write_incident_report(made, objectives, wide=output is render.Format.WIDE)


def write_incident_page(place: Place, name: str | None) -> None:
    from failover.dashboard.pages import incident_page

    made, history, objectives = _read_report(place, name)
    write_page(incident_page(made, history, objectives), made.incident)


def _read_report(
    place: Place, name: str | None
) -> tuple[IncidentReport, TrafficHistory, list[ObjectiveResult]]:
    with place.reader() as reader:
        status = status_in(reader, clock.now())
        row = _find_incident(_incidents_in(status), name)
        history = incident_traffic(reader, row)
        made = incident_report(row, status, history, incident_entries(reader, row))
    measured = objective_results_of(place, [run.id for run in made.runs])
    return made, history, with_estimates(measured, row, status["at"])


def _incidents_in(status: Status) -> list[IncidentRow]:
    if "incidents" not in status:
        raise Stop(exit_codes.ERROR, f"the controller's release records no incidents; {LAST_RUN}")
    return status["incidents"]


def _find_incident(rows: list[IncidentRow], name: str | None) -> IncidentRow:
    """Without a name: the newest incident whose clients fail, or else the newest open one, or else the newest."""
    if not rows:
        raise Stop(exit_codes.USAGE, f"no incident is recorded; {LAST_RUN}")
    if name is None:
        if len(rows) > 1:
            render.print_message("`failover history --incidents` lists the other incidents")
        return max(reversed(rows), key=lambda one: (one["hurts"], not one["ended_at"]))
    known = {one["id"]: one for one in rows}
    if name not in known:
        raise Stop(
            exit_codes.USAGE,
            f"{no_such('incident', name, list(known))} (`failover history --incidents` lists them)",
        )
    return known[name]
