"""Parses the moments that limit a period on the command line, such as `--since 90d` or `--since 2026-10-01`."""

import re
from datetime import UTC, datetime, timedelta

from failover.model.errors import UsageError
from failover.model.text import one_line

_UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days", "w": "weeks"}
_DURATION_PART = re.compile(r"([0-9]+(?:\.[0-9]+)?)([smhdw])")
_DAYS_AGO = {"today": 0, "yesterday": 1}
_TIME_OF_DAY = re.compile(r"([0-9]{1,2}):([0-9]{2})(?::([0-9]{2}))?")


def parse_moment(text: str, now: datetime) -> datetime:
    """Return the moment, in UTC, that a duration before `now`, a date or an ISO 8601 time names. Raises UsageError.

    A date means its first second. A date or time without an offset is in UTC, like every time that failover prints.
    As for journalctl, `today` and `yesterday` are dates, and a time without a date is today's.
    """
    text = text.strip()
    parts = _DURATION_PART.findall(text)
    midnight = now.astimezone(UTC).replace(hour=0, minute=0, second=0, microsecond=0)
    try:
        if text == "now":
            moment = now
        elif text in _DAYS_AGO:
            moment = midnight - timedelta(days=_DAYS_AGO[text])
        elif time_of_day := _TIME_OF_DAY.fullmatch(text):
            hour, minute, second = map(int, time_of_day.groups("0"))
            moment = midnight.replace(hour=hour, minute=minute, second=second)
        elif parts and "".join(number + unit for number, unit in parts) == text:
            moment = now - sum(
                (timedelta(**{_UNITS[unit]: float(number)}) for number, unit in parts), timedelta()
            )
        else:
            moment = datetime.fromisoformat(text)
        return moment.astimezone(UTC) if moment.tzinfo else moment.replace(tzinfo=UTC)
    except OverflowError:
        raise UsageError(f"{one_line(text, 40)!r} is outside the calendar") from None
    except ValueError:
        raise UsageError(
            f"{one_line(text, 40)!r} is not a duration, date or time: "
            "write 12h, 90d, today, yesterday, 04:55, 2026-10-01 or 2026-10-01T22:00 (UTC)"
        ) from None
