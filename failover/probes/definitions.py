"""Builds, from the policy, the list of probes that every vantage sends. The list holds no secrets.

Each cluster gets a data-plane probe of the endpoint that clients use, and a control-plane probe of its API server. Also lists
the "kept" targets, to which vantages hold keep-alive connections during a drill.
"""

from collections.abc import Callable, Iterable, Mapping
from fnmatch import fnmatchcase
from typing import Protocol

from failover.model.addresses import is_address
from failover.model.checks import host_of
from failover.model.dns_names import absolute_name, canonical_value
from failover.model.drills import DrillBegan
from failover.model.endpoints import (
    endpoint_of,
    endpoint_port,
    endpoint_subject,
    is_reachable,
    probed_targets,
)
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.kept_connections import KeptTarget
from failover.model.observation import ClusterAddresses, ProbeDefinition, ProbeKind, Signal
from failover.model.policy import Application, ClusterEntry, DataProbe, Policy, TrafficOrder
from failover.model.records import RecordType
from failover.model.values import replace

READYZ_PATH = "/readyz"


class ApiServerLike(Protocol):
    """The address and TLS settings with which a cluster's API server is probed."""

    @property
    def address(self) -> str: ...
    @property
    def port(self) -> int: ...
    @property
    def server_name(self) -> str: ...
    @property
    def ca_pem(self) -> str: ...
    @property
    def path(self) -> str: ...


def build_definitions(
    policy: Policy,
    api_servers: Mapping[ClusterName, ApiServerLike],
    read_ca: Callable[[str], str],
    targets: Mapping[Subject, tuple[str, ...]] | None = None,
) -> tuple[ProbeDefinition, ...]:
    """Returns each cluster's data-plane and control-plane probes, and the applications' own data-plane probes.

    `read_ca(path)` returns the PEM text of a CA bundle ("" for ""). A cluster with an unknown API server gets no control-plane
    probe, so its control plane is unknown, never down. `targets`: the addresses for an application's probe if `steer` names its
    routing records. That probe is omitted until they are known.
    """
    found: list[ProbeDefinition] = []
    for entry in policy.fleet.clusters:
        data = _data_probe(policy, entry, entry.data_probe, None, read_ca)
        if data is not None:
            found.append(data)
        server = api_servers.get(entry.name)
        if server is not None:
            found.append(_readyz_probe(policy, entry, server))
        for application in policy.applications:
            if application.data_probe is not None and entry.name in application.clusters:
                own = _data_probe(policy, entry, application.data_probe, application.name, read_ca)
                if own is not None and any(entry.name in dict(name.identifiers) for name in application.dns):
                    steered = next(one.name for one in application.dns if one.identifiers)
                    own = _with_own_targets(own, application, (targets or {}).get(own.subject, ()), steered)
                elif own is not None and entry.name_endpoints:
                    own = _at_own_endpoint(own, application, entry)
                if own is not None:
                    found.append(replace(own, max_per_s=application.max_checks_per_s))
    rechecked = {
        (cluster, whose, Signal.DATA_PLANE.value)
        for one in policy.applications
        if one.traffic is TrafficOrder.ADAPTIVE
        for cluster in one.clusters
        for whose in ("", one.name)
    }
    found = [replace(one, rechecked=True) if one.key in rechecked else one for one in found]
    return (*found, *_endpoint_probes(policy))


def probed_name(application: Application, cluster: ClusterName) -> str:
    """The DNS name whose endpoint gets the application's probe: the one that the probe names, or else the first. "" if there is none."""
    probe, names = application.data_probe, [one.name for one in application.dns if cluster in one.clusters]
    asked = absolute_name(probe.host.partition(":")[0] or probe.server_name) if probe else ""
    return (
        asked
        if asked in names
        else next((one for one in names if fnmatchcase(asked, one)), names[0] if names else "")
    )


def _at_own_endpoint(
    definition: ProbeDefinition, application: Application, entry: ClusterEntry
) -> ProbeDefinition | None:
    """Points an application's probe at its DNS name's own endpoint, if there is one, unless the probe has an `address`."""
    name, probe = probed_name(application, entry.name), application.data_probe
    if (probe and probe.address) or not any(
        one.name == name and entry.name in dict(one.endpoints) for one in application.dns
    ):
        return definition
    return _with_own_targets(definition, application, probed_targets(application, name, entry), name)


def _endpoint_probes(policy: Policy) -> Iterable[ProbeDefinition]:
    """One TCP probe for each address and port of the DNS names' own endpoints, however many share it. It sends no request."""
    fleet, found = policy.fleet, dict[Subject, ProbeDefinition]()
    for application in (one for one in policy.applications if one.checked):
        for cluster, way in (
            pair for name in application.dns for pair in name.endpoints if pair[0] in fleet.region_of
        ):
            entry = fleet.cluster(cluster)
            for address in (one for one in way.probed if one not in entry.endpoint.probed):
                probe = ProbeDefinition(
                    subject=endpoint_subject(application, entry, address),
                    signal=Signal.DATA_PLANE,
                    probe=ProbeKind.TCP,
                    address=address,
                    port=endpoint_port(application, entry),
                    interval_s=fleet.timing.interval_s,
                    timeout_s=fleet.timing.timeout_s,
                )
                found.setdefault(probe.subject, probe)
    return found.values()


def build_kept_targets(
    policy: Policy, drill: DrillBegan, members: Mapping[tuple[str, str], tuple[str, ...]]
) -> tuple[KeptTarget, ...]:
    """Returns the connections to hold open during a drill: one for each DNS name of its applications and drilled cluster of that
    name.

    For names with `steer`, `members` maps (DNS name, cluster) to the targets of the cluster's routing record, which may be a
    load balancer other than the cluster's endpoint.
    """
    fleet = policy.fleet
    domains = (one for one in fleet.domains() if str(one) == drill.domain)
    drilled = {entry.name: entry for domain in domains for entry in fleet.clusters_in(domain)}
    found = (
        KeptTarget(
            application=application.name,
            name=record.name,
            cluster=cluster,
            hosts=members.get((record.name, cluster))
            or _normalized(endpoint_of(record, drilled[cluster]).targets),
        )
        for application in policy.applications
        if application.name in drill.moves
        for record in application.dns
        for cluster in record.clusters
        if cluster in drilled
    )
    return tuple(dict.fromkeys(found))


def cluster_addresses(entry: ClusterEntry, more: tuple[str, ...]) -> ClusterAddresses:
    """Returns a cluster's endpoint, plus `more`: the targets of a DNS name's routing record or own endpoint."""
    return ClusterAddresses(cluster=entry.name, targets=_normalized((*entry.endpoint.targets, *more)))


def _normalized(targets: Iterable[str]) -> tuple[str, ...]:
    found = (
        canonical_value(RecordType.A, one) if is_address(one) else one.lower().rstrip(".")
        for one in targets
        if one
    )
    return tuple(dict.fromkeys(found))


def _data_probe(
    policy: Policy,
    entry: ClusterEntry,
    probe: DataProbe,
    application: ApplicationName | None,
    read_ca: Callable[[str], str],
) -> ProbeDefinition | None:
    if not is_reachable(entry):
        return None
    addresses = (probe.address,) if probe.address else entry.endpoint.probed
    timing = policy.fleet.timing
    return ProbeDefinition(
        subject=Subject(cluster=entry.name, application=application),
        signal=Signal.DATA_PLANE,
        probe=probe.probe,
        address=addresses[0],
        more_addresses=addresses[1:],
        port=probe.port,
        server_name=probe.server_name or entry.hostname,
        host=probe.host or probe.server_name or entry.hostname,
        path=probe.path,
        statuses=probe.statuses,
        body_contains=probe.body_contains,
        options=probe.options,
        ca_pem=read_ca(probe.ca_file),
        interval_s=timing.interval_s,
        timeout_s=timing.timeout_s,
    )


def _with_own_targets(
    definition: ProbeDefinition, application: Application, targets: tuple[str, ...], name: str
) -> ProbeDefinition | None:
    """Points an application's probe at the application's own load balancer, with its DNS name as the default host."""
    probe = application.data_probe
    if not targets or probe is None:
        return None
    server_name = probe.server_name or host_of(name)
    return replace(
        definition,
        address=targets[0],
        more_addresses=targets[1:],
        server_name=server_name,
        host=probe.host or server_name,
    )


def _readyz_probe(policy: Policy, entry: ClusterEntry, server: ApiServerLike) -> ProbeDefinition:
    timing = policy.fleet.timing
    return ProbeDefinition(
        subject=Subject(cluster=entry.name),
        signal=Signal.CONTROL_PLANE,
        probe=ProbeKind.READYZ,
        address=server.address,
        port=server.port,
        server_name=server.server_name,
        path=server.path + READYZ_PATH,
        ca_pem=server.ca_pem,
        interval_s=timing.interval_s,
        timeout_s=timing.timeout_s,
    )
