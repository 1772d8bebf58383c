"""The machine's clocks, and computing without a worker process."""

import asyncio
import time
from collections.abc import Callable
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
    """Computes in this process: for commands without a controller, and the simulation. A controller has `workers.py`."""

    async def run(self, function: Callable[..., T], *arguments: Any, can_wait: bool = False) -> T:
        return function(*arguments)

    async def forecast(self, function: Callable[..., T], *arguments: Any) -> T:
        return function(*arguments)
