"""Rebuilds the history of drills and measured incidents from the journal. Keeps a year, even after their runs are forgotten."""

from collections.abc import Iterable
from datetime import datetime, timedelta

from failover.model.drills import (
    DRILL_PREFIX,
    DrillBegan,
    DrillEnded,
    DrillMeasured,
    DrillOutcome,
    DrillTurned,
    IncidentMeasured,
    UntestedApplication,
)
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import JournalEntry
from failover.model.values import replace, value_type

YEAR = timedelta(days=366)
HISTORY_MAX = 2000


@value_type
class DrillRecord:
    """The journal's record of one drill.

    `turned` is set if the drill was cut short to fail back early. `first_entry` and `last_entry` are the sequence numbers of
    its journal entries, and `hash` is the hash of the last one.
    """

    began: DrillBegan
    began_at: datetime
    first_entry: int
    last_entry: int
    hash: str
    measured: DrillMeasured | None = None
    turned: DrillTurned | None = None
    ended: DrillEnded | None = None
    ended_at: datetime | None = None

    @property
    def id(self) -> str:
        return self.began.id

    @property
    def actor_of_runs(self) -> str:
        return f"{DRILL_PREFIX}{self.id}"

    @property
    def has_result(self) -> bool:
        return self.measured is not None or self.turned is not None

    @property
    def not_tested(self) -> tuple[UntestedApplication, ...]:
        return self.measured.not_tested if self.measured else ()

    @property
    def outcome(self) -> DrillOutcome | None:
        """The drill's outcome, or None while the drill is in progress."""
        return self.ended.outcome if self.ended is not None else None


@value_type
class DrillHistory:
    """Past drills and measured incidents, oldest first."""

    drills: tuple[DrillRecord, ...] = ()
    incidents: tuple[IncidentMeasured, ...] = ()

    @property
    def under_way(self) -> DrillRecord | None:
        return next((one for one in reversed(self.drills) if one.ended is None), None)

    @property
    def started_standbys(self) -> set[tuple[ClusterName, ApplicationName]]:
        record = self.under_way
        return {(one.cluster, one.application) for one in record.began.standbys} if record else set()

    def of(self, name: str) -> tuple[DrillRecord, ...]:
        """The records of the policy's `Drill` with this name."""
        return tuple(one for one in self.drills if one.began.drill.name == name)

    def after(self, entry: JournalEntry) -> DrillHistory:
        """Returns the history with one more journal entry applied."""
        event = entry.entry
        if isinstance(event, IncidentMeasured):
            recent = (one for one in self.incidents[-HISTORY_MAX:] if entry.at - one.began_at < YEAR)
            return replace(self, incidents=(*recent, event))
        if isinstance(event, DrillBegan):
            at, number = entry.at, entry.sequence
            new = DrillRecord(
                began=event, began_at=at, first_entry=number, last_entry=number, hash=entry.hash
            )
            kept = (
                one for one in self.drills[-HISTORY_MAX:] if at - one.began_at < YEAR or one.ended is None
            )
            return replace(self, drills=(*kept, new))
        if isinstance(event, DrillMeasured | DrillTurned | DrillEnded):
            drills = (_apply_event(one, event, entry) if one.id == event.id else one for one in self.drills)
            return replace(self, drills=tuple(drills))
        return self


def _apply_event(
    record: DrillRecord, event: DrillMeasured | DrillTurned | DrillEnded, entry: JournalEntry
) -> DrillRecord:
    if record.ended is not None:
        return record
    record = replace(record, last_entry=entry.sequence, hash=entry.hash)
    if isinstance(event, DrillMeasured):
        return replace(record, measured=event)
    if isinstance(event, DrillTurned):
        return replace(record, turned=record.turned or event)
    return replace(record, ended=event, ended_at=entry.at)


def fold_drills(entries: Iterable[JournalEntry]) -> DrillHistory:
    """The history after these entries. Only entries whose `run` is `DRILLS` are needed."""
    history = DrillHistory()
    for entry in entries:
        history = history.after(entry)
    return history
