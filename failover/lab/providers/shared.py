"""Parts that the DNS provider fakes share: injectable faults, a token bucket, and the name servers that serve a zone."""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import takewhile

import dns.name
import dns.rdata
import dns.rdataclass
import dns.rdatatype

from failover.lab.nameserver.content import RRset, ZoneContent, empty_zone
from failover.lab.nameserver.server import NameServer

RecordKey = tuple[str, str]
"""(absolute name, type)."""


@dataclass(slots=True, kw_only=True)
class ProviderFaults:
    """Faults to inject into a provider fake. All are off by default. N is the field's value.

    * `down`: the API closes connections without an answer.
    * `hang`: the API never answers.
    * `garbage`: the API answers 200 with an unrelated web page.
    * `errors`: the API answers with a server error.
    * `untyped`, `empty`: lists lack the types or the values of record sets.
    * `denied`: the credentials may not change the zone.
    * `checks_denied`: the credentials may not use health checks.
    * `reserved_hosts_refused` (Route 53): health checks of hosts below `.invalid` are refused. AWS does not document this case.
    * `us_east_1` (ARC): the endpoint in that region closes connections.
    * `expired`: the credentials have expired.
    * `throttle`: N requests are refused by the rate limit.
    * `busy`: N changes are refused because another one is in progress.
    * `lose_answers`: N changes are applied but not answered.
    * `drop_changes`: N changes are neither applied nor answered.
    * `lose_changes`: N changes are answered with an id, but never applied; the id is unknown afterwards.
    * `frozen`: accepted changes never reach the name servers.
    * `strand`: N accepted changes reach the name servers only with a later change.

    These faults break a rule on which the adapters rely, so that `dns selftest` has something to find:

    * `lax_weights`: a deletion matches address records regardless of weights and values; moto ignores the weights.
    * `lax_fences`: a deletion matches a TXT record regardless of its text.
    * `lax_batches` (Route 53): a refused batch still changes the DNS names that are not in conflict.
    * `lax_answers` (Route 53): routing records with weight 0 or a failing health check are still served.
    """

    down: bool = False
    hang: bool = False
    garbage: bool = False
    untyped: bool = False
    empty: bool = False
    errors: bool = False
    denied: bool = False
    checks_denied: bool = False
    reserved_hosts_refused: bool = False
    us_east_1: bool = False
    expired: bool = False
    throttle: int = 0
    busy: int = 0
    lose_answers: int = 0
    drop_changes: int = 0
    lose_changes: int = 0
    frozen: bool = False
    strand: int = 0
    lax_weights: bool = False
    lax_fences: bool = False
    lax_batches: bool = False
    lax_answers: bool = False

    def skips_match_for(self, kind: str) -> bool:
        """True if a deletion of this record type succeeds without matching the stored record."""
        return self.lax_fences if kind == "TXT" else self.lax_weights

    def strands_this_change(self) -> bool:
        """True if the fault `strand` applies to the current change. Decrements the fault's counter."""
        stranded = self.strand > 0
        self.strand -= stranded
        return stranded

    def loses(self) -> bool:
        """True if the fault `lose_changes` applies to the current change. Decrements the fault's counter."""
        lost = self.lose_changes > 0
        self.lose_changes -= lost
        return lost


class Bucket:
    """A token bucket: `burst` requests at once, `rate` a second."""

    def __init__(self, *, rate: float, burst: float) -> None:
        self.rate, self.burst = rate, burst
        self._level, self._at = burst, 0.0

    def take(self, now: float, amount: float = 1.0) -> bool:
        """True if the bucket has this many tokens, which are then taken."""
        self._level = min(self.burst, self._level + (now - self._at) * self.rate)
        self._at = now
        if self._level < amount:
            return False
        self._level -= amount
        return True


@dataclass(frozen=True, slots=True, kw_only=True)
class ServedRecords:
    """The records of one name and type.

    `choices`: (weight, values). Each answer contains one choice; a record set without weights has a single one.
    """

    ttl: int
    choices: tuple[tuple[float, tuple[str, ...]], ...]


def region_distance(region: str, asker_region: str) -> tuple[int, str]:
    """Sort key for cloud regions: the more leading words a region's name shares with the DNS client's region, the nearer it is."""
    words = zip(region.split("-"), asker_region.split("-"), strict=False)
    return -len(list(takewhile(lambda pair: pair[0] == pair[1], words))), region


class ZoneServers:
    """The authoritative name servers of a fake's zone. Each serves a new version `lag_s` after it is published."""

    def __init__(self, apex: str, *, ports: Iterable[int] = (0, 0), lag_s: float = 0.0) -> None:
        self.apex = apex
        self.lag_s = lag_s
        ports = tuple(ports)
        names = tuple(f"ns{number + 1}" for number in range(len(ports)))
        self._base = empty_zone(apex, name_servers=names, address="127.0.0.1")
        self.servers = [NameServer([self._base], address="127.0.0.1", port=port) for port in ports]
        self._serial = 1

    @property
    def names(self) -> tuple[str, ...]:
        """Names of the zone's name servers, with the final dot."""
        return tuple(f"ns{number + 1}.{self.apex.rstrip('.')}." for number in range(len(self.servers)))

    async def start(self) -> None:
        """Open the sockets of all servers. Raises OSError."""
        for server in self.servers:
            await server.start()

    async def stop(self) -> None:
        """Close the sockets of all servers."""
        for server in self.servers:
            await server.stop()

    def publish(
        self,
        served: Mapping[RecordKey, ServedRecords],
        targets: Mapping[RecordKey, ServedRecords] | None = None,
    ) -> None:
        """Serve these records from now on, after the delay of the servers.

        `targets`: records of hosts that the zone does not hold. The servers answer for them at once, as a resolver would.
        """
        self._serial += 1
        content = _content(self._base, served, self._serial)
        hosts = _host_zones(targets or {}, beside=content)
        for server in self.servers:
            for host in hosts:
                server.take(host)
            if self.lag_s > 0:
                asyncio.get_running_loop().call_later(self.lag_s, server.take, content)
            else:
                server.take(content)


def _host_zones(targets: Mapping[RecordKey, ServedRecords], *, beside: ZoneContent) -> list[ZoneContent]:
    """A zone for each host, except for a name that exists in the zone `beside`."""
    by_host: dict[str, dict[RecordKey, ServedRecords]] = {}
    for key, records in targets.items():
        if _owner(key[0]) not in beside.names:
            by_host.setdefault(key[0], {})[key] = records
    return [_content(_empty_zone(host), records, 1) for host, records in by_host.items()]


@lru_cache(maxsize=1024)
def _empty_zone(host: str) -> ZoneContent:
    return empty_zone(host)


@lru_cache(maxsize=8192)
def _owner(name: str) -> dns.name.Name:
    return dns.name.from_text(name).canonicalize()


@lru_cache(maxsize=8192)
def _rdata(kind: dns.rdatatype.RdataType, value: str) -> dns.rdata.Rdata:
    """A record. A name in its value is absolute, also without the last dot."""
    return dns.rdata.from_text(dns.rdataclass.IN, kind, value, dns.name.root, relativize=False)


def _content(base: ZoneContent, served: Mapping[RecordKey, ServedRecords], serial: int) -> ZoneContent:
    records = dict(base.records)
    soa_key = (base.apex, dns.rdatatype.SOA)
    soa = next(iter(records[soa_key].rdatas))
    records[soa_key] = replace(records[soa_key], rdatas=frozenset({soa.replace(serial=serial)}))
    for (name, kind), item in served.items():
        owner, number = _owner(name), dns.rdatatype.from_text(kind)
        choices = tuple(
            (weight, frozenset(_rdata(number, value) for value in values)) for weight, values in item.choices
        )
        everything = frozenset(rdata for _, rdatas in choices for rdata in rdatas)
        records[(owner, number)] = RRset(
            ttl=item.ttl, rdatas=everything, choices=choices if len(choices) > 1 else ()
        )
    return replace(base, records=records)
