"""Reads the store for remote clients without blocking the controller's event loop."""

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import msgspec

from failover.controller.state.deletions import DELETIONS_KEY
from failover.controller.state.releases import RELEASE_KEY
from failover.execution.journal.checkpoint import CHECKPOINT_KEY
from failover.model.api import ENTRIES_MAX, Page
from failover.model.ports import Store, StoreReader
from failover.model.traffic_history import TRAFFIC_KEY
from failover.store.copier import contents_of, read_from
from failover.store.reader import open_reader
from failover.store.segments import next_segment, text_of_segment

CACHE_S = 0.2
"""Polling clients share one cached read for this long."""


class StoreReads:
    """Answers remote clients' read requests. Each method returns JSON, and may raise NoStore or StoreError."""

    def __init__(self, state: Path, store: Store) -> None:
        self._state, self._store = state, store
        # The journal has a thread of its own: a long page must not keep `hello` waiting.
        self._quick, self._slow = ThreadPoolExecutor(max_workers=1), ThreadPoolExecutor(max_workers=1)
        self._shared: dict[str, tuple[float, int, asyncio.Future[bytes]]] = {}

    async def status(self, head: int) -> bytes:
        """Return the status document.

        `head` is the number of the last journal entry. It is part of the cache key, so a read from before a command is not
        reused after it.
        """

        async def read() -> bytes:
            return (await self._store.get("status") or (0, "null"))[1].encode()

        return await self._cached_read("status", head, read)

    async def standing(self, head: int) -> bytes:
        """Return the current leader, the number and hash of the last journal entry, and the installation's ID."""

        def read(reader: StoreReader) -> dict[str, Any]:
            return {"leader": reader.leader(), "head": reader.head(), "install_id": reader.install_id()}

        return await self._cached_read("standing", head, lambda: self._in_thread(self._quick, read))

    async def journal(self, page: Page) -> bytes:
        def read(reader: StoreReader) -> dict[str, Any]:
            rows = reader.entries(
                after=min(max(page.after, 0), 2**62), run=page.run, limit=min(max(page.limit, 1), ENTRIES_MAX)
            )
            return {"entries": [{key: value for key, value in row.items() if key != "entry"} for row in rows]}

        return await self._in_thread(self._slow, read)

    async def deployed(self, application: str) -> bytes:
        found = await self._store.get(f"{RELEASE_KEY}{application}" if application else DELETIONS_KEY)
        return (found or (0, "null"))[1].encode()

    async def traffic(self, slot: str) -> bytes:
        found = await self._store.get(f"{TRAFFIC_KEY}/{slot}" if slot else TRAFFIC_KEY)
        return (found or (0, "null"))[1].encode()

    async def backup(self) -> tuple[bytes, int]:
        """Return the store's documents, and the number of the last journal entry at that moment."""

        def encoded() -> tuple[bytes, int]:
            contents = read_from(self._state, contents_of)
            return msgspec.json.encode(contents), contents.head

        return await asyncio.get_running_loop().run_in_executor(self._slow, encoded)

    async def segment(self, after: int) -> tuple[bytes, int]:
        """Return the next compressed batch of journal entries after entry `after`, and its last entry's number or 0."""

        def encoded() -> tuple[bytes, int]:
            found = read_from(self._state, lambda store: next_segment(store, min(max(after, 0), 2**62)))
            return msgspec.json.encode(
                {"segment": found and text_of_segment(found)}
            ), found.last if found else 0

        return await asyncio.get_running_loop().run_in_executor(self._slow, encoded)

    async def checkpoint(self) -> bytes:
        return b'{"checkpoint":%b}' % (await self._store.get(CHECKPOINT_KEY) or (0, "null"))[1].encode()

    async def _cached_read(self, name: str, head: int, read: Callable[[], Any]) -> bytes:
        at, known, found = self._shared.get(name, (0.0, -1, None))
        if found is None or known != head or time.monotonic() - at > CACHE_S:
            found = asyncio.ensure_future(read())
            found.add_done_callback(lambda done: done.cancelled() or done.exception())
            self._shared[name] = (time.monotonic(), head, found)
        return await asyncio.shield(found)

    async def _in_thread(self, worker: ThreadPoolExecutor, read: Callable[[StoreReader], Any]) -> bytes:
        def encoded() -> bytes:
            with open_reader(self._state) as reader:
                return msgspec.json.encode(read(reader))

        return await asyncio.get_running_loop().run_in_executor(worker, encoded)
