"""Creates the state store's SQLite file atomically, opens and checks it, and translates SQLite errors into actionable messages.

`StoreUnavailable` means that the file cannot be used now, for example on a full disk. `StoreDoubt` means that its content
cannot be trusted, for example because the journal's hash chain is broken.
"""

import asyncio
import errno
import os
import sqlite3
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor
from contextlib import contextmanager
from pathlib import Path

from failover.execution.runs.hash_chain import StoredJournalLine, genesis, verify
from failover.model.errors import StoreDoubt, StoreError, StoreUnavailable
from failover.store.schema import (
    APPLICATION_ID,
    COPY_ID,
    SCHEMA_VERSION,
    migrate,
    version_of,
)
from failover.store.segments import line_of_row, sealed_end, segment_after

TAIL_CHECKED = 500
"""Entries at the journal's end whose hash chain is verified at every start. `audit verify` checks all entries."""

ROWS_PER_INSERT = 100
"""Older builds of SQLite take 999 values in one statement."""
_RESTORE = "restore a backup or move the file away, check the fleet, then run `failover resume`"


def open_file(path: Path, *, busy_timeout_ms: int) -> sqlite3.Connection:
    """A writing connection to a checked database. Raises StoreUnavailable, StoreDoubt."""
    create_if_missing(path)
    if path.stat().st_size == 0:
        raise StoreDoubt(f"{path} is empty: its content was lost; {_RESTORE}")
    connection = connect(path, busy_timeout_ms)
    try:
        _check_database(connection, path)
    except BaseException:
        connection.close()
        raise
    return connection


def connect(path: Path, busy_timeout_ms: int) -> sqlite3.Connection:
    """A connection whose commits are on disk when they return. The caller begins transactions itself."""
    connection = sqlite3.connect(
        path, timeout=busy_timeout_ms / 1000, isolation_level=None, check_same_thread=False
    )
    connection.execute("PRAGMA synchronous = FULL")
    return connection


def create_if_missing(path: Path, statements: Sequence[str] = ()) -> None:
    """Create a new database under another name, and then link it: a crash leaves all of it or nothing."""
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        if path.exists():
            return
        if path.with_name(f"{path.name}-wal").exists():
            raise StoreDoubt(f"{path} is missing, but its write-ahead log exists; {_RESTORE}")
        draft = path.with_name(f".{path.name}.{os.getpid()}.{uuid.uuid4().hex[:8]}")
        os.close(os.open(draft, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o600))
        try:
            _initialize_database(draft, statements)
            _publish(draft, path)
        finally:
            draft.unlink(missing_ok=True)
        sync_directory(path.parent)
    except OSError as error:
        raise StoreUnavailable(f"the state directory {path.parent} is not usable: {error}") from None


def _initialize_database(draft: Path, statements: Sequence[str]) -> None:
    connection = connect(draft, 1000)
    try:
        connection.execute("PRAGMA journal_mode = WAL")
        with transaction(connection):
            migrate(connection)
        connection.execute("INSERT INTO meta VALUES ('install_id', ?)", (str(uuid.uuid4()),))
        for statement in statements:
            connection.execute(statement)
    finally:
        connection.close()


def _publish(draft: Path, path: Path) -> None:
    """Links the draft to its final name. If two controllers start at once, the first controller's file wins."""
    try:
        path.hardlink_to(draft)
    except FileExistsError:
        return
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS) or path.exists():
            raise
        draft.rename(path)


def sync_directory(directory: Path) -> None:
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def _check_database(connection: sqlite3.Connection, path: Path) -> None:
    mark = connection.execute("PRAGMA application_id").fetchone()[0]
    if mark == COPY_ID:
        raise StoreDoubt(
            f"{path} is only a local copy of a store on etcd. To run a controller on this copy without "
            "etcd, convert it to a standalone store with `failover store detach`"
        )
    if mark != APPLICATION_ID:
        raise StoreDoubt(f"{path} is a database of another program; use another state directory")
    refuse_newer(connection, path)
    problem = connection.execute("PRAGMA quick_check(1)").fetchone()[0]
    if problem != "ok":
        raise StoreDoubt(f"{path} is damaged ({problem}); {_RESTORE}")
    if connection.execute("PRAGMA journal_mode = WAL").fetchone()[0] != "wal":
        raise StoreUnavailable(
            f"{path} cannot have a write-ahead log: use a local disk instead of a network share"
        )
    _check_journal_ends(connection, path)


def refuse_newer(connection: sqlite3.Connection, path: Path) -> None:
    if (version := version_of(connection)) > SCHEMA_VERSION:
        raise StoreDoubt(
            f"{path} was written by a newer version of failover (schema {version}; this one knows {SCHEMA_VERSION}): "
            "use that version"
        )


def install_id_of(connection: sqlite3.Connection) -> str:
    """The random id of this installation, created with its database."""
    row = connection.execute("SELECT value FROM meta WHERE key = 'install_id'").fetchone()
    return str(row[0]) if row else ""


def _check_journal_ends(connection: sqlite3.Connection, path: Path) -> None:
    """Check that the journal starts with this installation's own first entry, and that the hash chain at its end is
    intact.

    A first entry of another installation can come from a write-ahead log that belongs to another database.
    """
    rows = connection.execute(
        "SELECT * FROM journal ORDER BY sequence DESC LIMIT ?", (TAIL_CHECKED,)
    ).fetchall()
    if not rows:
        return
    first = connection.execute("SELECT * FROM journal ORDER BY sequence LIMIT 1").fetchone()
    start, (sealed, digest) = genesis(install_id_of(connection)), sealed_end(connection)
    if (oldest := segment_after(connection, 0)) is not None and (oldest.first, oldest.previous_hash) != (
        1,
        start,
    ):
        raise StoreDoubt(
            f"{path}: the journal does not begin with this installation's first entry; {_RESTORE}"
        )
    fault = verify([line_of_row(first)], first_previous=digest or start, first_sequence=sealed + 1)
    if fault is None:
        lines = [line_of_row(row) for row in reversed(rows)]
        fault = verify(lines, first_previous=lines[0].previous_hash, first_sequence=lines[0].sequence)
    if fault is not None:
        raise StoreDoubt(f"{path}: the journal's hash chain is broken: {fault.sentence}; {_RESTORE}")


def insert_lines(connection: sqlite3.Connection, lines: Sequence[StoredJournalLine]) -> None:
    rows = [
        (one.sequence, one.epoch, one.at, one.run, one.text, one.previous_hash, one.hash) for one in lines
    ]
    # After each statement this thread waits for the interpreter's lock, up to 5 ms beside a busy event loop. So rows share statements.
    for start in range(0, len(rows), ROWS_PER_INSERT):
        chunk = rows[start : start + ROWS_PER_INSERT]
        placeholders = ", ".join(["(?, ?, ?, ?, ?, ?, ?)"] * len(chunk))
        values = [value for row in chunk for value in row]
        connection.execute(f"INSERT INTO journal VALUES {placeholders}", values)  # noqa: S608


@contextmanager
def transaction(connection: sqlite3.Connection) -> Iterator[None]:
    """BEGIN IMMEDIATE … COMMIT, or ROLLBACK after any error, also one of the commit itself."""
    connection.execute("BEGIN IMMEDIATE")
    try:
        yield
        connection.execute("COMMIT")
    except BaseException:
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        raise


async def in_store_thread[T](thread: Executor, function: Callable[[], T], path: Path) -> T:
    """Runs a function in the thread that owns the database at `path`. Raises StoreError."""
    try:
        future = asyncio.get_running_loop().run_in_executor(thread, function)
    except RuntimeError:
        raise StoreUnavailable("the store is closed") from None
    try:
        return await future
    except sqlite3.Error as error:
        raise to_store_error(error, path) from None


def to_store_error(error: sqlite3.Error, path: Path) -> StoreError:
    """Converts a SQLite error into a StoreError that says what is wrong and what to do."""
    name = getattr(error, "sqlite_errorname", "") or ""
    if name.startswith(("SQLITE_BUSY", "SQLITE_LOCKED")):
        return StoreUnavailable(
            f"{path} is locked by another process, so nothing was changed; find it with `fuser {path}`"
        )
    if name.startswith("SQLITE_FULL"):
        return StoreUnavailable(
            f"the disk of {path} is full; failover cannot make changes until disk space is freed"
        )
    if name.startswith("SQLITE_IOERR"):
        hint = f"check its disk, for example with `df {path.parent}`"
        return StoreUnavailable(f"{path} cannot be read or written ({error}): {hint}; nothing was changed")
    if name.startswith(("SQLITE_READONLY", "SQLITE_CANTOPEN", "SQLITE_PERM")):
        return StoreUnavailable(f"{path} cannot be written ({error}); nothing was changed")
    if name.startswith(("SQLITE_CORRUPT", "SQLITE_NOTADB")):
        return StoreDoubt(f"{path} is damaged or not a database ({error}); {_RESTORE}")
    return StoreUnavailable(f"{path}: {error}")
