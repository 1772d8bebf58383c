"""Waits for a condition."""

import time
from collections.abc import Callable


class RigError(Exception):
    """The rig cannot run here, or a part of it did not start. The message says why."""


def until[Found](
    what: str, find: Callable[[], Found | None], seconds: float = 300.0, every_s: float = 1.0
) -> Found:
    """Return the first true result of `find`. Raises RigError, naming `what`, when the time is over."""
    deadline = time.monotonic() + seconds
    while not (found := find()):
        if time.monotonic() > deadline:
            raise RigError(f"Waited {seconds:.0f} s in vain for {what}.")
        time.sleep(every_s)
    return found
