"""Parses the moments that limit a period on the command line, such as `--since 90d` or `--since 2026-10-01`."""

import re
from datetime import UTC, datetime, timedelta

from failover.model.errors import UsageError
from failover.model.text import one_line

_UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days", "w": "weeks"}
_DURATION_PART = re.compile(r"([0-9]+(?:\.[0-9]+)?)([smhdw])")


def parse_moment(text: str, now: datetime) -> datetime:
    """Return the moment, in UTC, that a duration before `now`, a date or an ISO 8601 time names. Raises UsageError.

    A date means its first second. A date or time without an offset is in UTC, like every time that failover prints.
    """
    text = text.strip()
    parts = _DURATION_PART.findall(text)
    try:
        if parts and "".join(number + unit for number, unit in parts) == text:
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
            f"{one_line(text, 40)!r} is not a duration, date or time: write 12h, 90d, 2026-10-01 or 2026-10-01T22:00 (UTC)"
        ) from None
