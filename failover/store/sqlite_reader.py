"""Reads a SQLite store without changing it. Works while a controller writes, after a crash, and in a read-only directory."""

import json
import sqlite3
from pathlib import Path
from typing import Any

from failover.store.errors import NoStore
from failover.store.processes import provably_gone
from failover.store.schema import (
    APPLICATION_ID,
    COPY_FILE,
    COPY_ID,
    COPY_STATE_KEY,
    FILE_NAME,
    SCHEMA_VERSION,
)

TIMEOUT_S = 2.0


class SQLiteReader:
    """A `StoreReader` of one database file."""

    def __init__(self, directory: Path, name: str = FILE_NAME) -> None:
        path = directory / name
        self._path, self._is_copy = path, name == COPY_FILE
        try:
            self._connection = connect_read_only(path)
        except sqlite3.DatabaseError as error:
            raise NoStore(f"{path} cannot be read: {error}") from None
        try:
            self._check()
        except NoStore:
            self._connection.close()
            raise

    def __enter__(self) -> SQLiteReader:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _check(self) -> None:
        marks = (
            (COPY_ID, APPLICATION_ID) if self._is_copy else (APPLICATION_ID,)
        )  # a detach marks a copy before it renames it
        if self._query("PRAGMA application_id", ())[0][0] not in marks:
            raise NoStore(f"{self._path} is not a failover database")
        if self._query("PRAGMA user_version", ())[0][0] > SCHEMA_VERSION:
            raise NoStore(f"{self._path} was written by a newer version of failover: run that version")

    def document(self, key: str) -> Any:
        """A document's JSON data, or None."""
        row = self._query("SELECT value FROM documents WHERE key = ?", (key,))
        return self._parse_json(row[0][0], f"document {key}") if row else None

    def leader(self) -> dict[str, Any] | None:
        """Returns the leader's holder, epoch, process, wall-clock expiry, whether it released the lease, and whether it is gone."""
        rows = self._query(
            "SELECT epoch, holder, boot_id, process, process_identity, expires_wall, released FROM leadership",
            (),
        )
        if not rows:
            return None
        epoch, holder, boot, process, recorded, expires_wall, released = rows[0]
        copied = (
            self._query("SELECT value FROM meta WHERE key = ?", (COPY_STATE_KEY,)) if self._is_copy else []
        )
        return {
            **({"copy": self._parse_json(copied[0][0], "the local copy's sync state")} if copied else {}),
            "epoch": epoch,
            "holder": holder,
            "process": process,
            "expires_wall": expires_wall,
            "released": bool(released),
            "gone": bool(released) or provably_gone(boot, process, recorded),
        }

    def entries(self, *, after: int = 0, run: str | None = None, limit: int = 10_000) -> list[dict[str, Any]]:
        """Journal entries as plain data, in order. `text` is the entry exactly as it was written and hashed."""
        from failover.model.errors import StoreDoubt
        from failover.store.segments import select_lines

        try:
            lines = select_lines(self._connection, after, run, limit)
        except (sqlite3.DatabaseError, StoreDoubt) as error:
            raise NoStore(f"{self._path} cannot be read: {error}") from None
        names = ("sequence", "epoch", "at", "run", "text", "previous_hash", "hash")
        return [
            {name: getattr(one, name) for name in names}
            | {"entry": self._parse_json(one.text, f"journal entry {one.sequence}")}
            for one in lines
        ]

    def tail(self, count: int) -> list[dict[str, Any]]:
        """The last entries, oldest first."""
        return self.entries(after=max(0, self.head()[0] - count))

    def head(self) -> tuple[int, str]:
        """(sequence, hash) of the last entry; (0, "") of an empty journal."""
        rows = self._query("SELECT sequence, hash FROM journal ORDER BY sequence DESC LIMIT 1", ())
        return (int(rows[0][0]), str(rows[0][1])) if rows else (0, "")

    def install_id(self) -> str:
        """Id of this installation: what the audit chain begins with."""
        rows = self._query("SELECT value FROM meta WHERE key = 'install_id'", ())
        return str(rows[0][0]) if rows else ""

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def _parse_json(self, text: object, what: str) -> Any:
        """The JSON data that a column holds; a damaged page may hold anything there."""
        try:
            return json.loads(str(text))
        except ValueError, RecursionError:
            raise NoStore(
                f"{self._path} is damaged: {what} is not valid JSON; run `failover audit verify` for details"
            ) from None

    def _query(self, sql: str, arguments: tuple[Any, ...]) -> list[Any]:
        try:
            return self._connection.execute(sql, arguments).fetchall()
        except sqlite3.DatabaseError as error:
            raise NoStore(f"{self._path} cannot be read: {error}") from None


def connect_read_only(path: Path) -> sqlite3.Connection:
    """Opens the file read-only, even during writes. Without a write-ahead log, falls back to `immutable`, which needs no log
    index.
    """
    options = ["mode=ro"]
    if not path.with_name(f"{path.name}-wal").exists():
        options.append("mode=ro&immutable=1")
    last = sqlite3.DatabaseError()
    for option in options:
        try:
            connection = sqlite3.connect(
                f"file:{_escape_for_uri(path)}?{option}", uri=True, timeout=TIMEOUT_S
            )
            connection.execute("SELECT count(*) FROM sqlite_master").fetchone()
            return connection
        except sqlite3.DatabaseError as error:
            last = error
    raise last


def _escape_for_uri(path: Path) -> str:
    """A path inside an SQLite URI."""
    return str(path).replace("%", "%25").replace("?", "%3f").replace("#", "%23")
