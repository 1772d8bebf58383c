"""Finds overlaps among an application's time windows, the recurring periods in which its placement weights or groups differ.

A window starts by a cron expression and lasts a fixed time, so daily windows from 08:00 for 10h and from 17:00 overlap. The
search covers 28 years, after which weekdays, leap days and the clock changes of a time zone repeat. Whether windows overlap on
a day depends only on which windows start on the surrounding days, and on the UTC offsets. Each such combination
(`constellation`) is therefore checked once.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, date, datetime, time, timedelta
from functools import lru_cache

from failover.model.schedule import Window
from failover.policy.cron import parse_cron, zone_of
from failover.policy.windows import cached_trigger, due_kinds, kind_of_day

FIRST_DAY = date(2024, 1, 1)
DAYS = 28 * 365 + 7
DAYS_AROUND = 2
"""Two local days with the same date begin at most 26 hours apart."""
MINUTES_A_DAY = 1440
DAY_S = 86_400

Overlap = tuple[Window, Window, datetime]


@lru_cache(maxsize=256)
def find_overlap(windows: tuple[Window, ...]) -> Overlap | None:
    """Returns the first two overlapping windows and the start of the later window, or None. Raises CronError.

    A window that overlaps its own next start is returned twice.
    """
    if not windows:
        return None
    longest = int(max(window.duration_s for window in windows) // DAY_S) + 1
    due = [_due_days(window.cron) for window in windows]
    clocks = [_utc_offsets(window.timezone) for window in windows]
    seen: set[tuple[object, ...]] = set()
    for day in range(DAYS_AROUND, DAYS - longest - DAYS_AROUND):
        if not any(days[day] for days in due):
            continue
        around = slice(day - DAYS_AROUND, day + longest + DAYS_AROUND + 1)
        constellation = (*(days[around] for days in due), *(zone[around] for zone in clocks))
        if constellation in seen:
            continue
        seen.add(constellation)
        found = _overlap_on_day(windows, due, day, range(around.start, around.stop - 1))
        if found is not None:
            return found
    return None


def _overlap_on_day(
    windows: Sequence[Window], due: Sequence[bytes], day: int, around: range
) -> Overlap | None:
    """Returns the first overlap of a window that starts on this local day. `due` holds each window's `_due_days`."""
    rows = sorted(
        (start, number, at == day)
        for number, window in enumerate(windows)
        for at in around
        if due[number][at]
        for start in _start_times(window.cron, window.timezone, at)
    )
    for index, (start, number, begins_today) in enumerate(rows[:-1]):
        later, other, _ = rows[index + 1]
        if begins_today and later < start + windows[number].duration_s:
            return windows[number], windows[other], datetime.fromtimestamp(later, UTC)
    return None


@lru_cache(maxsize=1024)
def _due_days(cron: str) -> bytes:
    """Returns one byte per day: 1 if the cron expression fires at any time on that day."""
    return bytes(map(due_kinds(cron).__getitem__, _day_kinds()))


@lru_cache(maxsize=1)
def _day_kinds() -> tuple[int, ...]:
    """Returns `kind_of_day` for each day of the 28 years."""
    return tuple(kind_of_day(FIRST_DAY + timedelta(days=day)) for day in range(DAYS))


@lru_cache(maxsize=1024)
def _start_minutes(cron: str) -> tuple[int, ...]:
    """Returns the minutes after midnight at which the cron expression fires."""
    fields = parse_cron(cron)
    hours = range(24) if fields["hour"] == "*" else map(int, fields["hour"].split(","))
    minutes = range(60) if fields["minute"] == "*" else sorted(map(int, fields["minute"].split(",")))
    return tuple(60 * hour + minute for hour in sorted(hours) for minute in minutes)


@lru_cache(maxsize=64)
def _utc_offsets(timezone: str) -> tuple[int, ...]:
    """Returns the UTC offset in seconds at the start of each local day. Raises CronError."""
    zone = zone_of(timezone)
    found = []
    for day in range(DAYS):
        offset = datetime.combine(FIRST_DAY + timedelta(days=day), time(), zone).utcoffset()
        found.append(int(offset.total_seconds()) if offset is not None else 0)
    return tuple(found)


def _start_times(cron: str, timezone: str, day: int) -> Iterator[float]:
    """Yields the Unix times at which `cron` fires on a local day. Asks the scheduler's trigger on days with a clock change."""
    offsets = _utc_offsets(timezone)
    begins = _utc_midnight(day) - offsets[day]
    if offsets[day] == offsets[day + 1]:
        yield from (begins + 60 * minute for minute in _start_minutes(cron))
        return
    trigger = cached_trigger(cron, timezone)
    ends = _utc_midnight(day + 1) - offsets[day + 1]
    at = datetime.fromtimestamp(begins, UTC)
    for _ in range(2 * MINUTES_A_DAY):
        found = trigger.get_next_fire_time(None, at)
        if found is None or found.timestamp() >= ends:
            return
        yield found.timestamp()
        at = found.astimezone(UTC) + timedelta(microseconds=1)


def _utc_midnight(day: int) -> int:
    return DAY_S * ((FIRST_DAY - date(1970, 1, 1)).days + day)
