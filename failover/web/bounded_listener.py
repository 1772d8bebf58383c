"""Listens on a TCP port that untrusted clients can reach, and limits the resources of unauthenticated connections.

A "stranger" is a connection that has not yet shown a valid token, a "guest" is a token's owner, and a "neighbour" is a source
address. Strangers are limited in time and number, and a new one evicts the oldest. Idle connections therefore cannot lock a
vantage out, or exhaust the file descriptors that every probe needs.
"""

import asyncio
import errno
import ipaddress
import logging
import resource
import socket
import ssl
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError

from failover.supervision import cancel_and_wait, start_task

UNAUTHENTICATED_MAX = 256
PER_ADDRESS_MAX = 64
"""The most unauthenticated connections per address. Both limits also cap new connections per second, as TLS handshakes cost CPU."""
FILES_SHARE = 8
"""Unauthenticated connections get at most the file descriptor limit divided by this number."""
HANDSHAKE_S = 5.0
AUTH_TIMEOUT_S = 10.0
"""The time that a new connection has to present a valid token."""
PER_TOKEN_MAX = 8
"""The most connections per token. A vantage uses two."""
IDLE_S = 75.0
"""A vantage closes its own idle connections after 15 s."""
LINGERING_S = 2.0
"""How long the rest of a refused request body is still read."""
SHUTDOWN_S = 2.0
BACKLOG = 1024
SWEEP_S = 1.0
FLOOD_MIN, FLOOD_WINDOW_S = 100, 60.0
"""Rejecting this many unauthenticated connections in a minute is reported."""
ADDRESSES_COUNTED = 1000

Protocol = Any
"""aiohttp's protocol of one connection. Its `transport` is None before the handshake is done and after the end."""


@dataclass(slots=True, eq=False)
class _Connection:
    """One connection. `last_mono`: when it opened or last showed a token. `guest`: the token's owner, or "" if unauthenticated."""

    neighbour: str
    last_mono: float
    greeting: asyncio.Task[None]
    guest: str = ""


class BoundedListener:
    """Serves an aiohttp application on one port. `tls`: the context for the next connection; None to speak without TLS."""

    def __init__(self, app: web.Application, *, tls: Callable[[], ssl.SSLContext] | None) -> None:
        app[LISTENER] = self
        self._runner = web.AppRunner(
            app,
            access_log=None,
            handler_cancellation=True,
            keepalive_timeout=IDLE_S,
            lingering_time=LINGERING_S,
            shutdown_timeout=SHUTDOWN_S,
            logger=_server_error_logger(),
        )
        self._tls = tls
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
        limited = files != resource.RLIM_INFINITY
        self._strangers_max = (
            min(UNAUTHENTICATED_MAX, files // FILES_SHARE) if limited else UNAUTHENTICATED_MAX
        )
        self._neighbour_max = min(PER_ADDRESS_MAX, self._strangers_max)
        self._connections: dict[Protocol, _Connection] = {}
        self._lately: Counter[str] = Counter()
        """The number of new connections in the current second, by source address."""
        self._turned_away: Counter[str] = Counter()
        self._crowd: tuple[float, str] = (float("-inf"), "")
        self._counted_since = 0.0
        self._sockets: list[socket.socket] = []
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def port(self) -> int:
        """The port that was bound, for port 0."""
        return int(self._sockets[0].getsockname()[1])

    @property
    def flooded_by(self) -> str:
        """The address with the most rejected unauthenticated connections, if many were rejected recently; otherwise ""."""
        since, neighbour = self._crowd
        return neighbour if asyncio.get_running_loop().time() - since < FLOOD_WINDOW_S else ""

    async def start(self, host: str, port: int) -> None:
        """Bind and listen. Raises OSError."""
        await self._runner.setup()
        self._sockets = await _bind(host, port)
        self._tasks = [
            start_task(partial(self._accept, listening), restart=True) for listening in self._sockets
        ]
        self._tasks.append(start_task(self._sweep, restart=True))

    async def close(self) -> None:
        """Stop listening, and close every connection."""
        await cancel_and_wait(*self._tasks)
        for listening in self._sockets:
            listening.close()
        for protocol, connection in list(self._connections.items()):
            if not connection.guest:
                self._drop(protocol)
        await self._runner.cleanup()

    def mark_authenticated(self, protocol: Protocol, guest: str, places: int = PER_TOKEN_MAX) -> None:
        """Note that a connection has shown a valid token, and may stay."""
        connection = self._connections.get(protocol)
        if connection is None:
            return
        connection.last_mono = asyncio.get_running_loop().time()
        if connection.guest != guest:
            connection.guest = guest
            same = [item for item in self._open() if self._connections[item].guest == guest]
            if len(same) > places:
                self._drop(min(same, key=lambda item: self._connections[item].last_mono))

    # -- strangers -----------------------------------------------------------------------------------------------------

    async def _accept(self, listening: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                made, address = await loop.sock_accept(listening)
            except ConnectionError:
                continue
            except OSError:  # no file or memory is left: what strangers hold is needed for probes
                for protocol in self._unauthenticated():
                    self._drop(protocol)
                await asyncio.sleep(SWEEP_S)
                continue
            self._admit(made, _address_key(address[0]))
            await asyncio.sleep(0)  # one at a time: `sock_accept` does not wait while others queue

    def _admit(self, made: socket.socket, neighbour: str) -> None:
        if self._lately[neighbour] >= self._neighbour_max or self._lately.total() >= self._strangers_max:
            self._count_rejection(neighbour)
            made.close()
            return
        self._lately[neighbour] += 1
        self._evict_if_full(neighbour)
        assert self._runner.server is not None
        protocol = self._runner.server()
        greeting = asyncio.create_task(self._handshake(made, protocol))
        greeting.add_done_callback(lambda _: None if _is_open(protocol) else made.close())
        now = asyncio.get_running_loop().time()
        self._connections[protocol] = _Connection(neighbour, now, greeting)

    def _evict_if_full(self, neighbour: str) -> None:
        """At a limit, closes the oldest unauthenticated connection from this address, or else from the address that has the most."""
        strangers = self._unauthenticated()
        counts = Counter(self._connections[item].neighbour for item in strangers)
        if counts[neighbour] < self._neighbour_max:
            if len(strangers) < self._strangers_max:
                return
            neighbour = counts.most_common(1)[0][0]
        oldest = next(item for item in strangers if self._connections[item].neighbour == neighbour)
        self._count_rejection(neighbour)
        self._drop(oldest)

    async def _handshake(self, made: socket.socket, protocol: Protocol) -> None:
        """The TLS handshake. Afterwards aiohttp reads requests."""
        loop = asyncio.get_running_loop()
        try:
            if self._tls is None:
                await loop.connect_accepted_socket(lambda: protocol, made)
            else:
                await loop.connect_accepted_socket(
                    lambda: protocol, made, ssl=self._tls(), ssl_handshake_timeout=HANDSHAKE_S
                )
        except OSError:
            return  # it speaks no TLS, or not in time

    # -- all connections -----------------------------------------------------------------------------------------------

    def _open(self) -> list[Protocol]:
        """Connections that have not ended, in the order in which they came."""
        return [item for item, one in self._connections.items() if not one.greeting.done() or _is_open(item)]

    def _unauthenticated(self) -> list[Protocol]:
        return [item for item in self._open() if not self._connections[item].guest]

    def _drop(self, protocol: Protocol) -> None:
        """Close a connection at once, whatever it does."""
        connection = self._connections.pop(protocol)
        connection.greeting.cancel()
        if protocol.transport is not None:
            protocol.transport.abort()

    def _count_rejection(self, neighbour: str) -> None:
        if neighbour in self._turned_away or len(self._turned_away) < ADDRESSES_COUNTED:
            self._turned_away[neighbour] += 1

    async def _sweep(self) -> None:
        """Every second, closes connections that have not authenticated in time, and forgets closed connections."""
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(SWEEP_S)
            now = loop.time()
            for protocol in self._unauthenticated():
                if now - self._connections[protocol].last_mono > AUTH_TIMEOUT_S:
                    self._drop(protocol)
            self._connections = {item: self._connections[item] for item in self._open()}
            self._lately.clear()
            if self._turned_away.total() >= FLOOD_MIN:
                self._crowd = (now, self._turned_away.most_common(1)[0][0])
            if now - self._counted_since >= FLOOD_WINDOW_S:
                self._turned_away.clear()
                self._counted_since = now


LISTENER = web.AppKey("listener", BoundedListener)


def mark_authenticated(request: web.Request, guest: str, places: int = PER_TOKEN_MAX) -> None:
    """Marks a request's connection as authenticated by `guest`, who may keep up to `places` connections."""
    listener = request.app.get(LISTENER)
    if listener is not None:
        listener.mark_authenticated(request.protocol, guest, places)


def _server_error_logger() -> logging.Logger:
    """aiohttp's log without the errors of clients that speak no HTTP: each would be a stack trace."""
    log = logging.getLogger("failover.web")
    log.addFilter(_is_defect)
    return log


def _is_defect(record: logging.LogRecord) -> bool:
    return not (record.exc_info and isinstance(record.exc_info[1], HttpProcessingError))


def _is_open(protocol: Protocol) -> bool:
    return protocol.transport is not None and not protocol.transport.is_closing()


def _address_key(address: str) -> str:
    """Returns the key for per-address limits: the IPv4 address, or the IPv6 /64 that a single machine gets."""
    ip = ipaddress.ip_address(address.partition("%")[0])
    if isinstance(ip, ipaddress.IPv6Address) and ip.ipv4_mapped is None:
        return str(ipaddress.ip_network((ip, 64), strict=False))
    return str(ip)


async def _bind(host: str, port: int) -> list[socket.socket]:
    """A socket for each address of a host. One that this machine does not have is left out, unless it is the only one."""
    found = await asyncio.get_running_loop().getaddrinfo(
        host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
    )
    bound: list[socket.socket] = []
    missing: OSError | None = None
    for family, _, _, _, address in dict.fromkeys(found):
        try:
            made = socket.create_server(address, family=family, backlog=BACKLOG)
        except OSError as error:
            if error.errno not in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                for one in bound:
                    one.close()
                raise
            missing = error
            continue
        made.setblocking(False)
        bound.append(made)
    if missing is not None and not bound:
        raise missing
    return bound
