"""The watchdog ends a process whose part hangs or keeps failing, and no other."""

import subprocess
import sys
from contextlib import suppress

import pytest

from failover.controller.watchdog import RETRIED_WITHIN_S, Watchdog


def fail(watchdog: Watchdog, *, must_succeed: bool = True) -> None:
    with suppress(KeyError), watchdog.turn("the election", 100.0, must_succeed=must_succeed):
        raise KeyError("lease")


def test_failed_attempts_share_one_limit_until_one_succeeds() -> None:
    watchdog = Watchdog()
    for _ in range(3):
        fail(watchdog)
        assert watchdog.count(30.0) == ""
    with watchdog.turn("the election", 100.0):
        pass
    for _ in range(4):
        fail(watchdog)
        assert watchdog.count(30.0) == ""
    fail(watchdog)
    assert watchdog.count(1.0) == "the election has not succeeded for 100 s (KeyError: 'lease')"


@pytest.mark.parametrize(("must_succeed", "pause_s"), [(True, RETRIED_WITHIN_S + 1), (False, 30.0)])
def test_rare_or_harmless_failures_do_not_add_up(must_succeed: bool, pause_s: float) -> None:
    watchdog = Watchdog()
    for _ in range(10):
        fail(watchdog, must_succeed=must_succeed)
        assert watchdog.count(pause_s) == ""


STUCK_PROCESS = """
import concurrent.futures, sys, threading
from failover.cli import watchdogs
from failover.controller.watchdog import Watchdog
watchdogs.COUNT_EVERY_S, watchdog = 0.01, Watchdog()
watchdogs.exit_when_stuck(watchdog)
with watchdog.turn("the main loop", 0.05):
    concurrent.futures.ThreadPoolExecutor().submit(threading.Event().wait).result()
"""


def test_the_process_exits_although_its_threads_hang() -> None:
    done = subprocess.run(
        [sys.executable, "-c", STUCK_PROCESS], capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 1
    assert "the main loop has been stuck for 0.05 s: exiting, to be restarted" in done.stderr
