"""Runs the shipped program and notes how late its event loop is.

`python -m tests.benchmarks.lags FILE run …` appends a line to FILE every 10 ms: monotonic seconds, and the delay of that timer.
"""

import asyncio
import runpy
import sys
from functools import partial

EVERY_S = 0.01


def timed_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.EventLoop()

    def note(due: float) -> None:
        print(f"{loop.time():.3f} {loop.time() - due:.5f}", file=out)
        loop.call_later(EVERY_S, note, loop.time() + EVERY_S)

    loop.call_soon(note, loop.time())
    return loop


if __name__ == "__main__":
    _, name, *arguments = sys.argv
    asyncio.run = partial(asyncio.run, loop_factory=timed_loop)
    sys.argv = ["failover", *arguments]
    with open(name, "a", buffering=1) as out:
        runpy.run_module("failover", run_name="__main__")
