"""Keeps room on the disk for the journal, so that people and automation can act in a disaster while the disk is full.

A file of `RESERVE_BYTES` stands beside the database. When a write finds the disk full, the file is deleted and the write is
repeated. The room is then claimed inside the database's own files, because whatever filled the disk may go on writing.
"""

import contextlib
import os
import sqlite3
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from failover.model.errors import StoreUnavailable
from failover.model.store_space import Space

T = TypeVar("T")
RESERVE_BYTES = 16 * 1024 * 1024
RETRY_S = 60.0
"""Pause between two attempts to make the file again."""

FILE_NAME = "reserve"
_CHUNK = 1024 * 1024


class DiskReserve:
    """The reserve of one state directory. `warning`: what people should know; "" while the reserve stands."""

    def __init__(self, directory: Path, size: int = RESERVE_BYTES) -> None:
        self._path = directory / FILE_NAME
        self.size = size
        self._tried_mono = float("-inf")
        self.warning = ""

    def keep(self, now_mono: float) -> None:
        """Make the file if it is missing and the disk has room for twice as much."""
        if now_mono - self._tried_mono < RETRY_S:
            return
        self._tried_mono = now_mono
        with contextlib.suppress(OSError):
            if self._path.exists() and self._path.stat().st_size == self.size:
                self.warning = ""
                return
        free = self._free()
        if free >= 2 * self.size and self._make():
            self.warning = ""
        else:
            self.warning = self._sentence(free)

    def write(self, connection: sqlite3.Connection, function: Callable[[], T]) -> T:
        """Runs a transaction. If the disk is full, runs it again with the room of the reserve and of the write-ahead log."""
        try:
            return function()
        except sqlite3.Error as error:
            if not is_full(error):
                raise
        let_go = self.let_go()
        reuse_log(connection)
        result = function()
        if let_go:
            claim(connection, self.size)
        return result

    def let_go(self) -> bool:
        """Delete the file, because the disk is full. Returns False if there is none."""
        try:
            self._path.unlink()
        except OSError:
            return False
        self.warning = self._sentence(0)
        return True

    def _make(self) -> bool:
        """Random bytes take their room also on a file system that compresses."""
        try:
            with self._path.open("wb", buffering=0) as out:
                for _ in range(0, self.size, _CHUNK):
                    out.write(os.urandom(min(_CHUNK, self.size)))
                os.fsync(out.fileno())
        except OSError:
            with contextlib.suppress(OSError):
                self._path.unlink()
            return False
        return True

    def _free(self) -> int:
        try:
            disk = os.statvfs(self._path.parent)
        except OSError:
            return 0
        return disk.f_bavail * disk.f_frsize

    def _sentence(self, free: int) -> str:
        return (
            f"the disk of {self._path.parent} is full ({free >> 20} MiB free) and the journal uses its reserve: make room there, "
            f"at least {2 * self.size >> 20} MiB"
        )


def volume_of(connection: sqlite3.Connection, directory: Path) -> Space:
    """The file system of a state directory, as `df` counts it. Raises StoreUnavailable."""
    try:
        disk = os.statvfs(directory)
    except OSError as error:
        raise StoreUnavailable(f"the size of {directory} is unknown: {error.strerror}") from None
    pages, page_bytes = (
        connection.execute(f"PRAGMA {name}").fetchone()[0] for name in ("freelist_count", "page_size")
    )
    used = (disk.f_blocks - disk.f_bfree) * disk.f_frsize
    return Space(
        used_bytes=max(0, used - pages * page_bytes), size_bytes=used + disk.f_bavail * disk.f_frsize
    )


def is_full(error: sqlite3.Error) -> bool:
    """Whether a write failed because the disk is full. SQLite says so of its files, but not of the log's index."""
    name = getattr(error, "sqlite_errorname", "") or ""
    return name.startswith(("SQLITE_FULL", "SQLITE_IOERR_SHM"))


def claim(connection: sqlite3.Connection, size: int) -> None:
    """Take three quarters of a reserve of this size into the database: write documents of that much, and delete them again.

    SQLite reuses deleted pages, and gives none back to the disk. In small pieces, its log needs little of the room. Does
    nothing where there is none.
    """
    pieces = [(f"reserve/{number}",) for number in range(6)]
    with contextlib.suppress(sqlite3.Error):
        for key in pieces:
            text = "x" * (size // 8)
            connection.execute("INSERT OR REPLACE INTO documents VALUES (?, 0, ?)", (*key, text))
            reuse_log(connection)
    for key in pieces:
        with contextlib.suppress(sqlite3.Error):
            connection.execute("DELETE FROM documents WHERE key = ?", key)
            reuse_log(connection)


def reuse_log(connection: sqlite3.Connection) -> None:
    """Copy the write-ahead log into the database, so that the next entries are written over it."""
    with contextlib.suppress(sqlite3.Error):
        connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()
