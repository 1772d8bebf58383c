"""Implements `failover store copy` between a local state directory and a key prefix in etcd.

An upload locks the prefix by writing a unique value (`mark`) into the key `copying`. No controller can use an incomplete
target, so an interrupted copy is safe to repeat. A `Head` is the number and hash of the journal's last entry.
"""

import json
import secrets
import sqlite3
import tempfile
from contextlib import aclosing, closing
from pathlib import Path

from failover.execution.runs.hash_chain import genesis, verify
from failover.model.errors import StoreDoubt, StoreUnavailable, UsageError
from failover.model.ports import Clock
from failover.store.address import EtcdAddress
from failover.store.backends import backend_of
from failover.store.etcd.client import Client
from failover.store.etcd.follower import EtcdFollower
from failover.store.etcd.keyspace import Keyspace, head_value, numbered_key, parse_head
from failover.store.etcd.messages import delete, get, has_value, prefix_end, put
from failover.store.local_copy import LocalCopy
from failover.store.opening import (
    connect,
    install_id_of,
    sync_directory,
    to_store_error,
    transaction,
)
from failover.store.reader import open_reader
from failover.store.schema import APPLICATION_ID, COPY_STATE_KEY, FILE_NAME
from failover.store.segments import segment_after, select_lines, text_of_segment, unpack_segment

LINES_PER_TRANSACTION = 1000
Head = tuple[int, str]


async def has_entry(address: EtcdAddress, install_id: str, head: Head) -> bool:
    """Whether etcd's journal is this installation's and has this entry. Raises StoreError."""
    keys = Keyspace(Client(address))
    try:
        install, copying = await keys.read(keys.install, keys.copying)
        if copying or install.decode() != install_id or not head[0]:
            return not copying and install.decode() == install_id
        async with aclosing(keys.lines_after(head[0] - 1, 0)) as pages:
            async for lines in pages:
                return (lines[0].sequence, lines[0].hash) == head
        return False
    finally:
        await keys.client.close()


async def holds_a_store(address: EtcdAddress) -> bool:
    """Whether the etcd prefix contains a store. Raises StoreError."""
    keys = Keyspace(Client(address))
    try:
        return bool((await keys.read(keys.install))[0])
    finally:
        await keys.client.close()


async def to_etcd(state: Path, address: EtcdAddress, clock: Clock) -> Head:
    """Copies a state directory's store to etcd, and returns the journal's head. Raises UsageError, StoreError, NoStore."""
    with open_reader(state) as reader:
        lease, backend = reader.leader(), backend_of(state)
    assert backend is not None
    if lease and not lease["gone"] and lease["expires_wall"] > clock.now().wall.timestamp():
        raise UsageError(
            f"controller {lease['holder']} is still the leader and uses the store in {state}. Copying the "
            "store now would allow a second leader on etcd: stop the controller first"
        )
    keys = Keyspace(Client(address))
    try:
        with closing(connect(state / backend.marker, 3000)) as source:
            source.execute("BEGIN")
            return await _copy_into_prefix(keys, source, lease["epoch"] if lease else 0)
    except sqlite3.Error as error:
        raise to_store_error(error, state / backend.marker) from None
    finally:
        await keys.client.close()


async def _copy_into_prefix(keys: Keyspace, source: sqlite3.Connection, epoch: int) -> Head:
    install_id, client = install_id_of(source), keys.client
    last = source.execute(
        "SELECT sequence, hash, epoch FROM journal ORDER BY sequence DESC LIMIT 1"
    ).fetchone() or (0, "", 0)
    mark = await _lock_prefix(keys, install_id, (last[0], last[1]))
    if not mark:
        return last[0], last[1]
    await upload(keys, source, mark)
    leader = leader_value(max(epoch, last[2]))
    guards = [has_value(keys.copying, mark), has_value(keys.head, head_value(last[0], last[1]))]
    await client.txn(
        [put(keys.install, install_id.encode()), put(keys.leader, leader), delete(keys.copying)],
        guards=guards,
    )
    install, head = await keys.read(keys.install, keys.head)
    if install.decode() != install_id or parse_head(head)[0] < last[0]:
        raise StoreUnavailable(
            f"the copy did not complete: the journal in {client.address} ends at entry "
            f"{parse_head(head)[0]}, and the source at {last[0]}; run the command again"
        )
    return last[0], last[1]


def leader_value(epoch: int) -> bytes:
    """Return the value of the key `leader` for a store that has no leader."""
    return json.dumps({"epoch": epoch, "holder": "nobody", "released": True}).encode()


async def upload(keys: Keyspace, source: sqlite3.Connection, mark: bytes) -> Head:
    """Write the journal and documents into an empty prefix that is locked with `mark`. Returns the journal's head. Raises
    StoreError.
    """
    last, digest = 0, genesis(install_id_of(source))
    while (segment := segment_after(source, last)) is not None:
        if (segment.first, segment.previous_hash) != (last + 1, digest):
            raise StoreDoubt(
                f"the source's journal is damaged: entry {segment.first} does not follow entry {last}"
            )
        unpack_segment(segment)
        last, digest = segment.last, segment.hash
        _, operations = await keys.writing(numbered_key(keys.segments, last), text_of_segment(segment))
        await keys.write_while_locked(mark, [*operations, put(keys.trimmed, b"%d" % last)])
    while page := select_lines(source, last, None, LINES_PER_TRANSACTION):
        if fault := verify(page, first_previous=digest, first_sequence=last + 1):
            raise StoreDoubt(f"the source's journal is damaged: {fault.sentence}")
        await keys.write_while_locked(mark, (await keys.prepare_append(page))[1])
        last, digest = page[-1].sequence, page[-1].hash
    for key, text in source.execute("SELECT key, value FROM documents"):
        await keys.write_while_locked(mark, (await keys.writing(keys.documents + key.encode(), text))[1])
    return (last, digest) if last else (0, "")


async def _lock_prefix(keys: Keyspace, install_id: str, head: Head) -> bytes:
    """Marks the prefix as being filled, and clears an earlier attempt. Returns the mark, or b"" if this store is already there."""
    client = keys.client
    install, copying, last = await keys.read(keys.install, keys.copying, keys.head)
    if not copying and (install.decode(), parse_head(last)) == (install_id, head):
        return b""
    used = (await client.txn([get(keys.root, prefix_end(keys.root), limit=1)])).responses[0].ranged.kvs
    if used and not copying.startswith(f"{install_id} ".encode()):
        raise UsageError(f"the etcd prefix {client.address} is not empty: specify a new prefix")
    mark = f"{install_id} {secrets.token_hex(8)}".encode()
    emptying = [delete(keys.root, keys.copying), delete(keys.copying + b"\0", prefix_end(keys.root))]
    await client.txn(
        [*emptying, put(keys.copying, mark)],
        guards=[has_value(keys.copying, copying), has_value(keys.install, b"")],
    )
    return mark


async def from_etcd(address: EtcdAddress, state: Path, clock: Clock) -> Head:
    """Copies one revision of the store from etcd to a state directory, even while controllers run. Raises UsageError, StoreError."""
    keys = Keyspace(Client(address))
    try:
        install, head = await keys.read(keys.install, keys.head)
        if not install:
            raise UsageError(f"{address} holds no store")
        if backend := backend_of(state):
            with open_reader(state) as reader:
                if backend.marker == FILE_NAME and (reader.install_id(), reader.head()) == (
                    install.decode(),
                    parse_head(head),
                ):
                    return reader.head()
            raise UsageError(f"directory {state} has a store already: specify a new directory")
        state.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=state, prefix=".copy-") as folder:
            found = await _download(keys, LocalCopy(Path(folder)), clock, state / FILE_NAME)
        sync_directory(state)
    except OSError as error:
        raise StoreUnavailable(f"{state} cannot be written: {error.strerror}") from None
    finally:
        await keys.client.close()
    if found[0] < parse_head(head)[0]:
        raise StoreDoubt(
            f"the copied journal ends at entry {found[0]}, but etcd reports {parse_head(head)[0]} "
            "as the last entry: journal entries are missing from etcd"
        )
    return found


async def _download(keys: Keyspace, copy: LocalCopy, clock: Clock, target: Path) -> Head:
    def make_store(database: sqlite3.Connection) -> None:
        database.execute("PRAGMA synchronous = FULL")
        with transaction(database):
            database.execute(f"PRAGMA application_id = {APPLICATION_ID}")
            database.execute("DELETE FROM meta WHERE key = ?", (COPY_STATE_KEY,))
            database.execute("UPDATE leadership SET released = 1")

    try:
        await EtcdFollower(keys, copy, clock).sync()
        await copy.run(make_store)
        _, sequence, digest = await copy.standing()
    finally:
        await copy.close()
    copy.path.rename(target)
    return sequence, digest
