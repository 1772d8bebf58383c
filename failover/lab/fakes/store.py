"""An in-memory fake of the controllers' state store, with the checks and errors of the real one.

The store holds versioned documents, the journal (the log of all changes) and the leader's lease. Each new lease has a higher
number, its "epoch", and writes with another epoch are refused. Simulations can fill the store's disk, restore it from a backup,
or make it lose unsynced writes.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from failover.execution.runs.hash_chain import (
    genesis,
    line_of,
    sealed,
)
from failover.model.errors import Conflict, NotLeader, StaleEpoch, StoreUnavailable
from failover.model.ids import Epoch
from failover.model.journal import Entry, JournalEntry
from failover.model.ports import Clock, Lease
from failover.store.disk_reserve import RESERVE_BYTES

NO_LIMIT = 2**62


@dataclass(slots=True, kw_only=True)
class InMemoryLease:
    """The lease of one controller."""

    holder: str
    epoch: Epoch
    expires_mono: float


@dataclass(slots=True)
class StoreDisk:
    """The contents of the store. Successive controllers share it.

    * `gone`: controllers whose process is known to be dead.
    * `trouble`: the error of every write, "" if writes work.
    * `full`: another process has filled the disk. Writes use the reserve, of which `reserve` bytes are left.
    * `lying`: the disk acknowledges writes that it does not keep; `crash` loses them.
    * `tearing`: writes fail in `fsync`. They are invisible at first, and appear in the journal after a crash unless
      something was written since (`torn`, written at `torn_mono`).
    """

    documents: dict[str, tuple[int, str]] = field(default_factory=dict)
    journal: list[JournalEntry] = field(default_factory=list)
    lease: InMemoryLease | None = None
    highest_epoch: int = 0
    gone: set[str] = field(default_factory=set)
    trouble: str = ""
    full: bool = False
    reserve: int = RESERVE_BYTES
    lying: bool = False
    tearing: bool = False
    torn: tuple[JournalEntry, ...] = ()
    torn_mono: float = 0.0
    install_id: str = "twin"
    _synced: StoreDisk | None = None

    def take(self, size: int) -> None:
        """Use `size` more bytes of disk space. Raises StoreUnavailable on a full disk without enough reserve."""
        if not self.full:
            return
        if size > self.reserve:
            raise StoreUnavailable("database or disk is full")
        self.reserve -= size

    def written(self) -> None:
        """Note an acknowledged write. It is durable unless the disk lies."""
        if not self.lying:
            self._synced = None
        self.torn = ()

    def about_to_write(self) -> None:
        """Copy the durable contents before the first write that a lying disk will lose."""
        if self.lying and self._synced is None:
            self._synced = self.copy()

    def synced(self) -> StoreDisk:
        """The contents that would survive a power cut."""
        return self if self._synced is None else self._synced

    def crash(self) -> None:
        """Cut the power: unsynced writes are lost, although they were acknowledged."""
        if self._synced is not None:
            self.restore(self._synced)
        self.journal += self.torn
        self.torn = ()

    def copy(self) -> StoreDisk:
        """A backup of the present contents."""
        return StoreDisk(
            documents=dict(self.documents),
            journal=list(self.journal),
            lease=_copy(self.lease),
            highest_epoch=self.highest_epoch,
            install_id=self.install_id,
        )

    def restore(self, backup: StoreDisk) -> None:
        """Restore a backup: journal, documents and lease are as they were then (I28)."""
        self.documents = dict(backup.documents)
        self.journal = list(backup.journal)
        self.lease = _copy(backup.lease)
        self.highest_epoch = backup.highest_epoch
        self.install_id = backup.install_id
        self._synced, self.torn = None, ()


def _copy(lease: InMemoryLease | None) -> InMemoryLease | None:
    if lease is None:
        return None
    return InMemoryLease(holder=lease.holder, epoch=lease.epoch, expires_mono=lease.expires_mono)


class InMemoryStore:
    """Implements the controller's `Store` interface on a `StoreDisk`."""

    def __init__(self, disk: StoreDisk, clock: Clock) -> None:
        self._disk = disk
        self._clock = clock
        self._closed = False

    @property
    def install_id(self) -> str:
        return self._disk.install_id

    @property
    def disk_warning(self) -> str:
        if not self._disk.full:
            return ""
        return (
            "the disk is full and the journal uses its reserved space "
            f"({self._disk.reserve >> 20} MiB left): free up disk space"
        )

    async def get(self, key: str) -> tuple[int, str] | None:
        self._check_open()
        return self._disk.documents.get(key)

    async def cas(self, key: str, expected_version: int, value: str, *, epoch: Epoch | None = None) -> int:
        """Compare and swap: write the document if it still has `expected_version`, and return its new version. Raises Conflict
        otherwise.
        """
        self._check_writable()
        if epoch is not None:
            self._require_epoch(epoch)
        current = self._disk.documents.get(key, (0, ""))[0]
        if current != expected_version:
            raise Conflict(
                f"write conflict in the store: document {key} is at version {current}, not the expected version {expected_version}",
                target="store",
            )
        self._disk.take(max(0, len(value) - len(self._disk.documents.get(key, (0, ""))[1])))
        self._disk.about_to_write()
        self._disk.documents[key] = (current + 1, value)
        self._disk.written()
        return current + 1

    async def append_batch(
        self, epoch: Epoch, entries: Sequence[tuple[str, Entry]]
    ) -> tuple[JournalEntry, ...]:
        self._check_writable()
        self._require_epoch(epoch)
        sequence, previous = await self.head()
        at, written = self._clock.now().wall, []
        for run, entry in entries:
            sequence += 1
            bare = JournalEntry(
                sequence=sequence, epoch=epoch, at=at, run=run, entry=entry, previous_hash="", hash=""
            )
            written.append(sealed(bare, previous))
            previous = written[-1].hash
        if self._disk.full:
            self._disk.take(sum(len(line_of(line).text) for line in written))
        if self._disk.tearing:
            self._disk.torn, self._disk.torn_mono = tuple(written), self._clock.now().mono
            raise StoreUnavailable("disk I/O error (fsync)")
        self._disk.about_to_write()
        self._disk.journal += written
        self._disk.written()
        return tuple(written)

    async def entries(
        self, *, after: int = 0, run: str | None = None, limit: int = NO_LIMIT
    ) -> tuple[JournalEntry, ...]:
        self._check_open()
        found = [line for line in self._disk.journal[after:] if run is None or (run and line.run == run)]
        return tuple(found[:limit])

    async def head(self) -> tuple[int, str]:
        self._check_open()
        journal = self._disk.journal
        return (journal[-1].sequence, journal[-1].hash) if journal else (0, genesis(self.install_id))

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
        del boot_id, process
        self._check_writable()
        now, held = self._clock.now().mono, self._disk.lease
        if (
            held is not None
            and not take_over
            and held.holder not in self._disk.gone
            and held.expires_mono > now
        ):
            left = held.expires_mono - now
            raise NotLeader(
                f"controller {held.holder} (epoch {held.epoch}) is the leader; its "
                f"leadership ends in {left:.0f} s unless it is renewed",
                holder=held.holder,
            )
        self._disk.about_to_write()
        self._disk.gone.discard(holder)  # a process that takes the lease is alive
        self._disk.highest_epoch = max(self._disk.highest_epoch, minimum_epoch) + 1
        lease = InMemoryLease(
            holder=holder, epoch=Epoch(self._disk.highest_epoch), expires_mono=now + seconds
        )
        self._disk.lease = lease
        self._disk.written()
        return InMemoryLease(holder=holder, epoch=lease.epoch, expires_mono=lease.expires_mono)

    async def renew(self, lease: Lease, *, seconds: float) -> Lease:
        self._check_writable()
        held = self._disk.lease
        if held is None or held.epoch != lease.epoch:
            holder = held.holder if held else "nobody"
            raise NotLeader(
                f"this controller's leadership (epoch {lease.epoch}) has ended: {holder} took over",
                holder=holder,
            )
        if not self._disk.full:
            self._disk.reserve = RESERVE_BYTES
        held.expires_mono = self._clock.now().mono + seconds
        return InMemoryLease(holder=held.holder, epoch=held.epoch, expires_mono=held.expires_mono)

    async def release(self, lease: Lease) -> None:
        self._check_writable()
        if self._disk.lease is not None and self._disk.lease.epoch == lease.epoch:
            self._disk.lease = None

    async def leader(self) -> Lease | None:
        self._check_open()
        return _copy(self._disk.lease)

    async def close(self) -> None:
        self._closed = True

    def _check_open(self) -> None:
        if self._closed:
            raise StoreUnavailable("the store is closed")

    def _check_writable(self) -> None:
        self._check_open()
        if self._disk.trouble:
            raise StoreUnavailable(self._disk.trouble)

    def _require_epoch(self, epoch: Epoch) -> None:
        held = self._disk.lease
        if held is None or held.epoch != epoch:
            acting = f"{held.holder} with epoch {held.epoch}" if held else "nobody"
            raise StaleEpoch(
                f"the controller with epoch {epoch} is no longer the leader (current leader: {acting})"
            )
