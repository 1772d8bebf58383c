"""Decides when the end of a certificate or a credential warns, and when it pages."""

from datetime import date, timedelta
from enum import IntEnum

WARNS_BEFORE, PAGES_BEFORE = timedelta(days=60), timedelta(days=14)
WARNS_IN_LAST, PAGES_IN_LAST = 1 / 4, 1 / 10
"""Shares of its life, for a short-lived one."""


class ExpiryStage(IntEnum):
    FAR = 0
    WARNS = 1
    PAGES = 2


def ending(left: timedelta, life: timedelta = timedelta.max) -> ExpiryStage:
    """For example, one that lasts 90 days warns 22.5 days before its end, and pages 9 days before."""
    if left <= min(PAGES_BEFORE, life * PAGES_IN_LAST):
        return ExpiryStage.PAGES
    return ExpiryStage.WARNS if left <= min(WARNS_BEFORE, life * WARNS_IN_LAST) else ExpiryStage.FAR


def expiry(until: str, today: date) -> tuple[str, ...]:
    """A warning about DNS credentials, or () if there is none. `until`: their ISO date in the policy, "" for never."""
    if not until:
        return ()
    day = date.fromisoformat(until)
    if day < today:
        return (f"the credentials expired on {day}",)
    return (f"the credentials expire on {day}",) if ending(day - today) else ()
