"""Caches one kind of object by list and watch, and proves how fresh that cache (the "table") is.

A silent watch proves nothing, so a consistent read fetches the cluster's current resourceVersion. Once the watch reaches that
version, the table is as fresh as that read. Versions come from etcd, so this also holds when the read and the watch use
different API servers. The watch may then lag behind the reads, and an earlier read still counts when the watch reaches it.
"""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from typing import Any

from msgspec import Raw, Struct, json

from failover.kube.connection.responses import ListExpired, NoAnswer
from failover.kube.connection.transport import Transport
from failover.kube.reading.pages import parse_resource_version
from failover.kube.reading.reader import LIST_ATTEMPTS_MAX, METADATA_ONLY, RAW, ListProgress, Reader
from failover.kube.reading.shapes import ObjectIdentity, WatchedObject
from failover.kube.reading.tables import ObjectTable, count_mismatches
from failover.model.errors import TargetError, Throttled, Unavailable
from failover.model.ports import Clock
from failover.supervision import cancel_and_wait

NEVER = float("-inf")
SHORT_WATCH_S = 3
"""An API server sends a bookmark about 2 s before the end of a watch, up to a second earlier or later, and none in a shorter watch."""
ASK_BEFORE_END_S = 3.2
HANGS_AFTER_S = 6.0
PENDING_READS_MAX = 8


class WatchEvent(Struct, gc=False):
    type: str
    object: Raw


_EVENT, _IDENTIFIED = json.Decoder(WatchEvent), json.Decoder(WatchedObject)


async def events(
    transport: Transport, path: str, length_s: int
) -> AsyncGenerator[tuple[WatchEvent, ObjectIdentity]]:
    """Yields the events of one watch. `path` must include a query. Raises ListExpired for a version that is too old, and any other
    TargetError.
    """
    query = f"{path}&timeoutSeconds={length_s}"
    async with aclosing(transport.connection.lines(query, length_s + HANGS_AFTER_S)) as lines:
        async for line in lines:
            try:
                event = _EVENT.decode(line)
                about = _IDENTIFIED.decode(event.object)
            except (ValueError, RecursionError) as error:
                raise ListExpired(
                    f"{transport.target}: a watch has an event that cannot be read ({error})",
                    target=transport.target,
                ) from None
            if event.type == "ERROR":
                sentence = f"{transport.target}: a watch ended with error code {about.code}"
                if about.code == 429:
                    raise Throttled(sentence, target=transport.target, retry_after_s=None)
                raise (ListExpired if about.code == 410 else Unavailable)(sentence, target=transport.target)
            yield event, about.metadata or ObjectIdentity()


class Stream[TableT: ObjectTable[Any]]:
    """Lists and watches one kind. `version`: where the next watch resumes; 0 if a new list is needed, until which the old table is
    kept and ages. The methods raise TargetError.
    """

    def __init__(
        self,
        transport: Transport,
        reader: Reader,
        clock: Clock,
        make: Callable[[], TableT],
        on_proof: Callable[[], None],
    ) -> None:
        self._transport, self._reader, self._clock, self._make, self._on_proof = (
            transport,
            reader,
            clock,
            make,
            on_proof,
        )
        self.table, self.version, self.proven_mono = make(), 0, NEVER
        self._asked: deque[tuple[float, int]] = deque(maxlen=PENDING_READS_MAX)
        """The reads that the watch has not reached: when each began, and its version."""
        self._unfinished: tuple[float, TableT, ListProgress] | None = None
        self._read_s = 0.0

    def forget(self) -> None:
        """Discards the table and its proof of freshness, so that no caller receives the empty table."""
        self.table, self.version, self.proven_mono, self._unfinished = self._make(), 0, NEVER, None
        self._asked.clear()

    async def list(self) -> None:
        """Lists all objects. A list that timed out is resumed, and the table is then as old as that list's first page."""
        for left in reversed(range(LIST_ATTEMPTS_MAX)):
            began, table, progress = self._unfinished or (
                self._clock.now().mono,
                self._make(),
                ListProgress(),
            )
            if not progress.more:
                began, table = self._clock.now().mono, self._make()
            self._unfinished = None
            try:
                version = await self._reader.fill_table(table, progress)
            except NoAnswer:
                self._unfinished = (began, table, progress)
                raise
            except ListExpired:
                if not left:
                    raise
            else:
                self.table, self.version, self.proven_mono = table, version, began
                self._asked.clear()
                return

    async def lost_changes(self, table: TableT, version: int) -> int:
        """Counts the objects that a watch got wrong. Called right after a list: brings the earlier `table` to the list's version,
        and compares the two.
        """
        if version != self.version:
            with suppress(TargetError):
                async with aclosing(self._events(version, SHORT_WATCH_S)) as found:
                    async for event, version in found:
                        if version <= self.version:
                            _apply(table, event)
                        if version >= self.version:
                            return count_mismatches(table, self.table)
            return 0
        return count_mismatches(table, self.table)

    async def ask(self) -> None:
        """Reads the cluster's current resourceVersion. Once the watch reaches it, `proven_mono` advances to the time of this read."""
        began, reached = self._clock.now().mono, self.version
        text = await self._transport.read(f"/api/v1/{self.table.kind}?limit=1", METADATA_ONLY)
        try:
            version = RAW.decode(text).version
        except ValueError:
            version = 0
        self._read_s = min(2.0, self._clock.now().mono - began)
        if (
            version < reached or not version
        ):  # a backup was restored, and a watch from the future is silent for ever
            self.version = 0
        elif self.version:
            self._asked.append((began, version))
            self._update_freshness()

    async def watch(self, length_s: int, *, until_proven: bool) -> None:
        """Runs one watch, and proves the table fresh if the watch catches up. `until_proven`: stop after that proof."""
        began = self._clock.now().mono
        if length_s <= SHORT_WATCH_S:
            await self.ask()
        if not self.version or (until_proven and self.proven_mono >= began):
            return
        parts = {asyncio.ensure_future(self._follow(length_s, began if until_proven else float("inf")))}
        if length_s > SHORT_WATCH_S:
            parts.add(asyncio.ensure_future(self._read_version_later(length_s, until_proven)))
        try:
            for done in (await asyncio.wait(parts, return_when=asyncio.FIRST_COMPLETED))[0]:
                done.result()
        except ListExpired:
            self.version = 0
        finally:
            await cancel_and_wait(*parts)

    async def _read_version_later(self, length_s: int, until_proven: bool) -> None:
        """Reads the cluster's version shortly before the bookmark is due. Returns only when the watch is no longer useful; a
        proven watch still lasts until the time of its bookmark.
        """
        began = self._clock.now().mono
        await self._clock.sleep(length_s - ASK_BEFORE_END_S - self._read_s)
        await self.ask()
        if self.version:
            await self._clock.sleep(began + length_s - 2 - self._clock.now().mono)
            if not (until_proven and self.proven_mono >= began):
                await asyncio.Event().wait()

    async def _follow(self, length_s: int, until_mono: float) -> None:
        """Applies one watch's events to the table. May stop early once the table is proven fresh as of `until_mono`."""
        ends = self._clock.now().mono + length_s - SHORT_WATCH_S
        async with aclosing(self._events(self.version, length_s)) as found:
            async for event, version in found:
                if not self.version or (version <= self.version and event.type != "BOOKMARK"):
                    self.version = 0
                    return
                _apply(self.table, event)
                self.version = max(self.version, version)
                self._update_freshness()
                if self.proven_mono >= until_mono and self._clock.now().mono >= ends:
                    return

    async def _events(self, since: int, length_s: int) -> AsyncGenerator[tuple[WatchEvent, int]]:
        path = f"/api/v1/{self.table.kind}?watch=1&allowWatchBookmarks=true&resourceVersion={since}{self.table.selector}"
        async with aclosing(events(self._transport, path, length_s)) as found:
            async for event, identity in found:
                yield event, parse_resource_version(identity.resource_version)

    def _update_freshness(self) -> None:
        while self._asked and self.version >= self._asked[0][1]:
            self.proven_mono = max(self.proven_mono, self._asked.popleft()[0])
            self._unfinished = None
            self._on_proof()


def _apply(table: ObjectTable[Any], event: WatchEvent) -> None:
    if event.type != "BOOKMARK":
        table.put(table.decoder.decode_one(event.object), gone=event.type == "DELETED")
