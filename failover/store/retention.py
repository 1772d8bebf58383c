"""Enforces journal retention by deleting the oldest segments (compressed batches of entries).

One empty segment replaces them and keeps their last hash, from which the hash chain continues.
"""

import sqlite3
from datetime import datetime

from failover.model.errors import StoreDoubt
from failover.store.schema import SCHEMA_VERSION, migrate
from failover.store.segments import SealedSegment, segment_after, unpack_segment

SEGMENTS_AT_ONCE = 10
"""Limits each deletion, so that a clock that is wrong for an hour cannot erase the whole journal."""


def deleted_until(connection: sqlite3.Connection) -> tuple[int, str]:
    """(sequence, hash) of the last deleted entry; (0, "") if the journal is whole."""
    oldest = segment_after(connection, 0)
    return (oldest.last, oldest.hash) if oldest is not None and oldest.is_deleted else (0, "")


def expired_until(connection: sqlite3.Connection, before: datetime, at_most: int) -> int:
    """Return the number of the last entry that can be deleted now, or 0. Raises StoreDoubt.

    Only whole segments qualify: all their entries must be older than `before`, and numbered no higher than `at_most`.
    """
    after, found = deleted_until(connection)[0], 0
    for _ in range(SEGMENTS_AT_ONCE):
        segment = segment_after(connection, found or after)
        if segment is None or segment.last > at_most:
            break
        if max(datetime.fromisoformat(one.at) for one in unpack_segment(segment)) >= before:
            break
        found = segment.last
    return found


def delete_until(connection: sqlite3.Connection, until: int) -> None:
    """Deletes the segments that end at this entry or before it, inside the caller's transaction."""
    oldest = segment_after(connection, 0)
    if oldest is None:
        return
    last = connection.execute(
        "SELECT last, hash FROM segments WHERE last <= ? ORDER BY last DESC LIMIT 1", (until,)
    ).fetchone()
    if last is not None and last[0] > deleted_until(connection)[0]:
        begin_after(
            connection, SealedSegment(1, last[0], oldest.previous_hash, last[1], b""), oldest.previous_hash
        )


def begin_after(connection: sqlite3.Connection, deleted: SealedSegment, genesis: str) -> None:
    """Replace all entries up to `deleted.last` with the empty segment `deleted`, inside the caller's transaction.

    `genesis`: the hash with which this installation's chain begins. Raises StoreDoubt.
    """
    if (deleted.first, deleted.previous_hash) != (1, genesis):
        raise StoreDoubt(
            "the journal does not begin with this installation's first entry, so it "
            "is damaged or belongs to another installation"
        )
    migrate(connection, SCHEMA_VERSION)
    connection.execute("DELETE FROM journal WHERE sequence <= ?", (deleted.last,))
    connection.execute("DELETE FROM segments WHERE last <= ?", (deleted.last,))
    connection.execute("DELETE FROM segment_runs WHERE last <= ?", (deleted.last,))
    connection.execute(
        "INSERT INTO segments (first, last, previous_hash, hash, data) VALUES (1, ?, ?, ?, X'')",
        (deleted.last, genesis, deleted.hash),
    )
