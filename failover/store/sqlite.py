"""Keeps a controller's state in one SQLite file: the journal, JSON documents such as the status, and the leader's lease.

There is one connection for writing and one for reading, each in a thread of its own. Each new leader gets a higher number, its
epoch, which every journal append checks inside its own transaction. No lock is held in between, so that a command can take over
from a controller that is gone.
"""

import asyncio
import os
import sqlite3
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from functools import cache, partial
from pathlib import Path
from typing import Any, TypeVar

from failover.batching import Batcher
from failover.execution.runs.hash_chain import genesis
from failover.model.errors import Conflict, NotLeader, StaleEpoch, StoreUnavailable
from failover.model.ids import Epoch
from failover.model.journal import Entry, JournalEntry
from failover.model.ports import Clock, Lease
from failover.model.store_space import Space
from failover.store.disk_reserve import RESERVE_BYTES, DiskReserve, volume_of
from failover.store.journal_lines import chain_entries, entry_of
from failover.store.opening import (
    connect,
    in_store_thread,
    insert_lines,
    install_id_of,
    open_file,
    transaction,
)
from failover.store.processes import identity, provably_gone
from failover.store.retention import delete_until, expired_until
from failover.store.schema import FILE_NAME
from failover.store.segments import seal_oldest, sealed_end, select_lines

T = TypeVar("T")
BUSY_TIMEOUT_MS = 3000
ALL = 2**62
APPENDS_AT_ONCE_MAX = 200
_Append = tuple[Epoch, datetime, Sequence[tuple[str, Entry]]]
_Appended = tuple[JournalEntry, ...] | StaleEpoch


@dataclass(slots=True, kw_only=True)
class SQLiteLease:
    """A lease that this process holds."""

    holder: str
    epoch: Epoch
    expires_mono: float


class SQLiteStore:
    """One database file. Open with `SQLiteStore.open`; close when done."""

    def __init__(
        self,
        path: Path,
        clock: Clock,
        *,
        busy_timeout_ms: int = BUSY_TIMEOUT_MS,
        reserve_bytes: int = RESERVE_BYTES,
    ) -> None:
        self._path = path
        self._clock = clock
        self._busy_timeout_ms = busy_timeout_ms
        self._writing = ThreadPoolExecutor(max_workers=1, thread_name_prefix="store-write")
        self._reading = ThreadPoolExecutor(max_workers=1, thread_name_prefix="store-read")
        self._writer: sqlite3.Connection | None = None
        self._reader: sqlite3.Connection | None = None
        self._reserve = DiskReserve(path.parent, reserve_bytes)
        self._file: os.stat_result | None = None
        self._appends = Batcher(self._append_all, size_max=APPENDS_AT_ONCE_MAX, lock=asyncio.Lock())
        self.install_id = ""

    @classmethod
    async def open(
        cls,
        directory: Path,
        clock: Clock,
        *,
        busy_timeout_ms: int = BUSY_TIMEOUT_MS,
        reserve_bytes: int = RESERVE_BYTES,
    ) -> SQLiteStore:
        """Opens or creates `failover.db` in a directory (mode 0700), and checks it.

        Raises StoreUnavailable (locked, full, read-only) and StoreDoubt (truncated, damaged, newer, another program's).
        """
        store = cls(
            directory / FILE_NAME, clock, busy_timeout_ms=busy_timeout_ms, reserve_bytes=reserve_bytes
        )
        try:
            await store._write(store._open)
        except BaseException:
            await store.close()
            raise
        return store

    def _open(self) -> None:
        self._writer = open_file(self._path, busy_timeout_ms=self._busy_timeout_ms)
        self._reader = connect(self._path, self._busy_timeout_ms)
        self._reader.execute("PRAGMA query_only = ON")
        self.install_id = install_id_of(self._writer)
        self._file = self._path.stat()

    def _require_same_file(self) -> None:
        """Raises if the file was deleted or replaced. SQLite would keep writing entries that no other process could find (I28)."""
        try:
            same = self._file is None or os.path.samestat(self._file, self._path.stat())
        except OSError:
            same = False
        if not same:
            raise StoreUnavailable(
                f"{self._path} was deleted or replaced while it was open; make sure that the correct "
                "store file is at that path, then restart the controller"
            )

    @property
    def disk_warning(self) -> str:
        """What to do about a full disk while the reserve is in use; "" otherwise."""
        return self._reserve.warning

    # -- documents -----------------------------------------------------------------------------------------------------

    async def get(self, key: str) -> tuple[int, str] | None:
        """(version, JSON text) of a document, or None."""

        def read() -> tuple[int, str] | None:
            row = self._read_connection.execute(
                "SELECT version, value FROM documents WHERE key = ?", (key,)
            ).fetchone()
            return (row[0], row[1]) if row else None

        return await self._read(read)

    async def cas(self, key: str, expected_version: int, value: str, *, epoch: Epoch | None = None) -> int:
        """Write a document if its version is as expected (0: it must not exist). Returns the new version. Raises
        Conflict.
        """

        def write() -> int:
            database = self._write_connection
            with transaction(database):
                if epoch is not None:
                    self._require_epoch(database, epoch)
                row = database.execute("SELECT version FROM documents WHERE key = ?", (key,)).fetchone()
                current = int(row[0]) if row else 0
                if current != expected_version:
                    raise Conflict(
                        f"write conflict in the store: document {key} is at version {current}, not the expected version {expected_version}",
                        target="store",
                    )
                database.execute(
                    "INSERT INTO documents VALUES (?, ?, ?) ON CONFLICT (key) DO UPDATE SET version = excluded.version, "
                    "value = excluded.value",
                    (key, current + 1, value),
                )
            return current + 1

        return await self._write(write)

    # -- journal -------------------------------------------------------------------------------------------------------

    async def append_batch(
        self, epoch: Epoch, entries: Sequence[tuple[str, Entry]]
    ) -> tuple[JournalEntry, ...]:
        """Append entries in one transaction. They are on disk when this returns.

        Raises StaleEpoch if `epoch` is no longer the leader's. An expired lease is accepted: the lease is checked before each
        change, and the result of the last change must still be recorded afterwards.
        """
        written = await self._appends.submit((epoch, self._clock.now().wall, entries))
        if isinstance(written, StaleEpoch):
            raise written
        return written

    async def _append_all(self, appends: Sequence[_Append]) -> list[_Appended]:
        """Appends that wait at the same time share one transaction. Each has its own epoch checked."""

        def write() -> list[_Appended]:
            database, results, new_lines = self._write_connection, list[_Appended](), []
            with transaction(database):
                head, require_epoch = self._head(database), cache(partial(self._require_epoch, database))
                for epoch, at, entries in appends:
                    try:
                        require_epoch(epoch)
                    except StaleEpoch as error:
                        results.append(error)
                        continue
                    written, lines = chain_entries(entries, epoch, at, head)
                    head = (written[-1].sequence, written[-1].hash) if written else head
                    results.append(written)
                    new_lines += lines
                insert_lines(database, new_lines)
            return results

        return await self._write(write)

    async def entries(
        self, *, after: int = 0, run: str | None = None, limit: int = ALL
    ) -> tuple[JournalEntry, ...]:
        """Entries after a sequence number, of one run or of all."""
        return await self._read(
            lambda: tuple(map(entry_of, select_lines(self._read_connection, after, run, limit)))
        )

    async def head(self) -> tuple[int, str]:
        """Return the last journal entry's number and hash, or 0 and the chain's initial hash for an empty journal.

        Vantages remember it, so that a controller can notice that its journal has lost entries (safety rule I28).
        """
        return await self._read(lambda: self._head(self._read_connection))

    async def volume(self) -> Space:
        return await self._read(lambda: volume_of(self._read_connection, self._path.parent))

    async def seal(self) -> bool:
        return await seal_oldest(
            lambda work: self._read(lambda: work(self._read_connection)), self._change_segments
        )

    async def _change_segments(self, work: Callable[[sqlite3.Connection], object]) -> None:
        def write() -> None:
            with transaction(self._write_connection):
                work(self._write_connection)

        await self._write(write)

    async def expired_until(self, before: datetime, at_most: int) -> int:
        return await self._read(lambda: expired_until(self._read_connection, before, at_most))

    async def delete_until(self, until: int) -> None:
        await self._change_segments(lambda database: delete_until(database, until))

    async def sealed_until(self) -> int:
        return await self._read(lambda: sealed_end(self._read_connection)[0])

    # -- leadership ----------------------------------------------------------------------------------------------------

    async def acquire(
        self,
        holder: str,
        *,
        boot_id: str,
        process: int,
        seconds: float,
        minimum_epoch: int = 0,
        take_over: bool = False,
    ) -> Lease:
        """Become the leader with a new epoch: one more than the highest of `minimum_epoch` and the store's.

        A holder that is provably gone is replaced at once, any other after its lease has expired; it stops by itself a
        margin before that. Otherwise this raises NotLeader, unless a person says `take_over`.
        """
        now = self._clock.now()

        def write() -> SQLiteLease:
            database = self._write_connection
            with transaction(database):
                row = _leadership(database)
                highest = database.execute(
                    "SELECT epoch FROM journal ORDER BY sequence DESC LIMIT 1"
                ).fetchone()
                known = max(minimum_epoch, highest[0] if highest else 0, row["epoch"] if row else 0)
                if row is not None and not take_over:
                    _refuse_if_held(row, now.wall.timestamp(), now.mono, boot_id)
                expires = now.mono + seconds
                database.execute(
                    "INSERT OR REPLACE INTO leadership VALUES (1, ?, ?, ?, ?, ?, ?, ?, 0)",
                    (
                        known + 1,
                        holder,
                        boot_id,
                        process,
                        identity(process),
                        now.wall.timestamp() + seconds,
                        expires,
                    ),
                )
            return SQLiteLease(holder=holder, epoch=Epoch(known + 1), expires_mono=expires)

        return await self._write(write)

    async def renew(self, lease: Lease, *, seconds: float) -> Lease:
        """Extend our lease. Raises NotLeader if another holder has taken over, or if the lease was released."""
        now = self._clock.now()

        def write() -> SQLiteLease:
            database = self._write_connection
            with transaction(database):
                row = _leadership(database)
                if row is None or row["epoch"] != lease.epoch or row["released"]:
                    holder = row["holder"] if row else "nobody"
                    why = (
                        f"{holder} took over"
                        if row and row["epoch"] != lease.epoch
                        else "the lease was released"
                    )
                    raise NotLeader(
                        f"this controller's leadership (epoch {lease.epoch}) has ended: {why}",
                        holder=holder,
                    )
                expires = now.mono + seconds
                database.execute(
                    "UPDATE leadership SET expires_wall = ?, expires_mono = ?",
                    (now.wall.timestamp() + seconds, expires),
                )
            self._reserve.keep(now.mono)
            return SQLiteLease(holder=lease.holder, epoch=lease.epoch, expires_mono=expires)

        return await self._write(write)

    async def release(self, lease: Lease) -> None:
        """End the lease early, so that a successor need not wait. Does nothing if another holder has taken over."""

        def write() -> None:
            with transaction(self._write_connection):
                self._write_connection.execute(
                    "UPDATE leadership SET released = 1 WHERE epoch = ?", (int(lease.epoch),)
                )

        await self._write(write)

    async def leader(self) -> Lease | None:
        """The current lease, expired or not. None before the first leader and after a release."""

        def read() -> SQLiteLease | None:
            row = _leadership(self._read_connection)
            if row is None or row["released"]:
                return None
            return SQLiteLease(
                holder=row["holder"], epoch=Epoch(row["epoch"]), expires_mono=row["expires_mono"]
            )

        return await self._read(read)

    async def close(self) -> None:
        """Close both connections. The last process to close a database merges its write-ahead log."""

        def shut() -> None:
            for connection in (self._reader, self._writer):
                if connection is not None:
                    connection.close()
            self._reader = self._writer = None

        loop = asyncio.get_running_loop()
        try:
            await loop.run_in_executor(self._reading, lambda: None)  # wait for the last read
            await loop.run_in_executor(self._writing, shut)
        except RuntimeError:
            return  # already closed
        self._reading.shutdown(wait=False)
        self._writing.shutdown(wait=False)

    # -- internals -----------------------------------------------------------------------------------------------------

    @property
    def _write_connection(self) -> sqlite3.Connection:
        if self._writer is None:
            raise StoreUnavailable("the store is closed")
        return self._writer

    @property
    def _read_connection(self) -> sqlite3.Connection:
        if self._reader is None:
            raise StoreUnavailable("the store is closed")
        return self._reader

    def _head(self, database: sqlite3.Connection) -> tuple[int, str]:
        row = database.execute("SELECT sequence, hash FROM journal ORDER BY sequence DESC LIMIT 1").fetchone()
        return (int(row[0]), str(row[1])) if row else (0, genesis(self.install_id))

    def _require_epoch(self, database: sqlite3.Connection, epoch: Epoch) -> None:
        row = _leadership(database)
        if row is None or row["epoch"] != epoch or row["released"]:
            acting = f"{row['holder']} with epoch {row['epoch']}" if row and not row["released"] else "nobody"
            raise StaleEpoch(
                f"the controller with epoch {epoch} is no longer the leader (current leader: {acting})"
            )

    async def _write(self, function: Callable[[], T]) -> T:
        def write() -> T:
            self._require_same_file()
            return function() if self._writer is None else self._reserve.write(self._writer, function)

        return await in_store_thread(self._writing, write, self._path)

    async def _read(self, function: Callable[[], T]) -> T:
        return await in_store_thread(self._reading, function, self._path)


_LEADERSHIP = (
    "epoch",
    "holder",
    "boot_id",
    "process",
    "process_identity",
    "expires_wall",
    "expires_mono",
    "released",
)


def _leadership(database: sqlite3.Connection) -> dict[str, Any] | None:
    row = database.execute(f"SELECT {', '.join(_LEADERSHIP)} FROM leadership").fetchone()  # noqa: S608
    return dict(zip(_LEADERSHIP, row, strict=True)) if row else None


def _refuse_if_held(row: dict[str, Any], now_wall: float, now_mono: float, boot_id: str) -> None:
    """Raise NotLeader while another holder may still act. On the same boot the monotonic clock decides: it never jumps."""
    if row["released"] or provably_gone(row["boot_id"], row["process"], row["process_identity"]):
        return
    same_boot = row["boot_id"] == boot_id
    left = row["expires_mono"] - now_mono if same_boot else row["expires_wall"] - now_wall
    if left > 0:
        raise NotLeader(
            f"controller {row['holder']} (process {row['process']}, epoch {row['epoch']}) is the "
            f"leader; its leadership ends in {left:.0f} s unless it is renewed",
            holder=row["holder"],
        )
