"""Replicates the store from etcd into the local copy, and tracks how long the leader's heartbeat (`beat`) has been unchanged.

Polls instead of watching, because a read cannot fall behind a compaction and each read proves that etcd has a quorum.
"""

import asyncio
import json
import uuid
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from failover.model.errors import NoQuorum, StoreDoubt, StoreError
from failover.model.ports import Clock
from failover.model.time import Now
from failover.store.etcd.keyspace import Keyspace, parse_head
from failover.store.etcd.messages import delete, get, has_value, prefix_end, put, values_in
from failover.store.etcd.segment_transfer import fetch_segments
from failover.store.local_copy import LocalCopy
from failover.store.schema import ATTACHED_KEY, ATTACHING_KEY

RESTORED = (
    "etcd's journal {}: etcd was restored or replaced. This controller keeps its local copy of the "
    "store and will not become the leader. See runbooks/store-without-quorum.md"
)


@dataclass(frozen=True, slots=True)
class SeenLeader:
    """The values of the etcd keys `leader` and `beat`, and when this process first saw them (`mono`: monotonic time, `wall`: Unix
    time).

    The leader's lease counts from that moment.
    """

    leader: bytes
    beat: bytes
    mono: float
    wall: float

    @property
    def holder(self) -> dict[str, Any]:
        return (
            dict(json.loads(self.leader))
            if self.leader
            else {"epoch": 0, "holder": "nobody", "released": True}
        )

    @property
    def lease_s(self) -> float:
        return float(self.beat.split()[0]) if self.beat else 0.0

    def lease_left_s(self, now: Now) -> float:
        return self.mono + self.lease_s - now.mono


class EtcdFollower:
    """Keeps the controller's local SQLite copy in sync with etcd.

    `trouble`: why the last sync failed. `left`: why this controller has stopped following etcd, or "". `replaced`: `failover
    store attach` has overwritten the store in etcd, so this copy never syncs again.
    """

    def __init__(self, keys: Keyspace, copy: LocalCopy, clock: Clock) -> None:
        self._keys, self._copy, self._clock = keys, copy, clock
        self._lock = asyncio.Lock()
        self.seen = SeenLeader(b"", b"", 0.0, 0.0)
        self.revision, self.trouble, self.left = 0, "", ""
        self.replaced = False

    async def sync(self) -> None:
        """Updates the local copy with everything that etcd held at the time of the call. Raises StoreError."""
        async with self._lock:
            try:
                await self._sync()
            except StoreError as error:
                self.trouble, self.revision = self.left or str(error), 0
                with suppress(StoreError):
                    state = {
                        "trouble": self.trouble,
                        "quorum": not isinstance(error, NoQuorum),
                        "left_behind": bool(self.left),
                    }
                    await self._copy.record_sync_state(state)
                if self.left:
                    raise StoreDoubt(self.left) from None
                raise
            self.trouble = ""

    async def _sync(self) -> None:
        keys, (install_id, head, digest) = self._keys, await self._copy.standing()
        read = await keys.client.txn(
            [
                get(key)
                for key in (
                    keys.install,
                    keys.copying,
                    keys.leader,
                    keys.beat,
                    keys.head,
                    keys.attached,
                    keys.trimmed,
                )
            ],
            patience_s=2.0,
        )
        (install, copying, leader, beat, last, attached, trimmed), revision = (
            values_in(read),
            read.header.revision,
        )
        if copying and copying.decode() == await self._copy.noted(ATTACHING_KEY):
            await keys.client.txn([delete(keys.copying)], guards=[has_value(keys.copying, copying)])
            return await self._sync()
        keys.refuse_unfinished_copy(copying)
        if attached and install.decode() == install_id:
            await self._refuse_if_replaced(int(attached))
        if not install and not install_id:
            await keys.client.txn(
                [put(keys.install, str(uuid.uuid4()).encode())],
                guards=[has_value(keys.install, b""), has_value(keys.copying, b"")],
            )
            return await self._sync()
        anew = leader != self.seen.leader or revision < self.revision or not self.revision
        self.see(leader, beat)
        if self.left:
            raise StoreDoubt(self.left)
        if not install_id:
            await self._copy.begin(install.decode(), int(attached or 0))
        elif install.decode() != install_id:
            raise StoreDoubt(RESTORED.format("belongs to another installation" if install else "is gone"))
        if head < int(trimmed or 0):
            self.trouble = "this controller is copying older journal entries from the other controllers"
            await fetch_segments(keys, self._copy, int(trimmed))
            self.revision = 0
            return await self._sync()  # etcd may have compacted the revision meanwhile
        await self._copy_journal((head, digest), parse_head(last), revision)
        if anew or revision != self.revision:
            await self._copy_documents(revision, since=0 if anew else self.revision + 1)
        self.revision = revision
        return await self.record_lease()

    async def _refuse_if_replaced(self, attached: int) -> None:
        if attached > int(await self._copy.noted(ATTACHED_KEY) or 0):
            self.replaced = True
            raise StoreDoubt(
                "`failover store attach` has replaced the store on etcd: this controller rebuilds its local copy"
            )

    async def _copy_journal(self, own: tuple[int, str], theirs: tuple[int, str], revision: int) -> None:
        if theirs[0] <= own[0] and theirs != own:
            raise StoreDoubt(
                RESTORED.format(
                    f"ends at entry {theirs[0]}, but the local copy ends at entry {own[0]}"
                    if theirs[0] < own[0]
                    else f"differs from the local copy at entry {own[0]}"
                )
            )
        if theirs != own:
            async for lines in self._keys.lines_after(own[0], revision):
                try:
                    await self._copy.add_lines(lines)
                except StoreDoubt as error:
                    raise StoreDoubt(RESTORED.format(f"has diverged from the local copy ({error})")) from None

    async def _copy_documents(self, revision: int, since: int) -> None:
        keys = self._keys
        async for page in keys.pages(keys.documents, prefix_end(keys.documents), revision, since):
            found = [
                (
                    one.key.removeprefix(keys.documents).decode(),
                    one.version,
                    await keys.text_of(one, revision),
                )
                for one in page
            ]
            await self._copy.put_documents(found, only_newer=since > 0)

    def see(self, leader: bytes, beat: bytes) -> None:
        """Records when `leader` or `beat` changed. Call only after receiving the response with these values."""
        if (leader, beat) != (self.seen.leader, self.seen.beat):
            now = self._clock.now()
            self.seen = SeenLeader(leader, beat, now.mono, now.wall.timestamp())

    async def record_lease(self) -> None:
        """Tells readers of the copy who leads, and that the copy is current."""
        seen, row = self.seen, self.seen.holder
        process = (row.get("boot_id", ""), row.get("process", 0), row.get("identity", ""))
        lease = (
            row["epoch"],
            row["holder"],
            *process,
            seen.wall + seen.lease_s,
            seen.mono + seen.lease_s,
            int(row["released"]),
        )
        await self._copy.record_sync_state(
            {"at": self._clock.now().wall.timestamp(), "trouble": "", "quorum": True}, lease
        )
