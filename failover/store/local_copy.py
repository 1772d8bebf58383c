"""Keeps a controller's local SQLite copy of the state store in etcd. All of the controller's reads come from this copy.

The copy has the tables of the SQLite store, but a different file name and `application_id`, so no controller can lead from it.
To `seal` is to compress old journal entries into batches called segments.
"""

import asyncio
import json
import sqlite3
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

from failover.execution.runs.hash_chain import StoredJournalLine, genesis, verify
from failover.model.errors import StoreDoubt, StoreUnavailable
from failover.model.store_space import Space
from failover.store.disk_reserve import DiskReserve, volume_of
from failover.store.opening import (
    connect,
    create_if_missing,
    in_store_thread,
    insert_lines,
    install_id_of,
    refuse_newer,
    transaction,
)
from failover.store.retention import begin_after, delete_until, expired_until
from failover.store.schema import ATTACHED_KEY, COPY_FILE, COPY_ID, COPY_STATE_KEY
from failover.store.segments import SealedSegment, seal_oldest, sealed_end

T = TypeVar("T")
StoredDocument = tuple[str, int, str]
"""Key, version, text."""


class LocalCopy:
    """The local copy's database file. The methods raise StoreError."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / COPY_FILE
        self._thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="store-copy")
        self._database: sqlite3.Connection | None = None
        self.reserve = DiskReserve(directory)

    async def run(self, work: Callable[[sqlite3.Connection], T]) -> T:
        """Call `work` with the database connection in the copy's own thread, opening the file on first use."""

        def opened() -> T:
            self._database = self._database or self._open()
            return work(self._database)

        return await in_store_thread(self._thread, opened, self.path)

    def _open(self) -> sqlite3.Connection:
        create_if_missing(self.path, (f"PRAGMA application_id = {COPY_ID}", "DELETE FROM meta"))
        database = connect(self.path, 3000)
        try:
            if not _is_copy(database):
                raise StoreDoubt(
                    f"{self.path} should be this controller's copy of the store on etcd, but holds other "
                    "data: move the file away, and the controller recreates it"
                )
            refuse_newer(database, self.path)
        except BaseException:
            database.close()
            raise
        database.execute("PRAGMA synchronous = NORMAL")  # etcd has made it durable
        return database

    async def _write(self, work: Callable[[sqlite3.Connection], object]) -> None:
        def write(database: sqlite3.Connection) -> None:
            with transaction(database):
                if not _is_copy(database):
                    raise StoreUnavailable("this controller's store was detached from etcd")
                work(database)

        await self.run(lambda database: self.reserve.write(database, lambda: write(database)))

    async def volume(self) -> Space:
        """Returns the volume's usage, and recreates the disk reserve once there is enough free space."""

        def measure(database: sqlite3.Connection) -> Space:
            self.reserve.keep(time.monotonic())
            return volume_of(database, self.path.parent)

        return await self.run(measure)

    async def seal(self) -> bool:
        return await seal_oldest(self.run, self._write)

    async def expired_until(self, before: datetime, at_most: int) -> int:
        return await self.run(lambda database: expired_until(database, before, at_most))

    async def delete_until(self, until: int) -> None:
        await self._write(lambda database: delete_until(database, until))

    async def begin_after(self, deleted: SealedSegment) -> None:
        """Starts the copy's journal after the entries that the other controllers have already deleted."""
        await self._write(lambda database: begin_after(database, deleted, genesis(install_id_of(database))))

    async def sealed_until(self) -> int:
        return (await self.run(sealed_end))[0]

    async def standing(self) -> tuple[str, int, str]:
        """Returns the installation id and the last journal entry's number and hash, with "" or 0 for missing values."""
        return await self.run(lambda database: (install_id_of(database), *_head(database)))

    async def get(self, key: str) -> tuple[int, str] | None:
        row = await self.run(
            lambda database: database.execute(
                "SELECT version, value FROM documents WHERE key = ?", (key,)
            ).fetchone()
        )
        return (row[0], row[1]) if row else None

    async def noted(self, key: str) -> str:
        """A value of the table `meta`; "" where there is none."""
        row = await self.run(
            lambda database: database.execute("SELECT value FROM meta WHERE key = ?", (key,)).fetchone()
        )
        return str(row[0]) if row else ""

    async def note(self, key: str, value: str) -> None:
        """Sets a value of the table `meta`. etcd does not have it, so a checkpoint flushes it to the disk."""
        await self._write(
            lambda database: database.execute("INSERT OR REPLACE INTO meta VALUES (?, ?)", (key, value))
        )
        await self.run(lambda database: database.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall())

    async def begin(self, install_id: str, attached: int) -> None:
        """Initializes the copy for an installation. `attached` is the epoch of the store's last attach, or 0."""
        rows = (("install_id", install_id), (ATTACHED_KEY, str(attached)))
        await self._write(
            lambda database: database.executemany("INSERT OR IGNORE INTO meta VALUES (?, ?)", rows)
        )

    async def add_lines(self, lines: Sequence[StoredJournalLine]) -> None:
        """Appends the lines that the copy lacks. Raises StoreDoubt if they do not continue its hash chain."""

        def add(database: sqlite3.Connection) -> None:
            head, digest = _head(database)
            new = [one for one in lines if one.sequence > head]
            if fault := verify(
                new, first_previous=digest or genesis(install_id_of(database)), first_sequence=head + 1
            ):
                raise StoreDoubt(fault.sentence)
            insert_lines(database, new)

        await self._write(add)

    async def put_documents(self, documents: Sequence[StoredDocument], *, only_newer: bool = True) -> None:
        sql = "INSERT INTO documents VALUES (?, ?, ?) ON CONFLICT (key) DO UPDATE SET version = excluded.version, value = excluded.value"
        await self._write(
            lambda database: database.executemany(
                sql + " WHERE excluded.version > version" * only_newer, documents
            )
        )

    async def record_sync_state(self, state: dict[str, Any], lease: tuple[Any, ...] | None = None) -> None:
        """Records the copy's sync state for readers, and optionally a row of the table `leadership`."""

        def note(database: sqlite3.Connection) -> None:
            database.execute(
                "INSERT INTO meta VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = json_patch(value, excluded.value)",
                (COPY_STATE_KEY, json.dumps(state)),
            )
            if lease is not None:
                database.execute(
                    "INSERT OR REPLACE INTO leadership VALUES (1, ?, ?, ?, ?, ?, ?, ?, ?)", lease
                )

        await self._write(note)

    async def close(self) -> None:
        def shut() -> None:
            if self._database is not None:
                self._database.close()

        try:
            await asyncio.get_running_loop().run_in_executor(self._thread, shut)
        except RuntimeError:
            return  # already closed
        self._thread.shutdown(wait=False)


def _is_copy(database: sqlite3.Connection) -> bool:
    return bool(database.execute("PRAGMA application_id").fetchone()[0] == COPY_ID)


def _head(database: sqlite3.Connection) -> tuple[int, str]:
    row = database.execute("SELECT sequence, hash FROM journal ORDER BY sequence DESC LIMIT 1").fetchone()
    return (int(row[0]), str(row[1])) if row else sealed_end(database)
