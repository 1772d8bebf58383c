"""Checks that clients see a DNS change: once the old TTL is over, asks the recursive servers that the zone's policy lists under
`resolvers`.
"""

import asyncio
from collections.abc import Sequence

import dns.asyncquery
import dns.exception
import dns.message
import dns.rdataclass
import dns.rdatatype
import dns.rrset

from failover.dnszones.readback.fallbacks import fallbacks
from failover.dnszones.wire.names import absolute_name, canonical_record_set, rdata_type, record_set_of
from failover.model.records import RecordSet, ServerAnswer
from failover.model.zones import Zone, ZoneServer


async def resolver_answers(zone: Zone, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
    """One answer for each resolver. A cached TTL may be lower than the zone's, never higher. Never raises."""
    wanted = [canonical_record_set(item) for item in record_sets if not item.unwritable]
    return tuple(await asyncio.gather(*(_ask_all(zone, resolver, wanted) for resolver in zone.resolvers)))


async def _ask_all(zone: Zone, resolver: ZoneServer, wanted: Sequence[RecordSet]) -> ServerAnswer:
    server = f"resolver {resolver.address} port {resolver.port}"
    try:
        found = await asyncio.gather(*(_ask(zone, resolver, item) for item in wanted))
    except (dns.exception.DNSException, OSError) as error:
        return ServerAnswer(server=server, answered=False, matches=False, detail=str(error)[:200])
    differences = [text for text in found if text]
    detail = (
        f"{len(differences)} of {len(wanted)} record sets differ from the expected values: {differences[0]}"
        if differences
        else ""
    )
    return ServerAnswer(server=server, answered=True, matches=not differences, detail=detail)


async def _ask(zone: Zone, resolver: ZoneServer, wanted: RecordSet) -> str:
    """Describes how the resolver's answer differs from `wanted`. Empty if it matches."""
    name = absolute_name(wanted.name)
    kind = rdata_type(wanted.members[0].records[0].record_type if wanted.steered else wanted.record_type)
    question = dns.message.make_query(name, kind)
    answer, _ = await dns.asyncquery.udp_with_fallback(
        question, resolver.address, port=resolver.port, timeout=zone.timeout_s
    )
    rrset = answer.get_rrset(answer.answer, name, dns.rdataclass.IN, kind)
    if rrset is None:
        return f"{wanted.label}: the answer has no records"
    if wanted.steered:
        old = [one.cluster for one in await fallbacks(zone, (resolver,), (wanted,)) if not one.unknown]
        return f"{wanted.label}: still resolves to {', '.join(old)}" if old else ""
    held = record_set_of(rrset)
    fine = set(held.values) <= set(wanted.answered) if wanted.weights else held.values == wanted.values
    if not fine:
        return f"{wanted.name} {wanted.record_type}: resolves to {', '.join(held.values)}"
    return (
        ""
        if held.ttl <= wanted.ttl
        else f"{wanted.name} {wanted.record_type}: the resolver returns a TTL of "
        f"{held.ttl} s, above the expected {wanted.ttl} s"
    )
