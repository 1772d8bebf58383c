"""Parses and formats the timestamps of the status document, and tells whether the document is current. `now` is Unix time."""

from datetime import datetime

from failover.model.text import short_duration
from failover.status.document import Status


def seconds_of(text: str | None) -> float:
    """Converts an RFC 3339 timestamp to Unix time in seconds. A missing timestamp gives 0."""
    return datetime.fromisoformat(text).timestamp() if text else 0.0


def ago(text: str | None, now: float) -> str:
    """Formats the time since a timestamp, such as `3 min`. A missing timestamp gives "-"."""
    return short_duration(max(0.0, now - seconds_of(text))) if text else "-"


def is_current(status: Status) -> bool:
    """Whether the leader wrote this status a moment ago."""
    return status.get("controller", "acting") == "acting"


def leader_text(status: Status) -> str:
    """The leader's state. The document has `acting` for a leader that is active."""
    return status.get("controller", "acting").replace("acting", "active", 1)


def inspected_at(status: Status) -> str:
    """Returns when replicas and DNS records were last read. Without a controller, a command may have read them after the status
    was written.
    """
    return status.get("looked_at") or status["at"]
