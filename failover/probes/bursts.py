"""Sends the bursts that the leader has ordered from one vantage, within the vantage's own limit."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial

from failover.model.bursts import (
    ROUND_PROBES,
    ROUND_S,
    TARGETS_MAX,
    BurstOrder,
    ProbeKey,
    as_check,
    sum_round,
)
from failover.model.observation import ProbeDefinition, ProbeResult
from failover.model.ports import Clock
from failover.probes.rate_caps import RateCaps
from failover.supervision import Report, start_task

ORDER_VALID_S = 3.0
"""Bursts end when the leader stops repeating its order."""


@dataclass(slots=True, kw_only=True)
class BurstSender:
    """`listed` looks a probe up in the vantage's list, `send` sends it once, and `emit` reports a result with its count and start."""

    clock: Clock
    listed: Callable[[ProbeKey], ProbeDefinition | None]
    send: Callable[[ProbeDefinition], Awaitable[ProbeResult]]
    emit: Callable[[ProbeDefinition, ProbeResult, int, float], None]
    report: Report
    caps: RateCaps
    must_wait: Callable[[ProbeKey], bool]
    _order: BurstOrder | None = None
    _valid_until: float = 0.0
    _tasks: dict[ProbeKey, asyncio.Task[None]] = field(default_factory=dict)

    def follow(self, order: BurstOrder | None) -> None:
        """Starts the ordered bursts. Others finish their round first, so changing orders cannot raise the rate."""
        self._order, self._valid_until = order, self.clock.now().mono + ORDER_VALID_S
        self._tasks = {key: task for key, task in self._tasks.items() if not task.done()}
        for key in order.targets if order else ():
            if key not in self._tasks and len(self._tasks) < TARGETS_MAX and self.listed(key):
                self._tasks[key] = start_task(partial(self._run, key), self.report)

    def stop(self) -> None:
        for task in self._tasks.values():
            task.cancel()

    async def _run(self, key: ProbeKey) -> None:
        """Reports only whole rounds. Time-outs end last, so part of a round would look too good."""
        while (order := self._order) and key in order.targets and (definition := self.listed(key)):
            began, request = self.clock.now().mono, as_check(definition)
            if began > self._valid_until or self.must_wait(key):
                return
            results = await asyncio.gather(*(self._send_nth(request, one) for one in range(ROUND_PROBES)))
            for result, count in sum_round(results, order.slow_ms):
                self.emit(definition, result, count, began)
            await self.clock.sleep(began + ROUND_S - self.clock.now().mono)

    async def _send_nth(self, request: ProbeDefinition, number: int) -> ProbeResult:
        await self.clock.sleep(number * ROUND_S / ROUND_PROBES)
        await self.caps.wait_for_turn(request)
        return await self.send(request)
