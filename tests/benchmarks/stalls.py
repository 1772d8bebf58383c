"""Runs the shipped program and notes how long its event loop was busy without a pause.

`python -m tests.benchmarks.stalls FILE run …` appends a line to FILE for each long turn of the loop: when it began (monotonic
seconds), its CPU seconds, and where it was half-way. CPU, because a busy machine would otherwise be measured too.
"""

import asyncio
import runpy
import sys
import threading
import time
import traceback
from functools import partial
from pathlib import Path

NOTED_S = 0.02
WHERE_S = 0.1
FRAMES = 4


class MeasuredLoop(asyncio.SelectorEventLoop):
    """Measures each turn: all callbacks between two looks at the sockets."""

    file: Path
    turn = 0
    where = ""

    def _run_once(self) -> None:
        began, before, self.where = time.monotonic(), time.thread_time(), ""
        self.turn += 1
        super()._run_once()  # type: ignore[misc]
        busy = time.thread_time() - before
        if busy > NOTED_S:
            with self.file.open("a") as out:
                out.write(f"{began:.3f} {busy:.4f} {self.where}\n")

    def watch(self, thread: int) -> None:
        """Note where a turn is that lasts."""
        seen = 0
        while True:
            time.sleep(WHERE_S)
            if seen == self.turn and not self.where:
                frames = traceback.extract_stack(sys._current_frames()[thread])[-FRAMES:]
                self.where = " < ".join(f"{one.name}:{one.lineno}" for one in reversed(frames))
            seen = self.turn


def measured_loop() -> MeasuredLoop:
    loop = MeasuredLoop()
    threading.Thread(target=loop.watch, args=(threading.get_ident(),), daemon=True).start()
    return loop


def longest(file: Path, since_mono: float) -> tuple[float, str]:
    """(CPU seconds, where) of the longest turn that began after a moment."""
    rows = [line.split(maxsplit=2) for line in file.read_text().splitlines()] if file.exists() else []
    found = [(float(busy), "".join(where)) for began, busy, *where in rows if float(began) >= since_mono]
    return max(found, default=(0.0, ""))


if __name__ == "__main__":
    _, name, *arguments = sys.argv
    MeasuredLoop.file = Path(name)
    asyncio.run = partial(asyncio.run, loop_factory=measured_loop)
    sys.argv = ["failover", *arguments]
    runpy.run_module("failover", run_name="__main__")
