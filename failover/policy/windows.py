"""Evaluates time windows: which window is active, when it started, and whether a clock change skips one of its starts.

A window is a recurring period in which an application has different placement weights or groups, for example to prefer `east`
by day. It starts whenever its cron expression fires in its time zone. Its duration is elapsed time, unaffected by clock
changes.
"""

import zoneinfo
from datetime import UTC, date, datetime, timedelta
from functools import lru_cache
from typing import Any

from failover.model.policy import Application
from failover.model.schedule import Window
from failover.policy.cron import parse_cron, trigger_of, zone_of

WEEKDAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
GAP_YEARS = range(2024, 2031)


def active_since(window: Window, at: datetime) -> datetime | None:
    """Returns when the window started if it is active at `at`, otherwise None. Raises CronError."""
    after = at.astimezone(UTC) - timedelta(seconds=window.duration_s) + timedelta(microseconds=1)
    began = cached_trigger(window.cron, window.timezone).get_next_fire_time(None, after)
    return began.astimezone(UTC) if began is not None and began <= at else None


@lru_cache(maxsize=1024)
def cached_trigger(cron: str, timezone: str) -> Any:
    """Returns the scheduler's trigger for a window. Triggers are stateless, so they are cached and shared. Raises CronError."""
    return trigger_of(cron, timezone)


def active_window(application: Application, at: datetime) -> Window | None:
    """Returns the active window, or None. The loader rejects overlapping windows."""
    return next((window for window in application.windows if active_since(window, at) is not None), None)


def skipped_start(window: Window) -> datetime | None:
    """Returns a naive local start time of the window that a clock change skips, or None."""
    for begin, end in _dst_gaps(zone_of(window.timezone)):
        at = begin
        while at < end:
            if due_on(at.date(), window.cron) and _due_at(at, window.cron):
                return at
            at += timedelta(minutes=1)
    return None


@lru_cache(maxsize=1024)
def _fields(cron: str) -> dict[str, frozenset[str] | None]:
    """Returns the values of each cron field, with None for `*`."""
    return {
        name: None if text == "*" else frozenset(text.split(",")) for name, text in parse_cron(cron).items()
    }


def _field_matches(cron: str, field: str, value: str) -> bool:
    allowed = _fields(cron)[field]
    return allowed is None or value in allowed


def kind_of_day(day: date) -> int:
    """Encodes a date's month, day and weekday, the parts that cron can match, as an index into `due_kinds`."""
    return (day.month * 32 + day.day) * 7 + day.weekday()


@lru_cache(maxsize=1024)
def due_kinds(cron: str) -> bytes:
    """Returns one byte per `kind_of_day`: 1 if the expression fires at any time on such a day. Raises CronError."""
    fields = _fields(cron)
    either = not any(part.startswith("*") for part in cron.split()[2::2])
    days = [fields["day"] is None or str(day) in fields["day"] for day in range(32)]
    weekdays = [fields["day_of_week"] is None or name in fields["day_of_week"] for name in WEEKDAYS]
    in_month = bytes(
        (day or weekday) if either else (day and weekday) for day in days for weekday in weekdays
    )
    return b"".join(
        in_month if _field_matches(cron, "month", str(month)) else bytes(32 * 7) for month in range(13)
    )


def due_on(day: date, cron: str) -> bool:
    """Whether the cron expression fires at any time on this local day. Raises CronError."""
    return bool(due_kinds(cron)[kind_of_day(day)])


def _due_at(at: datetime, cron: str) -> bool:
    return _field_matches(cron, "minute", str(at.minute)) and _field_matches(cron, "hour", str(at.hour))


@lru_cache(maxsize=64)
def _dst_gaps(zone: zoneinfo.ZoneInfo) -> tuple[tuple[datetime, datetime], ...]:
    """Returns the ranges of naive local time that clock changes skip, as (first skipped time, next valid time)."""
    found = []
    at, end = datetime(GAP_YEARS[0], 1, 1, tzinfo=UTC), datetime(GAP_YEARS[-1] + 1, 1, 1, tzinfo=UTC)
    while at < end:
        after = at + timedelta(days=1)
        if _offset(after, zone) > _offset(at, zone):
            low, high = at, after
            while high - low > timedelta(minutes=1):
                middle = low + (high - low) / 2
                middle = middle.replace(second=0, microsecond=0)
                low, high = (low, middle) if _offset(middle, zone) > _offset(at, zone) else (middle, high)
            local = high.replace(tzinfo=None)
            found.append((local + _offset(at, zone), local + _offset(after, zone)))
        at = after
    return tuple(found)


def _offset(at: datetime, zone: zoneinfo.ZoneInfo) -> timedelta:
    return at.astimezone(zone).utcoffset() or timedelta()
