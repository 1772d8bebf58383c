"""Compresses ("seals") older journal entries into segments, in the same database file as the recent entries.

A segment omits per-entry hashes, because hashes do not compress. Each read recomputes them and compares the last with the
segment's own hash, which verifies the segment.
"""

import asyncio
import base64
import json
import lzma
import sqlite3
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import astuple, dataclass, replace
from functools import lru_cache, partial
from itertools import islice
from typing import Any

from failover.execution.runs.hash_chain import StoredJournalLine, hash_of, verify
from failover.model.errors import StoreDoubt
from failover.store.schema import SCHEMA_VERSION, migrate, version_of

RECENT_ENTRIES = 5000
"""The number of latest entries that are never compressed."""
SEGMENT_ENTRIES, SEGMENT_BYTES = 2000, 4 << 20
PRESET = 2
"""The LZMA preset. Its 2 MiB dictionary spans about a dozen deploys."""
ROWS_AT_ONCE = 100
RunInDatabase = Callable[[Callable[[sqlite3.Connection], Any]], Awaitable[Any]]
"""Runs a function in the thread that owns a connection."""


@dataclass(frozen=True, slots=True)
class SealedSegment:
    """The entries `first` to `last`. `previous_hash` precedes the first, and `hash` is that of the last."""

    first: int
    last: int
    previous_hash: str
    hash: str
    data: bytes

    @property
    def is_deleted(self) -> bool:
        """Whether this is the empty placeholder for entries that retention has deleted."""
        return self.first == 1 and not self.data


def pack_segment(lines: Sequence[StoredJournalLine]) -> SealedSegment:
    """Compresses lines into a segment. Raises StoreDoubt if they break the hash chain or cannot be read back."""
    first, last = lines[0], lines[-1]
    if fault := verify(lines, first_previous=first.previous_hash, first_sequence=first.sequence):
        raise StoreDoubt(f"the journal's hash chain is broken: {fault.sentence}")
    text = json.dumps([(one.epoch, one.at, one.run, one.text) for one in lines], separators=(",", ":"))
    data = lzma.compress(text.encode(), preset=PRESET)
    segment = SealedSegment(first.sequence, last.sequence, first.previous_hash, last.hash, data)
    unpack_segment(segment)
    return segment


@lru_cache(maxsize=1)  # readers ask for smaller pages than a segment
def unpack_segment(segment: SealedSegment) -> tuple[StoredJournalLine, ...]:
    """Decompresses and verifies a segment. Raises StoreDoubt."""
    if segment.is_deleted:
        return ()
    lines, previous = list[StoredJournalLine](), segment.previous_hash
    try:
        for number, (epoch, at, run, text) in enumerate(
            json.loads(lzma.decompress(segment.data)), segment.first
        ):
            line = StoredJournalLine(
                sequence=number, epoch=epoch, at=at, run=run, text=text, previous_hash=previous, hash=""
            )
            previous = hash_of(line)
            lines.append(replace(line, hash=previous))
    except lzma.LZMAError, ValueError, TypeError, AttributeError:
        lines = []
    if not lines or (lines[-1].sequence, previous) != (segment.last, segment.hash):
        raise StoreDoubt(
            f"the segment of journal entries {segment.first} to {segment.last} was changed or damaged"
        )
    return tuple(lines)


def text_of_segment(segment: SealedSegment) -> str:
    data = base64.b64encode(segment.data).decode()
    return json.dumps([segment.first, segment.last, segment.previous_hash, segment.hash, data])


def parse_segment(text: str) -> SealedSegment:
    """Parses the output of `text_of_segment`. Raises StoreDoubt."""
    try:
        first, last, previous_hash, digest, data = json.loads(text)
        return SealedSegment(int(first), int(last), str(previous_hash), str(digest), base64.b64decode(data))
    except ValueError, TypeError:
        raise StoreDoubt(
            "a segment of the journal cannot be read: it is not in the format that this release of failover writes"
        ) from None


# -- reading -----------------------------------------------------------------------------------------------------------


def line_of_row(row: tuple[int, int, str, str, str, str, str]) -> StoredJournalLine:
    """A row of the table `journal` as the hash chain uses it."""
    sequence, epoch, at, run, text, previous_hash, digest = row
    return StoredJournalLine(
        sequence=sequence, epoch=epoch, at=at, run=run, text=text, previous_hash=previous_hash, hash=digest
    )


def select_lines(
    connection: sqlite3.Connection, after: int, run: str | None, limit: int
) -> list[StoredJournalLine]:
    """The entries of one run or of all, sealed or not. Raises StoreDoubt."""
    with read_snapshot(connection):
        found = list(islice(_sealed_lines(connection, after, run), limit))
        where, names = ("", ()) if run is None else ("AND run = ? AND run <> ''", (run,))
        sql = f"SELECT * FROM journal WHERE sequence > ? {where} ORDER BY sequence LIMIT ?"  # noqa: S608
        return [*found, *map(line_of_row, connection.execute(sql, (after, *names, limit - len(found))))]


@contextmanager
def read_snapshot(connection: sqlite3.Connection) -> Iterator[None]:
    """Reads from one snapshot, so that entries cannot move into a segment between two queries."""
    begins = not connection.in_transaction
    if begins:
        connection.execute("BEGIN")
    try:
        yield
    finally:
        if begins and connection.in_transaction:
            connection.execute("ROLLBACK")


def _sealed_lines(connection: sqlite3.Connection, after: int, run: str | None) -> Iterator[StoredJournalLine]:
    while (segment := segment_after(connection, after, run)) is not None:
        yield from (one for one in unpack_segment(segment) if one.sequence > after and run in (None, one.run))
        after = segment.last


def segment_after(connection: sqlite3.Connection, after: int, run: str | None = None) -> SealedSegment | None:
    """Return the first segment that has an entry numbered above `after`. With `run`, the segment must have entries of that run."""
    if version_of(connection) < SCHEMA_VERSION:
        return None
    columns = "SELECT first, last, previous_hash, hash, data FROM segments"
    row = (
        connection.execute(f"{columns} WHERE last > ? ORDER BY last LIMIT 1", (after,))
        if run is None
        else connection.execute(
            f"{columns} WHERE last = (SELECT min(last) FROM segment_runs WHERE run = ? AND last > ?)",  # noqa: S608
            (run, after),
        )
    ).fetchone()
    return SealedSegment(*row) if row else None


def sealed_end(connection: sqlite3.Connection) -> tuple[int, str]:
    """(sequence, hash) of the last sealed entry; (0, "") if there is none."""
    if version_of(connection) < SCHEMA_VERSION:
        return 0, ""
    row = connection.execute("SELECT last, hash FROM segments ORDER BY last DESC LIMIT 1").fetchone()
    return (row[0], row[1]) if row else (0, "")


def next_segment_lines(connection: sqlite3.Connection, after: int) -> list[StoredJournalLine]:
    """Returns the entries that follow `after`, up to the size of one segment."""
    lines, size = list[StoredJournalLine](), 0
    while page := select_lines(connection, lines[-1].sequence if lines else after, None, ROWS_AT_ONCE):
        for line in page:
            lines.append(line)
            size += len(line.text)
            if len(lines) == SEGMENT_ENTRIES or size >= SEGMENT_BYTES:
                return lines
    return lines


def next_segment(connection: sqlite3.Connection, after: int) -> SealedSegment | None:
    """Returns the entries that follow `after` as a segment for another machine, sealed here or not. Raises StoreDoubt."""
    if (segment := segment_after(connection, after)) is not None:
        unpack_segment(segment)  # a damaged copy leaves the answer to another controller
        return segment
    return pack_segment(lines) if (lines := next_segment_lines(connection, after)) else None


# -- sealing -----------------------------------------------------------------------------------------------------------


async def seal_oldest(read: RunInDatabase, write: RunInDatabase) -> bool:
    """Seals one segment, if enough entries are old. Compressing it holds up no write. Raises StoreError."""
    if not (lines := await read(_oldest_if_due)):
        return False
    segment = await asyncio.to_thread(pack_segment, lines)
    await write(partial(save_segment, segment=segment, runs={one.run for one in lines} - {""}))
    return True


def _oldest_if_due(connection: sqlite3.Connection) -> list[StoredJournalLine]:
    with read_snapshot(connection):
        sealed = sealed_end(connection)[0]
        head = connection.execute("SELECT max(sequence) FROM journal").fetchone()[0] or 0
        return (
            next_segment_lines(connection, sealed)
            if head - sealed >= RECENT_ENTRIES + SEGMENT_ENTRIES
            else []
        )


def save_segment(connection: sqlite3.Connection, segment: SealedSegment, runs: set[str]) -> None:
    """Replaces entries with their segment, within one transaction to be crash-safe. The first segment also migrates the file."""
    migrate(connection, SCHEMA_VERSION)
    last, digest = sealed_end(connection)
    if last >= segment.first:  # another process has sealed them meanwhile
        return
    if last + 1 != segment.first or (last and digest != segment.previous_hash):
        raise StoreDoubt(
            f"the journal's hash chain is broken: entry {segment.first} does not follow entry {last}"
        )
    connection.execute("DELETE FROM journal WHERE sequence <= ?", (segment.last,))
    connection.execute(
        "INSERT INTO segments (first, last, previous_hash, hash, data) VALUES (?, ?, ?, ?, ?)",
        astuple(segment),
    )
    connection.executemany("INSERT INTO segment_runs VALUES (?, ?)", [(run, segment.last) for run in runs])
