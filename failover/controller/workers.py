"""Computes forecasts and large plans in other processes, so that probes, the lease and commands never wait for them.

There are two workers, so a failover's plan never waits behind a forecast. Each starts with its first call. Both are forked from
one server process that has imported the planner, so they share most of their memory, and a new one is there in milliseconds.
"""

import asyncio
import importlib
import multiprocessing
import pickle
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from multiprocessing.process import BaseProcess
from typing import Any

from failover.controller.worker_process import LENGTH_BYTES, framed, serve_calls
from failover.model.errors import WorkerFailed
from failover.model.policy import Policy
from failover.model.snapshot import Snapshot
from failover.supervision import start_thread

LARGE_PLACES = 300
"""With this many pairs of workload and cluster, a plan takes about 0.1 s. Handing it to a worker takes a twentieth of that."""
OBJECTS_PER_PLACE = 10
"""This many live objects of a deploy count as one such pair."""
ATTEMPTS = 2
FORECAST_NICENESS = 5
"""Where CPU is short, a forecast gets a third of what the controller or a plan gets."""
WARM_EVERY_S = 5.0
ENGINE = "failover.planner.placement.engine.solve_cache"
"""The planner imports it, and with it numpy, only when it first places replicas. That takes half a second."""
PRELOADED = ["failover.controller.worker_process", "failover.forecast", ENGINE]

LogLine = Callable[[str], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerLimits:
    start_s: float = 30.0
    """The first start imports the planner, which takes a second of CPU."""
    silence_s: float = 10.0
    """A worker that misses ten heartbeats is frozen."""
    call_s: float = 120.0
    """Many times the plan of the largest measured fleet on a fifth of a core."""


class WorkerLost(WorkerFailed):
    """The worker did not start, ended or froze. The call itself may be sound."""


def is_large(policy: Policy, snapshot: Snapshot | None = None) -> bool:
    """Whether a plan would hold up the event loop. `policy` has the workloads that its selectors find now."""
    places = sum((len(one.workloads) + len(one.dns)) * len(one.clusters) for one in policy.applications)
    objects = sum(len(seen.states) for seen in snapshot.objects) if snapshot else 0
    return places + objects / OBJECTS_PER_PLACE >= LARGE_PLACES


class WorkerCompute:
    """The `Compute` port of a running controller. `report` gets a sentence whenever a worker is lost."""

    def __init__(self, report: LogLine, limits: WorkerLimits | None = None) -> None:
        limits, self._report = limits or WorkerLimits(), report
        self._planner = Worker("plans", report, limits, niceness=0)
        self._forecaster = Worker("forecasts", report, limits, niceness=FORECAST_NICENESS)

    async def run[T](
        self,
        function: Callable[..., T],
        snapshot: Snapshot,
        policy: Policy,
        /,
        *arguments: Any,
        can_wait: bool = False,
    ) -> T:
        if is_large(policy, snapshot):
            if can_wait:
                return await self.forecast(function, snapshot, policy, *arguments)
            try:
                return await self._planner.call(function, snapshot, policy, *arguments)
            except WorkerLost:
                # A loop that stalls for seconds is better than no failover.
                self._report("no worker process can make the plan, so the controller makes it itself")
        return function(snapshot, policy, *arguments)

    async def forecast[T](self, function: Callable[..., T], *arguments: Any) -> T:
        return await self._forecaster.call(function, *arguments)

    async def keep_warm(self, policy: Callable[[], Policy]) -> None:
        """Spares the first failover the planner's imports and, once the fleet is large, the start of its worker."""
        await asyncio.to_thread(importlib.import_module, ENGINE)
        while not is_large(policy()):  # noqa: ASYNC110 - selectors, deploys and pushes all change the policy
            await asyncio.sleep(WARM_EVERY_S)
        with suppress(WorkerFailed):  # it was reported, and the first plan tries again
            await self._planner.call(int)

    def close(self) -> None:
        """Ends the workers, with whatever they compute."""
        self._planner.close()
        self._forecaster.close()


class Worker:
    """One process, which computes one call at a time. It is replaced when it ends or freezes."""

    def __init__(self, purpose: str, report: LogLine, limits: WorkerLimits, *, niceness: int) -> None:
        self._name, self._report = f"the worker process for {purpose}", report
        self._limits, self._niceness = limits, niceness
        self._turn, self._is_closed = asyncio.Lock(), False
        self._process: BaseProcess | None = None
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def call[T](self, function: Callable[..., T], *arguments: Any) -> T:
        """Raises the function's own error, or WorkerFailed."""
        call = pickle.dumps((function, arguments))
        async with self._turn:
            answer = await self._answer_with_retries(call)
        result: T
        result, error = pickle.loads(answer)  # noqa: S301 - only the worker holds the other end
        if error is not None:
            raise error
        return result

    def close(self) -> None:
        """Ends the process for good. A call under way fails."""
        self._is_closed = True
        self._stop()

    def _stop(self) -> None:
        process, streams, self._process, self._streams = self._process, self._streams, None, None
        if streams is not None:
            streams[1].transport.abort()
        if process is not None and process.is_alive():
            process.kill()

    async def _answer_with_retries(self, call: bytes) -> bytes:
        attempts = 0
        while not self._is_closed:
            try:
                return await self._answer(call)
            except WorkerLost as error:
                if self._is_closed:
                    break
                self._report(str(error))
                attempts += 1
                if attempts == ATTEMPTS:
                    raise
        raise WorkerFailed("the controller is stopping")

    async def _answer(self, call: bytes) -> bytes:
        try:
            reader, writer = self._streams or await self._start()
            writer.write(framed(call))
            async with asyncio.timeout(self._limits.call_s):
                while not (answer := await self._next_message(reader)):
                    pass  # a heartbeat
        except BaseException as error:
            # Also for a cancelled caller: the worker would go on, and its answer would reach the next caller.
            self._stop()
            if isinstance(error, TimeoutError):  # the same call would take as long again
                sentence = (
                    f"{self._name} was stopped, because it had not finished in {self._limits.call_s:g} s"
                )
                raise WorkerFailed(sentence) from None
            raise
        return answer

    async def _next_message(self, reader: asyncio.StreamReader) -> bytes:
        try:
            async with asyncio.timeout(self._limits.silence_s):
                return await reader.readexactly(int.from_bytes(await reader.readexactly(LENGTH_BYTES)))
        except TimeoutError:
            raise WorkerLost(f"{self._name} has not answered for {self._limits.silence_s:g} s") from None
        except EOFError, OSError:
            raise WorkerLost(f"{self._name} has ended, perhaps for lack of memory") from None

    async def _start(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        try:
            ours, theirs = socket.socketpair()
            starting = start_thread(partial(_fork_worker, theirs, self._niceness))
            self._streams = await asyncio.open_connection(sock=ours)
            async with asyncio.timeout(self._limits.start_s):
                self._process = await asyncio.wrap_future(starting)
        except (OSError, EOFError, RuntimeError) as error:
            why = str(error) or f"it took more than {self._limits.start_s:g} s"
            raise WorkerLost(f"{self._name} could not be started: {why}") from None
        return self._streams


def _fork_worker(connection: socket.socket, niceness: int) -> BaseProcess:
    """Blocks until the server process has imported the planner. gRPC would not survive a fork of the controller itself."""
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(PRELOADED)
    with connection:
        process = context.Process(target=serve_calls, args=(connection, niceness), daemon=True)
        process.start()
    return process
