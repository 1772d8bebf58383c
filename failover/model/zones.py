"""DNS zones, and the DNS names that publish an application, as the compiled policy describes them.

A zone's fence is the marker that makes it reject changes from a former leader. A provider is silent while it does not answer.
`later(x)` declares a field with the default x that is left out of the JSON while it has that value.
"""

from enum import StrEnum

from failover.model.codec import later
from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName, ZoneName
from failover.model.records import RecordType, label_of
from failover.model.values import value_type


class Publish(StrEnum):
    """Which clusters a record set publishes: every serving one, or the first healthy in the listed order."""

    ALL = "all"
    FIRST = "first"


@value_type
class ZoneServer:
    """One authoritative address. Updates go to the zone's `primary`; every one is read back."""

    address: str
    port: int = 53


BEST_EFFORT, SELFTESTED = "best-effort", "selftested"
"""The values of a zone's `fence`."""

ZONE_CHANGES_PER_S = 1000.0
"""Each application is one change. Adapters keep to their providers' request limits by themselves."""

ZONE_PATIENCE_S, ZONE_PATIENCE_BESIDE_S = 600.0, 120.0
"""Default waits for a silent provider. The shorter one applies if another provider also serves the zone; a repair updates the
silent one later.
"""


@value_type
class Zone:
    """One DNS zone at one provider, and how to change it. Several zones may share an apex; each has its own fence.

    * `authoritative`: every address from which changes are read back (I15).
    * `adopt`: whether a change may take over DNS names that failover never wrote.
    * `resolvers`: recursive servers that are checked once the TTL has passed.
    * `repair`: whether drift is corrected automatically.
    * `requests_per_s`: the account's request limit, part of which is reserved for failovers; 0 for the provider's default.
    * `prepare`: use health-checked records as well (Route 53).
    * `credentials_expire`: ISO date, "" for never. `credentials_issued`: ISO date, "" if unknown.
    * `patience_s`: how long a run waits for a silent provider before continuing without it.
    * `fence`: BEST_EFFORT or SELFTESTED if the provider does not guarantee to refuse a stale change, else "".

    Fields by provider:

    * RFC 2136: `primary`, and `tsig_key_file`, a BIND key file of mode 0600.
    * Route 53, Cloud DNS: `hosted_zone` (the id, or the managed zone's name), `project`, `credentials_file` and `profile` (by
    default the SDK's credential chain), and `endpoint` (overrides the provider's URL).
    * Cloudflare: `hosted_zone` is the zone's id. Azure: `subscription` and `resource_group`.
    * Global load balancers and routing controls: `hosted_zone` is the zone, profile or control panel, `project` is Cloudflare's
    account, and `cluster_endpoints` are ARC's URLs with their regions.
    """

    name: ZoneName
    apex: str
    provider: str = "rfc2136"
    primary: ZoneServer | None = None
    authoritative: tuple[ZoneServer, ...]
    tsig_key_file: str = ""
    adopt: bool = True
    timeout_s: float = 3.0
    hosted_zone: str = later("")
    project: str = later("")
    credentials_file: str = later("")
    profile: str = later("")
    endpoint: str = later("")
    requests_per_s: float = later(0.0)
    resolvers: tuple[ZoneServer, ...] = later(())
    repair: bool = later(False)
    prepare: bool = later(False)
    credentials_expire: str = later("")
    credentials_issued: str = later("")
    patience_s: float = later(ZONE_PATIENCE_S)
    subscription: str = later("")
    resource_group: str = later("")
    fence: str = later("")
    cluster_endpoints: tuple[tuple[str, str], ...] = later(())
    changes_per_second: float = later(ZONE_CHANGES_PER_S)


@value_type
class NameEndpoint:
    """One way into a cluster, such as the load balancer of an ingress."""

    ipv4: tuple[str, ...] = ()
    ipv6: tuple[str, ...] = ()
    hostname: str = ""

    @property
    def targets(self) -> tuple[str, ...]:
        """Its addresses and its host name."""
        return tuple(filter(None, (*self.ipv4, *self.ipv6, self.hostname)))

    @property
    def probed(self) -> tuple[str, ...]:
        """Its addresses, or else its host name."""
        return (*self.ipv4, *self.ipv6) or self.targets


@value_type
class DNSName:
    """One record set that publishes an application, at one provider. `clusters`: in order of preference for `first`.

    `ttl`: the seconds that a change writes. `weighted`: every value carries a weight, so that a ramp gives exact shares.
    """

    name: str
    zone: ZoneName
    record_type: RecordType
    ttl: int
    publish: Publish = Publish.ALL
    clusters: tuple[ClusterName, ...]
    weighted: bool = later(False)
    identifiers: tuple[tuple[ClusterName, str], ...] = later(())
    """For a steered DNS name: the set identifier of each cluster whose routing record does not point to the cluster's endpoint."""
    create_only: bool = later(False)
    """The external-dns instance that owns this DNS name only creates records, and never changes them."""
    endpoints: tuple[tuple[ClusterName, NameEndpoint], ...] = later(())
    """The clusters in which this name has its own endpoint instead of the cluster's."""
    both_families: bool = later(False)
    """The policy states no `type`, so an existing AAAA record moves with the A record (see `served_records.py`)."""
    keeps_ttl: bool = later(False)
    """The policy states no `ttl`, so an existing record keeps its own."""
    served_ttl: int | None = later(None)
    """The TTL that the zone serves, if that was read and differs from `ttl`."""
    fading_ttl: int = later(0)
    """A higher TTL that the record had so recently that resolvers may still hold answers with it."""

    @property
    def is_implied(self) -> bool:
        """Whether this is the AAAA record of a name without `type`."""
        return self.both_families and self.record_type is RecordType.AAAA

    @property
    def cached_s(self) -> int:
        """How long resolvers keep today's answer. For a record that does not exist yet, the TTL that it will get."""
        return self.ttl if self.served_ttl is None else self.served_ttl

    @property
    def steered(self) -> bool:
        """Whether another tool owns the routing records, so that failover only turns them off and on."""
        return self.record_type is RecordType.STEERED

    @property
    def label(self) -> str:
        return label_of(absolute_name(self.name), self.record_type)

    @property
    def prose_label(self) -> str:
        """For the middle of a sentence: `shop.example (A)`."""
        return self.name.rstrip(".") + (
            "" if self.record_type is RecordType.STEERED else f" ({self.record_type})"
        )
