"""Copies a store into a directory. The source is a local file, a controller's API or etcd.

The copy gets its file name only after it has proved complete, so a failure or a crash leaves no store behind.
"""

import sqlite3
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from failover.execution.runs.hash_chain import StoredJournalLine, genesis
from failover.model.errors import StoreDoubt, StoreUnavailable, UsageError
from failover.store import segments
from failover.store.backends import backend_of
from failover.store.completeness import Head, require_complete, require_synced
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
from failover.store.reader import open_reader
from failover.store.retention import begin_after
from failover.store.schema import COPY_FILE, COPY_ID, FILE_NAME
from failover.store.segments import SealedSegment, read_snapshot, save_segment, unpack_segment
from failover.store.sqlite_reader import connect_read_only

JournalPiece = SealedSegment | Sequence[StoredJournalLine] | None
JournalSource = Callable[[int], JournalPiece]
"""Returns the piece of the journal that has the entry after this one, or nothing if it is gone."""
DRAFT_PREFIX = ".backup-"


@dataclass(frozen=True, slots=True, kw_only=True)
class StoreContents:
    """A snapshot of a store without its journal, taken when the journal ended at entry `head`. `epoch` is the highest epoch."""

    install_id: str
    head: int
    hash: str
    epoch: int
    documents: Mapping[str, str]

    def amended(self, **changes: Callable[[str], str]) -> StoreContents:
        """`changes`: for each document key, a function from its text ("" if missing) to its new text. Raises StoreDoubt."""
        try:
            changed = {key: change(self.documents.get(key, "")) for key, change in changes.items()}
        except (ValueError, TypeError) as error:
            raise StoreDoubt(f"the document {', '.join(changes)} is damaged: {error}") from None
        return replace(self, documents={**self.documents, **changed})


def contents_of(connection: sqlite3.Connection) -> StoreContents:
    """Raises StoreDoubt before the end of the first sync, which a copy of the contents would not show."""
    require_synced(connection)
    last = connection.execute(
        "SELECT sequence, hash, epoch FROM journal ORDER BY sequence DESC LIMIT 1"
    ).fetchone()
    head, digest, epoch = last or (*segments.sealed_end(connection), 0)
    return StoreContents(
        install_id=install_id_of(connection),
        head=head,
        hash=digest,
        epoch=max(epoch, connection.execute("SELECT max(epoch) FROM leadership").fetchone()[0] or 0),
        documents=dict(connection.execute("SELECT key, value FROM documents")),
    )


def piece_after(connection: sqlite3.Connection, after: int) -> JournalPiece:
    """Reads a file's journal. Unsealed entries stay so, because a release without segments may have to open the copy."""
    try:
        return segments.segment_after(connection, after) or segments.next_segment_lines(connection, after)
    except sqlite3.Error as error:
        raise StoreDoubt(f"the source's journal cannot be read: {error}") from None


def hash_at(connection: sqlite3.Connection, sequence: int) -> str:
    """The hash of this journal entry, or "" if the file lacks it."""
    lines = segments.select_lines(connection, sequence - 1, None, 1)
    known = {one.sequence: one.hash for one in lines} | {one.sequence - 1: one.previous_hash for one in lines}
    return known.get(sequence, "")


def read_from[T](state: Path, read: Callable[[sqlite3.Connection], T]) -> T:
    """Calls `read` on a snapshot of either kind of store, even while its controller runs. Blocks. Raises StoreError."""
    if (backend := backend_of(state)) is None:
        raise StoreUnavailable(f"{state} has no store")
    try:
        with closing(connect_read_only(state / backend.marker)) as connection, read_snapshot(connection):
            refuse_newer(connection, state)
            return read(connection)
    except sqlite3.Error as error:
        if isinstance(found := to_store_error(error, state / backend.marker), StoreDoubt):
            raise StoreDoubt(f"the database file is damaged: {error}") from None  # it may itself be a backup
        raise found from None


def back_up(state: Path, target: Path, **amended: Callable[[str], str]) -> Head:
    """Copies a state directory's store, with `amended` documents. Raises NoStore, UsageError, StoreError."""

    def copy(source: sqlite3.Connection) -> Head:
        return write_store(target, contents_of(source).amended(**amended), partial(piece_after, source))

    open_reader(state).close()  # explains a directory without a store
    return read_from(state, copy)


def write_store(
    target: Path,
    contents: StoreContents,
    journal: JournalSource,
    *,
    as_local_copy: Mapping[str, str] | None = None,
) -> Head:
    """Writes a complete store without a leader into `target`. Blocks. Raises UsageError, StoreError.

    `as_local_copy`: write a local copy of etcd instead of a standalone store, with these rows in its table `meta`.
    """
    file, is_new = target / (COPY_FILE if as_local_copy else FILE_NAME), False
    try:
        if not as_local_copy and backend_of(target):
            raise UsageError(f"directory {target} has a store already: specify a new directory")
        is_new = not target.exists()
        target.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target, prefix=DRAFT_PREFIX) as folder:
            draft = Path(folder) / FILE_NAME
            create_if_missing(draft, [f"PRAGMA application_id = {COPY_ID}"] if as_local_copy else ())
            with closing(connect(draft, 3000)) as store:
                _fill(store, contents, journal, as_local_copy or {})
                if require_complete(store) != (contents.head, contents.hash):
                    raise StoreDoubt("the store was replaced while it was being copied")
            draft.rename(file)
        sync_directory(target)
    except sqlite3.Error as error:
        raise StoreUnavailable(f"{target} cannot be written: {error}") from None
    except OSError as error:
        raise StoreUnavailable(f"{target} cannot be written: {error.strerror}") from None
    finally:
        if is_new:
            with suppress(OSError):
                target.rmdir()  # only if it has stayed empty
    return contents.head, contents.hash


def _fill(
    store: sqlite3.Connection, contents: StoreContents, journal: JournalSource, meta: Mapping[str, str]
) -> None:
    # Only the file is renamed. With a write-ahead log, a full disk could leave checked data behind in that log.
    store.execute("PRAGMA journal_mode = DELETE")
    with transaction(store):
        rows = {"install_id": contents.install_id, **meta}
        store.executemany("INSERT OR REPLACE INTO meta VALUES (?, ?)", rows.items())
        store.execute("INSERT INTO leadership VALUES (1, ?, 'nobody', '', 0, '', 0, 0, 1)", (contents.epoch,))
        store.executemany("INSERT INTO documents VALUES (?, 1, ?)", contents.documents.items())
        last = 0
        while last < contents.head:
            last = _add_piece(store, contents, journal(last), last)
    store.execute("PRAGMA journal_mode = WAL")


def _add_piece(store: sqlite3.Connection, contents: StoreContents, piece: JournalPiece, last: int) -> int:
    """Adds the piece's entries that follow entry `last`, and returns the new last entry."""
    if isinstance(piece, SealedSegment):
        if piece.is_deleted and last < piece.last < contents.head:
            begin_after(store, piece, genesis(contents.install_id))
            return piece.last
        is_old = last < piece.last <= contents.head - segments.RECENT_ENTRIES
        if is_old and piece.first == segments.sealed_end(store)[0] + 1:
            save_segment(store, piece, {one.run for one in unpack_segment(piece)} - {""})
            return piece.last
        piece = unpack_segment(piece)
    if not (lines := [one for one in piece or () if last < one.sequence <= contents.head]):
        raise StoreDoubt(f"the copy needs journal entry {last + 1}, which its source no longer has")
    insert_lines(store, lines)
    return lines[-1].sequence
