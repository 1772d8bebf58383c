"""Says at which endpoint the clients of a DNS name reach a cluster: the name's own, or else the cluster's.

A cluster may have no endpoint yet. Clients cannot reach such a cluster, and its data plane cannot be probed.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property

from failover.model.dns_names import canonical_value
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.policy import Application, ClusterEntry, Fleet
from failover.model.records import RecordType
from failover.model.values import replace
from failover.model.zones import DNSName, NameEndpoint

ENDPOINT_PREFIX = "endpoint/"


def endpoint_subject(application: Application, entry: ClusterEntry, address: str) -> Subject:
    """The subject of the probe that judges one address of a DNS name's own endpoint for this application.

    The probe only opens a TCP connection, so applications share it if they use the same port. No application can have
    its name, such as `endpoint/192.0.2.7/443`.
    """
    name = f"{ENDPOINT_PREFIX}{address}/{endpoint_port(application, entry)}"
    return Subject(cluster=entry.name, application=ApplicationName(name))


def endpoint_port(application: Application, entry: ClusterEntry) -> int:
    return (application.data_probe or entry.data_probe).port


def address_of(subject: Subject) -> str:
    """The address of an `endpoint_subject`; "" for any other subject."""
    return (subject.application or "").partition(ENDPOINT_PREFIX)[2].partition("/")[0]


def endpoint_of(name: DNSName, entry: ClusterEntry) -> NameEndpoint:
    return dict(name.endpoints).get(entry.name) or entry.endpoint


def probed_targets(application: Application, name: str, entry: ClusterEntry) -> tuple[str, ...]:
    """Where requests for a DNS name go in a cluster. Its A and AAAA records may each have an endpoint of their own."""
    ways = (endpoint_of(one, entry) for one in application.dns if one.name == name)
    return tuple(dict.fromkeys(one for way in ways for one in way.probed))


def record_values(cluster: ClusterName, kind: RecordType, *endpoints: NameEndpoint) -> tuple[str, ...]:
    """The canonical values with which records of this type point to the endpoints. A routing record's value is its cluster's name."""
    if kind is RecordType.STEERED:
        return (cluster,)
    values = [
        canonical_value(kind, value)
        for one in endpoints
        for value in (
            one.ipv4 if kind is RecordType.A else one.ipv6 if kind is RecordType.AAAA else (one.hostname,)
        )
        if value
    ]
    return tuple(dict.fromkeys(values))


def name_values(name: DNSName, entry: ClusterEntry) -> tuple[str, ...]:
    """The values that a DNS name publishes for a cluster."""
    return record_values(entry.name, name.record_type, endpoint_of(name, entry))


def endpoint_values(entry: ClusterEntry, kind: RecordType) -> tuple[str, ...]:
    """The values that lead to a cluster, whichever DNS name holds them."""
    return record_values(entry.name, kind, entry.endpoint, *entry.name_endpoints)


class PublishedValues(dict[tuple[RecordType, ClusterName], tuple[str, ...]]):
    """The `endpoint_values` of clusters, by record type and cluster."""

    def __init__(self, entries: Iterable[ClusterEntry]) -> None:
        self._shared = dict[ClusterName, ClusterEntry]()
        for entry in entries:
            ways = (entry.endpoint, *entry.name_endpoints)
            for kind in RecordType:
                self[kind, entry.name] = record_values(entry.name, kind, *ways)
            if entry.name_endpoints:
                self._shared[entry.name] = entry

    @cached_property
    def owners(self) -> Mapping[tuple[RecordType, str], tuple[ClusterName, ...]]:
        """The clusters behind each value."""
        found: dict[tuple[RecordType, str], tuple[ClusterName, ...]] = {}
        for (kind, cluster), values in self.items():
            for value in values:
                found[kind, value] = (*found.get((kind, value), ()), cluster)
        return found

    def of(self, name: DNSName, cluster: ClusterName) -> tuple[str, ...]:
        """Only those that this DNS name publishes."""
        entry = self._shared.get(cluster)
        return self.get((name.record_type, cluster), ()) if entry is None else name_values(name, entry)


def with_name_endpoints(fleet: Fleet, applications: Sequence[Application]) -> Fleet:
    """Returns the fleet in which each cluster knows the endpoints that DNS names have there."""
    own = dict.fromkeys(pair for one in applications for name in one.dns for pair in name.endpoints)
    clusters = (
        replace(entry, name_endpoints=tuple(way for cluster, way in own if cluster == entry.name))
        for entry in fleet.clusters
    )
    return replace(fleet, clusters=tuple(clusters)) if own else fleet


def is_reachable(entry: ClusterEntry) -> bool:
    """Whether the cluster has an address or a host name that clients and probes use."""
    return bool(entry.ipv4 or entry.ipv6 or entry.hostname)


def has_endpoint(fleet: Fleet, cluster: ClusterName) -> bool:
    """Like `is_reachable`, by cluster name. True for a cluster that is no longer in the fleet."""
    return cluster not in fleet.region_of or is_reachable(fleet.cluster(cluster))


def no_endpoint_warning(cluster: ClusterName) -> str:
    """The warning for a cluster without an endpoint."""
    return (
        f"cluster {cluster} has no `endpoint` in the policy, so probes cannot tell whether it serves "
        "clients. Automation therefore moves no replicas or traffic to this cluster"
    )
