"""The threads that end a controller's process once it can no longer work, so that Kubernetes or systemd restarts it.

They exit at once: a clean stop could hang on the same fault, and a crash is safe (I17). The lease then runs out, and a standby
controller takes over.
"""

import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import wait
from functools import partial
from pathlib import Path
from typing import NoReturn

from failover.cli import exit_codes
from failover.cli.processes import log_line
from failover.controller.watchdog import Watchdog
from failover.store.volume_watch import watch_volume
from failover.supervision import start_thread

COUNT_EVERY_S = 1.0
LOG_WAIT_S = 2.0


def exit_when_stuck(watchdog: Watchdog) -> None:
    """Ends the process once a part of the controller hangs or keeps failing."""

    def watch() -> None:
        while not (why := watchdog.count(COUNT_EVERY_S)):
            time.sleep(COUNT_EVERY_S)
        _exit(why)

    _start_watching("the controller", watch)


def exit_with_the_volume(state: Path, *, must_exist: bool) -> None:
    """Ends the process once its volume stays unusable. `must_exist`: also if the directory was deleted."""

    def give_up(why: str) -> None:
        _exit(f"the state directory {state} stays unusable ({why})")

    _start_watching("the volume", partial(watch_volume, state, give_up, must_exist=must_exist))


def _start_watching(subject: str, watch: Callable[[], None]) -> None:
    def watch_or_exit() -> None:
        try:
            watch()
        finally:
            _exit(f"the thread that watches {subject} has failed")

    threading.Thread(target=watch_or_exit, name=f"watch {subject}", daemon=True).start()


def _exit(why: str) -> NoReturn:
    try:
        # In another thread, since a log that nobody reads may be the very thing that blocks the controller.
        wait([start_thread(partial(log_line, f"{why}: exiting, to be restarted"))], LOG_WAIT_S)
    finally:
        os._exit(exit_codes.ERROR)
