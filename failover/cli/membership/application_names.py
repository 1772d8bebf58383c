"""Proposes each application's `dns` entries for `failover init`, from the hosts of the routes that lead to its pods."""

from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from pydantic import ValidationError

from failover.cli.membership.application_probe import Routes, RunningByCluster, routes_to
from failover.model.dns_names import absolute_name
from failover.model.policy import ClusterEntry
from failover.model.text import join_abbreviated
from failover.policy.documents import DNSDocument

AddressesByCluster = Mapping[str, Collection[str]]
"""The clusters that route one host, each with the addresses that its routes report."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProposedName:
    """An entry of `dns`. `obstacle`: why a person must decide on it; "" if it can be used as it is."""

    entry: Mapping[str, object]
    obstacle: str = ""
    clusters: tuple[str, ...] = field(default=(), compare=False)
    """The clusters that route it."""


def propose_names(
    applications: Mapping[str, RunningByCluster], routes: Routes, clusters: Mapping[str, ClusterEntry]
) -> dict[str, list[ProposedName]]:
    """`applications` are keyed by their namespaces."""
    namespaces: dict[str, set[str]] = defaultdict(set)
    for found in routes.values():
        for route in found:
            namespaces[route.request.host].add(route.namespace)
    return {
        name: [
            ProposedName(
                entry={"name": host}
                | _record_fields([clusters[one] for one in places])
                | ({} if len(places) in (1, len(workloads)) else {"clusters": sorted(places)}),
                obstacle=_obstacle(places, clusters, namespaces[host] - {name}),
                clusters=tuple(places),
            )
            for host, places in sorted(_hosts(workloads, routes).items())
        ]
        for name, workloads in applications.items()
    }


def _hosts(workloads: RunningByCluster, routes: Routes) -> dict[str, AddressesByCluster]:
    hosts: dict[str, dict[str, set[str]]] = defaultdict(dict)
    for cluster, found in sorted(workloads.items()):
        for request, route in routes_to(found, routes.get(cluster, ())).items():
            hosts[request.host].setdefault(cluster, set()).update(route.addresses)
    return {host: places for host, places in hosts.items() if _is_publishable(host)}


def _is_publishable(host: str) -> bool:
    try:
        DNSDocument.model_validate({"name": host})
    except ValidationError:
        return False
    return "." in host


def _record_fields(clusters: Collection[ClusterEntry]) -> dict[str, object]:
    """Load balancers that have only host names can share a DNS name only through routing records."""
    reachable = [one for one in clusters if one.endpoint.targets]
    if all(one.ipv4 for one in reachable):
        return {}
    return {"type": "AAAA"} if all(one.ipv6 for one in reachable) else {"steer": True}


def _obstacle(
    places: AddressesByCluster, clusters: Mapping[str, ClusterEntry], others: Collection[str]
) -> str:
    if len(places) == 1:
        return f"only {next(iter(places))} routes this name"
    if others:
        return f"it also leads to {join_abbreviated(sorted(others))}, and a name moves as a whole: make them one Application"
    if lacking := [name for name in places if not clusters[name].endpoint.targets]:
        return f"first give {join_abbreviated(lacking)} an endpoint, with `failover join CONTEXT --endpoint ADDRESS`"
    for name, addresses in places.items():
        targets = set(map(absolute_name, clusters[name].endpoint.targets))
        if addresses and targets.isdisjoint(map(absolute_name, addresses)):
            return (
                f"{name} serves it at {min(addresses)}, which is not the cluster's endpoint: add `endpoints`"
            )
    return ""
