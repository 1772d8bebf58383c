"""DNS record sets, changes of them, the fence record that protects them, and the limits of each DNS provider.

The fence is a TXT record with the leader's number (`epoch`), which blocks changes by former leaders. A "steered" DNS name has
routing records (`members`) whose owner is another tool: failover only turns them off and on, and later restores the owner's
weights (the `baseline`). `later(x)` declares a field with the default x, which is left out of the JSON while it has that value.
"""

from collections.abc import Collection, Mapping
from datetime import datetime
from enum import StrEnum
from fractions import Fraction
from typing import TypeAlias

from failover.model.codec import later
from failover.model.ids import ApplicationName, Epoch, ZoneName
from failover.model.members import BaselineWeight, Member, Routing, Weight
from failover.model.record_families import client_parts, has_uneven_families
from failover.model.values import replace, value_type

OwnedName: TypeAlias = tuple[ZoneName, ApplicationName, str, str]
"""A record set that one application owns in one zone: the zone, the application, its absolute name and its type."""


TTL_MAX_S = 7 * 24 * 3600
"""The highest accepted TTL. Resolvers rarely cache for longer, so a higher value is a typo."""


class RecordType(StrEnum):
    """Record types that failover manages. Never NS, SOA or DS (I14)."""

    A = "A"
    AAAA = "AAAA"
    CNAME = "CNAME"
    STEERED = "steered"
    """All routing records of a steered DNS name, as one record set with a value for each destination."""


WIRE_TYPES = (RecordType.A, RecordType.AAAA, RecordType.CNAME)
"""The types that DNS itself knows."""


FULL_WEIGHT = 100
"""Weight of a value that failover publishes; a staged return starts lower."""


def label_of(name: str, record_type: str) -> str:
    """Return a record set's label for messages, such as `shop.example. A`. A steered DNS name is shown without a type."""
    return name if record_type == RecordType.STEERED else f"{name} {record_type}"


@value_type
class RecordSet:
    """All records of one DNS name and type. `name`: absolute, lower case, with the final dot. `values`: sorted. `ttl`: in seconds.

    `weights`: the relative weight of each value, or () for a plain set, where clients see all values. A latency or failover
    routing record has weight 1 while it is on, and 0 while it is off.
    """

    name: str
    record_type: RecordType
    ttl: int
    values: tuple[str, ...]
    weights: tuple[Weight, ...] = later(())
    resting: tuple[BaselineWeight, ...] = later(())
    """The baseline weights of the values whose weight failover has changed, sorted."""
    routing: Routing | None = later(None)
    members: tuple[Member, ...] = later(())
    """For a steered DNS name: the routing records of each value, in the order of `values`."""
    named: bool = later(False)
    """Its weighted records have identifiers that their owner chose."""
    unwritable: str = later("")
    """Why failover cannot change it, with the remedy; "" if it can."""
    by_place: bool = later(False, compare=False)
    """At a global load balancer: the client's location selects the member, so traffic shares are only assumed."""
    has_dials: bool = later(False, compare=False)
    """At a global load balancer: the weights are traffic dials, which accept any percentage."""

    @property
    def key(self) -> tuple[str, str]:
        return (self.name, str(self.record_type))

    @property
    def label(self) -> str:
        return label_of(self.name, self.record_type)

    @property
    def steered(self) -> bool:
        return self.record_type is RecordType.STEERED

    def same_data(self, other: RecordSet | None) -> bool:
        """Whether both sets are equal in everything that clients see, and in the stored baseline weights and routing records."""
        return (
            other is not None
            and self.key == other.key
            and self.values == other.values
            and self.ttl == other.ttl
            and self.weights == other.weights
            and self.resting == other.resting
            and self.members == other.members
        )

    @property
    def answered(self) -> tuple[str, ...]:
        """The values that clients can get: those with a weight above 0, and a secondary only while its primary is off."""
        if not self.weights:
            return self.values
        on = tuple(value for value, weight in zip(self.values, self.weights, strict=True) if weight)
        if self.routing is Routing.FAILOVER:
            return tuple(value for value in on if not self.is_standby(value)) or on
        if self.routing is Routing.SWITCHED:
            return self._first_in_rank(on)
        return on

    def as_served(self, withheld: Collection[str]) -> RecordSet:
        """The set with the weights that take effect while the provider finds these values unhealthy.

        As at Route 53: healthy records with weight 0 stand in for the others, and if no record is healthy, all count as healthy.
        """
        weights = tuple(0 if value in withheld else self.weight_of(value) for value in self.values)
        if not any(weights):
            weighted = self.routing is Routing.WEIGHTED
            weights = tuple(int(not weighted or value not in withheld) for value in self.values)
        return replace(self, weights=weights) if any(weights) else self

    def _first_in_rank(self, values: tuple[str, ...]) -> tuple[str, ...]:
        ranks = {one.value: one.rank for one in self.members if one.value in values}
        return tuple(value for value in values if ranks[value] == min(ranks.values()))

    @property
    def has_owners_weights(self) -> bool:
        """Whether it is steered, or has weights or identifiers that somebody chose: then values are switched off, not removed."""
        chosen = bool(self.weights) and (
            self.named or any(self.baseline_weight(one) != FULL_WEIGHT for one in self.values)
        )
        return self.steered or chosen

    def weight_of(self, value: str) -> Weight:
        """The present weight of a value in a weighted set; 0 if it is not there."""
        return self.weights[self.values.index(value)] if value in self.values else 0

    @property
    def weights_by_value(self) -> dict[str, Weight]:
        return dict(zip(self.values, self.weights, strict=False))

    def baseline_weight(self, value: str) -> Weight:
        """The weight that the owner gave a value."""
        return next((one.weight for one in self.resting if one.value == value), self.weight_of(value))

    def is_standby(self, value: str) -> bool:
        """Whether a value gets clients only in place of others: its baseline weight is 0, or it is a secondary."""
        if self.routing in (Routing.FAILOVER, Routing.LATENCY):
            return any(one.secondary for one in self.members if one.value == value)
        if self.routing is Routing.SWITCHED:
            first = self._first_in_rank(tuple(filter(self.baseline_weight, self.values)))
            return value in self.values and value not in first
        return bool(self.weights) and value in self.values and not self.baseline_weight(value)

    def shares(self, replicas: Mapping[str, int] | None = None) -> dict[str, Fraction]:
        """Return the share of clients that each value in DNS answers gets.

        Under latency routing, the shares are assumed to follow each value's `replicas`, or to be equal without those.
        """
        parts = {value: Fraction(self.weight_of(value) if self.weights else 1) for value in self.answered}
        if has_uneven_families(self.members):
            parts = client_parts(self.members, {value: self.weight_of(value) for value in parts})
        if self.routing is Routing.LATENCY and replicas and any(replicas.get(value) for value in parts):
            parts = {value: Fraction(replicas.get(value, 0)) for value in parts}
        whole = sum(parts.values())
        return {value: part / whole for value, part in parts.items()}


@value_type
class FenceRecord:
    """TXT record `_failover-fence.<application>.<zone>`: who changed an application's names last.

    `text` is the exact TXT string: `v=1 owner=… app=… plan=… gen=… epoch=… holder=…`, no spaces inside values.
    """

    owner: str
    application: ApplicationName
    plan: str
    generation: str
    epoch: Epoch
    holder: str

    @property
    def text(self) -> str:
        parts = {
            "v": "1",
            "owner": self.owner,
            "app": self.application,
            "plan": self.plan,
            "gen": self.generation,
            "epoch": str(int(self.epoch)),
            "holder": self.holder,
        }
        return " ".join(f"{key}={value.replace(' ', '_') or '-'}" for key, value in parts.items())

    @classmethod
    def parse(cls, text: str) -> FenceRecord:
        """Parse a fence from its TXT string. Raises ValueError if the text is not a failover fence."""
        parts = dict(part.partition("=")[::2] for part in text.split())
        if parts.get("v") != "1":
            raise ValueError(f"not a failover fence: {text[:80]!r}")
        try:
            return cls(
                owner=parts["owner"],
                application=ApplicationName(parts["app"]),
                plan=parts["plan"],
                generation=parts["gen"],
                epoch=Epoch(int(parts["epoch"])),
                holder=parts["holder"],
            )
        except KeyError as error:
            raise ValueError(
                f"the TXT record that blocks changes by former leaders (the fence record) is missing the field {error.args[0]}"
            ) from None


@value_type
class ZoneState:
    """The requested records of one zone, read from its primary at one moment.

    `record_sets`, `fences`: only those that exist. `serial`: of the SOA. `read_mono`: when the read began, in the controller's
    monotonic seconds. An incomplete read raises an error instead of returning a ZoneState.
    """

    zone: ZoneName
    record_sets: tuple[RecordSet, ...]
    fences: tuple[FenceRecord, ...] = ()
    serial: int = 0
    read_mono: float = 0.0

    def find(self, name: str, record_type: RecordType) -> RecordSet | None:
        return next(
            (item for item in self.record_sets if item.name == name and item.record_type == record_type), None
        )

    def fence(self, application: ApplicationName) -> FenceRecord | None:
        return next((fence for fence in self.fences if fence.application == application), None)


@value_type
class RecordChange:
    """A change of one record set from its expected state to its desired state. `before` is None if the set must not exist yet.

    `after` is never empty and never None: a managed record set is never removed (I13).
    """

    before: RecordSet | None
    after: RecordSet


def with_owners_edits(change: RecordChange, found: RecordSet | None) -> RecordChange:
    """Return the change of a steered DNS name, updated with the weights that the owner has set since planning.

    This applies only to routing records that stay on and that the change leaves alone.
    """
    before, after = change.before, change.after
    if before is None or found is None or not after.steered or found.values != after.values:
        return change
    switched = {one.value for held in (before, after, found) for one in held.resting}
    edited = {
        index
        for index, value in enumerate(after.values)
        if value not in switched
        and found.weights[index]
        and 0 < before.weights[index] == after.weights[index]
        and _unweighted(found.members[index]) == _unweighted(after.members[index])
    }

    def edit(held: RecordSet) -> RecordSet:
        """Return the record set with the owner's new weights for the edited values."""
        sources = [found if index in edited else held for index in range(len(held.values))]
        return replace(
            held,
            weights=tuple(one.weights[index] for index, one in enumerate(sources)),
            members=tuple(one.members[index] for index, one in enumerate(sources)),
        )

    return RecordChange(before=edit(before), after=edit(after))


def _unweighted(member: Member) -> Member:
    return replace(member, records=tuple(replace(one, weight=0) for one in member.records))


def why_exceeds_steering(change: RecordChange) -> str:
    """Return how a change of a steered DNS name goes beyond turning the clusters' routing records off or on; "" if it does not
    (I14).
    """
    before, after = change.before, change.after
    if before is None or (before.values, before.members) != (after.values, after.members):
        return "the change would create, edit or delete routing records, but failover may only turn them off and on"
    foreign = (one.value for one in after.members if one.foreign)
    touched = [value for value in foreign if before.weight_of(value) != after.weight_of(value)]
    return (
        f"the change would alter the weight of the routing record for {touched[0]}, but failover "
        "may not change a record that points to no cluster of the fleet"
        if touched
        else ""
    )


@value_type
class ZoneChange:
    """One atomic update of one application's DNS names in one zone, fence included (compare-and-swap).

    `adopt`: a person has allowed failover to start managing DNS names that have no fence.
    """

    zone: ZoneName
    application: ApplicationName
    changes: tuple[RecordChange, ...]
    fence_before: FenceRecord | None
    fence_after: FenceRecord
    adopt: bool = later(False)


PROXIED = "cloudflare API"
"""The `ServerAnswer.server` for DNS names that Cloudflare proxies. No name server shows their origins."""


@value_type
class ServerAnswer:
    """Answer of one authoritative server. `answered` False: no answer (never taken as empty); `matches`: it serves
    the intended records.

    `lag_s`: delay between the confirmed change and its first appearance there, if a run measured it. `pending`: the
    provider has accepted the change and is still applying it. `delegated`: clients are sent to this server although
    the policy does not list it. `lost`: the provider has accepted the change, and no longer has it.
    """

    server: str
    answered: bool
    matches: bool
    serial: int | None = None
    detail: str = ""
    lag_s: float | None = later(None)
    pending: bool = later(False)
    delegated: bool = later(False)
    lost: bool = later(False)


@value_type
class Verification:
    """Read-back of a change at every authoritative address of the zone (I15).

    Effective when every server that answers matches and at least one answers; `silent` are asked again outside the run.
    """

    zone: ZoneName
    servers: tuple[ServerAnswer, ...]
    checked_at: datetime
    unknown: tuple[str, ...] = later(())
    """Sentences about disabled routing records that could not be verified as gone from DNS answers."""

    @property
    def effective(self) -> bool:
        answered = [server for server in self.servers if server.answered]
        return bool(answered) and all(server.matches for server in answered)

    @property
    def silent(self) -> tuple[str, ...]:
        return tuple(server.server for server in self.servers if not server.answered)


@value_type
class ZoneCapabilities:
    """A DNS provider's features and limits, and the fields of its `DNSZone` document.

    * `required`, `optional`: those fields, as a policy file spells them. Other providers' fields are errors.
    * `atomic_names`: how many single-address DNS names always fit in one atomic change, with old values and the fence.
    * `atomic_bytes`: how many bytes of old and new values always fit, or of wire records if the change is a DNS `message`. The
    fence is not counted.
    * `weights`: supports weighted record sets, with weights up to `weight_max`.
    * `health_checked`: the provider can withdraw records by its own health checks (`prepare`).
    * `steers`: has routing records, which `steer` turns off and on.
    * `minimum_ttl`: in seconds.
    * `values_max`, `weighted_max`: the most values in a plain and in a weighted record set; 0 if only the atomic change limits
    them. `raisable`: a project may have its own quota instead.
    * `compares`: the provider refuses a whole change if any record differs from what was read.
    * `fence_inferred`: the provider does not document that it refuses a stale fence, so the zone must set `fence`.
    * `switch`: a global load balancer or routing control, which holds no DNS records (`dnszones/switches`).
    """

    provider: str
    record_types: tuple[RecordType, ...]
    required: tuple[str, ...]
    optional: tuple[str, ...] = ()
    weights: bool
    atomic_names: int
    atomic_bytes: int
    message: bool = False
    minimum_ttl: int = 1
    values_max: int = 0
    weighted_max: int = 0
    raisable: bool = False
    weight_max: int = 0
    health_checked: bool = False
    steers: bool = False
    serial: bool = True
    compares: bool = True
    fence_inferred: bool = False
    switch: bool = False

    @property
    def http_api(self) -> bool:
        """Changed by requests to an API, which counts them, and not by DNS messages."""
        return not self.message


@value_type
class Quota:
    """A resource that a provider limits. `what`: its name in the plural; `lasting`: it does not free itself with time."""

    what: str
    used: int
    limit: int
    lasting: bool = True

    @property
    def left(self) -> int:
        return max(0, self.limit - self.used)


def _switch_capabilities(provider: str, required: tuple[str, ...], *optional: str) -> ZoneCapabilities:
    return ZoneCapabilities(
        provider=provider,
        record_types=(),
        required=required,
        optional=("credentialsFile", *optional, "requestsPerSecond"),
        weights=False,
        atomic_names=40,  # counted in values, of which a name has several: few calls share one permit
        atomic_bytes=30_000,
        steers=True,
        serial=False,
        compares=False,
        switch=True,
    )


SWITCHES = {
    "cloudflare-lb": _switch_capabilities("cloudflare-lb", ("zoneId", "account"), "endpoint"),
    "traffic-manager": _switch_capabilities(
        "traffic-manager", ("subscription", "resourceGroup", "trafficManagerProfile"), "endpoint"
    ),
    "arc": _switch_capabilities("arc", ("controlPanel", "clusterEndpoints"), "profile"),
    "global-accelerator": _switch_capabilities("global-accelerator", ("listener",), "profile", "endpoint"),
}

CAPABILITIES = {
    "rfc2136": ZoneCapabilities(
        provider="rfc2136",
        record_types=WIRE_TYPES,
        required=("primary", "tsigKeyFile"),
        weights=False,  # duplicate records collapse: there is nothing to weigh
        atomic_names=500,
        atomic_bytes=65_535
        - 4_096,  # a message over TCP, less its header, the fence, old and new, and the TSIG
        message=True,
    ),
    "route53": ZoneCapabilities(
        provider="route53",
        record_types=WIRE_TYPES,
        required=("hostedZone",),
        optional=("profile", "prepare", "credentialsFile", "endpoint", "requestsPerSecond"),
        weights=True,
        weight_max=255,
        atomic_names=400,  # 1,000 values a batch, each deleted and created: 499 and the fence, less a margin
        atomic_bytes=32_000 - 2_000,  # characters of values a batch
        values_max=400,
        weighted_max=100,
        health_checked=True,
        steers=True,
        serial=False,
    ),
    "clouddns": ZoneCapabilities(
        provider="clouddns",
        record_types=WIRE_TYPES,
        required=("project", "managedZone"),
        optional=("credentialsFile", "endpoint", "requestsPerSecond"),
        weights=True,
        weight_max=1000,
        atomic_names=900,  # 1,000 additions a change by default; the project's own quota is read at first use
        atomic_bytes=100_000 - 2_000,  # of record data a change by default
        values_max=100,
        weighted_max=100,
        raisable=True,
        steers=True,
    ),
    "cloudflare": ZoneCapabilities(
        provider="cloudflare",
        record_types=WIRE_TYPES,
        required=("zoneId",),
        optional=("credentialsFile", "endpoint", "requestsPerSecond"),
        weights=False,
        atomic_names=45,  # 200 records a batch on the free plan; an address and its remembered comment are two
        atomic_bytes=950,  # 95 short addresses
        minimum_ttl=60,
        serial=False,
        compares=False,
        fence_inferred=True,
    ),
    "azure": ZoneCapabilities(
        provider="azure",
        record_types=WIRE_TYPES,
        required=("subscription", "resourceGroup"),
        optional=("credentialsFile", "endpoint", "requestsPerSecond"),
        weights=False,
        atomic_names=10,  # a request each, and all under one permit
        atomic_bytes=30_000,
        values_max=20,
        serial=False,
        compares=False,
    ),
    **SWITCHES,
}
"""The table of DNS providers. The schema, the checks of a policy, the planner and `dnszones.open_zone` all read it."""
