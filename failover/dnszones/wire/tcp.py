"""One TCP connection to a name server, for many questions at once. Answers are matched by id and checked by their TSIG.

dnspython builds, signs, parses and verifies the messages. The connection is our own for three reasons: a caller must
know whether a message was sent before a failure (I19), time limits must use the monotonic clock (dnspython uses the
wall clock), and the answers to a hundred pipelined questions come in any order.
"""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field

import dns.exception
import dns.message
import dns.rcode
import dns.tsig

IN_FLIGHT_MAX = 16
"""Unanswered questions on one connection. BIND stops reading after 23."""

IDLE_MAX_S = 3.0
"""A connection idle for longer is not used again: PowerDNS closes after 2 to 5 s, Knot after 10 s, BIND after 30 s."""

PROCESS_PAUSE_S = 0.5
"""A timeout that fires later than this shows that the process or its machine was paused."""


class _ConnectionFault(Exception):
    """Base of `NotSent` and `NoDnsAnswer`. `timed_out`: a timeout expired, so an immediate retry is pointless."""

    def __init__(self, sentence: str, *, timed_out: bool = False) -> None:
        self.timed_out = timed_out
        super().__init__(sentence)


class NotSent(_ConnectionFault):
    """The server could not be reached: nothing was sent."""


class NoDnsAnswer(_ConnectionFault):
    """The message was sent, and no answer came in time or before the connection ended."""


@dataclass(eq=False)
class BadDnsAnswer(Exception):
    """An answer that cannot be trusted or read. `rcode`: the code in its unsigned header; `cause`: dnspython's error."""

    cause: Exception
    rcode: dns.rcode.Rcode | None = None

    def __str__(self) -> str:
        claim = f" (it claims {dns.rcode.to_text(self.rcode)})" if self.rcode is not None else ""
        return f"{type(self.cause).__name__}: {self.cause}{claim}"


@dataclass
class _PendingDnsQuery:
    message: dns.message.Message
    answer: asyncio.Future[dns.message.Message] = field(repr=False)


class DnsConnection:
    """An open TCP connection. Use `open_connection`; afterwards `exchange` any number of messages, then `close`."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._waiting: dict[int, _PendingDnsQuery] = {}
        self._slots = asyncio.Semaphore(IN_FLIGHT_MAX)
        self._closed = False
        self._timed_out = False
        self._used = asyncio.get_running_loop().time()
        self._listener = asyncio.create_task(self._listen(), name="dns-listener")

    @property
    def usable(self) -> bool:
        """True if it is open, and busy or used a moment ago."""
        idle = asyncio.get_running_loop().time() - self._used
        return not self._closed and (bool(self._waiting) or idle < IDLE_MAX_S)

    async def exchange(
        self,
        message: dns.message.Message,
        *,
        timeout_s: float,
        before_send: Callable[[], None] | None = None,
    ) -> dns.message.Message:
        """Send one message and return its answer.

        `before_send` is called right before the bytes are written, and may raise to stop them (I22). Such a message goes
        ahead of waiting questions, or its permit could expire behind them.

        Raises NotSent, NoDnsAnswer, BadDnsAnswer, dns.tsig.PeerError (the server refused our signature), dns.exception.TooBig.
        """
        async with contextlib.nullcontext() if before_send else self._slots:
            while message.id in self._waiting:
                message.id = (message.id + 1) % 65536
                if message.tsig is not None:
                    message.use_tsig(message.keyring)  # the signature covers the id
            wire = message.to_wire()
            if self._closed:
                raise NotSent("the connection is closed", timed_out=self._timed_out)
            waiting = _PendingDnsQuery(message, asyncio.get_running_loop().create_future())
            if before_send is not None:
                before_send()
            self._waiting[message.id] = waiting
            try:
                self._writer.write(len(wire).to_bytes(2, "big") + wire)
                async with asyncio.timeout(timeout_s):
                    await self._writer.drain()
                return await _await_answer(waiting.answer, timeout_s)
            except TimeoutError:
                fault = NoDnsAnswer(f"no answer within {timeout_s:g} s", timed_out=True)
                self.abort(fault)
                raise fault from None
            except OSError as error:
                fault = NoDnsAnswer(f"the connection broke: {error}")
                self.abort(fault)
                raise fault from None
            finally:
                self._waiting.pop(message.id, None)
                if not waiting.answer.cancel() and not waiting.answer.cancelled():
                    waiting.answer.exception()  # marks it as retrieved, so that asyncio does not log it
                self._used = asyncio.get_running_loop().time()

    async def _listen(self) -> None:
        reason = "the server closed the connection"
        try:
            while True:
                size = int.from_bytes(await self._reader.readexactly(2), "big")
                self._deliver_answer(await self._reader.readexactly(size))
        except asyncio.IncompleteReadError:
            pass
        except OSError as error:
            reason = f"the connection broke: {error}"
        finally:
            self._closed = True
            self._writer.close()
            for waiting in self._waiting.values():
                if not waiting.answer.done():
                    waiting.answer.set_exception(NoDnsAnswer(reason))

    def _deliver_answer(self, wire: bytes) -> None:
        waiting = self._waiting.get(int.from_bytes(wire[:2], "big")) if len(wire) >= 12 else None
        if waiting is None or waiting.answer.done():
            return  # the question has timed out or was cancelled
        try:
            answer = parse_answer(wire, waiting.message)
        except (BadDnsAnswer, dns.tsig.PeerError) as error:
            waiting.answer.set_exception(error)
        else:
            waiting.answer.set_result(answer)

    def abort(self, fault: NoDnsAnswer) -> None:
        """Close at once. Every unanswered question ends with the fault."""
        self._closed = True
        self._timed_out = fault.timed_out
        self._listener.cancel()
        self._writer.transport.abort()  # unlike close() it drops unsent bytes
        for waiting in self._waiting.values():
            if not waiting.answer.done():
                waiting.answer.set_exception(NoDnsAnswer(str(fault), timed_out=fault.timed_out))

    async def close(self) -> None:
        """Close, and wait for the listener to end."""
        self.abort(NoDnsAnswer("failover closed the connection"))
        await asyncio.gather(self._listener, return_exceptions=True)
        with contextlib.suppress(OSError):
            await self._writer.wait_closed()


async def _await_answer(answer: asyncio.Future[dns.message.Message], timeout_s: float) -> dns.message.Message:
    """Wait for the answer. Raises TimeoutError.

    Waits once more if this process was paused past the deadline, because the answer may have arrived unread. A timeout would
    also fail all other requests on the connection, including a change that was just sent.
    """
    clock = asyncio.get_running_loop().time
    for _ in range(2):
        began = clock()
        if (await asyncio.wait({answer}, timeout=timeout_s))[0]:
            return answer.result()
        if clock() - began < timeout_s + PROCESS_PAUSE_S:
            break
    raise TimeoutError


async def open_connection(address: str, port: int, *, timeout_s: float) -> DnsConnection:
    """Connect. Raises NotSent."""
    try:
        async with asyncio.timeout(timeout_s):
            reader, writer = await asyncio.open_connection(address, port, limit=2**17)
    except TimeoutError:
        raise NotSent(f"no connection within {timeout_s:g} s", timed_out=True) from None
    except OSError as error:
        raise NotSent(error.strerror or str(error)) from None
    return DnsConnection(reader, writer)


def parse_answer(wire: bytes, question: dns.message.Message) -> dns.message.Message:
    """The parsed, verified answer. Raises BadDnsAnswer, or dns.tsig.PeerError where the server refused our signature."""
    try:
        answer = dns.message.from_wire(
            wire,
            keyring=question.keyring or None,
            request_mac=question.mac or b"",
            raise_on_truncation=False,
        )
    except dns.tsig.PeerError:
        raise
    except (dns.exception.DNSException, ValueError, NotImplementedError) as error:
        raise BadDnsAnswer(error, dns.rcode.Rcode(wire[3] & 0x0F) if len(wire) >= 12 else None) from None
    if not question.is_response(answer):
        raise BadDnsAnswer(ValueError("the DNS response does not match the query"), answer.rcode())
    return answer
