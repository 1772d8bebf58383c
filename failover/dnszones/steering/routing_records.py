"""A provider's routing records and health checks, in terms that all providers share."""

from dataclasses import dataclass
from ipaddress import ip_address

from failover.model.dns_names import absolute_name
from failover.model.members import Routing, Weight

ALIAS_TTL_S = 60
"""An alias has no TTL of its own, so a load balancer's TTL is assumed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RoutingRecord:
    """One A, AAAA or CNAME record of a name, as it is now.

    `routing`: None for a plain record, and for one that failover cannot switch; `other` then says what it is, as in
    `routed by geography`. `in_zone`: an alias of another name of the same zone.
    """

    record_type: str
    identifier: str
    targets: tuple[str, ...]
    ttl: int
    routing: Routing | None = None
    other: str = ""
    weight: Weight = 1
    check: str = ""
    secondary: bool = False
    alias: bool = False
    in_zone: bool = False
    watches_target: bool = False
    region: str = ""

    @property
    def key(self) -> tuple[str, str]:
        return (self.record_type, self.identifier)


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthCheckIds:
    """The ids of an account's health checks.

    `off`: failover's own always-failing check, "" before `dns prepare`. `failing`: all checks that always fail. `controls`:
    checks that follow a routing control. `unknown`: why the checks were never listed.
    """

    every: frozenset[str] = frozenset()
    off: str = ""
    failing: frozenset[str] = frozenset()
    controls: frozenset[str] = frozenset()
    unknown: str = ""


def endpoint_key(target: str) -> str:
    """One spelling of an address or a host name: without case, and without the `dualstack.` of AWS."""
    try:
        return str(ip_address(target))
    except ValueError:
        return absolute_name(target).removeprefix("dualstack.")
