"""An in-memory DNS resolver for a vantage. It answers from the fake zones, and knows the host names of load balancers."""

import zlib
from collections.abc import Iterable
from random import Random

from failover.lab.fakes.zone import ZoneWorld
from failover.model.addresses import is_address
from failover.model.observation import ProbeDefinition, ProbeResult
from failover.model.policy import ClusterEntry
from failover.model.records import RecordType
from failover.model.values import replace
from failover.probes.by_name import AddressedRequest, NameClient, Resolution

HOST_TTL_S = 60.0


class InMemoryResolver:
    """A fake resolver. Each vantage needs its own, because the resolver holds the vantage's cache."""

    def __init__(self, zones: Iterable[ZoneWorld], clusters: Iterable[ClusterEntry], dice: Random) -> None:
        self._zones, self._dice = list(zones), dice
        self._endpoints = {
            one.hostname.rstrip("."): (*one.ipv4, *one.ipv6)
            for entry in clusters
            for one in (entry.endpoint, *entry.name_endpoints)
        }
        self._client = NameClient()

    def aim(self, definition: ProbeDefinition, now_mono: float) -> AddressedRequest | ProbeResult:
        """Choose the address for a probe of a DNS name, as `NameClient.aim` does, with lookups that take no time. Returns the
        request to send, or the probe's result if there is nothing to send.
        """
        for hosts in self._client.lookups(definition, now_mono):
            for host in hosts:
                own = host == definition.address
                found = self._resolve_in_zones(f"{host}.") if own else self._resolve_host(host)
                self._client.cache_answer(definition, host, found, now_mono)
        return self._client.aim(definition, now_mono)

    def _resolve_host(self, host: str) -> Resolution:
        """Every load balancer has an address: its cluster's, or a made-up one."""
        host = host.rstrip(".").removeprefix("dualstack.")
        made_up = f"2001:db8:feed::{zlib.crc32(host.encode()) % 0xFFFF + 1:x}"
        addresses = (host,) if is_address(host) else self._endpoints.get(host) or (made_up,)
        return Resolution(addresses=addresses, ttl_s=HOST_TTL_S)

    def _resolve_in_zones(self, name: str) -> Resolution:
        zones = [one for one in self._zones if f".{name}".endswith(f".{one.zone.apex.rstrip('.')}.")]
        answering = [one for one in zones if any(server.answers for server in one.servers)]
        if not answering:
            return Resolution(silence="no name server answers")
        zone = self._dice.choice(answering)
        found = self._records(zone, name) or self._records(zone, f"*.{name.partition('.')[2]}")
        answer = Resolution(ttl_s=min((ttl for _, _, ttl in found), default=0))
        for kind, value, _ in found:
            aliases = (value.rstrip("."),) if kind == RecordType.CNAME else ()
            addresses = (*answer.addresses, *self._resolve_host(value).addresses)
            answer = replace(answer, addresses=addresses, aliases=(*answer.aliases, *aliases))
        return answer

    def _records(self, zone: ZoneWorld, name: str) -> list[tuple[str, str, int]]:
        """Type, value and TTL of each record of one answer. Weights and routing choose one for each type."""
        version, found = zone.resolved(), list[tuple[str, str, int]]()
        routed = version.routed.get(name)
        for kind in ("A", "AAAA", "CNAME"):
            if routed is not None and any(one.record_type == kind for one in routed.records):
                shares = routed.shares(zone.is_healthy, kind)
                (record,) = self._dice.choices(list(shares), list(shares.values()))
                found += [(kind, value, record.ttl) for value in record.targets]
            elif (held := version.record_sets.get((name, kind))) is not None:
                values = self._dice.choices(held.values, held.weights) if any(held.weights) else held.values
                found += [(kind, value, held.ttl) for value in values]
        return found
