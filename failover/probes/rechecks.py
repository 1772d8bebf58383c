"""Sends one vantage's rechecks, within its limit. They overlap, so that a silent endpoint costs only one timeout."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from math import inf

from failover.model.bursts import ProbeKey, as_check
from failover.model.observation import ProbeDefinition, ProbeResult
from failover.model.ports import Clock
from failover.model.rechecks import (
    QUICK_RECHECKS,
    RECHECK_EVERY_S,
    RECHECKED_MAX,
    RECHECKS,
    Look,
    rechecked_after,
)
from failover.probes.rate_caps import RateCaps
from failover.supervision import Report, start_task

LOOKS_REMEMBERED = 512
BURSTS_WAIT_S, BURSTS_WAIT_EVERY_S = 6.0, 30.0
"""Bursts wait for failing rechecks this long at most, and this often: in a lossy region, some recheck fails all the time."""


@dataclass(slots=True, kw_only=True)
class RecheckSender:
    """`listed` looks a probe up in the vantage's list, `send` sends it once, and `emit` reports a result with its start."""

    clock: Clock
    listed: Callable[[ProbeKey], ProbeDefinition | None]
    send: Callable[[ProbeDefinition], Awaitable[ProbeResult]]
    emit: Callable[[ProbeDefinition, ProbeResult, float], None]
    report: Report
    caps: RateCaps
    _left: dict[ProbeKey, int] = field(default_factory=dict)
    _quick_left: dict[ProbeKey, int] = field(default_factory=dict)
    _failing: set[ProbeKey] = field(default_factory=set)
    _wait_began: float = -inf
    _obeyed: deque[str] = field(default_factory=lambda: deque(maxlen=LOOKS_REMEMBERED))
    _tasks: set[asyncio.Task[None]] = field(default_factory=set)

    def begin(self, failed: ProbeDefinition, quick: int = 0) -> None:
        """`quick`: how many of the first rechecks go at twice the rate. Rechecks that are under way keep their rate."""
        for key in rechecked_after(failed):
            if (definition := self.listed(key)) is None or not definition.rechecked:
                continue
            if key not in self._left:
                if sum(bool(one[1]) == bool(key[1]) for one in self._left) >= RECHECKED_MAX:
                    continue
                self._quick_left[key] = quick
                self._start(self._run, definition)
            self._left[key] = RECHECKS + self._quick_left[key] // 2

    def look(self, look: Look, definitions: Iterable[ProbeDefinition]) -> None:
        if look.id not in self._obeyed:
            self._obeyed.append(look.id)
            for definition in definitions:
                self.begin(definition, QUICK_RECHECKS)

    def delays_burst(self, key: ProbeKey) -> bool:
        """Whether a burst of this probe must wait. Rechecks are quick already, and both together could trip a rate limit.

        All bursts wait while the rechecks of any endpoint keep failing. That endpoint may be dead, and on a busy machine the
        handshakes of bursts would delay its suspension.
        """
        may_wait = self.clock.now().mono - self._wait_began < BURSTS_WAIT_S
        return any(self._left.get(rechecked) for rechecked in (key, *(self._failing if may_wait else ())))

    def stop(self) -> None:
        for task in self._tasks:
            task.cancel()

    def _start(self, work: Callable[[ProbeDefinition], Awaitable[None]], definition: ProbeDefinition) -> None:
        task = start_task(partial(work, definition), self.report)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _run(self, definition: ProbeDefinition) -> None:
        key = definition.key
        try:
            while self._left[key] and self.listed(key) == definition:
                self._left[key] -= 1
                await self.caps.wait_for_turn(definition)
                self._start(self._recheck, definition)
                is_quick, self._quick_left[key] = self._quick_left[key] > 0, max(0, self._quick_left[key] - 1)
                await self.clock.sleep(RECHECK_EVERY_S / 2 if is_quick else RECHECK_EVERY_S)
        finally:
            del self._left[key], self._quick_left[key]
            self._failing.discard(key)

    async def _recheck(self, definition: ProbeDefinition) -> None:
        started = self.clock.now().mono
        result = await self.send(as_check(definition))
        if not result.outcome.counts_as_failure and definition.key in self._left:
            self._left[definition.key] = 0
        elif definition.key in self._left:
            self._failing.add(definition.key)
            if started - self._wait_began >= BURSTS_WAIT_EVERY_S:
                self._wait_began = started
        self.emit(definition, result, started)
