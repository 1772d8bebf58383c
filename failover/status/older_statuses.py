"""Reads two fields that controllers up to version 0.3.0 only put into words. These phrases never change."""

from failover.status.controller_rows import Copy
from failover.status.document import DifferenceRow


def is_left_behind(copy: Copy) -> bool:
    return copy.get("left_behind", copy["trouble"].startswith("this controller was left behind"))


def is_dropped(difference: DifferenceRow) -> bool:
    """Whether the DNS name has left the policy. No run removes its dead addresses, so the outage condition does not cover it."""
    return difference.get("dropped", difference["command"].startswith("failover dns release"))
