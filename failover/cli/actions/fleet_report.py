"""Reads what `report --fleet` needs: the status, the journal and the leader's forecast, all of which a viewer may read."""

from datetime import UTC, datetime

from failover.cli import clock, exit_codes, render
from failover.cli.actions.history import write_page
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.periods import parse_moment
from failover.dashboard.fleet_report import FleetReport, JournalExtent, fleet_report
from failover.model import api
from failover.model.drills import DRILLS
from failover.model.ports import StoreReader
from failover.status.document import Details
from failover.status.times import is_current
from failover.store.status_reading import entries_in, explain_status_errors, status_in

PERIOD = "90d"


def read_fleet_report(place: Place, since: str | None, until: str | None) -> FleetReport:
    """Raises Stop or UsageError for a period that cannot be understood, or is empty."""
    with place.reader() as reader:
        status = status_in(reader, clock.now())
        start, end = _period(since, until, datetime.fromtimestamp(clock.now(), UTC))
        entries, journal = entries_in(reader, run=DRILLS), journal_extent(reader)
    forecast = _forecast(place) if is_current(status) else None
    with explain_status_errors():
        return fleet_report(status, forecast, entries, journal, since=start, until=end)


def _period(since: str | None, until: str | None, now: datetime) -> tuple[datetime, datetime]:
    """The period ends now at the latest, so that the report claims nothing about the future."""
    end = now if until is None else min(now, parse_moment(until, now))
    start = parse_moment(PERIOD, end) if since is None else parse_moment(since, now)
    if start >= end:
        raise Stop(
            exit_codes.USAGE, f"the period is empty: --since must be before {end:%Y-%m-%d %H:%M:%S} UTC"
        )
    return start, end


def journal_extent(reader: StoreReader) -> JournalExtent:
    sequence, digest = reader.head()
    first = next(iter(reader.entries(limit=1)), None)
    return JournalExtent(
        first_entry=first["sequence"] if first else 0,
        first_at=datetime.fromisoformat(first["at"]) if first else None,
        head=f"{sequence}:{digest}",
    )


def _forecast(place: Place) -> Details | None:
    try:
        return command(place, api.SURVIVABILITY, api.Surviving(), read_only=True)
    except Stop as stop:
        render.print_message(f"the leader gave no forecast: {stop.reason}")
        return None


def write_fleet_page(report: FleetReport) -> None:
    from failover.dashboard.pages import fleet_page

    write_page(fleet_page(report), f"fleet-{report.since:%Y%m%d}-{report.until:%Y%m%d}")
