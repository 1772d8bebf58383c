"""The load balancers that aliases and health checks in the Route 53 fake refer to by host name."""

import zlib
from collections.abc import Mapping
from dataclasses import dataclass

DUALSTACK = "dualstack."


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadBalancer:
    """One load balancer. `addresses`: IPv4 and IPv6. `healthy`: its state for `EvaluateTargetHealth`."""

    addresses: tuple[str, ...]
    healthy: bool = True

    def values(self, kind: str) -> tuple[str, ...]:
        """Its addresses of a record type; none for a type other than A and AAAA."""
        return tuple(one for one in self.addresses if kind == ("AAAA" if ":" in one else "A"))


def plain_host(host: str) -> str:
    """A host name in lower case, without `dualstack.` and the last dot."""
    return host.lower().rstrip(".").removeprefix(DUALSTACK)


def listed_balancer(table: Mapping[str, LoadBalancer], host: str) -> LoadBalancer | None:
    """The load balancer that a table has for a host name in any spelling."""
    wanted = plain_host(host)
    return next((one for name, one in table.items() if plain_host(name) == wanted), None)


def balancer_of(table: Mapping[str, LoadBalancer], host: str) -> LoadBalancer:
    """The table's load balancer, or else a healthy one with loopback addresses that depend on the name alone."""
    number = zlib.crc32(plain_host(host).encode())
    made_up = (f"127.0.113.{number % 254 + 1}", f"::ffff:127.113.{number >> 24}.{number % 254 + 1}")
    return listed_balancer(table, host) or LoadBalancer(addresses=made_up)
