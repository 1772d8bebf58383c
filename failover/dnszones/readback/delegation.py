"""Finds the name servers that clients of a DNS zone are sent to, from the parent zone's NS records and the zone's own.

Also reports how they differ from the policy's `authoritative` list, which names the servers at which failover verifies its DNS
changes.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

import dns.asyncquery
import dns.asyncresolver
import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.rdatatype
import dns.resolver

from failover.dnszones.wire.names import absolute_name
from failover.model.zones import Zone

TYPES = (dns.rdatatype.A, dns.rdatatype.AAAA)
DNS_PORT = 53
"""A delegation names no port: clients always use this one."""


PARENTS_MAX = 4
"""Number of the parent's servers that are asked at once. One answer is enough, and a dead server delays none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Delegation:
    """The result of a search for a zone's name servers.

    `addresses` maps each server's host name to its addresses, which are empty if unknown. `problems` holds messages for the
    user. `unknown` says why the search failed, or is empty.
    """

    addresses: Mapping[str, frozenset[str]] = field(default_factory=dict)
    problems: tuple[str, ...] = ()
    unknown: str = ""


async def servers_of(zone: Zone, *, also: Iterable[str] = (), port: int = DNS_PORT) -> Delegation:
    """Finds the zone's name servers by asking the parent zone and the zone itself, through the policy's resolvers.

    The result is empty if the policy names no resolvers. `also` adds name servers that the provider publishes. The parent's
    servers are asked at `port`.
    """
    if not zone.resolvers:
        return Delegation()
    resolver = dns.asyncresolver.Resolver(configure=False)
    resolver.nameservers = [item.address for item in zone.resolvers]
    resolver.nameserver_ports = {item.address: item.port for item in zone.resolvers}
    resolver.lifetime = zone.timeout_s
    apex = absolute_name(zone.apex)
    try:
        child, parent = await asyncio.gather(
            _names(resolver, apex), _from_parent(resolver, apex, timeout_s=zone.timeout_s, port=port)
        )
        names = sorted(child | set(parent) | {absolute_name(name) for name in also})
        found = await asyncio.gather(*(_addresses(resolver, name) for name in names))
    except (dns.exception.DNSException, OSError) as error:
        sentence = f"the name servers of {zone.apex} could not be found: {str(error)[:200]}"
        return Delegation(problems=(sentence,), unknown=sentence)
    addresses = {
        str(name): frozenset(known | parent.get(name, set()))
        for name, known in zip(names, found, strict=True)
    }
    problems = []
    if parent and set(parent) != child:
        problems.append(
            f"the parent delegates {zone.apex} to {_listed(parent)}, but the zone's own NS records list {_listed(child)}"
        )
    problems += [f"the name server {name} has no address" for name, known in addresses.items() if not known]
    problems += compare_addresses(zone, addresses)
    return Delegation(addresses=addresses, problems=tuple(problems))


async def compare_name_servers(
    zone: Zone, published: Sequence[str], address_of: Callable[[str], Awaitable[set[str]]]
) -> list[str]:
    """Describes how `authoritative` differs from the name servers that clients are sent to.

    With resolvers in the policy, the parent zone and the zone are asked. Otherwise the servers that the provider has
    `published` are used, and `address_of` gives the addresses that the zone itself holds for each (empty if none). If some
    addresses stay unknown, only the numbers of servers are compared.
    """
    if zone.resolvers:
        return list((await servers_of(zone)).problems)
    published = sorted(absolute_name(name).to_text() for name in published)
    known = {name: await address_of(name) for name in published}
    if all(known.values()):
        return compare_addresses(zone, known)
    if len(published) <= len(zone.authoritative):
        return []
    listed = ", ".join(item.address for item in zone.authoritative)
    sentence = (
        f"{zone.apex} has {len(published)} name servers ({', '.join(published)}), and `authoritative` "
        f"lists only {len(zone.authoritative)} ({listed}). Changes are not verified at the others: add "
        "them, or set `resolvers` so that failover finds them itself"
    )
    return [sentence]


def compare_addresses(zone: Zone, addresses: Mapping[str, set[str] | frozenset[str]]) -> list[str]:
    """Servers that `authoritative` lacks, and servers that it lists although no client is sent there."""
    listed = {item.address for item in zone.authoritative}
    lacking = [
        f"name server {name} ({address}) is not under `authoritative` in the policy; clients query this "
        f"server, so failover verifies changes on it anyway, at port {DNS_PORT}"
        for name, found in sorted(addresses.items())
        for address in sorted(found - listed)
    ]
    if not addresses or not all(addresses.values()):
        return lacking
    besides = sorted(listed.difference(*addresses.values()))
    return lacking + [
        f"{address} is under `authoritative`, but is not a name server of "
        f"{zone.apex}; remove it, because no client queries that server"
        for address in besides
    ]


async def _names(resolver: dns.asyncresolver.Resolver, name: dns.name.Name) -> set[dns.name.Name]:
    answer = await resolver.resolve(name, dns.rdatatype.NS)
    return {item.target.canonicalize() for item in answer}


async def _from_parent(
    resolver: dns.asyncresolver.Resolver, apex: dns.name.Name, *, timeout_s: float, port: int
) -> dict[dns.name.Name, set[str]]:
    """The NS records and glue at the parent's servers; empty if they cannot be reached from here.

    The parent is the zone that holds the delegation, however many labels above.
    """
    if apex.parent() == dns.name.root:
        return {}
    try:
        cut = await dns.asyncresolver.zone_for_name(apex.parent(), resolver=resolver)
        if cut == dns.name.root:
            return {}  # a private zone: our resolvers know no delegation below the root
        names = sorted(await _names(resolver, cut))
        found = await asyncio.gather(*(_addresses(resolver, name) for name in names))
    except dns.exception.DNSException, OSError:
        return {}  # our resolvers do not know the parent
    addresses = sorted(set[str]().union(*found), key=lambda address: (":" in address, address))[:PARENTS_MAX]
    asked = (_referral(apex, address, timeout_s=timeout_s, port=port) for address in addresses)
    return next((referral for referral in await asyncio.gather(*asked) if referral), {})


async def _referral(
    apex: dns.name.Name, address: str, *, timeout_s: float, port: int
) -> dict[dns.name.Name, set[str]]:
    """The NS records and glue in the referral of one of the parent's servers; empty if it does not answer."""
    question = dns.message.make_query(apex, dns.rdatatype.NS, flags=dns.flags.Flag(0))
    try:
        answer, _ = await dns.asyncquery.udp_with_fallback(
            question, address, port=port, timeout=timeout_s, ignore_unexpected=True
        )
    except dns.exception.DNSException, OSError:
        return {}
    for rrset in (*answer.authority, *answer.answer):
        if rrset.name == apex and rrset.rdtype == dns.rdatatype.NS:
            return {target: _glue(answer, target) for target in (i.target.canonicalize() for i in rrset)}
    return {}


def _glue(answer: dns.message.Message, name: dns.name.Name) -> set[str]:
    """A name server's addresses in the additional section."""
    return {
        item.address
        for rrset in answer.additional
        if rrset.name.canonicalize() == name and rrset.rdtype in TYPES
        for item in rrset
    }


async def _addresses(resolver: dns.asyncresolver.Resolver, name: dns.name.Name) -> set[str]:
    found: set[str] = set()
    for kind in TYPES:
        try:
            answer = await resolver.resolve(name, kind, raise_on_no_answer=False)
        except dns.resolver.NXDOMAIN:
            return set()
        if answer.rrset is not None:
            found.update(item.address for item in answer.rrset)
    return found


def _listed(names: Iterable[dns.name.Name]) -> str:
    return ", ".join(sorted(str(name) for name in names)) or "no server"
