"""The times of a status: how old it is, and how long ago something in it happened. `now`: seconds since the epoch."""

from datetime import datetime

from failover.model.text import short_duration
from failover.status.document import Status


def seconds_of(text: str | None) -> float:
    """Seconds since the epoch of a time in the status, 0 for none."""
    return datetime.fromisoformat(text).timestamp() if text else 0.0


def ago(text: str | None, now: float) -> str:
    """How long ago a time in the status is: `3 min`; "-" for none."""
    return short_duration(max(0.0, now - seconds_of(text))) if text else "-"


def is_current(status: Status) -> bool:
    """Whether the leader wrote this status a moment ago."""
    return status.get("controller", "acting") == "acting"


def inspected_at(status: Status) -> str:
    """When replicas and DNS records were last read: a command without a controller reads them after the status was written."""
    return status.get("looked_at") or status["at"]
