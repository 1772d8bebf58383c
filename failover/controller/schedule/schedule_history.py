"""Records since when each schedule has had its current cron expression and time zone.

A new leader uses this to decide whether a job was missed. For example, a daily 03:00 job that was added at noon did not miss
that morning's start. `promises` in the store and `_times` in memory both hold these records.
"""

import asyncio
import json
from collections.abc import Iterable
from datetime import datetime

from failover.model.codec import canonical_json, from_newer
from failover.model.errors import Conflict
from failover.model.ids import Epoch
from failover.model.ports import Store
from failover.model.schedule import Schedule
from failover.model.values import value_type

CALENDAR_KEY = "calendar"


@value_type
class ScheduledTimes:
    """The times of one schedule, and since when they are in force."""

    schedule: str
    cron: str
    timezone: str
    since: datetime

    def matches_schedule(self, schedule: Schedule) -> bool:
        return (self.schedule, self.cron, self.timezone) == (schedule.name, schedule.cron, schedule.timezone)


@value_type
class SavedSchedule:
    """The stored form of all `ScheduledTimes`."""

    promises: tuple[ScheduledTimes, ...] = ()


class ScheduleHistory:
    """Keeps the `ScheduledTimes` of every active schedule in the store, so that they outlive a restart."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._version = 0
        self._times: dict[str, ScheduledTimes] = {}
        self._saved: dict[str, ScheduledTimes] | None = None
        self._saving = asyncio.Lock()

    async def load(self) -> None:
        """Load what the last leader saved. Raises StoreError."""
        found = await self._store.get(CALENDAR_KEY)
        if found is not None:
            self._version = found[0]
            kept: SavedSchedule = from_newer(SavedSchedule, json.loads(found[1]))
            self._times = {times.schedule: times for times in kept.promises}
            self._saved = dict(self._times)

    def since(self, schedule: Schedule, *, otherwise: datetime | None) -> datetime | None:
        """Since when a schedule exists in this form, or None. `otherwise`: the answer if nothing was ever saved."""
        if self._saved is None:
            return otherwise
        times = self._times.get(schedule.name)
        return times.since if times is not None and times.matches_schedule(schedule) else None

    def make(self, schedules: Iterable[Schedule], now: datetime) -> None:
        """Replaces the records with those of `schedules`. A new or changed schedule starts at `now`; the others keep their date."""
        made: dict[str, ScheduledTimes] = {}
        for schedule in schedules:
            former = self._times.get(schedule.name)
            made[schedule.name] = (
                former
                if former is not None and former.matches_schedule(schedule)
                else ScheduledTimes(
                    schedule=schedule.name, cron=schedule.cron, timezone=schedule.timezone, since=now
                )
            )
        self._times = made

    async def save(self, epoch: Epoch | None) -> None:
        """Saves the schedules if they changed. Only the leader may save. Raises StoreError."""
        if epoch is None or self._times == self._saved:
            return
        async with self._saving:
            all_times = dict(self._times)
            text = canonical_json(
                SavedSchedule(promises=tuple(all_times[name] for name in sorted(all_times)))
            )
            try:
                self._version = await self._store.cas(CALENDAR_KEY, self._version, text, epoch=epoch)
            except Conflict:  # another controller acted in between; ours are newer
                found = await self._store.get(CALENDAR_KEY)
                version = found[0] if found else 0
                self._version = await self._store.cas(CALENDAR_KEY, version, text, epoch=epoch)
            self._saved = all_times
