"""Names, verifies and prunes backups of the controllers' state store, and builds a backup from a remote controller's data.

A backup is a directory with one SQLite file. It holds the store's key-value "documents" and its journal, the hash-chained log
of all changes. The "head" is the journal's last entry, and a "segment" is a packed range of entries.
"""

import re
import shutil
import sqlite3
import tempfile
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import TypeVar

from failover.execution.runs.hash_chain import ChainCheck, genesis, verify
from failover.model.errors import StoreDoubt, StoreUnavailable, UsageError
from failover.model.text import one_line
from failover.store import segments
from failover.store.backends import backend_of
from failover.store.opening import (
    connect,
    create_if_missing,
    insert_lines,
    install_id_of,
    refuse_newer,
    sync_directory,
    to_store_error,
    transaction,
)
from failover.store.retention import begin_after
from failover.store.schema import FILE_NAME, version_of
from failover.store.segments import SealedSegment, read_snapshot, save_segment, unpack_segment

T = TypeVar("T")
NAME = re.compile(r"\d{8}T\d{6}Z(-.+)?")
PAGE_SIZE = 500


def new_name() -> str:
    """Returns a name for a backup taken now, such as 20270131T030000Z. Names sort by age."""
    return f"{datetime.now(UTC):%Y%m%dT%H%M%SZ}"


def backups_in(folder: Path) -> list[Path]:
    """The backups that `new_name` has named, oldest first."""
    return sorted(one.parent for one in folder.glob(f"*/{FILE_NAME}") if NAME.fullmatch(one.parent.name))


def keep_newest(folder: Path, count: int) -> list[Path]:
    """Deletes the older backups, and returns them. Raises OSError."""
    older = backups_in(folder)[:-count]
    for one in older:
        shutil.rmtree(one)
    return older


def verified_head(directory: Path) -> int:
    """Checks the file and its whole hash chain, and returns the number of the last entry. Raises StoreError."""

    def check(store: sqlite3.Connection) -> int:
        refuse_newer(store, directory)
        if not version_of(store):
            raise StoreDoubt("the database file is empty, or holds no failover state")
        if (found := store.execute("PRAGMA quick_check(1)").fetchone()[0]) != "ok":
            raise StoreDoubt(f"the database file is damaged: {one_line(found)}")
        chain = ChainCheck(install_id_of(store))
        if fault := chain.fault_in(lambda after: segments.select_lines(store, after, None, PAGE_SIZE)):
            raise StoreDoubt(f"the journal is damaged: {fault}")
        return chain.head

    return read_from(directory, check)


@dataclass(frozen=True, slots=True, kw_only=True)
class StoreContents:
    """A snapshot of a store without its journal, taken when the journal ended at entry `head`. `epoch` is the highest epoch."""

    install_id: str
    head: int
    hash: str
    epoch: int
    documents: Mapping[str, str]


def contents_of(connection: sqlite3.Connection) -> StoreContents:
    with read_snapshot(connection):
        last = connection.execute(
            "SELECT sequence, hash, epoch FROM journal ORDER BY sequence DESC LIMIT 1"
        ).fetchone()
        head, digest, epoch = last or (0, "", 0)
        return StoreContents(
            install_id=install_id_of(connection),
            head=head,
            hash=digest,
            epoch=max(epoch, connection.execute("SELECT max(epoch) FROM leadership").fetchone()[0] or 0),
            documents=dict(connection.execute("SELECT key, value FROM documents")),
        )


def read_from(state: Path, read: Callable[[sqlite3.Connection], T]) -> T:
    """Calls `read` on either kind of store, read-only, even while its controller runs. Blocks. Raises StoreError."""
    if (backend := backend_of(state)) is None:
        raise StoreUnavailable(f"{state} has no store")
    try:
        with closing(
            sqlite3.connect(f"{(state / backend.marker).absolute().as_uri()}?mode=ro", uri=True)
        ) as connection:
            return read(connection)
    except sqlite3.Error as error:
        raise to_store_error(error, state / backend.marker) from None


def write_backup(
    target: Path, contents: StoreContents, segment_after: Callable[[int], SealedSegment | None]
) -> None:
    """Atomically writes a complete store without a leader into `target`. Raises UsageError, StoreError.

    `segment_after(n)` fetches the journal segment that continues after entry `n`.
    """
    if not contents.install_id:
        raise StoreUnavailable("the controller has not copied the store from etcd yet")
    try:
        if backend_of(target):
            raise UsageError(f"directory {target} has a store already: specify a new directory")
        target.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target, prefix=".backup-") as folder:
            create_if_missing(draft := Path(folder) / FILE_NAME)
            with closing(connect(draft, 3000)) as store, transaction(store):
                store.execute("UPDATE meta SET value = ? WHERE key = 'install_id'", (contents.install_id,))
                store.execute(
                    "INSERT INTO leadership VALUES (1, ?, 'nobody', '', 0, '', 0, 0, 1)", (contents.epoch,)
                )
                store.executemany("INSERT INTO documents VALUES (?, 1, ?)", contents.documents.items())
                _write_journal(store, contents, segment_after)
            draft.rename(target / FILE_NAME)
        sync_directory(target)
    except sqlite3.Error as error:
        raise to_store_error(error, target / FILE_NAME) from None
    except OSError as error:
        raise StoreUnavailable(f"{target} cannot be written: {error.strerror}") from None


def _write_journal(
    store: sqlite3.Connection, contents: StoreContents, segment_after: Callable[[int], SealedSegment | None]
) -> None:
    last, digest = 0, genesis(contents.install_id)
    while last < contents.head:
        segment = segment_after(last)
        if segment is not None and segment.is_deleted and last < segment.last < contents.head:
            begin_after(store, segment, genesis(contents.install_id))
            last, digest = segment.last, segment.hash
            continue
        lines = (
            [one for one in unpack_segment(segment) if last < one.sequence <= contents.head]
            if segment
            else []
        )
        if segment is None or not lines:
            raise StoreDoubt(f"the backup needs journal entry {last + 1}, which the controller no longer has")
        if fault := verify(lines, first_previous=digest, first_sequence=last + 1):
            raise StoreDoubt(f"the controller's journal is damaged: {fault.sentence}")
        is_old = segment.last <= contents.head - segments.RECENT_ENTRIES
        if is_old and segment.first == segments.sealed_end(store)[0] + 1:
            save_segment(store, segment, {one.run for one in unpack_segment(segment)} - {""})
        else:
            insert_lines(store, lines)
        last, digest = lines[-1].sequence, lines[-1].hash
    if last and digest != contents.hash:
        raise StoreDoubt("the controller's store was replaced during the backup")
