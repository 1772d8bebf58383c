"""Detects name servers that still send clients to a cluster that should get no traffic.

A steered DNS name has weighted, latency or failover records for each cluster ("members"), which failover turns on and off.
After `east` is turned off, Route 53 still falls back to it while it considers the other members unhealthy. The answer for an
alias record contains its target's addresses, so the target is resolved for comparison.
"""

import asyncio
import socket
from collections.abc import Sequence

import dns.asyncquery
import dns.exception
import dns.message
import dns.rcode
import dns.rdatatype

from failover.dnszones.steering.routing_records import endpoint_key
from failover.model.members import Fallback, MemberRecord
from failover.model.records import RecordSet, RecordType
from failover.model.zones import Zone, ZoneServer

QUESTIONS = 32
"""Queries per record type, split among the servers. Each answer shows one routing record, and fallback records are equally likely."""

AnsweredValues = frozenset[str]


async def fallbacks(
    zone: Zone, servers: Sequence[ZoneServer], record_sets: Sequence[RecordSet]
) -> tuple[Fallback, ...]:
    """The routing records that `servers` wrongly answer with, and those that could not be checked. Never raises."""
    found = await asyncio.gather(
        *(_fallbacks_of_name(zone, servers, held) for held in record_sets if held.steered)
    )
    return tuple(one for some in found for one in some)


async def _fallbacks_of_name(zone: Zone, servers: Sequence[ZoneServer], held: RecordSet) -> list[Fallback]:
    idle = [one for one in held.members if not one.foreign and one.value not in held.answered]
    if not idle or not held.answered:
        return []
    asked = [(server, kind) for server in servers for kind in {one.record_type for one in idle[0].records}]
    records = [one for member in held.members for one in member.records]
    answers, values = await asyncio.gather(
        asyncio.gather(
            *(
                _answers(zone, server, held.name, kind, -(-QUESTIONS // len(servers)))
                for server, kind in asked
            )
        ),
        asyncio.gather(*(values_of_record(zone, one) for one in records)),
    )
    of_record = dict(zip(records, values, strict=True))
    allowed = {
        value
        for member in held.members
        if member.value in held.answered
        for one in member.records
        for value in of_record[one] or ()
    }
    found = []
    for member in idle:
        own = {value for one in member.records for value in of_record[one] or ()} - allowed
        giving = [server for (server, _), given in zip(asked, answers, strict=True) if own & (given or set())]
        if giving:
            found.append(
                Fallback(
                    name=held.name, cluster=member.value, server=f"{giving[0].address} port {giving[0].port}"
                )
            )
        elif not any(answers):
            why = (
                "no name server returned records for the DNS name"
                if servers
                else "the policy lists no server to query for this zone"
            )
            found.append(Fallback(name=held.name, cluster=member.value, unknown=why))
        elif not any(of_record[one] for one in member.records):
            why = f"{member.records[0].targets[0]} cannot be resolved"
            found.append(Fallback(name=held.name, cluster=member.value, unknown=why))
    return found


async def _answers(zone: Zone, server: ZoneServer, name: str, kind: str, times: int) -> AnsweredValues | None:
    """Asks the server `times` times, and returns all the values seen. None if it never answered."""
    found = await asyncio.gather(*(_ask(zone, server, name, kind) for _ in range(times)))
    given = [one for one in found if one is not None]
    return frozenset().union(*given) if given else None


async def values_of_record(zone: Zone, record: MemberRecord) -> AnsweredValues | None:
    """Returns the values that a DNS answer from this record would contain; None if an alias's target cannot be resolved."""
    if not record.alias:
        return frozenset(map(endpoint_key, record.targets))
    for resolver in zone.resolvers:
        if found := await _ask(zone, resolver, record.targets[0], record.record_type):
            return found
    return None if zone.resolvers else await _resolve(zone, record)


async def _ask(zone: Zone, server: ZoneServer, name: str, kind: str) -> AnsweredValues | None:
    try:
        query = dns.message.make_query(name, kind)
    except dns.exception.DNSException:
        return None
    answer = await exchange(zone, server, query)
    return None if answer is None else values_in(answer, kind)


async def exchange(zone: Zone, server: ZoneServer, query: dns.message.Message) -> dns.message.Message | None:
    """The server's answer; None for silence or an error."""
    try:
        answer, _ = await dns.asyncquery.udp_with_fallback(
            query, server.address, port=server.port, timeout=zone.timeout_s
        )
    except dns.exception.DNSException, OSError:
        return None
    return answer if answer.rcode() in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN) else None


def values_in(answer: dns.message.Message, kind: str) -> AnsweredValues:
    """The answer's values of this record type."""
    wanted = dns.rdatatype.from_text(kind)
    return frozenset(
        endpoint_key(one.to_text()) for rrset in answer.answer if rrset.rdtype == wanted for one in rrset
    )


async def _resolve(zone: Zone, record: MemberRecord) -> AnsweredValues | None:
    """Resolves an alias's target with this machine's resolver."""
    family = socket.AF_INET6 if record.record_type == RecordType.AAAA else socket.AF_INET
    try:
        async with asyncio.timeout(zone.timeout_s):
            found = await asyncio.get_running_loop().getaddrinfo(record.targets[0], None, family=family)
    except OSError, TimeoutError, UnicodeError:
        return None
    return frozenset(endpoint_key(str(one[4][0])) for one in found)
