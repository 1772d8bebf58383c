"""A controller gives up a volume that stays unusable, and no other."""

import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from failover.store import volume_watch


def play(state: Path, usable: list[bool], monkeypatch: pytest.MonkeyPatch, *, must_exist: bool) -> list[str]:
    """The reasons for giving up, while the directory comes and goes between the tests."""
    turns, reasons = iter(usable), []

    def sleep(_: float) -> None:
        state.mkdir(exist_ok=True)
        if not next(turns):
            state.rmdir()

    monkeypatch.setattr(volume_watch, "time", SimpleNamespace(sleep=sleep))
    try:
        volume_watch.watch_volume(state, reasons.append, must_exist=must_exist)
    except StopIteration:
        pass
    return reasons


def test_only_unbroken_failures_count(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    almost = [False] * (volume_watch.FAILURES_MAX - 1)
    assert play(tmp_path, [*almost, True, *almost], monkeypatch, must_exist=True) == []
    assert play(tmp_path, [*almost, False], monkeypatch, must_exist=True) == ["no such file or directory"]
    assert play(tmp_path, [*almost, False], monkeypatch, must_exist=False) == []


WATCHING_PROCESS = """
import pathlib, sys, threading
from failover.cli.watchdogs import exit_with_the_volume
from failover.store import volume_watch
volume_watch.EVERY_S = 0.0
exit_with_the_volume(pathlib.Path(sys.argv[1]), must_exist=True)
threading.Event().wait()
"""


def test_the_process_exits_when_it_gives_up(tmp_path: Path) -> None:
    command = [sys.executable, "-c", WATCHING_PROCESS, str(tmp_path / "gone")]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 1
    assert "stays unusable (no such file or directory)" in done.stdout + done.stderr
