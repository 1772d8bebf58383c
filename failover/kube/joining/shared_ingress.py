"""Finds the ingress that all routes of a cluster share, which `failover init` takes as the cluster's endpoint.

An endpoint must answer while the cluster runs no application, so the load balancer of a single application does not count.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import ip_address

from failover.kube.joining.routes import IngressRoute, Item
from failover.model.addresses import is_address


@dataclass(frozen=True, slots=True, kw_only=True)
class SharedIngress:
    """`endpoint` is written as for `join --endpoint`."""

    endpoint: str
    addresses: frozenset[str]


def shared_ingress(routes: Sequence[IngressRoute], services: Sequence[Item]) -> SharedIngress | None:
    """None also if the routes have several ways in, because only a person knows which one is public."""
    routes = [one for one in routes if one.addresses and one.declared]
    ways_in = {frozenset(one.addresses) for one in routes}
    if len(ways_in) != 1 or not all(map(_is_usable, addresses := ways_in.pop())):
        return None
    ports = {one.request.port for one in routes}
    for item in services:
        reported = ((item.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
        offered = {one["port"] for one in item["spec"].get("ports") or ()}
        if addresses == {one.get("ip") or one.get("hostname") for one in reported} and ports & offered:
            name = f"service/{item['metadata']['namespace']}/{item['metadata']['name']}"
            return SharedIngress(endpoint=name, addresses=addresses)
    address, *more = addresses
    if more or not is_address(address) or len({one.namespace for one in routes}) == 1:
        return None
    host = f"[{address}]" if ":" in address else address
    return SharedIngress(endpoint=f"{host}:{443 if 443 in ports else min(ports)}", addresses=addresses)


def _is_usable(address: str) -> bool:
    if not is_address(address):
        return True
    ip = ip_address(address)
    return not (ip.is_link_local or ip.is_multicast or ip.is_unspecified)
