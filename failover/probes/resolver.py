"""Asks a recursive resolver for the addresses of a name. Unlike the system's lookup, it tells the TTL and the CNAMEs."""

import asyncio
from collections.abc import Sequence

import dns.asyncresolver
import dns.exception
import dns.name
import dns.nameserver
import dns.resolver

from failover.model.zones import ZoneServer
from failover.probes.by_name import Resolution

QUERIES_MAX = 8
"""The most queries for one CNAME chain, at a server that does not follow CNAMEs itself."""


async def resolve(host: str, resolvers: Sequence[ZoneServer], timeout_s: float) -> Resolution:
    """Resolves the A and AAAA records of `host`. Without `resolvers`, uses those of /etc/resolv.conf. Never raises."""
    both = await asyncio.gather(*(_query(host, kind, resolvers, timeout_s) for kind in ("A", "AAAA")))
    found = [one for one in both if one.addresses]
    if not found:
        return Resolution(silence=both[0].silence or both[1].silence)
    return Resolution(
        addresses=tuple(address for one in found for address in one.addresses),
        aliases=tuple(alias for one in found for alias in one.aliases),
        ttl_s=min(one.ttl_s for one in found),
    )


async def _query(host: str, kind: str, resolvers: Sequence[ZoneServer], timeout_s: float) -> Resolution:
    try:
        resolver = dns.asyncresolver.Resolver(configure=not resolvers)
        if resolvers:
            resolver.nameservers = [dns.nameserver.Do53Nameserver(one.address, one.port) for one in resolvers]
        resolver.timeout = timeout_s / len(resolver.nameservers)
        async with asyncio.timeout(timeout_s):
            return await _follow_cnames(resolver, dns.name.from_text(host), kind)
    except dns.resolver.NXDOMAIN:
        return Resolution()
    except (dns.exception.DNSException, OSError) as error:
        return Resolution(silence=str(error) or "no answer in time")


async def _follow_cnames(resolver: dns.asyncresolver.Resolver, name: dns.name.Name, kind: str) -> Resolution:
    aliases: list[str] = []
    ttl_s = float("inf")
    for _ in range(QUERIES_MAX):
        chain = (await resolver.resolve(name, kind, raise_on_no_answer=False)).chaining_result
        aliases += [one[0].target.to_text(omit_final_dot=True).lower() for one in chain.cnames]
        ttl_s = min(ttl_s, chain.minimum_ttl)
        if chain.answer is not None:
            return Resolution(
                addresses=tuple(one.address for one in chain.answer), aliases=tuple(aliases), ttl_s=ttl_s
            )
        if not chain.cnames:
            break
        name = chain.canonical_name
    return Resolution()
