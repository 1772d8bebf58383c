"""Verifies that one authoritative name server gives the new answers after a DNS change (invariant I15).

Queries like a resolver: UDP, then TCP, without recursion or key. The zone's serial shows whether the server has caught up.
Where serials say nothing, the *fence* does: a TXT record that each change rewrites, with the leader's term number (`epoch`).
"""

import asyncio
from collections.abc import Sequence
from dataclasses import replace

import dns.flags
import dns.message
import dns.name
import dns.rcode
import dns.rdatatype
import dns.tsig

from failover.dnszones.readback.fast_answer import QuickQuestion
from failover.dnszones.wire.answers import WIRE_ERRORS, parse_rrset_answer
from failover.dnszones.wire.names import absolute_name, fence_name, fence_of, rdata_type, record_set_of
from failover.dnszones.wire.tcp import DnsConnection, open_connection
from failover.dnszones.wire.udp import DnsUdpSocket, open_udp_socket
from failover.model.errors import TargetError
from failover.model.fences import fence_text
from failover.model.records import FenceRecord, RecordSet, ServerAnswer
from failover.model.zones import ZoneServer

PARALLEL_PER_SERVER = 64
WEIGHTED_QUESTIONS = 6
SAMPLE = 4
"""How many record sets from each end of a change are checked first. If those are stale, the rest is skipped."""

UDP_SHARE = 0.3
"""Share of the time limit for the answer over UDP. After a lost datagram, enough time is left for TCP."""


OVERALL_TIMEOUTS = 10
"""The time limit for all queries, as a multiple of one query's timeout, so that a slow server does not count as silent."""


class NameServerSilent(Exception):
    """The server says nothing about the zone: no answer, SERVFAIL or REFUSED. `timed_out`: no answer at all."""

    def __init__(self, sentence: str, *, timed_out: bool = False) -> None:
        self.timed_out = timed_out
        super().__init__(sentence)


async def verify_server(
    server: ZoneServer,
    wanted: Sequence[RecordSet],
    apex: dns.name.Name,
    *,
    timeout_s: float,
    expected_serial: int | None,
    expected_fences: Sequence[FenceRecord] = (),
) -> ServerAnswer:
    """Compare a server's answers with the wanted (canonical) record sets: AA flag, exact values, exact TTL. Never
    raises.

    A server with a serial older than `expected_serial` does not have the change, even if its values match: they may be
    from before an earlier change. Where serials say nothing, the server must have each of `expected_fences`, or one of
    a newer epoch. It counts as silent unless it answers for all record sets. A wrong answer counts even if others are
    missing. `timeout_s`: for each question. After one question without an answer, no more are asked.
    """
    name = f"{server.address} port {server.port}"
    asker = NameServerClient(server, timeout_s=timeout_s)
    try:
        return await _verify(asker, name, wanted, apex, expected_serial, expected_fences)
    except NameServerSilent as error:
        return ServerAnswer(server=name, answered=False, matches=False, detail=str(error))
    except TargetError as error:
        return ServerAnswer(server=name, answered=True, matches=False, detail=str(error))
    finally:
        await asker.close()


async def _verify(
    asker: NameServerClient,
    name: str,
    wanted: Sequence[RecordSet],
    apex: dns.name.Name,
    expected_serial: int | None,
    expected_fences: Sequence[FenceRecord],
) -> ServerAnswer:
    serial = await read_serial(asker, apex)
    if expected_serial is not None and serial_before(serial, expected_serial):
        lags = f"the server lags: it has serial {serial}, and the primary has {expected_serial}"
        return ServerAnswer(server=name, answered=True, matches=False, serial=serial, detail=lags)
    for fence in expected_fences:
        if lags := await _lags_behind(asker, fence, apex):
            return ServerAnswer(server=name, answered=True, matches=False, serial=serial, detail=lags)
    at_least, sample = "", (*wanted[:SAMPLE], *wanted[-SAMPLE:])
    differences, unanswered = await _compare_all(asker, sample if len(wanted) > len(sample) else (), apex)
    if differences or unanswered:
        at_least = "at least "  # it does not have the change yet: the rest is not asked
    else:
        differences, unanswered = await _compare_all(asker, wanted, apex)
    if not differences and not unanswered:
        return ServerAnswer(server=name, answered=True, matches=True, serial=serial)
    problems = differences or unanswered
    detail = (
        f"{at_least}{len(problems)} of {len(wanted)} record sets "
        f"{'differ from the expected values' if differences else 'got no answer from the name server'}: "
        f"{problems[0]}"
    )
    return ServerAnswer(server=name, answered=bool(differences), matches=False, serial=serial, detail=detail)


async def _lags_behind(asker: NameServerClient, expected: FenceRecord, apex: dns.name.Name) -> str:
    """Says how the server lags behind the change that wrote this fence, or "". Raises NameServerSilent, TargetError."""
    name, kind = fence_name(expected.application, apex), dns.rdatatype.TXT
    answer = await asker.ask(name, kind)
    rrset = parse_rrset_answer(answer, name, kind, apex, target=asker.target).rrset
    found = fence_of(rrset, expected.application) if rrset is not None else None
    if found is not None and (found.text == expected.text or found.epoch > expected.epoch):
        return ""
    return (
        "the server lags behind the last change: failover's marker TXT record on this server is "
        f"{fence_text(found) or 'absent'}, but should be {expected.text}"
    )


async def _compare_all(
    asker: NameServerClient, wanted: Sequence[RecordSet], apex: dns.name.Name
) -> tuple[list[str], list[str]]:
    """Queries the record sets, and returns messages about those that differ and about those that got no answer."""
    bound = asyncio.Semaphore(PARALLEL_PER_SERVER)
    gone: list[NameServerSilent] = []

    async def compare(record_set: RecordSet) -> str:
        async with bound:
            if gone:  # one question timed out: do not wait for each of the others
                raise gone[0]
            try:
                return await _compare(asker, record_set, apex)
            except NameServerSilent as error:
                gone.extend([error] if error.timed_out else [])
                raise

    compared = await asyncio.gather(*(compare(item) for item in wanted), return_exceptions=True)
    differences, unanswered = [], []
    for item, result in zip(wanted, compared, strict=True):
        if isinstance(result, str):
            if result:
                differences.append(f"{item.name} {item.record_type}: {result}")
        elif isinstance(result, NameServerSilent):
            unanswered.append(f"{item.name} {item.record_type}: {result}")
        elif isinstance(result, TargetError):
            differences.append(str(result))
        else:
            raise result
    return differences, unanswered


async def _compare(asker: NameServerClient, record_set: RecordSet, apex: dns.name.Name) -> str:
    """How the server's answer differs from a wanted record set, or ""."""
    if QuickQuestion.fits(record_set):
        plain = await asker.gives(QuickQuestion(absolute_name(record_set.name), record_set))
        return "" if plain else await _compare_once(asker, record_set, apex, by_udp=plain is not None)
    for _ in range(WEIGHTED_QUESTIONS):  # each answer gives one value, and none may be wrong
        if difference := await _compare_once(asker, record_set, apex):
            return difference
    return ""


async def _compare_once(
    asker: NameServerClient, record_set: RecordSet, apex: dns.name.Name, *, by_udp: bool = True
) -> str:
    name, kind = absolute_name(record_set.name), rdata_type(record_set.record_type)
    answer = await asker.ask(name, kind, by_udp=by_udp)
    found = parse_rrset_answer(answer, name, kind, apex, target=asker.target)
    if found.rrset is None:
        return f"a CNAME to {found.alias[0]}" if found.alias is not None else "no such record set"
    actual = record_set_of(found.rrset)
    if record_set.weights and actual.values and set(actual.values) <= set(record_set.answered):
        actual = replace(actual, values=record_set.values)
    if actual.values != record_set.values:
        return f"{', '.join(actual.values)} instead of {', '.join(record_set.values)}"
    if actual.ttl != record_set.ttl:
        return f"TTL {actual.ttl} instead of {record_set.ttl}"
    return ""


async def read_serial(asker: NameServerClient, apex: dns.name.Name) -> int:
    """Reads the zone's serial. Raises NameServerSilent, or TargetError if the server answers without serving the zone."""
    found = parse_rrset_answer(
        await asker.ask(apex, dns.rdatatype.SOA), apex, dns.rdatatype.SOA, apex, target=asker.target
    )
    if found.rrset is None:
        raise NameServerSilent("the server has no SOA record for the zone")
    return int(found.rrset[0].serial)


def serial_before(serial: int, other: int) -> bool:
    """True if a serial is older than another (RFC 1982 arithmetic)."""
    return serial != other and (other - serial) % 2**32 < 2**31


class NameServerClient:
    """Asks one server. Each question may take `timeout_s`, and all together `OVERALL_TIMEOUTS` times as long."""

    def __init__(self, server: ZoneServer, *, timeout_s: float) -> None:
        self.target = f"name server {server.address} port {server.port}"
        self._server = server
        self._timeout_s = timeout_s
        self._deadline = asyncio.get_running_loop().time() + timeout_s * OVERALL_TIMEOUTS
        self._udp: DnsUdpSocket | None = None
        self._tcp: DnsConnection | None = None
        self._opening = asyncio.Lock()

    async def ask(
        self, name: dns.name.Name, kind: dns.rdatatype.RdataType, *, by_udp: bool = True
    ) -> dns.message.Message:
        """Asks over UDP, and over TCP if UDP gave no answer or a truncated one. Raises NameServerSilent."""
        question = dns.message.make_query(name, kind, flags=dns.flags.Flag(0), use_edns=0, payload=1232)
        until = self._query_deadline()
        answer = await self._by_udp(question) if by_udp else None
        if answer is None:
            answer = await self._by_tcp(question, until)
        if answer.rcode() not in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN):
            raise NameServerSilent(f"the server answers {dns.rcode.to_text(answer.rcode())}")
        return answer

    async def _by_udp(self, question: dns.message.Message) -> dns.message.Message | None:
        udp = await self._datagrams()
        return None if udp is None else await udp.ask(question, timeout_s=self._udp_timeout())

    async def gives(self, question: QuickQuestion) -> bool | None:
        """True if the answer is exactly as wanted. False: ask again and parse. None: UDP does not work."""
        udp = await self._datagrams()
        if udp is None:
            return None
        answer = await udp.exchange(question.wire, question.is_answer, timeout_s=self._udp_timeout())
        return None if answer is None else question.is_as_wanted(answer)

    async def _datagrams(self) -> DnsUdpSocket | None:
        async with self._opening:
            if self._udp is None:
                self._udp = await open_udp_socket(self._server.address, self._server.port)
            return self._udp

    def _udp_timeout(self) -> float:
        return min(_seconds_left(self._deadline), self._timeout_s * UDP_SHARE)

    async def _by_tcp(self, question: dns.message.Message, until: float) -> dns.message.Message:
        try:
            async with self._opening:
                if self._tcp is None or not self._tcp.usable:
                    await self._close_tcp()
                    self._tcp = await open_connection(
                        self._server.address, self._server.port, timeout_s=_seconds_left(until)
                    )
            return await self._tcp.exchange(question, timeout_s=_seconds_left(until))
        except WIRE_ERRORS as error:
            raise NameServerSilent(str(error), timed_out=getattr(error, "timed_out", False)) from None

    def _query_deadline(self) -> float:
        """The time limit of a question that is asked now."""
        return min(asyncio.get_running_loop().time() + self._timeout_s, self._deadline)

    async def close(self) -> None:
        """Close both sockets."""
        if self._udp is not None:
            self._udp.close()
        await self._close_tcp()

    async def _close_tcp(self) -> None:
        connection, self._tcp = self._tcp, None
        if connection is not None:
            await connection.close()


def _seconds_left(until: float) -> float:
    return max(0.0, until - asyncio.get_running_loop().time())
