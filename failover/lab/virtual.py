"""An asyncio event loop and a clock with virtual time, for simulations.

Instead of waiting, the loop jumps to the next timer, so `sleep(3600)` takes no real time. Callbacks run in a fixed order, so a
simulation with the same random seed always produces the same log.
"""

import asyncio
import heapq
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context, copy_context
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import Any, TypeVar, TypeVarTuple

from failover.model.time import Now

T = TypeVar("T")
Ts = TypeVarTuple("Ts")
START = datetime(2026, 1, 1, 12, 0, tzinfo=UTC)


class Deadlock(RuntimeError):
    """Every task waits and no timer is set, so nothing can happen any more."""


RESOLUTION_S = 1e-9
"""Timers that lie closer together than this fire in the same turn."""
PURGE_ABOVE = 100
"""With more timers than this, the cancelled ones are dropped once they are the majority. Another number changes the order of
timers of the same moment, and so the log of every seed.
"""


class _Call(float):
    """A scheduled callback. Its value is the second at which it is due, so that the heap compares plain numbers.

    `timer_of`: the loop in whose heap it waits, None once it is ready.
    """

    __slots__ = ("arguments", "callback", "context", "timer_of")
    callback: Callable[..., object] | None
    arguments: tuple[Any, ...]
    context: Context
    timer_of: VirtualLoop | None

    def cancel(self) -> None:
        if self.callback is not None and self.timer_of is not None:
            self.timer_of.cancelled_timers += 1
        self.callback, self.arguments = None, ()


class VirtualLoop(asyncio.BaseEventLoop):
    """An event loop without waits and without sockets. `mono` is its time.

    It runs callbacks in the order of asyncio's own loop, at a fraction of the cost. A callback that raises ends the loop: asyncio
    would only log the error, and the simulation would go on without what the callback does.
    """

    def __init__(self) -> None:
        super().__init__()
        self.mono = 0.0
        self.cancelled_timers = 0
        self._timers: list[_Call] = []
        self._calls: deque[_Call] = deque()

    def time(self) -> float:
        return self.mono

    def call_soon(self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None) -> Any:
        call = _Call()
        call.callback, call.arguments, call.timer_of = callback, args, None
        call.context = copy_context() if context is None else context
        self._calls.append(call)
        return call

    call_soon_threadsafe = call_soon  # the loop never blocks, so it needs no waking

    def call_at(
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        call = _Call(when)
        call.callback, call.arguments, call.timer_of = callback, args, self
        call.context = copy_context() if context is None else context
        heapq.heappush(self._timers, call)
        return call

    def call_later(
        self, delay: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        return self.call_at(self.mono + delay, callback, *args, context=context)

    def run_in_executor(self, executor: Any, func: Callable[[*Ts], T], *args: *Ts) -> asyncio.Future[T]:
        """Run the function on the loop itself, because a thread would finish at an unpredictable moment."""

        async def call() -> T:
            return func(*args)

        return self.create_task(call())

    def _run_once(self) -> None:
        """One turn of `run_forever`: jump to the next timer if nothing is ready, then run all that is due."""
        timers, calls = self._timers, self._calls
        if 2 * self.cancelled_timers > len(timers) > PURGE_ABOVE:
            timers[:] = [call for call in timers if call.callback is not None]
            heapq.heapify(timers)
            self.cancelled_timers = 0
        while timers and timers[0].callback is None:
            heapq.heappop(timers)
            self.cancelled_timers -= 1
        if not calls:
            if not timers:
                raise Deadlock("the simulation is deadlocked: all tasks wait and no timer is set")
            if timers[0] > self.mono:
                self.mono += timers[0] - self.mono
        until = self.mono + RESOLUTION_S
        while timers and timers[0] < until:
            call = heapq.heappop(timers)
            call.timer_of = None
            calls.append(call)
        for _ in range(len(calls)):
            call = calls.popleft()
            if call.callback is not None:
                call.context.run(call.callback, *call.arguments)


class VirtualClock:
    """A `Clock` that follows the event loop from which it is first read. Change `wall_offset` to make the wall clock jump."""

    def __init__(self, start: datetime = START) -> None:
        self._start = start
        self.wall_offset = timedelta()
        self._latest: tuple[float, timedelta, Now] | None = None

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        """Cached, because `get_running_loop` makes a system call."""
        return asyncio.get_running_loop()

    def now(self) -> Now:
        mono, latest = self._loop.time(), self._latest
        if latest is not None and latest[0] == mono and latest[1] is self.wall_offset:
            return latest[2]
        now = Now(mono=mono, wall=self._start + timedelta(0, mono) + self.wall_offset)
        self._latest = (mono, self.wall_offset, now)
        return now

    @property
    def mono(self) -> float:
        """The monotonic second alone."""
        return self._loop.time()

    async def sleep(self, seconds: float) -> None:
        """Like `asyncio.sleep`, which costs more: it also cancels a timer that has fired."""
        if seconds <= 0:
            await asyncio.sleep(0)
            return
        loop = self._loop
        woken: asyncio.Future[None] = asyncio.Future(loop=loop)
        timer = loop.call_at(loop.time() + seconds, _wake, woken)
        try:
            await woken
        except BaseException:
            timer.cancel()
            raise


def _wake(sleeper: asyncio.Future[None]) -> None:
    if not sleeper.done():
        sleeper.set_result(None)


def run_virtual[T](main: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine in virtual time, and return its result."""
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(main)
