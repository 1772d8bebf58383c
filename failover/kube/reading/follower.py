"""Keeps the controller's cache of one cluster's nodes and pods up to date, so that plans need not list them each time.

The `Follower` decides when to watch, when to list, and how long to back off after an error. A silent watch may be broken, so
freshness needs a "proof": evidence, such as a list or a watch bookmark, that the cache includes every change up to a given
time. `proven_mono` is that time on the monotonic clock.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager, suppress
from random import SystemRandom
from typing import Any
from weakref import WeakKeyDictionary

from failover.kube.connection.responses import Forbidden
from failover.kube.connection.transport import Transport
from failover.kube.reading.inventory import NodeAndPodTables
from failover.kube.reading.reader import Reader
from failover.kube.reading.stream import NEVER, SHORT_WATCH_S, Stream
from failover.kube.reading.tables import NodeTable, PodTable, TooManyPods
from failover.model.errors import LocalFault, TargetError, Throttled, Unavailable
from failover.model.inventory import missing_permission
from failover.model.policy import WorkloadRef
from failover.model.ports import Clock
from failover.model.rechecks import WatchSign
from failover.model.time import exponential_backoff_s
from failover.supervision import Report, cancel_and_wait, start_task

WATCH_S = 12
LATE_S = 4.0
"""A proof is overdue once it is older than one watch cycle plus these seconds."""
SMALL_CLUSTER_PODS = 500
"""Up to this many pods, a list is faster than waiting for a watch bookmark."""
MISSES_MAX = 2
"""After this many watches of one kind without a proof, that kind is listed again."""
LAG_S = 6.0
"""A watch still succeeds if its proof dates from up to this long before its start: another API server's cache can lag by seconds."""
FIRST_TRIES_MAX = 3
"""After this many failures, a cluster's first list loses its priority, so that it cannot starve other clusters."""
FULL_LIST_EVERY_S = 900.0
BACK_OFF_MAX_S, TOO_MANY_PODS_RETRY_S = 30.0, 300.0

LISTS_MAX = 8


class _ListSlots:
    """Limits how many clusters are listed at once. `first` queues clusters that were never listed, which go before the `others`."""

    def __init__(self) -> None:
        self.free = LISTS_MAX
        self.first: deque[asyncio.Future[None]] = deque()
        self.others: deque[asyncio.Future[None]] = deque()

    def hand_out(self) -> None:
        while self.free and (queue := self.first or self.others):
            if not (turn := queue.popleft()).done():  # else its waiter was cancelled
                self.free -= 1
                turn.set_result(None)


_LIST_SLOTS: WeakKeyDictionary[asyncio.AbstractEventLoop, _ListSlots] = WeakKeyDictionary()


class Follower:
    """Caches one cluster's nodes and pods. `interval_s`: time between proofs, as far as a watch of `WATCH_S` allows. `tell`:
    receives a message when a watch has missed changes.
    """

    def __init__(
        self, transport: Transport, reader: Reader, clock: Clock, tell: Callable[[str], None], report: Report
    ) -> None:
        self._target, self._clock, self._tell, self._random = transport.target, clock, tell, SystemRandom()
        self.interval_s = float(WATCH_S)
        self.on_sign: Callable[[WatchSign], None] = lambda sign: None
        self._workloads: frozenset[WorkloadRef] = frozenset()
        self.nodes = Stream(transport, reader, clock, NodeTable, self._wake_waiters)
        self.pods = Stream(transport, reader, clock, self._new_pod_table, self._wake_waiters)
        self._streams: tuple[Stream[Any], ...] = (self.nodes, self.pods)
        self._uid, self._unwatched = "", ""
        self._wanted_mono, self._failures, self._was_read = NEVER, 0, False
        self._misses: dict[Stream[Any], int] = dict.fromkeys(self._streams, 0)
        self._error: TargetError | None = None
        self._held_until, self._began_mono = NEVER, clock.now().mono
        self.full_list_at = clock.now().mono + FULL_LIST_EVERY_S * self._random.uniform(0.1, 1.0)
        self._news, self._hurry = asyncio.Event(), asyncio.Event()
        self._report = report
        self._task = start_task(self._run, report, restart=True)

    def _new_pod_table(self) -> PodTable:
        return PodTable(self._target, self._workloads, lambda sign: self.on_sign(sign))

    @property
    def proven_mono(self) -> float:
        return min(self.nodes.proven_mono, self.pods.proven_mono)

    @property
    def _length_s(self) -> int:
        return max(SHORT_WATCH_S + 1, min(WATCH_S, round(self.interval_s) + 2))

    @property
    def _cycle_s(self) -> float:
        """The duration of one watch cycle. A short watch ends at its bookmark; a full-length watch keeps its connection."""
        return WATCH_S if self._length_s == WATCH_S else self._length_s - 2

    # -- for those who ask ---------------------------------------------------------------------------------------------

    def expect(self, workloads: Sequence[WorkloadRef]) -> None:
        """Sets the workloads for which the next list keeps full pod details."""
        self._workloads = frozenset(workloads)

    async def tables(self, uid: str, workloads: Sequence[WorkloadRef], not_before: float) -> NodeAndPodTables:
        """Returns nodes and pods that are current as of `not_before` or later. Only the first result may be overdue, because the
        first list can be slow. Raises TargetError.
        """
        if self._uid not in ("", uid):
            self._reset()
        self._uid = uid
        overdue = self._clock.now().mono - self._cycle_s - LATE_S
        wanted = max(not_before, overdue if self._was_read else self._began_mono)
        before = self._error
        while self.proven_mono < wanted or not self.pods.table.reading.cover(workloads):
            if self._error is not None and (
                self._error is not before or self._clock.now().mono < self._held_until
            ):
                raise self._error.with_traceback(None)
            self._wanted_mono, self._workloads = (
                max(self._wanted_mono, wanted),
                self._workloads.union(workloads),
            )
            self._hurry.set()
            await self._news.wait()
        self._was_read = True
        notes = (
            (
                f"nodes and pods are listed again and again instead of being watched: {missing_permission(self._unwatched)}",
            )
            if self._unwatched
            else ()
        )
        return NodeAndPodTables(self.nodes.table, self.pods.table, self.proven_mono, notes)

    async def wait_for_proof(self, after_mono: float) -> None:
        """Waits for a proof about one interval after `after_mono`. Also returns on an error, or when the proof is overdue."""
        wanted, before = after_mono + max(self.interval_s / 2, self.interval_s - WATCH_S / 2), self._error
        with suppress(TimeoutError):
            async with asyncio.timeout(max(self.interval_s, self._cycle_s) + LATE_S - 1):
                while self.proven_mono < wanted and self._error in (None, before):
                    await self._news.wait()

    async def close(self) -> None:
        await cancel_and_wait(self._task)
        self._fail(
            Unavailable(f"the connection to {self._target} was closed by failover", target=self._target),
            float("inf"),
        )

    def _reset(self) -> None:
        """Discards all data and running reads, because the address now leads to another cluster."""
        for stream in self._streams:
            stream.forget()
        self._task.cancel()
        self._task = start_task(self._run, self._report, restart=True)

    def _wake_waiters(self) -> None:
        self._news.set()
        self._news = asyncio.Event()

    # -- following -----------------------------------------------------------------------------------------------------

    async def _run(self) -> None:
        try:
            while True:
                try:
                    await self._run_cycle()
                    self._error, self._failures = None, 0
                except TargetError as error:
                    await self._back_off(error)
        finally:
            if (task := asyncio.current_task()) is not None and not task.cancelling():
                for stream in self._streams:
                    stream.forget()
                self._fail(
                    Unavailable(
                        f"{self._target}: internal error while reading the cluster's pods; see the log",
                        target=self._target,
                    ),
                    0.0,
                )

    def _fail(self, error: TargetError, hold_s: float) -> None:
        self._error, self._held_until = error, self._clock.now().mono + hold_s
        self._wake_waiters()

    async def _back_off(self, error: TargetError) -> None:
        hold_s = (error.retry_after_s or 1.0) if isinstance(error, Throttled) else 0.0
        if isinstance(error, TooManyPods):
            self.pods.forget()
            hold_s = TOO_MANY_PODS_RETRY_S
        self._failures, self._wanted_mono = self._failures + 1, NEVER
        self._fail(error, hold_s)
        await self._clock.sleep(min(hold_s, TOO_MANY_PODS_RETRY_S))
        pause_s = self._random.uniform(0.5, 1.0) * exponential_backoff_s(self._failures, 1.0, BACK_OFF_MAX_S)
        await self._run_until_data_needed(self._clock.sleep(pause_s))

    @property
    def _is_awaited(self) -> bool:
        return self._wanted_mono > self.proven_mono or not self.pods.table.reading.cover(self._workloads)

    async def _run_until_data_needed(self, work: Coroutine[Any, Any, None]) -> bool:
        """Runs `work`, but cancels it if a caller needs fresh data. Returns whether the work finished."""
        self._hurry.clear()
        working, hurry = asyncio.ensure_future(work), asyncio.ensure_future(self._hurry.wait())
        try:
            if not (self._wanted_mono > self.proven_mono):
                await asyncio.wait((working, hurry), return_when=asyncio.FIRST_COMPLETED)
            return working.done() and working.result() is None
        finally:
            await cancel_and_wait(working, hurry)

    async def _run_cycle(self) -> None:
        """Lists the kinds that need it, then runs one watch, or pauses if no watch is possible."""
        awaited, due = self._is_awaited, self._clock.now().mono >= self.full_list_at
        small = len(self.pods.table) <= SMALL_CLUSTER_PODS and self.pods.proven_mono > NEVER
        everything = due or (awaited and (bool(self._unwatched) or small))
        if not self.pods.table.reading.cover(self._workloads):
            self.pods.version = 0
        if listed := [
            one for one in self._streams if everything or not one.version or self._misses[one] >= MISSES_MAX
        ]:
            await self._list(listed, compare=due and not awaited, alive=awaited and not self._failures)
            self._error, self._failures = None, 0
            self._wake_waiters()
            if due:
                self.full_list_at = self._clock.now().mono + FULL_LIST_EVERY_S
        if not all(one.version for one in self._streams):
            await self._run_until_data_needed(self._clock.sleep(self.interval_s))
        elif (
            any(self._misses.values())
            or self._failures
            or (awaited and not listed)
            or (len(listed) == 1 and self._is_awaited)
        ):
            await self._watch(SHORT_WATCH_S)
        elif not self._is_awaited:
            await self._run_until_data_needed(self._watch(self._length_s))

    async def _list(self, streams: Sequence[Stream[Any]], *, compare: bool, alive: bool) -> None:
        """Lists the streams again. Nodes and pods share one list slot, so their data is of similar age.

        Unless the cluster is known to be `alive`, a small read comes first, so that an unreachable cluster takes no slot.
        `compare`: report changes that the watch has missed.
        """
        if not alive:
            await self.nodes.ask()
        before = [(one, one.table, one.version) for one in streams]
        async with acquire_list_slot(first=self.proven_mono == NEVER and self._failures < FIRST_TRIES_MAX):
            for stream in streams:
                await stream.list()
                self._misses[stream] = 0
                self._wake_waiters()
        for stream, table, version in before:
            if compare and version and (lost := await stream.lost_changes(table, version)):
                self._tell(
                    f"{self._target}: the watch missed changes to {lost} {table.kind}; a "
                    "full list has corrected the controller's cache"
                )

    async def _watch(self, length_s: int) -> None:
        lagging = self._clock.now().mono - LAG_S
        to_beat = {one: max(one.proven_mono, lagging) for one in self._streams}
        parts = [
            asyncio.ensure_future(one.watch(length_s, until_proven=length_s < WATCH_S))
            for one in self._streams
        ]
        try:
            for part in asyncio.as_completed(parts):
                await part
                if not all(one.version for one in self._streams):
                    break
            self._unwatched = ""
        except Forbidden:
            self._unwatched = "watch nodes and pods"
        except Throttled, LocalFault, TooManyPods:
            raise
        except TargetError:
            if not self._failures and not any(self._misses.values()):
                self.on_sign(WatchSign())
            if length_s == SHORT_WATCH_S:
                await self.nodes.ask()  # tells a cut watch from a cluster that does not answer
        finally:
            await cancel_and_wait(*parts)
        await self._after_watch(to_beat, length_s)

    async def _after_watch(self, to_beat: dict[Stream[Any], float], length_s: int) -> None:
        """Counts a miss for each stream whose proof is no newer than its time in `to_beat`. If watching is forbidden, falls back
        to lists.
        """
        if self._unwatched:
            self._misses = dict.fromkeys(self._streams, MISSES_MAX)
            await self._run_until_data_needed(
                self._clock.sleep(self.proven_mono + self.interval_s - self._clock.now().mono)
            )
            return
        self._misses = {
            one: 0 if one.proven_mono > to_beat[one] else count + 1 for one, count in self._misses.items()
        }
        if any(self._misses.values()) and length_s > SHORT_WATCH_S:
            await self._run_until_data_needed(self._clock.sleep(self._random.uniform(0.1, 1.0)))


@asynccontextmanager
async def acquire_list_slot(*, first: bool) -> AsyncIterator[None]:
    """Waits for one of the `LISTS_MAX` slots for listing nodes and pods, and holds it.

    All clusters share the slots. A cluster's first list has priority over repeated lists.
    """
    loop = asyncio.get_running_loop()
    places, turn = _LIST_SLOTS.setdefault(loop, _ListSlots()), loop.create_future()
    (places.first if first else places.others).append(turn)
    places.hand_out()
    try:
        await turn
        yield
    finally:
        if turn.done() and not turn.cancelled():
            places.free += 1
            places.hand_out()
