"""Keeps the controllers' shared state (journal, documents and leadership) in etcd.

Every write is one etcd transaction, with conditions (`guards`) on the current values of keys. Every read comes from the
controller's local SQLite copy.

Leadership uses neither etcd's leases nor wall clocks. The leader keeps rewriting the heartbeat key `beat`, and a successor must
have seen it unchanged for a whole lease. Each new leader gets a higher number, its epoch.
"""

import asyncio
import json
import secrets
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from failover.execution.runs.hash_chain import StoredJournalLine, genesis
from failover.model.errors import Conflict, NotLeader, StaleEpoch, StoreError, StoreUnavailable
from failover.model.ids import Epoch
from failover.model.journal import Entry, JournalEntry
from failover.model.ports import Clock, Lease
from failover.model.store_member import StoreMember
from failover.model.store_space import Space
from failover.store.address import EtcdAddress
from failover.store.conversion import set_aside
from failover.store.etcd.client import RETRY_FOR_S, Client
from failover.store.etcd.follower import EtcdFollower, SeenLeader
from failover.store.etcd.keyspace import Keyspace, head_value, parse_head
from failover.store.etcd.messages import get, has_value, has_version, prefix_end, put, values_in
from failover.store.etcd.segment_transfer import serve_segments
from failover.store.etcd.upkeep import clear_full_alarm, trim
from failover.store.journal_lines import chain_entries, entry_of
from failover.store.local_copy import LocalCopy
from failover.store.processes import identity, provably_gone
from failover.store.schema import PAGES_KEY
from failover.store.segments import select_lines
from failover.store.sqlite import ALL, SQLiteLease
from failover.supervision import cancel_and_wait, start_task

FOLLOW_EVERY_S, COMPACT_EVERY_S = 0.25, 60.0
IDLE_POLL_S, BUSY_POLL_S, ALARM_EVERY_S = 1.0, 0.05, 10.0
Appended = tuple[JournalEntry, ...]


@dataclass(slots=True, kw_only=True)
class Term:
    """One period in which this process is the leader.

    `leader`, `beat`, `head`: the values that it last wrote to these etcd keys; `head` names the last journal entry. `over`: why
    the term has ended, or "". `waiting`: journal appends queued for the task `writer`.
    """

    epoch: Epoch
    leader: bytes
    beat: bytes
    head: bytes
    expires_mono: float
    over: str = ""
    waiting: list[tuple[Sequence[tuple[str, Entry]], datetime, asyncio.Future[Appended]]] = field(
        default_factory=list
    )
    writer: asyncio.Task[None] | None = None
    renewing: asyncio.Lock = field(default_factory=asyncio.Lock)


class EtcdStore:
    """Implements `Store` and `ReplicatedStore`. Can be opened while etcd is unreachable."""

    def __init__(self, client: Client, copy: LocalCopy, clock: Clock) -> None:
        self._clock, self._client, self._copy = clock, client, copy
        self._keys = Keyspace(self._client)
        self._follower = EtcdFollower(self._keys, self._copy, clock)
        self._term: Term | None = None
        self._genesis, self._follows = "", False

    @classmethod
    async def open(cls, address: EtcdAddress, directory: Path, clock: Clock) -> EtcdStore:
        """Opens the store, and moves aside the local copy of a replaced store. Raises StoreError if local files are unusable."""
        store = cls(Client(address), LocalCopy(directory), clock)
        try:
            await store._copy.standing()
            with suppress(StoreError):
                await store._follower.sync()
        except BaseException:
            await store.close()
            raise
        if not store._follower.replaced:
            return store
        await store.close()
        try:
            set_aside(store._copy.path)
        except OSError as error:
            raise StoreUnavailable(f"{store._copy.path} cannot be moved: {error.strerror}") from None
        return await cls.open(address, directory, clock)

    # -- reading -------------------------------------------------------------------------------------------------------

    async def get(self, key: str) -> tuple[int, str] | None:
        return await self._copy.get(key)

    async def entries(self, *, after: int = 0, run: str | None = None, limit: int = ALL) -> Appended:
        return await self._copy.run(
            lambda database: tuple(map(entry_of, select_lines(database, after, run, limit)))
        )

    async def head(self) -> tuple[int, str]:
        install_id, sequence, digest = await self._copy.standing()
        return sequence, digest or genesis(install_id)

    # -- space ---------------------------------------------------------------------------------------------------------

    @property
    def disk_warning(self) -> str:
        return self._copy.reserve.warning

    async def volume(self) -> Space:
        return await self._copy.volume()

    async def seal(self) -> bool:
        return await self._copy.seal()

    async def expired_until(self, before: datetime, at_most: int) -> int:
        return await self._copy.expired_until(before, at_most)

    async def delete_until(self, until: int) -> None:
        await self._copy.delete_until(until)

    async def sealed_until(self) -> int:
        return await self._copy.sealed_until()

    async def trim(self, until: int) -> bool:
        return await trim(self._keys, self._require_term(None).leader, until)

    async def _serve_segment_requests(self) -> None:
        """Serves other controllers' requests for old journal entries, and polls faster while requests arrive."""
        asked_at = float("-inf")
        while True:
            with suppress(StoreError):
                # A controller that a detach has left behind still has the journal that etcd has trimmed.
                if self.trouble in ("", self._follower.left) and await serve_segments(self._keys, self._copy):
                    asked_at = self._clock.now().mono
            await asyncio.sleep(
                BUSY_POLL_S if self._clock.now().mono - asked_at < 2 * IDLE_POLL_S else IDLE_POLL_S
            )

    async def _clear_alarms(self) -> None:
        """Clears etcd's NOSPACE alarm. Every controller does so, because none can lead while the alarm is active."""
        while True:
            with suppress(StoreError):
                await clear_full_alarm(self._client)
            await asyncio.sleep(ALARM_EVERY_S)

    # -- writing -------------------------------------------------------------------------------------------------------

    async def cas(self, key: str, expected_version: int, value: str, *, epoch: Epoch | None = None) -> int:
        """Write a document if it is still at `expected_version` (compare-and-swap), and return its new version.

        The leader's writes succeed only while it leads. Others may only create a document, or write while nobody leads. The
        exception is a controller left on etcd after another has detached: it may record the pages that it sent, for `store
        attach` to resolve.
        """
        keys, term = self._keys, self._term
        name = keys.documents + key.encode()
        if epoch is not None or (term is not None and not term.over):
            leader = [self._require_term(epoch).leader]
        elif expected_version and not (self._follower.seen.holder["released"] or self._follower.left):
            raise StaleEpoch(
                f"only the leader can change documents in the store (current leader: {_describe_leader(self._follower.seen.leader)})"
            )
        else:
            leader = [self._follower.seen.leader] if expected_version else []
        written, operations = await keys.writing(name, value)
        guards = [
            has_version(name, expected_version),
            has_value(keys.copying, b""),
            *(has_value(keys.leader, one) for one in leader),
        ]
        outcome = await self._client.txn(
            operations,
            guards=guards,
            failure=[get(name), get(keys.leader)],
            patience_s=self._retry_budget_s(),
        )
        if not outcome.succeeded and (found := values_in(outcome))[0] != written:
            if leader and found[1] != leader[0]:
                raise StaleEpoch(self._end_term(term, found[1]))
            version = 0
            for one in outcome.responses[0].ranged.kvs:
                version, text = one.version, await keys.text_of(one, outcome.header.revision)
                await self._copy.put_documents([(key, version, text)], only_newer=False)
            raise Conflict(
                f"write conflict in the store: document {key} is at version {version}, not {expected_version} as expected",
                target="store",
            )
        await self._copy.put_documents([(key, expected_version + 1, value)], only_newer=False)
        return expected_version + 1

    async def append_batch(self, epoch: Epoch, entries: Sequence[tuple[str, Entry]]) -> Appended:
        """Appends entries, batching waiting calls. A failure ends the leadership, because the journal's end is then unknown."""
        term = self._require_term(epoch)
        if not entries:
            return ()
        done: asyncio.Future[Appended] = asyncio.get_running_loop().create_future()
        term.waiting.append((entries, self._clock.now().wall, done))
        if term.writer is None or term.writer.done():
            term.writer = start_task(lambda: self._write_waiting(term))
        return await done

    async def _write_waiting(self, term: Term) -> None:
        try:
            await self._write_batches(term)
        finally:  # after a defect, no later writer would answer the calls that arrived meanwhile
            for _, _, done in term.waiting:
                if not done.done():
                    done.set_exception(StaleEpoch(term.over))

    async def _write_batches(self, term: Term) -> None:
        while term.waiting:
            batch, term.waiting = [one for one in term.waiting if not one[2].done()], []
            failure: StoreError | None = StoreUnavailable("the task that writes the journal has stopped")
            results: list[Appended] = []
            try:
                lines: list[StoredJournalLine] = []
                for entries, at, _ in batch:
                    sequence, digest = (
                        (lines[-1].sequence, lines[-1].hash) if lines else parse_head(term.head)
                    )
                    written, more = chain_entries(
                        entries, term.epoch, at, (sequence, digest or self._genesis)
                    )
                    results.append(written)
                    lines += more
                await self._commit(term, lines)
                failure = None
            except StoreError as error:
                failure = error
            finally:
                term.over = term.over or str(failure or "")
                for number, (_, _, done) in enumerate(batch):
                    if not done.done():
                        done.set_exception(failure) if failure else done.set_result(results[number])

    async def _commit(self, term: Term, lines: Sequence[StoredJournalLine]) -> None:
        """Writes journal lines to etcd. A retry after a lost response fails its guard, so `head` shows whether the write
        succeeded.
        """
        keys = self._keys
        if term.over:
            raise StaleEpoch(term.over)
        if not lines:
            return
        head, operations = await keys.prepare_append(lines)
        guards = [has_value(keys.leader, term.leader), has_value(keys.head, term.head)]
        outcome = await self._client.txn(
            operations,
            guards=guards,
            failure=[get(keys.leader), get(keys.head)],
            patience_s=self._retry_budget_s(),
        )
        if not outcome.succeeded and (found := values_in(outcome)) != [term.leader, head]:
            raise StaleEpoch(self._end_term(term, found[0]))
        term.head = head
        await self._copy.add_lines(lines)

    def _retry_budget_s(self) -> float:
        left = self._term.expires_mono - self._clock.now().mono if self._term and not self._term.over else 0.0
        return max(RETRY_FOR_S, left - RETRY_FOR_S)

    # -- leadership ----------------------------------------------------------------------------------------------------

    def _require_term(self, epoch: Epoch | None) -> Term:
        term = self._term
        if term is None or epoch not in (None, term.epoch):
            raise StaleEpoch(
                f"the controller with epoch {epoch} is no longer the leader (current "
                f"leader: {_describe_leader(self._follower.seen.leader)})"
            )
        if term.over:
            raise StaleEpoch(term.over)
        return term

    def _end_term(self, term: Term | None, leader: bytes) -> str:
        """Ends the term after a guard has failed, and returns why."""
        if term is None:
            return f"{_describe_leader(leader)} is the leader now"
        restored = leader == term.leader or SeenLeader(leader, b"", 0, 0).holder["epoch"] < term.epoch
        term.over = (
            f"this controller's leadership (epoch {term.epoch}) has ended: "
            f"{'etcd went back to an earlier state' if restored else f'{_describe_leader(leader)} took over'}"
        )
        return term.over

    async def acquire(
        self,
        holder: str,
        *,
        boot_id: str,
        process: int,
        seconds: float,
        minimum_epoch: int = 0,
        take_over: bool = False,
    ) -> Lease:
        keys, follower = self._keys, self._follower
        if follower.trouble and self._follows:
            raise StoreUnavailable(follower.trouble)
        await follower.sync()
        seen, row, now = follower.seen, follower.seen.holder, self._clock.now()
        was_own_term = self._term is not None and bool(self._term.over) and self._term.leader == seen.leader
        free = (
            take_over
            or was_own_term
            or row["released"]
            or provably_gone(row["boot_id"], row["process"], row["identity"])
        )
        if not free and (left := seen.lease_left_s(now)) > 0:
            sentence = f"controller {row['holder']} (epoch {row['epoch']}) is the leader; its lease ends in {left:.0f} s unless renewed"
            raise NotLeader(sentence, holder=row["holder"])
        epoch, beat = Epoch(max(minimum_epoch, row["epoch"]) + 1), _new_beat(seconds)
        mine = {
            "epoch": epoch,
            "holder": holder,
            "boot_id": boot_id,
            "process": process,
            "identity": identity(process),
        }
        leader = json.dumps(mine | {"released": False, "nonce": secrets.token_hex(8)}).encode()
        outcome = await self._client.txn(
            [put(keys.leader, leader), put(keys.beat, beat)],
            guards=[has_value(keys.leader, seen.leader), has_value(keys.beat, seen.beat)],
            failure=[get(keys.leader)],
        )
        if not outcome.succeeded and (other := values_in(outcome)[0]) != leader:
            raise NotLeader(
                f"{_describe_leader(other)} is the leader",
                holder=SeenLeader(other, b"", 0, 0).holder["holder"],
            )
        term = self._term = Term(
            epoch=epoch,
            leader=leader,
            beat=beat,
            head=b"",
            expires_mono=now.mono + seconds,
            over="this controller has not finished taking over as leader",
        )
        await follower.sync()  # the last leader may have written until now
        install_id, sequence, digest = await self._copy.standing()
        self._genesis, term.head, term.over = genesis(install_id), head_value(sequence, digest), ""
        return SQLiteLease(holder=holder, epoch=epoch, expires_mono=term.expires_mono)

    async def renew(self, lease: Lease, *, seconds: float) -> Lease:
        """Renews the lease. The guard on the last `beat` also detects a restored snapshot, so an unconfirmed renewal ends the
        term.
        """
        keys = self._keys
        try:
            term = self._require_term(lease.epoch)
            async with term.renewing:
                began, beat = self._clock.now().mono, _new_beat(seconds)
                guards = [has_value(keys.leader, term.leader), has_value(keys.beat, term.beat)]
                try:
                    outcome = await self._client.txn(
                        [put(keys.beat, beat)],
                        guards=guards,
                        failure=[get(keys.leader), get(keys.beat)],
                        patience_s=self._retry_budget_s(),
                    )
                except StoreError as error:
                    term.over = str(error)
                    raise StaleEpoch(term.over) from None
                if not outcome.succeeded and (found := values_in(outcome)) != [term.leader, beat]:
                    raise StaleEpoch(self._end_term(term, found[0]))
                term.beat, term.expires_mono = beat, began + seconds
        except StaleEpoch as error:
            raise NotLeader(str(error), holder=self._follower.seen.holder["holder"]) from None
        self._follower.see(term.leader, beat)
        self._follower.revision = max(self._follower.revision, outcome.header.revision)
        await self._follower.record_lease()
        return SQLiteLease(holder=lease.holder, epoch=lease.epoch, expires_mono=term.expires_mono)

    async def release(self, lease: Lease) -> None:
        keys, term = self._keys, self._term
        if term is None or term.epoch != lease.epoch:
            return
        term.over = f"this controller has stepped down as leader (leadership epoch {term.epoch} has ended)"
        released = json.dumps(json.loads(term.leader) | {"released": True}).encode()
        outcome = await self._client.txn(
            [put(keys.leader, released)], guards=[has_value(keys.leader, term.leader)], patience_s=0.0
        )
        if outcome.succeeded:
            self._follower.see(released, term.beat)
            await self._follower.record_lease()

    async def leader(self) -> Lease | None:
        seen, row = self._follower.seen, self._follower.seen.holder
        return (
            None
            if row["released"]
            else SQLiteLease(
                holder=row["holder"], epoch=Epoch(row["epoch"]), expires_mono=seen.mono + seen.lease_s
            )
        )

    # -- as a replica --------------------------------------------------------------------------------------------------

    @property
    def trouble(self) -> str:
        return self._follower.trouble

    async def follow(self) -> None:
        """Keeps the local copy in sync. A leader updates its copy directly, and compacts etcd to the revision of a minute ago."""
        marked, marked_at, self._follows = 0, float("-inf"), True
        beside = [start_task(one, restart=True) for one in (self._serve_segment_requests, self._clear_alarms)]
        try:
            while not self._follower.replaced:
                term, now = self._term, self._clock.now().mono
                with suppress(StoreError):
                    if term is None or term.over or now >= term.expires_mono or self.trouble:
                        await self._follower.sync()
                    elif now - marked_at >= COMPACT_EVERY_S:
                        earlier, marked, marked_at = marked, self._follower.revision, now
                        if earlier:
                            await self._client.compact(earlier)
                await asyncio.sleep(FOLLOW_EVERY_S)
        finally:
            self._follows = False
            await cancel_and_wait(*beside)

    @property
    def has_left(self) -> bool:
        return bool(self._follower.left)

    def leave(self, why: str) -> None:
        self._follower.left = why

    async def exchange(self, name: str, note: str) -> dict[str, str]:
        """Publish this controller's report (`note`) under `name`, and return the other controllers' reports."""
        keys, own = self._keys, self._keys.notes + name.encode()
        operations: list[Any] = (await keys.writing(own, note))[1]
        guards = [has_version(keys.install, 1)]  # a note must not make an empty prefix look used
        read = get(keys.notes, prefix_end(keys.notes))
        outcome = await self._client.txn([*operations, read], guards=guards, failure=[read], patience_s=0.0)
        return {
            one.key.removeprefix(keys.notes).decode(): await keys.text_of(one, outcome.header.revision)
            for one in outcome.responses[-1].ranged.kvs
            if one.key != own
        }

    async def members(self) -> tuple[StoreMember, ...]:
        return await self._client.members()

    async def local_pages(self) -> str:
        return await self._copy.noted(PAGES_KEY)

    async def keep_local_pages(self, text: str) -> None:
        await self._copy.note(PAGES_KEY, text)

    async def show_locally(self, key: str, text: str) -> None:
        """While syncing with etcd fails, write a document to the local copy only, so that local readers still see it."""
        if self.trouble:
            await self._copy.put_documents(
                [(key, (await self.get(key) or (0, ""))[0], text)], only_newer=False
            )

    async def close(self) -> None:
        await self._client.close()
        await self._copy.close()


def _new_beat(seconds: float) -> bytes:
    return f"{seconds} {secrets.token_hex(8)}".encode()


def _describe_leader(leader: bytes) -> str:
    row = SeenLeader(leader, b"", 0, 0).holder
    return "nobody" if row["released"] else f"{row['holder']} with epoch {row['epoch']}"
