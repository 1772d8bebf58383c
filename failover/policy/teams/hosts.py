"""Keeps a team that deploys its own application (`failover app deploy`) from taking another application's host names.

An Ingress, route or Certificate "claims" the host names that it lists. The fleet's administrators grant hosts to a team in the
Application's `dns` and `team.hosts`. For example, `*.shop.example.com` grants `api.shop.example.com`, unless another
application claims that name.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from failover.model.ids import ApplicationName
from failover.model.objects import Manifests, ObjectRef
from failover.model.policy import Fleet
from failover.policy.compile import Parsed, documents_of
from failover.policy.documents import ApplicationDocument, DatabaseDocument
from failover.policy.marked import Path_, value_at
from failover.policy.teams.overlay import Team
from failover.policy.teams.permissions import entries

EVERY_HOST = "*"
_HOST_LISTS = {
    "Certificate": "dnsNames",
    "GRPCRoute": "hostnames",
    "HTTPRoute": "hostnames",
    "TLSRoute": "hostnames",
    "VirtualService": "hosts",
}


class HostClaim(NamedTuple):
    """`owner` is the name of a `kind`, such as an application. `reserved`: the host is only in the owner's `team.hosts`."""

    host: str
    owner: str
    kind: str
    reserved: bool

    @classmethod
    def of(cls, host: str, owner: str, kind: str = "application", *, reserved: bool = False) -> HostClaim:
        return cls(_normalize_host(host), owner, kind, reserved)


def hosts_of(ref: ObjectRef, data: dict[str, Any]) -> Iterator[tuple[Path_, str]]:
    """Yields (path, host) for each host that an object claims. A rule without a host claims EVERY_HOST."""
    if ref.kind == "Ingress":
        for at, rule in entries((), data, "spec", "rules"):
            yield (*at, "host"), str(value_at(rule, "host") or EVERY_HOST)
        for at, tls in entries((), data, "spec", "tls"):
            yield from ((path, str(host)) for path, host in entries(at, tls, "hosts"))
        if value_at(data, "spec", "defaultBackend"):
            yield ("spec", "defaultBackend"), EVERY_HOST
    elif field := _HOST_LISTS.get(ref.kind):
        named = [(path, str(host)) for path, host in entries((), data, "spec", field)]
        yield from named or ([(("spec", field), EVERY_HOST)] if field == "hostnames" else [])
        if common_name := value_at(data, "spec", "commonName"):
            yield ("spec", "commonName"), str(common_name)


def platform_hosts(parsed: Sequence[Parsed], fleet: Fleet) -> Iterator[HostClaim]:
    """Yields the host names in the platform's documents, including those of teams that have not pushed yet."""
    yield from (
        HostClaim.of(entry.hostname, entry.name, "cluster") for entry in fleet.clusters if entry.hostname
    )
    for item in documents_of(parsed, DatabaseDocument):
        if item.document.spec.dns is not None:
            yield HostClaim.of(item.document.spec.dns.name, item.document.metadata.name, "database")
    for item in documents_of(parsed, ApplicationDocument):
        owner, spec = item.document.metadata.name, item.document.spec
        for dns in spec.dns:
            hosts = (dns.name, *(endpoint.hostname for endpoint in dns.endpoints.values()))
            yield from (HostClaim.of(host, owner) for host in hosts if host)
        yield from (
            HostClaim.of(host, owner, reserved=True) for host in (spec.team.hosts if spec.team else ())
        )


def manifest_hosts(applications: Mapping[ApplicationName, Manifests]) -> Iterator[HostClaim]:
    """Yields the host names of all Ingresses, routes and Certificates."""
    for owner, manifests in applications.items():
        for item in manifests.objects:
            if item.ref.kind == "Ingress" or item.ref.kind in _HOST_LISTS:
                for body in {item.body, *(body for _, body in item.varied)}:
                    hosts = (host for _, host in hosts_of(item.ref, json.loads(body)))
                    yield from (HostClaim.of(host, owner) for host in hosts if host != EVERY_HOST)


def host_problem(host: str, team: Team, claimed: Sequence[HostClaim]) -> str:
    """Returns why the team may not use a host, or "". To share a host between applications, list it by its exact name."""
    host, any_host = _normalize_host(host), "any-host" in team.boundary.allow
    names = (dns.name for dns in team.platform.document.spec.dns)
    granted = [_normalize_host(name) for name in (*team.boundary.hosts, *names)]
    if host in granted:
        return ""
    if host == EVERY_HOST:
        return (
            ""
            if any_host
            else "names no host, so it would receive requests for all hosts. For that, the team "
            "needs `team.allow: [any-host]` in the platform's policy"
        )
    patterns = [pattern for pattern in granted if _covers(pattern, host)]
    for other, owner, kind, reserved in claimed:
        # Under a pattern that both teams were given, a name goes to the team that uses it first.
        if (kind, owner) == ("application", team.name) or (reserved and other in granted):
            continue
        carved_out = any(pattern != other and _covers(other, pattern) for pattern in patterns)
        if _covers(host, other) or (_covers(other, host) and not carved_out):
            return host_taken(other, kind, owner)
    return (
        ""
        if any_host or patterns
        else f'is not allowed for this team: it needs `team.hosts: ["{host}"]` in the platform\'s policy'
    )


def host_taken(host: str, kind: str, owner: str) -> str:
    return f"the host name {host} belongs to the {kind} {owner}, so this team may not use it"


def _covers(pattern: str, host: str) -> bool:
    return host == pattern or (pattern.startswith("*.") and host.endswith(pattern[1:]))


def _normalize_host(host: str) -> str:
    return host.lower().rstrip(".")
