"""Tests DNS fencing in the lab: runs the real controller, and freezes it just before it sends its DNS changes.

The freeze follows the last check of the `Permit`, the leader's time-limited authorization for a change. If another leader takes
over meanwhile, only the fence (the marker of the current leader) in each zone can refuse the stale changes.

`python -m failover.lab.sleeper FILE run ...` stops the process (SIGSTOP) when one change of every zone is about to be sent, and
creates FILE. After SIGCONT the changes are sent, and FILE gets a line with the outcome of each.
"""

import asyncio
import json
import os
import runpy
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Executor
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any
from unittest.mock import patch

from failover.model.permit import Permit
from failover.model.ports import DNSZone
from failover.model.records import ZoneChange

STOP_DELAY_S = 0.5
"""Longest time until SIGSTOP takes effect."""

POLL_S = 0.01
STORE_TIMEOUT_S = 10.0


@dataclass(frozen=True, slots=True, kw_only=True)
class PausingPermit(Permit):
    """A permit that calls `then` after a successful check."""

    then: Callable[[], None]

    def is_valid_at(self, now_mono: float) -> bool:
        good = Permit.is_valid_at(self, now_mono)
        if good:
            self.then()
        return good


class PauseBeforeChange:
    """Stops the whole process once a change of every zone is about to be sent.

    Zones behind an HTTP API send from threads of their own, and wait there. The zone that sends from the event loop
    comes last, because it blocks the loop.
    """

    _loop: asyncio.AbstractEventLoop

    def __init__(self, file: Path) -> None:
        self._file = file
        self._writer: Executor | None = None
        self._sent: set[asyncio.Task[None]] = set()
        self._resumed = threading.Event()
        self._threads_waiting = asyncio.Event()
        self._waiting: set[str] = set()
        self._threaded: set[str] = set()

    def finish_store_writes_first(self, store: Any) -> None:
        """Let the store finish its writes before the process stops. Otherwise its lock would block every other
        controller.
        """
        self._writer = store._writing  # the store's only writing thread

    def _finish_writing(self) -> None:
        """Wait until the store's writing thread is idle, and block that thread until the process continues."""
        if self._writer is None:
            return
        idle = threading.Event()

        def hold() -> None:
            idle.set()
            self._resumed.wait()

        self._writer.submit(hold)
        idle.wait(STORE_TIMEOUT_S)

    def watch(self, zone: DNSZone) -> None:
        """Intercept the changes of a zone."""
        change, name = zone.change, str(zone.name)
        threaded = zone.capabilities.http_api
        if threaded:
            self._threaded.add(name)

        async def changing(permit: Permit, wanted: ZoneChange) -> None:
            """Send the zone's change with a permit that pauses after its check, and record the outcome."""
            self._loop = asyncio.get_running_loop()
            if not threaded and self._threaded:
                await self._threads_waiting.wait()
            paused: list[bool] = []
            given = {item.name: getattr(permit, item.name) for item in fields(permit)}
            pausing = PausingPermit(**given, then=lambda: paused.append(self._pause(name, threaded)))
            task = asyncio.ensure_future(change(pausing, wanted))
            self._sent.add(task)
            task.add_done_callback(lambda done: self._write_outcome(name, done, was_paused=any(paused)))
            # The controller may stop waiting when it notices that it lost the lease. The outcome is written anyway.
            await asyncio.shield(task)

        turn = asyncio.Lock()

        async def changing_alone(permit: Permit, wanted: ZoneChange) -> None:
            """Changes at the same time would share a message, whose other permits would be checked after the pause."""
            async with turn:
                await changing(permit, wanted)

        zone.change = changing if threaded else changing_alone  # type: ignore[method-assign, assignment]

    def _write_outcome(self, name: str, done: asyncio.Task[None], *, was_paused: bool) -> None:
        """Write the outcome of a change that was paused to the file."""
        self._sent.discard(done)
        if not was_paused:
            return
        error = None if done.cancelled() else done.exception()
        outcome = (
            type(error).__name__ if error is not None else "cancelled" if done.cancelled() else "applied"
        )
        with self._file.open("a") as out:
            out.write(json.dumps({"zone": name, "outcome": outcome, "sentence": str(error or "")}) + "\n")

    def _note_waiting(self, name: str) -> None:
        self._waiting.add(name)
        if self._waiting >= self._threaded:
            self._threads_waiting.set()

    def _pause(self, name: str, threaded: bool) -> bool:
        """Pause until the process has been stopped and continued. Returns False if that is over already."""
        if self._resumed.is_set():
            return False
        if threaded:
            self._loop.call_soon_threadsafe(self._note_waiting, name)
            self._resumed.wait()
            return True
        self._finish_writing()
        self._file.touch()
        stopped_at = time.monotonic()
        os.kill(os.getpid(), signal.SIGSTOP)
        while time.monotonic() - stopped_at < STOP_DELAY_S:
            time.sleep(POLL_S)
        self._resumed.set()
        return True


def outcomes_in(file: Path) -> dict[str, tuple[str, str]]:
    """By zone: (name of the error or `applied`, its message) of each change that was sent after the pause."""
    if not file.exists():
        return {}
    lines = [json.loads(line) for line in file.read_text().splitlines()]
    return {item["zone"]: (item["outcome"], item["sentence"]) for item in lines}


def main() -> None:
    """Intercept the zones that the controller opens, then run the shipped program."""
    from failover.controller import adapters

    _, file, *arguments = sys.argv
    sleep, real = PauseBeforeChange(Path(file)), adapters.open_ports

    async def open_ports(*given: Any, **named: Any) -> adapters.OpenPorts:
        opened = await real(*given, **named)
        sleep.finish_store_writes_first(opened.ports.store)
        for zone in opened.ports.zones.values():
            sleep.watch(zone)
        return opened

    sys.argv = ["failover", *arguments]
    with patch("failover.cli.controller_process.open_ports", open_ports):
        runpy.run_module("failover", run_name="__main__")


if __name__ == "__main__":
    main()
