"""Translates cron expressions into APScheduler triggers, the same way for `validate` and for the calendar.

Every field becomes the list of its values, because APScheduler reads some forms differently: its weekday 0 is Monday,
and it refuses or misreads `fri-7`, `mon-fri/2` and `*/90`. APScheduler is imported when a trigger is built.
"""

import re
import zoneinfo
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import Any

WEEKDAYS = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
LONGEST_MONTHS = (31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31)
JITTER_GAPS_CHECKED = 8
SHORT_FORMS = {
    **dict.fromkeys(("@yearly", "@annually"), "0 0 1 1 *"),
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    **dict.fromkeys(("@daily", "@midnight"), "0 0 * * *"),
    "@hourly": "0 * * * *",
}
_NTH_WEEKDAY = re.compile(r"([0-9a-z]{1,3})#([1-4])")
_PART = re.compile(r"(\*|[0-9a-z]{1,9}(?:-[0-9a-z]{1,9})?)(?:/([0-9]{1,9}))?")


class CronError(ValueError):
    """A cron expression, time zone or jitter that cannot be scheduled. `str()` gives the message for users."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Field:
    """One of the five cron fields. `words`: names for the values from `low` on. `high`: the greatest value that may be written."""

    name: str
    low: int
    high: int
    last: int
    words: tuple[str, ...] = ()


_FIELDS = (
    _Field(name="minute", low=0, high=59, last=59),
    _Field(name="hour", low=0, high=23, last=23),
    _Field(name="day", low=1, high=31, last=31),
    _Field(name="month", low=1, high=12, last=12, words=MONTHS),
    _Field(name="weekday", low=0, high=7, last=6, words=WEEKDAYS),
)


def trigger_of(cron: str, timezone: str = "UTC", jitter_s: float = 0.0) -> Any:
    """The APScheduler trigger of an expression, without jitter. Raises CronError if the calendar could not run it with `jitter_s`.

    Where both day and weekday are named, cron means either; where one begins with `*`, it means both. `tue#1` is the month's first Tuesday.
    """
    from apscheduler.triggers.combining import OrTrigger
    from apscheduler.triggers.cron import CronTrigger

    fields, zone = parse_cron(cron), zone_of(timezone)
    named = [part for part in _split_fields(cron)[2::2] if not part.startswith("*")]
    variants = [fields | {"day_of_week": "*"}, fields | {"day": "*"}] if len(named) == 2 else [fields]
    try:
        made = [CronTrigger(timezone=zone, **variant) for variant in variants]
        _check_jitter(OrTrigger(made), jitter_s)
    except CronError:
        raise
    except (ValueError, TypeError, LookupError, OverflowError) as error:
        raise CronError(f"{cron!r} cannot be scheduled: {error}") from None
    return OrTrigger(made)


def parse_cron(cron: str) -> dict[str, str]:
    """APScheduler's fields of an expression, each `*` or a list of values. Raises CronError."""
    parts = _split_fields(cron)
    if nth := _NTH_WEEKDAY.fullmatch(parts[4]):
        if parts[2] != "*":
            raise CronError(
                f"cron expression {cron[:60]!r} cannot combine a day of the month with the "
                f"weekday {parts[4]}; write * for the day of the month"
            )
        parts[2], parts[4] = f"{7 * int(nth[2]) - 6}-{7 * int(nth[2])}", nth[1]
    minute, hour, day, month, weekday = (
        _parse_field(part, field) for part, field in zip(parts, _FIELDS, strict=True)
    )
    if not any(number <= LONGEST_MONTHS[which - 1] for which in month for number in day):
        raise CronError(f"{cron!r} would never run: none of its months has day {min(day)}")
    return {
        "minute": _format_values(minute, _FIELDS[0]),
        "hour": _format_values(hour, _FIELDS[1]),
        "day": _format_values(day, _FIELDS[2]),
        "month": _format_values(month, _FIELDS[3]),
        "day_of_week": "*" if len(weekday) == 7 else ",".join(WEEKDAYS[number] for number in weekday),
    }


def _split_fields(cron: str) -> list[str]:
    text = cron.strip().lower()
    parts = SHORT_FORMS.get(text, text).split()
    if len(parts) != len(_FIELDS):
        raise CronError(
            f"{cron[:60]!r} has {len(parts)} fields; a cron expression has five: minute hour day month weekday"
        )
    return parts


def zone_of(name: str) -> zoneinfo.ZoneInfo:
    """A time zone by its IANA name. Raises CronError."""
    try:
        return zoneinfo.ZoneInfo(name)
    except zoneinfo.ZoneInfoNotFoundError, ValueError, OSError, ImportError:
        raise CronError(
            f"there is no time zone {name[:60]!r} (use an IANA name, such as Europe/Berlin)"
        ) from None


def first_due(cron: str, timezone: str, after: datetime) -> datetime | None:
    """Returns the first time after `after` at which the expression fires, ignoring jitter. Raises CronError."""
    found: datetime | None = trigger_of(cron, timezone).get_next_fire_time(
        None, after.astimezone(UTC) + timedelta(microseconds=1)
    )
    return found


def _check_jitter(trigger: Any, jitter_s: float) -> None:
    """Raises CronError if the jitter could delay a run until the next one, which would lose the run."""
    if not jitter_s:
        return
    times = list(_fire_times(trigger, JITTER_GAPS_CHECKED + 1))
    gaps = [(later - earlier).total_seconds() for earlier, later in pairwise(times)]
    if gaps and jitter_s >= min(gaps):
        raise CronError(
            f"a jitter of {jitter_s:g} s is too long: it must be less than the {min(gaps):g} s between two runs"
        )


def _fire_times(trigger: Any, count: int) -> Iterator[datetime]:
    at = datetime(2024, 1, 1, tzinfo=UTC)
    for _ in range(count):
        found = trigger.get_next_fire_time(None, at)
        if found is None:
            return
        yield found.astimezone(UTC)
        at = found.astimezone(UTC) + timedelta(seconds=1)


def _format_values(values: list[int], field: _Field) -> str:
    every = len(values) == field.last - field.low + 1
    return "*" if every else ",".join(str(value) for value in values)


def _parse_field(part: str, field: _Field) -> list[int]:
    """Every value that one field names, each once, in the order in which it is written."""
    found: dict[int, None] = {}
    for piece in part.split(","):
        found.update(dict.fromkeys(_parse_list_item(piece, field)))
    return list(found)


def _parse_list_item(piece: str, field: _Field) -> list[int]:
    match = _PART.fullmatch(piece)
    if match is None:
        raise CronError(f"{piece[:60]!r} is not a valid {field.name}")
    low, _, high = match[1].partition("-")
    first, last = (field.low, field.last) if low == "*" else _parse_range(piece, low, high, field)
    if match[2] is None:
        return [_normalize_sunday(value, field) for value in range(first, last + 1)]
    if low != "*" and not high:  # `5/10`: from 5 on
        last = max(first, field.last)
    step = int(match[2])
    if step == 0:
        raise CronError(f"{piece!r} has a step of 0, but a cron step must be at least 1")
    if step > last - first:
        raise CronError(f"{piece!r} has a step of {step}, which is too large for the range {first} to {last}")
    return [_normalize_sunday(value, field) for value in range(first, last + 1, step)]


def _parse_range(piece: str, low: str, high: str, field: _Field) -> tuple[int, int]:
    """Both ends of a span. Sunday is 0, and 7 (or `sun`) where a span ends with it."""
    first = _parse_value(piece, low, field)
    if not high:
        return first, first
    last = _parse_value(piece, high, field)
    if field.name == "weekday" and high == "sun" and first > 0:
        last = 7
    if first > last:
        raise CronError(f"{piece!r} is not a valid range: its start is after its end")
    return first, last


def _parse_value(piece: str, text: str, field: _Field) -> int:
    number = field.words.index(text) + field.low if text in field.words else None
    if text.isdigit():
        number = int(text)
    if number is None or not field.low <= number <= field.high:
        raise CronError(f"{piece!r} is not a valid {field.name} ({field.low}-{field.high})")
    return number


def _normalize_sunday(value: int, field: _Field) -> int:
    """Maps weekday 7 to 0, because both mean Sunday."""
    return 0 if field.name == "weekday" and value == 7 else value
