"""The lab name server: its sockets, the current version of its zones, and its secondaries."""

import asyncio
import time
from collections.abc import Iterable

import dns.message
import dns.name
import dns.rcode
import dns.tsig

from failover.lab.nameserver.content import ZoneContent, with_records
from failover.lab.nameserver.faults import Faults
from failover.lab.nameserver.messages import Responder
from failover.lab.refusals import OnRefused, ignore_refusal
from failover.supervision import cancel_and_wait

TCP_IDLE_S = 120.0
"""Longer than any scenario freezes a controller, so that its open connection still works when it wakes up."""

UDP_PAYLOAD_MAX = 1232


class NameServer:
    """An authoritative name server, UDP and TCP on the same port.

    A primary accepts signed updates, and sends every new version to its secondaries after their delay. All zones are in
    memory.

    Use `await start()`, `port`, `faults`, `set_records(…)` to change records as another tool would, and `await stop()`.
    """

    def __init__(
        self,
        zones: Iterable[ZoneContent],
        *,
        keys: Iterable[dns.tsig.Key] = (),
        address: str = "127.0.0.1",
        port: int = 0,
    ) -> None:
        self.address = address
        self.port = port
        self.faults = Faults()
        self.is_primary = True
        self.updates = 0
        self.on_refused: OnRefused = ignore_refusal
        self._zones = {content.apex: content for content in zones}
        self._responder = Responder({key.name: key for key in keys})
        self._secondaries: list[tuple[NameServer, float]] = []
        self._tcp: asyncio.Server | None = None
        self._udp: asyncio.DatagramTransport | None = None
        self._connections: set[asyncio.Task[None]] = set()
        self._update_times: list[float] = []

    def add_secondary(self, secondary: NameServer, *, lag_s: float = 0.0) -> None:
        """Add a secondary. It gets the present content at once, and every new version after `lag_s` seconds."""
        secondary.is_primary = False
        self._secondaries.append((secondary, lag_s))
        for content in self._zones.values():
            secondary.take(content)

    def set_lag(self, lag_s: float) -> None:
        """Set the delay of all secondaries for future versions."""
        self._secondaries = [(secondary, lag_s) for secondary, _ in self._secondaries]

    def content(self, apex: str) -> ZoneContent:
        """The version of a zone that is served now. Raises KeyError."""
        return self._zones[dns.name.from_text(apex).canonicalize()]

    def take(self, content: ZoneContent) -> None:
        """Serve this version from now on, unless the fault `frozen_content` is on."""
        if not self.faults.frozen_content:
            self._zones[content.apex] = content

    def set_records(self, apex: str, name: str, kind: str, ttl: int, *values: str) -> None:
        """Replace a record set without protocol or fence, as another tool would. Without values, remove it."""
        self._publish(with_records(self.content(apex), name, kind, ttl, *values))

    async def start(self) -> None:
        """Open both sockets on one port; port 0 takes a free one. Raises OSError."""
        loop = asyncio.get_running_loop()
        for attempt in range(20):
            tcp = await asyncio.start_server(self._serve_connection, self.address, self.port, limit=2**17)
            port = tcp.sockets[0].getsockname()[1]
            try:
                self._udp, _ = await loop.create_datagram_endpoint(
                    lambda: _Datagrams(self), local_addr=(self.address, port)
                )
            except OSError:
                tcp.close()
                if self.port or attempt == 19:
                    raise
                continue  # another process uses the UDP port of this number
            self._tcp, self.port = tcp, port
            return

    async def stop(self) -> None:
        """Close all sockets. Clients then get a refused connection."""
        if self._udp is not None:
            self._udp.close()
        if self._tcp is not None:
            self._tcp.close()
        await cancel_and_wait(*self._connections)
        self._udp = self._tcp = None

    def _publish(self, content: ZoneContent) -> None:
        self._zones[content.apex] = content
        loop = asyncio.get_running_loop()
        for secondary, lag_s in self._secondaries:
            if lag_s > 0:
                loop.call_later(lag_s, secondary.take, content)
            else:
                secondary.take(content)

    def answer(self, wire: bytes, *, max_size: int) -> bytes | None:
        """Answer one message; None means no answer. Messages are handled one by one, so updates never interleave."""
        if self.faults.silent:
            return None
        before = self._zones
        outcome = self._responder.respond(
            wire,
            before,
            self.faults,
            accepts_updates=self.is_primary,
            throttled=self._throttled,
            max_size=max_size,
        )
        if outcome.refused is not None:
            self.on_refused(*outcome.refused)
        if outcome.content is not None and outcome.content is not before.get(outcome.content.apex):
            self.updates += 1
            self._publish(outcome.content)
        return outcome.wire

    def _throttled(self) -> bool:
        """True if the rate limit refuses one more update now; otherwise the update counts."""
        if self.faults.updates_per_s <= 0:
            return False
        now = time.monotonic()
        self._update_times = [at for at in self._update_times if now - at < 1.0]
        if len(self._update_times) >= self.faults.updates_per_s:
            return True
        self._update_times.append(now)
        return False

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._connections.add(task)
        try:
            while True:
                async with asyncio.timeout(TCP_IDLE_S):
                    size = int.from_bytes(await reader.readexactly(2), "big")
                    wire = await reader.readexactly(size)
                answer = self.answer(wire, max_size=65535)
                if self.faults.delay_s:
                    await asyncio.sleep(self.faults.delay_s)
                if answer is not None:
                    writer.write(len(answer).to_bytes(2, "big") + answer)
                    await writer.drain()
        except TimeoutError, asyncio.IncompleteReadError, OSError, asyncio.CancelledError:
            pass  # the client is idle or gone, or the server stops
        finally:
            self._connections.discard(task)
            writer.close()

    def serve_datagram(self, wire: bytes, client: tuple[str, int]) -> None:
        """Answer one datagram, after the delay that a fault sets."""
        answer = self.answer(wire, max_size=UDP_PAYLOAD_MAX)
        if answer is not None:
            asyncio.get_running_loop().call_later(self.faults.delay_s, self._send_datagram, answer, client)

    def _send_datagram(self, answer: bytes, client: tuple[str, int]) -> None:
        if self._udp is not None and not self._udp.is_closing():
            self._udp.sendto(answer, client)


class _Datagrams(asyncio.DatagramProtocol):
    def __init__(self, server: NameServer) -> None:
        self._server = server

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        self._server.serve_datagram(data, addr)
