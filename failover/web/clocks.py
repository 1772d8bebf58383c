"""Compares the wall clocks of a vantage and a controller, by the `Date` header that each sends.

Verdicts need no common time. But TLS does: to a clock that is a year ahead, every certificate has expired.
"""

from datetime import UTC, datetime, timedelta
from email.utils import format_datetime, parsedate_to_datetime

SKEW_MAX = timedelta(minutes=5)
NONE = timedelta(0)


def date_header(now: datetime) -> str:
    """A time as HTTP writes it."""
    return format_datetime(now.astimezone(UTC), usegmt=True)


def clock_offset(header: str, now: datetime) -> timedelta:
    """Returns how far the sender's clock is ahead, or zero without a valid `Date` header."""
    try:
        return parsedate_to_datetime(header).astimezone(UTC) - now
    except ValueError, OverflowError:
        return NONE


def is_skewed(ahead: timedelta) -> bool:
    """Whether two clocks differ by more than a slow network explains."""
    return abs(ahead) > SKEW_MAX


def format_offset(ahead: timedelta) -> str:
    """Formats a clock offset, such as `365 days ahead of` or `2.0 h behind`."""
    size = abs(ahead)
    days, hours = size / timedelta(days=1), size / timedelta(hours=1)
    length = f"{days:.0f} days" if days >= 2 else f"{hours:.1f} h"
    return f"{length} {'ahead of' if ahead > NONE else 'behind'}"


def may_be_clock_error(error: str) -> bool:
    """Whether a TLS error may come from a wrong clock."""
    return "certificate has expired" in error or "certificate is not yet valid" in error
