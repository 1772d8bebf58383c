"""Finds the ingress that all routes of a cluster share, which `failover init` takes as the cluster's endpoint.

An endpoint must answer while the cluster runs no application, so the load balancer of a single application does not count.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from urllib.parse import quote

from failover.kube.joining.owner import OwnedCluster
from failover.kube.joining.routes import IngressRoute, Item
from failover.model.addresses import is_address


@dataclass(frozen=True, slots=True, kw_only=True)
class SharedIngress:
    """`endpoint` is written as for `join --endpoint`."""

    endpoint: str
    addresses: frozenset[str]


async def read_ingress(cluster: OwnedCluster, routes: Sequence[IngressRoute]) -> SharedIngress | None:
    return shared_ingress(routes, await cluster.items("/api/v1/services") or ())


async def service_ingress(cluster: OwnedCluster, service: str) -> SharedIngress | None:
    """The load balancer of the Service `NAMESPACE/NAME`; None if it has none, or cannot be read."""
    namespace, _, name = service.partition("/")
    item = await cluster.read(f"/api/v1/namespaces/{quote(namespace)}/services/{quote(name)}")
    addresses = _load_balancer_addresses(item or {})
    usable = addresses and all(map(_is_usable, addresses))
    return SharedIngress(endpoint=f"service/{service}", addresses=addresses) if usable else None


def own_ingresses(by_cluster: Mapping[str, SharedIngress]) -> dict[str, SharedIngress]:
    """Leaves out an ingress whose address several clusters report, because it is no cluster's own."""
    uses = Counter(address for ingress in by_cluster.values() for address in ingress.addresses)
    return {
        cluster: ingress
        for cluster, ingress in by_cluster.items()
        if all(uses[address] == 1 for address in ingress.addresses)
    }


def shared_ingress(routes: Sequence[IngressRoute], services: Sequence[Item]) -> SharedIngress | None:
    """None also if the routes have several ways in, because only a person knows which one is public."""
    routes = [one for one in routes if one.addresses and one.declared]
    ways_in = {frozenset(one.addresses) for one in routes}
    if len(ways_in) != 1 or not all(map(_is_usable, addresses := ways_in.pop())):
        return None
    ports = {one.request.port for one in routes}
    for item in services:
        offered = {one["port"] for one in item["spec"].get("ports") or ()}
        if addresses == _load_balancer_addresses(item) and ports & offered:
            name = f"service/{item['metadata']['namespace']}/{item['metadata']['name']}"
            return SharedIngress(endpoint=name, addresses=addresses)
    address, *more = addresses
    if more or not is_address(address) or len({one.namespace for one in routes}) == 1:
        return None
    host = f"[{address}]" if ":" in address else address
    return SharedIngress(endpoint=f"{host}:{443 if 443 in ports else min(ports)}", addresses=addresses)


def _load_balancer_addresses(service: Item) -> frozenset[str]:
    reported = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return frozenset(filter(None, (entry.get("ip") or entry.get("hostname") for entry in reported)))


def _is_usable(address: str) -> bool:
    if not is_address(address):
        return True
    ip = ip_address(address)
    return not (ip.is_link_local or ip.is_multicast or ip.is_unspecified)
