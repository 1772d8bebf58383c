"""Provider-independent types for routing records and health checks.

A routing record is one of several weighted, latency or failover records of a DNS name, for example one for `east` and one for
`west`. failover turns a record off by setting its weight to 0, or by attaching a health check that always fails.
"""

from ipaddress import ip_address

from failover.model.dns_names import absolute_name
from failover.model.members import Routing, Weight
from failover.model.values import value_type

ALIAS_TTL_S = 60
"""An alias has no TTL of its own, so a load balancer's TTL is assumed."""


@value_type
class RoutingRecord:
    """One A, AAAA or CNAME record of a DNS name, as the provider has it now.

    `routing` is None for a plain record, and for a routing policy that failover cannot steer, which `other` describes, as in
    "routed by geography". `check` is a health check id. `in_zone` marks an alias of another name in the same zone, and
    `watches_target` an alias that follows its target's health.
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


@value_type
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
    """Normalizes an address or host name for comparison: ignores case, and AWS's prefix `dualstack.`."""
    try:
        return str(ip_address(target))
    except ValueError:
        return absolute_name(target).removeprefix("dualstack.")
