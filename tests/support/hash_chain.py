"""Reads and checks the hash chain of an open store."""

from collections.abc import Sequence

from failover.execution.runs.hash_chain import (
    ChainFault,
    StoredJournalLine,
    genesis,
    line_of,
    verify,
    verify_anchors,
)
from failover.lab.fakes.store import InMemoryStore
from failover.store.etcd.store import EtcdStore
from failover.store.segments import select_lines
from failover.store.sqlite import ALL, SQLiteStore


async def stored_lines(store: SQLiteStore | EtcdStore | InMemoryStore) -> tuple[StoredJournalLine, ...]:
    """The journal as the store keeps its text."""
    if isinstance(store, SQLiteStore):
        return await store._read(lambda: tuple(select_lines(store._read_connection, 0, None, ALL)))
    if isinstance(store, EtcdStore):
        return await store._copy.run(lambda database: tuple(select_lines(database, 0, None, ALL)))
    return tuple(map(line_of, await store.entries()))


async def chain_fault(
    store: SQLiteStore | EtcdStore | InMemoryStore, anchors: Sequence[tuple[int, str]] = ()
) -> ChainFault | None:
    """The first fault in the whole hash chain, or at an anchor that was noted elsewhere."""
    lines = await stored_lines(store)
    install_id = (await store._copy.standing())[0] if isinstance(store, EtcdStore) else store.install_id
    return verify(lines, first_previous=genesis(install_id)) or verify_anchors(lines, anchors)
