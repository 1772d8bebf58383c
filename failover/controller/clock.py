"""The machine's clocks, and where big computations run: inline or in another process."""

import asyncio
import multiprocessing
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from datetime import UTC, datetime
from typing import Any, TypeVar

from failover.model.time import Now

T = TypeVar("T")

SUSPEND_AWARE_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
"""A clock that keeps counting while the machine is suspended, or the monotonic clock where there is none.

Linux's monotonic clock stops during a suspend, so old evidence would look fresh and an expired lease valid.
"""


class SystemClock:
    """Wall time, and monotonic time that also counts while the machine is suspended."""

    def now(self) -> Now:
        return Now(mono=time.clock_gettime(SUSPEND_AWARE_CLOCK), wall=datetime.now(UTC))

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(max(0.0, seconds))


class InlineCompute:
    """Runs a function in this process: for small fleets, commands and the simulation."""

    async def run(self, function: Callable[..., T], *arguments: Any) -> T:
        return function(*arguments)


class PoolCompute:
    """Runs a function in another process, so that probes and the lease do not wait for a big plan."""

    def __init__(self, workers: int = 1) -> None:
        # gRPC does not survive a plain fork.
        self._pool = ProcessPoolExecutor(workers, multiprocessing.get_context("forkserver"))

    async def run(self, function: Callable[..., T], *arguments: Any) -> T:
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._pool, function, *arguments)

    def close(self) -> None:
        """Stop the worker process, with any plan that it computes."""
        self._pool.shutdown(wait=False, cancel_futures=True)
