"""Waits until workloads change, by one watch for each namespace and kind. A watch stays open between two waits."""

import asyncio
from collections.abc import Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from functools import partial

from failover.kube.connection.transport import Transport
from failover.kube.reading.pages import parse_resource_version
from failover.kube.reading.stream import events
from failover.kube.workloads.objects import list_path
from failover.model.errors import TargetError
from failover.model.inventory import WorkloadState
from failover.model.ports import Clock
from failover.supervision import cancel_and_wait, start_task

POLL_S = 1.0
"""The wait where a watch is refused or breaks: the caller reads again after it."""
WATCH_S = 60


@dataclass(slots=True)
class Watch:
    """One open watch. `latest` maps each object's name to its last resourceVersion and whether it was deleted. `over`: the watch
    has ended. `broken`: it ended early or with an error.
    """

    latest: dict[str, tuple[str, bool]] = field(default_factory=dict)
    task: asyncio.Task[None] | None = None
    over: bool = False
    broken: bool = True

    def is_ahead_of(self, state: WorkloadState) -> bool:
        """Whether the watch has seen a change to the workload since `state` was read."""
        version, gone = self.latest.get(state.ref.name, (state.resource_version, True))
        if not state.exists:
            return not gone
        seen, read = parse_resource_version(version), parse_resource_version(state.resource_version)
        return seen > read if seen and read else version != state.resource_version


class WorkloadWatches:
    def __init__(self, transport: Transport, clock: Clock) -> None:
        self._transport, self._clock = transport, clock
        self._watches: dict[str, Watch] = {}
        self._news = asyncio.Event()

    async def wait_for_change(self, states: Sequence[WorkloadState], within_s: float) -> None:
        """Returns once a workload differs from `states`, or after `within_s`. Never raises TargetError."""
        watched = [(self._watch_of(list_path(one.ref)), one) for one in states]
        with suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                while not any(watch.is_ahead_of(state) for watch, state in watched):
                    if ended := [watch for watch, _ in watched if watch.over]:
                        await self._clock.sleep(POLL_S if any(one.broken for one in ended) else 0.0)
                        return
                    await self._news.wait()

    def _watch_of(self, path: str) -> Watch:
        if path not in self._watches:
            watch = self._watches[path] = Watch()
            watch.task = start_task(partial(self._follow, path, watch))
        return self._watches[path]

    async def _follow(self, path: str, watch: Watch) -> None:
        """Runs one watch. Without a resourceVersion it starts with every current object, so no change since the last read is
        missed.
        """
        began = self._clock.now().mono
        try:
            with suppress(TargetError):
                async with aclosing(events(self._transport, f"{path}?watch=1", WATCH_S)) as found:
                    async for event, identity in found:
                        watch.latest[identity.name] = (identity.resource_version, event.type == "DELETED")
                        self._wake_waiters()
                watch.broken = self._clock.now().mono - began < POLL_S
        finally:
            watch.over = True
            del self._watches[path]
            self._wake_waiters()

    def _wake_waiters(self) -> None:
        self._news.set()
        self._news = asyncio.Event()

    async def close(self) -> None:
        await cancel_and_wait(*(one.task for one in self._watches.values()))
