"""Follows the controller's clock, so that ages in the status are right even if the client's clock is wrong."""

import time

_ahead_s = 0.0


def now() -> float:
    """Seconds since the epoch."""
    return time.time() + _ahead_s


def follow(controllers_now: float) -> None:
    global _ahead_s
    _ahead_s = controllers_now - time.time()
