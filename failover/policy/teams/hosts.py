"""Keeps a team that deploys its own application (`failover app deploy`) from taking another application's host names.

An Ingress, route or Certificate "claims" the host names that it lists. The fleet's administrators grant hosts to a team in the
Application's `dns` and `team.hosts`. For example, `*.shop.example.com` grants `api.shop.example.com`, unless another
application claims that name.
"""

import json
from collections.abc import Iterator
from typing import Any

from failover.model.objects import ObjectRef
from failover.policy.loader import LoadResult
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


def claimed_hosts(result: LoadResult) -> list[tuple[str, str]]:
    """Returns (host, application) for all DNS names, Ingresses and routes of the policy."""
    found = {
        (_normalize_host(dns.name), str(app.name)) for app in result.policy.applications for dns in app.dns
    }
    for name, manifests in result.manifests.items():
        for item in manifests.objects:
            if item.ref.kind == "Ingress" or item.ref.kind in _HOST_LISTS:
                for body in {item.body, *(body for _, body in item.varied)}:
                    found |= {
                        (_normalize_host(host), name) for _, host in hosts_of(item.ref, json.loads(body))
                    }
    return sorted(claim for claim in found if claim[0] != EVERY_HOST)


def host_problem(host: str, team: Team, claimed: list[tuple[str, str]]) -> str:
    """Returns why the team may not use a host, or "". To share a host between applications, list it by its exact name."""
    host, any_host = _normalize_host(host), "any-host" in team.boundary.allow
    granted = [*team.boundary.hosts, *(dns.name for dns in team.platform.document.spec.dns)]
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
    for other, owner in claimed:
        carved_out = any(pattern != other and _covers(other, pattern) for pattern in patterns)
        if owner != team.name and (_covers(host, other) or (_covers(other, host) and not carved_out)):
            return f"the host name {other} belongs to the application {owner}, so this team may not use it"
    return (
        ""
        if any_host or patterns
        else f'is not allowed for this team: it needs `team.hosts: ["{host}"]` in the platform\'s policy'
    )


def _covers(pattern: str, host: str) -> bool:
    return host == pattern or (pattern.startswith("*.") and host.endswith(pattern[1:]))


def _normalize_host(host: str) -> str:
    return host.lower().rstrip(".")
