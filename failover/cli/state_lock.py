"""Locks the state directory, so that only one command at a time works without a controller.

The lease alone ensures safety, but is taken only after planning. The lock stops a second command before it plans, and
distinguishes a running command from an unresponsive controller. The kernel releases the lock when its process dies.
"""

import fcntl
import os
import time
from pathlib import Path

TRIES, PAUSE_S = 5, 0.05
"""Locking is retried, because a read-only command holds the lock briefly."""

_held: dict[Path, int] = {}


def lock_state(state: Path) -> bool:
    """Lock the state directory until `unlock_state`. False if another command holds it."""
    for _ in range(TRIES):
        if state in _held:
            return True
        try:
            state.mkdir(mode=0o700, parents=True, exist_ok=True)
            _held[state] = _locked(state, fcntl.LOCK_EX)
        except BlockingIOError:
            time.sleep(PAUSE_S)
        except OSError:  # a file system without locks, or a directory of which the store will complain
            return True
    return state in _held


def unlock_state(state: Path) -> None:
    """Release the lock, if this process holds it."""
    if state in _held:
        os.close(_held.pop(state))


def is_locked_by_other(state: Path) -> bool:
    """Whether another command holds the lock."""
    try:
        os.close(_locked(state, fcntl.LOCK_SH))
    except BlockingIOError:
        return state not in _held
    except OSError:
        return False
    return False


def _locked(state: Path, how: int) -> int:
    """A descriptor that holds the lock. Raises BlockingIOError while another one does, and OSError."""
    descriptor = os.open(state, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, how | fcntl.LOCK_NB)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor
