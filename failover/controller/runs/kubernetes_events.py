"""Writes a Kubernetes Event for each scaled workload, so that `kubectl describe` shows who changed it. Best effort."""

import asyncio
from collections import deque
from functools import partial

from failover.controller.state.context import Context
from failover.model.changes import Intent, ScaleChange
from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.permit import Permit
from failover.supervision import cancel_and_wait, start_task

BACKLOG_MAX = 1000
PAUSE_S = 0.02
DELAY_S = 1.0
"""Delays Events so that the run's changes, which are more important, are sent first."""
FLUSH_S = 5.0
"""How long a command that has ended waits for its Events."""


class EventWriter:
    """Writes Events in the background, one at a time for each cluster. It delays no change and never retries."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._waiting: dict[str, deque[tuple[Intent, ScaleChange, Permit]]] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._delayed: set[str] = set()
        self._hurries = False

    def put(self, intent: Intent, change: ScaleChange, permit: Permit) -> None:
        """Queue the Event of one change, to be written under the change's own permit."""
        queue = self._waiting.setdefault(change.cluster, deque(maxlen=BACKLOG_MAX))
        queue.append((intent, change, permit))
        task = self._tasks.get(change.cluster)
        if task is None or task.done():
            self._delayed.add(change.cluster)
            self._tasks[change.cluster] = start_task(
                partial(self._write_later, change.cluster), self._context.report_defect
            )

    async def flush(self) -> None:
        """Write all queued Events without delays, and wait for that for `FLUSH_S` at most."""
        self._hurries = True
        while self._delayed:
            cluster = self._delayed.pop()
            self._tasks[cluster].cancel()
            self._tasks[cluster] = start_task(partial(self._write, cluster), self._context.report_defect)
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=FLUSH_S)

    async def stop(self) -> None:
        """Drop all queued Events."""
        await cancel_and_wait(*self._tasks.values())
        self._tasks.clear()
        self._waiting.clear()
        self._delayed.clear()

    async def _write_later(self, cluster: str) -> None:
        await self._context.ports.clock.sleep(DELAY_S)
        self._delayed.discard(cluster)
        await self._write(cluster)

    async def _write(self, cluster: str) -> None:
        queue = self._waiting[cluster]
        port = self._context.ports.clusters.get(ClusterName(cluster))
        while queue and port is not None:
            intent, change, permit = queue.popleft()
            if not self._context.leadership.acting(self._context.now()):
                return
            message = (
                f"{change.field} {change.before} -> {change.after} by failover (epoch {int(intent.epoch)}, run {intent.run}, "
                f"{intent.actor}): {intent.reason}"
            )
            try:
                await port.record_event(permit, change, message)
            except TargetError as error:
                self._context.emit_event("event.lost", f"{cluster}: {error}", target=cluster)
                queue.clear()
                return
            if not self._hurries:
                await self._context.ports.clock.sleep(PAUSE_S)
