"""etcd in memory and in virtual time: transactions and revisions, three members, and paths that lose requests or answers."""

import asyncio
import sqlite3
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from typing import Any

import grpc

from failover.store.address import EtcdAddress
from failover.store.etcd.client import Client
from failover.store.etcd.messages import VALUE, VERSION, pb
from failover.store.local_copy import LocalCopy

REGIONS = ("north", "south", "west")
ONE_WAY_S = 0.04
REVISION = 2
"""The target of a comparison that only a mutant uses. It has the revision in the field `version`."""
Row = tuple[bytes, int, int]
"""Value, version, revision of the last change."""


@dataclass
class SimulatedEtcd:
    """`cut`: pairs of regions without a path. `lossy`: by region, the shares of requests and of answers that are lost."""

    random: Random
    rows: dict[bytes, Row] = field(default_factory=dict)
    revision: int = 1
    dead: set[str] = field(default_factory=set)
    cut: set[frozenset[str]] = field(default_factory=set)
    lossy: dict[str, tuple[float, float]] = field(default_factory=dict)
    on_put: Callable[[str, bytes, bytes], None] = lambda region, key, value: None

    def reaches(self, one: str, other: str) -> bool:
        return other not in self.dead and frozenset((one, other)) not in self.cut

    def has_quorum(self, member: str) -> bool:
        return sum(self.reaches(member, other) for other in REGIONS) >= 2

    def carry_out(self, region: str, txn: Any) -> Any:
        outcome = pb.Outcome(succeeded=all(map(self._holds, txn.compare)))
        operations = txn.success if outcome.succeeded else txn.failure
        self.revision += any(one.HasField("put") for one in operations)
        for one in operations:
            result = outcome.responses.add()
            if one.HasField("put"):
                self.on_put(region, one.put.key, one.put.value)
                version = self.rows.get(one.put.key, (b"", 0, 0))[1] + 1
                self.rows[one.put.key] = (one.put.value, version, self.revision)
            elif one.HasField("delete"):
                for key in self._within(one.delete):
                    del self.rows[key]
            else:
                self._read(one.range, result.ranged)
        outcome.header.revision = self.revision
        return outcome

    def _holds(self, guard: Any) -> bool:
        value, version, revision = self.rows.get(guard.key, (None, 0, 0))
        found = {VALUE: value == guard.value, VERSION: version == guard.version}
        return bool(found.get(guard.target, revision == guard.version))

    def _within(self, asked: Any) -> list[bytes]:
        if not (end := asked.range_end):
            return [asked.key] if asked.key in self.rows else []
        start = asked.key
        return sorted(key for key in self.rows if start <= key < end)

    def _read(self, asked: Any, into: Any) -> None:
        """It keeps no history: a reading at an earlier revision leaves out the journal's later keys, and has the newest documents."""
        keys = [key for key in self._within(asked) if self.rows[key][2] >= asked.min_mod_revision]
        keys = [
            key
            for key in keys
            if b"/journal/" not in key or self.rows[key][2] <= (asked.revision or self.revision)
        ]
        into.more = 0 < asked.limit < len(keys)
        for key in keys[: asked.limit or None]:
            value, version, revision = self.rows[key]
            into.kvs.add(key=key, value=value, version=version, mod_revision=revision)


class SimulatedClient(Client):
    """The shipped retries over simulated paths. Its own region's member comes first."""

    def __init__(self, etcd: SimulatedEtcd, region: str) -> None:
        self._etcd, self._region = etcd, region
        members = (region, *(one for one in REGIONS if one != region))
        self.address, self._current, self._closed = EtcdAddress(endpoints=members, prefix="sim"), 0, False
        self._names, self._channels, self._files = {}, list(members), ()

    async def _ask(
        self, number: int, method: str, request: bytes, call_s: float, metadata: Any = None
    ) -> bytes:
        etcd, member = self._etcd, self.address.endpoints[number]
        requests, answers = etcd.lossy.get(self._region, (0.0, 0.0))
        await asyncio.sleep(ONE_WAY_S * etcd.random.uniform(0.5, 1.5))
        if not self._closed and etcd.reaches(self._region, member) and etcd.random.random() >= requests:
            if not etcd.has_quorum(member):
                raise _error(grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader")
            outcome = etcd.carry_out(self._region, pb.Txn.FromString(request if method == "KV/Txn" else b""))
            await asyncio.sleep(ONE_WAY_S)
            if etcd.reaches(self._region, member) and etcd.random.random() >= answers:
                return bytes(outcome.SerializeToString())
        await asyncio.sleep(call_s - ONE_WAY_S)
        raise _error(grpc.StatusCode.DEADLINE_EXCEEDED, "")

    async def close(self) -> None:
        self._closed = True


def _error(code: Any, details: str) -> Exception:
    return grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(), details)


class InlineCopy(LocalCopy):
    """Without a thread, which virtual time would not wait for."""

    async def run(self, work: Callable[[sqlite3.Connection], Any]) -> Any:
        if self._database is None:
            self._database = self._open()
            self._database.execute("PRAGMA synchronous = OFF")
        return work(self._database)

    async def close(self) -> None:
        if self._database is not None:
            self._database.close()
            self._database = None
