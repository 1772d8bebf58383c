"""Defines the keys under which the controllers' shared state lives in etcd, and how their values are encoded.

* `install`, `leader`, `beat`: the installation's ID, the leading controller, and its heartbeat.
* `head`: the number and hash of the last journal entry. `journal/N`: one transaction's entries, up to number N.
* `doc/KEY`: a document, such as the status. `note/NAME`: one controller's report to the others.
* `part/...`: the pieces of a value that is too large for one request.
* `copying`: a lock that exists while `failover store copy` or `store attach` uploads a store.
* `attached`: the leader number (epoch) at the last `store attach`. Older local copies belong to the store that it replaced.
* `trimmed`: entries up to this number may be missing from `journal/`.
* `wanted/N`, `segment/N`: a request for such entries, and another controller's answer (see `segment_transfer.py`).
"""

import asyncio
import json
import secrets
import zlib
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from dataclasses import astuple, fields
from typing import Any

from failover.execution.runs.hash_chain import StoredJournalLine
from failover.model.errors import StoreDoubt, StoreUnavailable
from failover.store.etcd.client import Client
from failover.store.etcd.messages import delete, get, has_value, prefix_end, put, values_in

PART_BYTES = 1 << 20
IN_THREAD_FROM = 1 << 17
KEYS_PER_READ = 32
READ_TIMEOUT_S = 20.0
WHOLE, PARTS = b"z", b"p"
NONCE = 16
"""The nonce length. A value consists of a format byte, a nonce, and either the compressed text or the number of parts."""
_NAMES = tuple(one.name for one in fields(StoredJournalLine))


class Keyspace:
    """Reads and writes the keys under one etcd prefix. The methods raise StoreError."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.root = f"/{client.address.prefix}/".encode()
        self.install, self.leader, self.beat, self.head, self.copying = (
            self.root + name for name in (b"install", b"leader", b"beat", b"head", b"copying")
        )
        self.attached, self.trimmed = self.root + b"attached", self.root + b"trimmed"
        self.wanted, self.segments = self.root + b"wanted/", self.root + b"segment/"
        self.journal, self.documents, self.notes, self.parts = (
            self.root + name for name in (b"journal/", b"doc/", b"note/", b"part/")
        )

    async def read(self, *keys: bytes) -> list[bytes]:
        """Returns the keys' values at a single revision, with b"" for an absent key."""
        return values_in(await self.client.txn([get(key) for key in keys]))

    def parts_name(self, key: bytes) -> bytes:
        return self.parts + key.removeprefix(self.root).replace(b"/", b" ")

    def _parts(self, key: bytes) -> bytes:
        return self.parts_name(key) + b"/"

    def deleting(self, key: bytes) -> list[Any]:
        """The operations that delete a key with its parts."""
        return [delete(key), delete(self._parts(key), prefix_end(self._parts(key)))]

    async def writing(self, key: bytes, text: str) -> tuple[bytes, list[Any]]:
        """Returns the encoded value and the operations that store it and delete old parts. A large value's parts are written now."""
        raw, nonce, folder = text.encode(), secrets.token_hex(NONCE // 2).encode(), self._parts(key)
        packed = (
            await asyncio.to_thread(zlib.compress, raw, 1)
            if len(raw) > IN_THREAD_FROM
            else zlib.compress(raw, 1)
        )
        value, starts = WHOLE + nonce + packed, range(0, len(packed), PART_BYTES)
        if len(starts) > 1:
            value = PARTS + nonce + b"%d" % len(starts)
            for number, start in enumerate(starts):
                await self.client.txn(
                    [put(b"%b%b/%d" % (folder, nonce, number), packed[start : start + PART_BYTES])]
                )
        return value, [
            put(key, value),
            delete(folder, folder + nonce),
            delete(folder + nonce + b"0", prefix_end(folder)),
        ]

    async def text_of(self, found: Any, revision: int) -> str:
        """Decodes the key-value pair `found`, which was read at `revision`. Fetches its parts if it has any."""
        form, nonce, packed = found.value[:1], found.value[1 : 1 + NONCE], found.value[1 + NONCE :]
        try:
            if form == PARTS:
                keys = [b"%b%b/%d" % (self._parts(found.key), nonce, number) for number in range(int(packed))]
                read = [
                    await self.client.txn([get(key, revision=revision)], call_s=READ_TIMEOUT_S)
                    for key in keys
                ]
                packed = b"".join(values_in(one)[0] for one in read)
            raw = (
                await asyncio.to_thread(zlib.decompress, packed)
                if len(packed) > IN_THREAD_FROM
                else zlib.decompress(packed)
            )
            return raw.decode()
        except zlib.error, ValueError:
            raise StoreDoubt(
                f"etcd's key {found.key.decode(errors='replace')} was not written by this release of failover"
            ) from None

    async def pages(
        self, start: bytes, end: bytes, revision: int, since: int = 0
    ) -> AsyncIterator[Sequence[Any]]:
        """The keys of a range at a revision. `since`: only those that were written from that revision on."""
        more, limit = True, KEYS_PER_READ
        while more:
            reading = get(start, end, limit=limit, revision=revision, min_mod_revision=since)
            found = (await self.client.txn([reading], call_s=READ_TIMEOUT_S)).responses[0].ranged
            if found.kvs:
                yield found.kvs
                start = found.kvs[-1].key + b"\0"
                limit = min(4 * limit, 2048) if found.ByteSize() < PART_BYTES // 4 else KEYS_PER_READ
            more = found.more

    async def lines_after(self, sequence: int, revision: int) -> AsyncGenerator[list[StoredJournalLine]]:
        async for page in self.pages(self._batch_key(sequence + 1), prefix_end(self.journal), revision):
            lines: list[StoredJournalLine] = []
            for found in page:
                rows = json.loads(await self.text_of(found, revision))
                lines += [
                    StoredJournalLine(**dict(zip(_NAMES, row, strict=False)))
                    for row in rows
                    if row[0] > sequence
                ]
                await asyncio.sleep(0)
            yield lines

    def _batch_key(self, last: int) -> bytes:
        return numbered_key(self.journal, last)

    async def prepare_append(self, lines: Sequence[StoredJournalLine]) -> tuple[bytes, list[Any]]:
        """Returns the new value of `head`, and the operations that store these journal lines."""
        _, operations = await self.writing(
            self._batch_key(lines[-1].sequence), json.dumps(list(map(astuple, lines)))
        )
        head = head_value(lines[-1].sequence, lines[-1].hash)
        return head, [*operations, put(self.head, head)]

    async def write_while_locked(self, mark: bytes, operations: Sequence[Any]) -> None:
        """Performs one write of a copy or attach, provided that `copying` still holds `mark`."""
        if not (await self.client.txn(operations, guards=[has_value(self.copying, mark)])).succeeded:
            raise StoreUnavailable(f"another command has started to copy a store into {self.client.address}")

    def refuse_unfinished_copy(self, copying: bytes) -> None:
        if copying:
            command = "attach" if copying.endswith(b" attach") else "copy"
            raise StoreUnavailable(
                f"`failover store {command}` has not finished writing to {self.client.address}: run the command again"
            )


def numbered_key(folder: bytes, sequence: int) -> bytes:
    """Returns a zero-padded key, so that keys sort by number."""
    return folder + b"%016d" % sequence


def head_value(sequence: int, digest: str) -> bytes:
    """Encodes the value of `head`, which is b"" for an empty journal."""
    return b"%d %b" % (sequence, digest.encode()) if sequence else b""


def parse_head(value: bytes) -> tuple[int, str]:
    number, _, digest = value.decode().partition(" ")
    return int(number or 0), digest
