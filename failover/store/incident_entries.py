"""Reads the part of the journal that an incident's report needs."""

from bisect import bisect_left
from math import inf

from failover.model.journal import JournalEntry, RunOpened
from failover.model.plan import RunKind
from failover.model.ports import StoreReader
from failover.status.incident_rows import IncidentRow
from failover.status.times import seconds_of
from failover.store.status_reading import entries_in, page_in

PAGE = 500
BEFORE_S = 600.0
"""A deploy or a command this long before an incident may be its cause."""


def incident_entries(reader: StoreReader, incident: IncidentRow) -> list[JournalEntry]:
    """All entries of the incident's runs, and those of no run from shortly before it until its end. Raises NoStore."""
    start, end = seconds_of(incident["began_at"]) - BEFORE_S, seconds_of(incident["ended_at"]) or inf
    after, runs, found = _last_before(reader, start), set(incident["runs"]), list[JournalEntry]()
    while page := [one for one in page_in(reader, after=after, limit=PAGE) if one.at.timestamp() <= end]:
        found += (one for one in page if not one.run)
        runs.update(one.run for one in page if _opens_run_of(incident, one))
        after = page[-1].sequence
    found += (one for name in runs for one in entries_in(reader, run=name))
    return sorted(found, key=lambda one: one.sequence)


def _last_before(reader: StoreReader, at: float) -> int:
    def time_of_next(sequence: int) -> float:
        return next((seconds_of(one["at"]) for one in reader.entries(after=sequence, limit=1)), inf)

    return bisect_left(range(reader.head()[0]), at, key=time_of_next)


def _opens_run_of(incident: IncidentRow, entry: JournalEntry) -> bool:
    if not isinstance(entry.entry, RunOpened):
        return False
    plan = entry.entry.plan
    if entry.at.timestamp() < seconds_of(incident["began_at"]) and plan.run_kind is not RunKind.DEPLOY:
        return False
    names = {*incident["applications"], *(one["key"] for one in incident["causes"])}
    return any(part.application in names for part in plan.applications)
