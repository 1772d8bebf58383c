"""Formats the ages of times in a status, using `cli.clock`."""

from failover.cli import clock
from failover.status.document import Status
from failover.status.times import ago, inspected_at, is_current


def age(text: str | None) -> str:
    """How long ago a time in the status is: `3 min`; "-" for none."""
    return ago(text, clock.now())


def with_age(status: Status, word: str, *, inspected: bool = False) -> str:
    """Return a status value, followed by its age if the status is stale.

    `inspected`: the value describes replicas or DNS records, so the time of their last inspection is used.
    """
    if is_current(status) or word == "-":
        return word
    return f"{word}, {age(inspected_at(status) if inspected else status['at'])} ago"
