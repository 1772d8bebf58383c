"""`validate --live` for RFC 2136 zones: finds what would hinder a failover. Its test updates cannot change anything."""

from collections.abc import Awaitable, Callable, Sequence

import dns.message
import dns.name
import dns.rcode
import dns.rdata
import dns.rdataclass
import dns.rdatatype
import dns.update

from failover.dnszones.address_hints import HTTPS
from failover.dnszones.live_check import (
    Question,
    as_zone_problems,
    check_expiry,
    check_names,
    check_servers,
    refused_updates,
)
from failover.dnszones.neighbours import (
    NameFinding,
    RecordKey,
    RecordValues,
    ZonePolicyContext,
    findings,
    neighbour_queries,
)
from failover.dnszones.readback.delegated_servers import DelegatedServers
from failover.dnszones.readback.delegation import compare_name_servers
from failover.dnszones.wire.answers import RRsetAnswer, refused_update
from failover.dnszones.wire.names import FENCE_LABEL, absolute_name
from failover.model.errors import Rejected, TargetError
from failover.model.inventory import PermissionProblem
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.zones import Zone

AskServer = Callable[[dns.name.Name, dns.rdatatype.RdataType], Awaitable[RRsetAnswer]]
AskMany = Callable[[Sequence[Question]], Awaitable[Sequence[RRsetAnswer | TargetError]]]
Exchange = Callable[[dns.message.Message], Awaitable[dns.message.Message]]

NAMED_MAX = 20
"""After a refused test update, at most this many DNS names are tested and reported one by one."""

FEW, ABSENT_AT_ONCE = 4, 400
"""Up to `FEW` records are queried individually. One message tests at most `ABSENT_AT_ONCE`."""

_UNUSED_VALUES = {
    dns.rdatatype.A: "192.0.2.0",
    dns.rdatatype.AAAA: "2001:db8::",
    dns.rdatatype.CNAME: "failover-rehearsal.invalid.",
    dns.rdatatype.HTTPS: "1 failover-rehearsal.invalid.",
    dns.rdatatype.TXT: '"failover rehearsal"',
}


async def check_zone(
    zone: Zone,
    names: Sequence[tuple[str, str]],
    *,
    ask: AskServer,
    look_up: AskMany,
    exchange: Exchange,
    delegated: DelegatedServers,
    around: ZonePolicyContext,
) -> tuple[PermissionProblem, ...]:
    """Returns every problem that would now hinder changing `names`, which are pairs of DNS name and type. Never raises
    TargetError.

    `ask`, `look_up` and `exchange` send signed messages to the primary name server. `look_up` gives a name's own records, not a
    wildcard's. `around` is what the rest of the policy says about the zone.
    """
    apex = absolute_name(zone.apex)
    try:
        found = await ask(apex, dns.rdatatype.SOA)
    except TargetError as error:
        return as_zone_problems(zone, [str(error)])
    if found.rrset is None:
        return as_zone_problems(zone, [f"the primary name server has no zone {zone.apex}"])
    good, misnamed = check_names(zone, names)
    problems: list[str | NameFinding] = [*misnamed, *await _check_name_conflicts(good, look_up)]
    problems += await _check_updates(zone, apex, good, exchange)
    warnings = await _check_name_servers(zone, apex, ask)
    keys = [(name.to_text(), dns.rdatatype.to_text(kind)) for name, kind in good]
    records = await _neighbours(keys, apex, look_up, exchange)
    beside = findings(keys, records, around, apex.to_text())
    problems += [item for item in beside if item.stays]
    problems += await _check_hints(keys, records, apex, exchange)
    warnings += [item.sentence for item in beside if not item.stays]
    warnings += check_expiry(zone)
    warnings += await check_servers(zone, delegated, int(found.rrset[0].serial))
    return as_zone_problems(zone, problems, warnings)


async def _check_name_conflicts(names: Sequence[Question], look_up: AskMany) -> list[str]:
    """Names that belong to another zone, or where a CNAME is in the way."""
    problems = []
    for (name, kind), result in zip(names, await look_up(names), strict=True):
        if isinstance(result, TargetError):
            problems.append(str(result))
        elif result.alias is not None:
            problems.append(
                f"{name}: remove the CNAME to {result.alias[0]}; servers ignore {dns.rdatatype.to_text(kind)} records beside it"
            )
    return problems


async def _check_updates(
    zone: Zone,
    apex: dns.name.Name,
    names: Sequence[Question],
    exchange: Exchange,
) -> list[str | NameFinding]:
    """Test whether the key may update the zone at all, and then whether it may update these names and the fence."""
    general = dns.update.UpdateMessage(apex)
    general.present(apex, dns.rdatatype.SOA)
    try:
        answer = await exchange(general)
        if answer.rcode() != dns.rcode.NOERROR:
            key = general.keyname.to_text(omit_final_dot=True) if general.keyname is not None else ""
            refusal = refused_update(answer.rcode(), zone=zone.name, apex=zone.apex, key=key)
            return [refused_updates(str(refusal)) if isinstance(refusal, Rejected) else str(refusal)]
        fence = absolute_name(f"{FENCE_LABEL}.rehearsal.{zone.apex}")
        wanted = [*names, (fence, dns.rdatatype.TXT)]
        if await _may_update(apex, wanted, exchange):
            return []
        problems: list[str | NameFinding] = []
        for item in wanted[-NAMED_MAX:]:
            if not await _may_update(apex, [item], exchange):
                kind = dns.rdatatype.to_text(item[1])
                sentence = f"the primary refuses updates of {item[0]} {kind}; grant them to the TSIG key in the name server's update policy"
                # The tested fence is no application's, and a server may allow just theirs.
                problems.append(
                    sentence if item[0] == fence else refused_updates(sentence, str(item[0]), kind)
                )
    except TargetError as error:
        return [str(error)]
    return problems or [
        (
            "the primary name server refuses a combined update of all DNS names, "
            "although it accepts each name that was tested alone"
        )
    ]


async def _may_update(apex: dns.name.Name, names: Sequence[Question], exchange: Exchange) -> bool:
    """Send an update that cannot happen, because it requires that the zone has no SOA. False if the server forbids it.

    A server that checks permissions first answers REFUSED; from any other nothing can be learned. Even a server that
    ignored the requirement would change nothing: each deletion names a record that does not exist.
    """
    message = dns.update.UpdateMessage(apex)
    message.absent(apex, dns.rdatatype.SOA)
    for name, kind in names:
        message.delete(name, dns.rdata.from_text(dns.rdataclass.IN, kind, _UNUSED_VALUES[kind]))
    answer = await exchange(message)
    return answer.rcode() not in (dns.rcode.REFUSED, dns.rcode.NOTAUTH, dns.rcode.NOTZONE)


async def _check_name_servers(zone: Zone, apex: dns.name.Name, ask: AskServer) -> list[str]:
    """Warnings about name servers that clients may ask and that are not under `authoritative`."""
    try:
        found = await ask(apex, dns.rdatatype.NS)
    except TargetError as error:
        return [str(error)]
    published = [] if found.rrset is None else sorted(str(item.target) for item in found.rrset)

    async def address_of(name: str) -> set[str]:
        server = absolute_name(name)
        held: set[str] = set()
        for kind in (dns.rdatatype.A, dns.rdatatype.AAAA) if server.is_subdomain(apex) else ():
            try:
                answer = await ask(server, kind)
            except TargetError:
                return set()
            held.update(item.address for item in answer.rrset or ())
        return held

    return await compare_name_servers(zone, published, address_of)


async def _neighbours(
    names: Sequence[RecordKey], apex: dns.name.Name, look_up: AskMany, exchange: Exchange
) -> RecordValues:
    """Reads the other records that affect where clients of these names go, such as HTTPS records. What cannot be read is left out:
    `_check_name_conflicts` tells why.
    """
    asked = _questions(neighbour_queries(names, apex.to_text()))
    found = await _read_values(await _existing(asked, apex, exchange), look_up)
    hinted = _questions([key for key in names if (key[0], HTTPS) in found])
    return {**found, **await _read_values(hinted, look_up)} if hinted else found


def _questions(keys: Sequence[RecordKey]) -> list[Question]:
    return [(absolute_name(name), dns.rdatatype.from_text(kind)) for name, kind in keys]


async def _read_values(asked: Sequence[Question], look_up: AskMany) -> RecordValues:
    found: dict[RecordKey, tuple[str, ...]] = {}
    for result in await look_up(asked):
        if isinstance(result, RRsetAnswer) and result.rrset is not None:
            owner, kind = (
                result.rrset.name.canonicalize().to_text(),
                dns.rdatatype.to_text(result.rrset.rdtype),
            )
            found[owner, kind] = tuple(item.to_text() for item in result.rrset)
    return found


async def _existing(asked: Sequence[Question], apex: dns.name.Name, exchange: Exchange) -> list[Question]:
    """The record sets that may exist. Most do not, and one update with prerequisites can rule out hundreds."""
    if len(asked) <= FEW:
        return list(asked)
    if len(asked) <= ABSENT_AT_ONCE:
        message = dns.update.UpdateMessage(apex)
        for name, kind in asked:
            message.absent(name, kind)
        try:
            if (await exchange(message)).rcode() == dns.rcode.NOERROR:
                return []
        except TargetError:
            return list(asked)
    half = len(asked) // 2
    parts = [await _existing(part, apex, exchange) for part in (asked[:half], asked[half:])]
    return [*parts[0], *parts[1]]


async def _check_hints(
    names: Sequence[RecordKey], records: RecordValues, apex: dns.name.Name, exchange: Exchange
) -> list[str | NameFinding]:
    """Reports HTTPS records whose address hints would keep pointing to a lost region, because the TSIG key may not change them."""
    hinted = [name for name in dict(names) if "hint=" in " ".join(records.get((name, HTTPS), ()))]
    questions = {name: (absolute_name(name), dns.rdatatype.HTTPS) for name in hinted}
    try:
        if not hinted or await _may_update(apex, list(questions.values()), exchange):
            return []
        refused = [name for name in hinted if not await _may_update(apex, [questions[name]], exchange)]
    except TargetError as error:
        return [str(error)]
    return [
        NameFinding(
            f"the TSIG key may not change the HTTPS records of {name}, so their address hints would keep "
            "pointing to a lost region: allow the key to update HTTPS records as well",
            stays=True,
            defeats=ObstacleScope(kind=ObstacleKind.UNMOVED_RECORD, subject=name),
        )
        for name in refused
    ]
