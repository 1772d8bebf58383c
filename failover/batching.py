"""Lets concurrent callers share one request. For example, the journal entries of 100 applications share one `fsync`."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext


class Batcher[Input, Result]:
    """Collects concurrent `submit` calls into batches of at most `size_max`, and calls `handle` once for each batch.

    `handle` returns one result for each input. If it fails, its error is raised in every caller.

    No timer runs: a batch takes the calls of one turn of the event loop. With `lock`, batches go one at a time, and each also
    takes the calls that arrive while it waits. So a request always starts after the calls that it answers.
    """

    def __init__(
        self,
        handle: Callable[[Sequence[Input]], Awaitable[Sequence[Result]]],
        *,
        size_max: int,
        lock: asyncio.Lock | None = None,
    ) -> None:
        self._handle, self._size_max, self._lock = handle, size_max, lock
        self._open: tuple[dict[object, Input], asyncio.Task[dict[object, Result]]] | None = None

    async def submit(self, value: Input) -> Result:
        """Add `value` to a batch, and return its result.

        A cancelled call leaves its batch, unless the batch has begun. The batch is cancelled with its last caller.
        """
        if self._open is None or not 0 < len(self._open[0]) < self._size_max:
            calls: dict[object, Input] = {}
            self._open = calls, asyncio.ensure_future(self._run(calls))
        (calls, task), ticket = self._open, object()
        calls[ticket] = value
        try:
            return (await asyncio.shield(task))[ticket]
        finally:
            del calls[ticket]
            if not calls:
                task.cancel()

    async def _run(self, calls: dict[object, Input]) -> dict[object, Result]:
        async with self._lock or nullcontext():
            if self._open is not None and self._open[0] is calls:
                self._open = None
            tickets = list(calls)
            return dict(zip(tickets, await self._handle(list(calls.values())), strict=True))
