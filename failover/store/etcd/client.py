"""Sends transactions to etcd. Each attempt has a deadline, and each retry goes to another etcd member."""

import asyncio
import os
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # its errors come as exceptions too
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
import grpc

from failover.fingerprints import fingerprint
from failover.model.errors import LocalFault, NoQuorum, StoreUnavailable
from failover.model.store_member import StoreMember
from failover.model.text import one_line
from failover.secret_files import read_private_file
from failover.store.address import EtcdAddress
from failover.store.etcd.messages import pb
from failover.tls_trust import client_context

CALL_S, RETRY_FOR_S, RETRY_PAUSE_S = 1.5, 4.0, 0.05
FILES_EVERY_S = 5.0
BYTES_PER_SECOND = 500_000
"""The assumed transfer rate, by which the timeout of a large request is extended."""
NEEDS_LEADER = (("hasleader", "true"),)
"""Request metadata that makes an etcd member without a leader fail immediately."""
OPTIONS = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.max_receive_message_length", -1),
    ("grpc.initial_reconnect_backoff_ms", 200),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5000),
)
HANGS_UP = (
    "closes the connection: it is down, or rejects this controller's TLS settings (--store-ca, --store-cert)"
)
PERMANENT_ERRORS = {
    "database space exceeded": "etcd's storage quota is full; raise the quota, and the controllers "
    "recover automatically (runbooks/store-fills.md)",
    "permission denied": "the etcd user lacks permission to read and write this prefix",
    "user name is empty": "a client certificate with a user name is required: pass --store-cert and --store-key",
    "has been compacted": "the revision being read was compacted",
    "future revision": "etcd went back to an earlier revision during a read",
    "request is too large": "the request is too large; raise etcd's --max-request-bytes to allow requests of 1 MiB",
}
"""Errors that are not retried because every etcd member would return them. Maps etcd's text to an explanation."""


class Client:
    """A gRPC client for all etcd members. Raises StoreUnavailable if its TLS files cannot be read."""

    def __init__(self, address: EtcdAddress) -> None:
        self.address, self._current, self._closed = address, 0, False
        self._names: dict[str, str] = {}
        self._listed: set[str] = set()
        self._files = tuple(Path(one) for one in (address.ca, address.certificate, address.key) if one)
        self._seen, self._checked_at = fingerprint(self._files), time.monotonic()
        self._channels = _channels(address)
        self._replaced: list[Any] = []
        """The channels from before the last renewal. Calls may still be under way on them."""

    async def _reload_certificates(self) -> None:
        """Connects anew with renewed certificates. Files that cannot be read, or do not match yet, leave the old ones in use."""
        if not self._files or time.monotonic() - self._checked_at < FILES_EVERY_S:
            return
        self._checked_at = time.monotonic()
        if (seen := fingerprint(self._files)) == self._seen or not _tls_files_are_valid(self.address):
            return
        with suppress(StoreUnavailable):
            renewed, outdated = _channels(self.address), self._replaced
            self._seen, self._replaced, self._channels = seen, self._channels, renewed
            for channel in outdated:
                await channel.close()

    async def txn(
        self,
        success: Sequence[Any],
        *,
        guards: Sequence[Any] = (),
        failure: Sequence[Any] = (),
        patience_s: float = RETRY_FOR_S,
        call_s: float = CALL_S,
    ) -> Any:
        """Runs a transaction. Retries may repeat it, so a write needs a guard that passes only once. Raises NoQuorum,
        StoreUnavailable.
        """
        request = pb.Txn(compare=guards, success=success, failure=failure).SerializeToString()
        return pb.Outcome.FromString(
            await self._call("KV/Txn", request, patience_s, call_s + len(request) / BYTES_PER_SECOND)
        )

    async def compact(self, revision: int) -> None:
        await self._call("KV/Compact", pb.Compaction(revision=revision).SerializeToString(), 0.0, RETRY_FOR_S)

    async def manage(self, method: str, request: Any) -> bytes:
        """Calls a method of etcd's membership API."""
        return await self._call(f"Cluster/{method}", request.SerializeToString(), 0.0, RETRY_FOR_S)

    async def alarm(self, request: Any) -> bytes:
        return await self._call("Maintenance/Alarm", request.SerializeToString(), 0.0, RETRY_FOR_S)

    async def _call(self, method: str, request: bytes, patience_s: float, call_s: float) -> bytes:
        loop, failures = asyncio.get_running_loop(), dict[int, str]()
        until = loop.time() + patience_s
        await self._reload_certificates()
        while not self._closed:
            number = self._current
            try:
                return await self._ask(number, method, request, call_s, NEEDS_LEADER)
            except grpc.aio.AioRpcError as error:
                if final := next(
                    (why for words, why in PERMANENT_ERRORS.items() if words in str(error.details())), ""
                ):
                    raise StoreUnavailable(f"etcd rejected the request: {final}") from None
                failures[number] = self._describe_error(number, error)
            self._current = (number + 1) % len(self._channels)
            if loop.time() >= until and len(failures) == len(self._channels):
                said = "; ".join(
                    f"{self.address.endpoints[one]} {why}" for one, why in sorted(failures.items())
                )
                raise NoQuorum(f"etcd has no quorum, or this controller cannot reach the quorum ({said})")
            await asyncio.sleep(RETRY_PAUSE_S)
        raise StoreUnavailable("the store is closed")

    async def _ask(
        self, number: int, method: str, request: bytes, call_s: float, metadata: Any = None
    ) -> bytes:
        call = self._channels[number].unary_unary(f"/etcdserverpb.{method}")
        return bytes(await call(request, timeout=call_s, metadata=metadata))

    async def members(self) -> tuple[StoreMember, ...]:
        """Returns the etcd member at each address. Later calls go to the first healthy member, because users list the nearest
        first.
        """
        found = tuple(await asyncio.gather(*map(self._member_status, range(len(self._channels)))))
        self._current = next((number for number, one in enumerate(found) if not one.trouble), self._current)
        unnamed, left = [one for one in found if not one.name], self._listed - {one.name for one in found}
        if len(unnamed) == len(left) == 1:  # the others know it, and take our settings
            known = replace(
                unnamed[0], name=left.pop(), trouble=unnamed[0].trouble.replace(HANGS_UP, "is down")
            )
            return tuple(one if one.name else known for one in found)
        return found

    async def _member_status(self, number: int) -> StoreMember:
        address = self.address.endpoints[number]
        try:
            members = pb.Members.FromString(
                await self._ask(number, "Cluster/MemberList", b"", CALL_S)
            ).members
            status = pb.Status.FromString(await self._ask(number, "Maintenance/Status", b"", CALL_S))
        except grpc.aio.AioRpcError as error:
            # With authentication, some releases tell their status to the user root alone.
            hidden = error.code() is grpc.StatusCode.PERMISSION_DENIED
            return StoreMember(
                address=address,
                name=self._names.get(address, ""),
                trouble="" if hidden else self._describe_error(number, error),
                error="" if hidden else one_line(error.details(), 400),
            )
        self._listed = {one_line(one.name, 80) for one in members if one.name}
        self._names[address] = next(
            (one_line(one.name, 80) for one in members if one.id == status.header.member_id), ""
        )
        return StoreMember(
            address=address,
            name=self._names[address],
            leads=status.leader == status.header.member_id,
            voters=sum(not one.learner for one in members),
            used_bytes=status.size,
            quota_bytes=status.quota,
            in_use_bytes=status.in_use,
            trouble=one_line("; ".join(status.errors), 200) if status.leader else "has no leader",
        )

    def _describe_error(self, number: int, error: Any) -> str:
        """Says why a request failed. A known member that hangs up is down: its load balancer closes the connection."""
        why = _describe_error(error)
        return "is down" if why == HANGS_UP and self.address.endpoints[number] in self._names else why

    async def close(self) -> None:
        self._closed = True
        for channel in (*self._channels, *self._replaced):
            await channel.close()


def _channels(address: EtcdAddress) -> list[Any]:
    tls = _credentials(address)
    return [
        grpc.aio.secure_channel(one, tls, OPTIONS) if tls else grpc.aio.insecure_channel(one, OPTIONS)
        for one in address.endpoints
    ]


def _tls_files_are_valid(address: EtcdAddress) -> bool:
    try:
        context = client_context(cafile=address.ca)
        if address.certificate:
            context.load_cert_chain(address.certificate, address.key, password=lambda: b"")
    except OSError:
        return False
    return True


def _credentials(address: EtcdAddress) -> Any:
    if not address.ca:
        return None
    try:
        key = read_private_file(Path(address.key), "key for etcd") if address.key else None
        certificate = Path(address.certificate).read_bytes() if address.certificate else None
        return grpc.ssl_channel_credentials(Path(address.ca).read_bytes(), key, certificate)
    except OSError as error:
        raise StoreUnavailable(f"{error.filename} cannot be read: {error.strerror}") from None
    except LocalFault as error:
        raise StoreUnavailable(str(error)) from None


def _describe_error(error: Any) -> str:
    """Plain words for a failed call, and the same words for the same trouble, so that it is reported once."""
    details = str(error.details()).lower()
    if error.code() is grpc.StatusCode.DEADLINE_EXCEEDED:
        return "does not answer"
    if details.startswith("etcdserver:") and "no leader" not in details:
        return one_line(details, 120)
    for words, why in (
        ("no leader", "has no leader"),
        ("no route to host", "cannot be reached: there is no route to it"),
        ("is unreachable", "cannot be reached: there is no route to it"),
        *(
            (words, "has a host name that does not resolve")
            for words in ("dns resolution", "errors resolving")
        ),
        ("connection refused", "refuses connections"),
        ("verif", "has a certificate that cannot be verified with --store-ca"),
        ("peer name", "has a certificate for another host name"),
        *(
            (words, HANGS_UP)
            for words in ("handshake", "socket closed", "unwrap failed", "reset by peer", "broken pipe")
        ),
        *((words, "does not answer") for words in ("timed out", "timeout")),
    ):
        if words in details:
            return why
    if error.code() is grpc.StatusCode.UNAVAILABLE:
        return "cannot be reached"
    return f"fails the request ({error.code().name.lower().replace('_', ' ')})"
