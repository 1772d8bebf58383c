"""Decides when an expiring certificate or credential causes a warning, and when a page."""

from datetime import date, timedelta
from enum import IntEnum

from failover.model.values import value_type

WARNS_BEFORE, PAGES_BEFORE = timedelta(days=60), timedelta(days=14)
WARNS_IN_LAST, PAGES_IN_LAST = 1 / 4, 1 / 10
"""Fractions of the lifetime, which apply to short-lived certificates and credentials."""
OVERDUE_BEFORE, OVERDUE_IN_LAST = timedelta(days=14), 1 / 6
"""For applications' certificates, which other tools renew: usually 30 days before the end, or with a third of the lifetime left."""


@value_type
class Validity:
    """When a certificate is valid, in seconds since the epoch."""

    not_before: int
    not_after: int

    def is_renewal_overdue(self, now_s: float) -> bool:
        life_s = self.not_after - self.not_before
        return self.not_after - now_s <= min(OVERDUE_BEFORE.total_seconds(), life_s * OVERDUE_IN_LAST)


class ExpiryStage(IntEnum):
    FAR = 0
    WARNS = 1
    PAGES = 2


def expiry_stage(left: timedelta, life: timedelta = timedelta.max) -> ExpiryStage:
    """Return how urgent an expiry is. For example, a 90-day certificate warns with 22.5 days left, and pages with 9 days left."""
    if left <= min(PAGES_BEFORE, life * PAGES_IN_LAST):
        return ExpiryStage.PAGES
    return ExpiryStage.WARNS if left <= min(WARNS_BEFORE, life * WARNS_IN_LAST) else ExpiryStage.FAR


def lifetime(issued: date | None, expires: date) -> timedelta:
    """Without a plausible start, the lifetime counts as long, so that warnings come early."""
    return expires - issued if issued is not None and issued < expires else timedelta.max


def dated_expiry_stage(until: str, today: date, issued: str) -> ExpiryStage:
    """The stage of DNS credentials, by their ISO dates in the policy. The day before their last one always pages."""
    day = date.fromisoformat(until)
    life = lifetime(date.fromisoformat(issued) if issued else None, day)
    return ExpiryStage.PAGES if (day - today).days <= 1 else expiry_stage(day - today, life)


def expiry_warnings(until: str, today: date, issued: str = "") -> tuple[str, ...]:
    """A warning about DNS credentials, or () if there is none. `until`: their ISO date in the policy, "" for never."""
    if not until:
        return ()
    day = date.fromisoformat(until)
    if day < today:
        return (f"the credentials expired on {day}",)
    return (f"the credentials expire on {day}",) if dated_expiry_stage(until, today, issued) else ()
