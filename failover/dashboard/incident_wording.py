"""The words of an incident's report that its text and its HTML share."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from itertools import groupby

from failover.dashboard.incident_report import IncidentEvent, IncidentEventKind, IncidentReport
from failover.model.text import join_abbreviated
from failover.status.incident_rows import IncidentCauseRow

HARM_HEADINGS = ("application", "failed in", "for", "requests at worst")
ESTIMATES = "Times and shares are estimates from probes, checks, DNS records and any Prometheus rates. A probe of several paths counts as one request."
CHANGES_SHOWN = 6


def duration(seconds: float) -> str:
    minutes, rest = divmod(max(1, round(seconds)), 60)
    if minutes >= 60:
        return f"{minutes // 60} h {minutes % 60} min"
    return f"{minutes} min {rest} s" if minutes else f"{rest} s"


def dated(at: str | datetime) -> str:
    return f"{(datetime.fromisoformat(at) if isinstance(at, str) else at).astimezone(UTC):%Y-%m-%d %H:%M:%S}"


def clock(made: IncidentReport, at: str | datetime) -> str:
    """The time of day, with the date unless the incident began on that day."""
    return dated(at).removeprefix(dated(made.began_at)[:11])


def title(made: IncidentReport) -> str:
    if made.estimated_failing_s is None:
        return "No request was seen to fail"
    span = f"about {duration(made.estimated_failing_s)}"
    if made.hurts and made.stale:
        return f"Requests had been failing for {span} when last measured"
    if made.hurts:
        return f"Requests have been failing for {span}{', now only through DNS caches' if made.moved else ''}"
    return f"Requests failed {'on and off ' if made.relapses else ''}for {span}"


def period(made: IncidentReport) -> str:
    end = (
        f"ended at {clock(made, made.ended_at)}"
        if made.ended_at
        else f"is open as of {clock(made, made.as_of)}"
    )
    stale = f" STALE: no leader has updated the status since {clock(made, made.as_of)}." if made.stale else ""
    return f"Incident {made.incident} of fleet {made.fleet} began at {dated(made.began_at)} UTC, and {end}.{stale}"


def cause_period(made: IncidentReport, cause: IncidentCauseRow) -> str:
    since = clock(made, cause["since"])
    return f"{since} to {clock(made, cause['until'])}" if cause["until"] else f"since {since}"


def harm_rows(made: IncidentReport) -> Iterator[tuple[str, str, str, str]]:
    for one in made.applications:
        share = one.estimated_peak_share
        yield (
            one.application,
            join_abbreviated(one.clusters, 3) or "unknown",
            f"about {duration(one.estimated_failing_s)}{'' if one.failed_until else ' so far'}",
            f"about {round(100 * share) or 100 * share:g} %" if share else "unknown",
        )


def harm_note(made: IncidentReport) -> str:
    others = join_abbreviated(made.other_applications)
    return f"{ESTIMATES} Also concerned, without recorded times: {others}." if others else ESTIMATES


def short_timeline(made: IncidentReport) -> Iterator[IncidentEvent]:
    """The timeline, with long series of changes cut short."""
    for kind, group in groupby(made.timeline, key=lambda one: one.kind):
        events = list(group)
        if kind is IncidentEventKind.CHANGE and (more := len(events) - CHANGES_SHOWN) > 1:
            events[CHANGES_SHOWN:] = [replace(events[-1], text=f"and {more} more changes")]
        yield from events
