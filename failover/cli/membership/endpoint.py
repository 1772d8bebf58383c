"""Finds the endpoint of a cluster for `failover join`: the address and port at which clients reach it, and which vantages probe.

The user names an address, a host name or a LoadBalancer Service. With `--responder`, small pods answer the probes instead, for
example in a cluster that runs no application yet.
"""

import re
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address, ip_network

from failover.kube.connection.responses import MissingPermission
from failover.kube.joining.owner import OwnedCluster, ServiceEndpoint, endpoint_from_addresses
from failover.kube.joining.responder import RESPONDER, wait_until_ready
from failover.model.addresses import is_address
from failover.model.errors import LocalFault, NotFound
from failover.probes.names import NameCache

RESOLVE_WITHIN_S = 10.0
NETWORK_BITS = {4: 16, 6: 48}
"""The prefix of a cloud's largest private network, by IP version."""


async def resolve_endpoint(cluster: OwnedCluster, endpoint: str) -> ServiceEndpoint | None:
    """Resolve `--endpoint`, which is `service/NAMESPACE/NAME`, an address or a host name."""
    if not endpoint:
        return None
    if not endpoint.startswith("service/"):
        host, port = _host_and_port(endpoint)
        if is_address(host):
            return endpoint_from_addresses([host], "", port)
        found, error = await with_resolved_name(ServiceEndpoint(hostname=host, port=port))
        if not found.resolved:
            raise LocalFault(f"{host} does not resolve to an address: {error}")
        return found
    namespace, _, service = endpoint.removeprefix("service/").partition("/")
    if not service:
        raise LocalFault(
            f"{endpoint!r} is not a valid endpoint: write service/NAMESPACE/NAME, an address or a host name"
        )
    try:
        return await _service_endpoint(cluster, namespace, service)
    except NotFound:
        raise LocalFault(f"there is no Service {namespace}/{service}; write service/NAMESPACE/NAME") from None


def _host_and_port(text: str) -> tuple[str, int]:
    """Parse `192.0.2.1:8443`, `[2001:db8::1]:8443`, `2001:db8::1` or `east.example.com`. The default port is 443."""
    if is_address(text):
        return text, 443
    match = re.fullmatch(r"\[?([^\[\]]+?)\]?(?::(\d+))?", text)
    if match is None:
        raise LocalFault(
            f"{text!r} is not a valid endpoint: write service/NAMESPACE/NAME, an address or a host name"
        )
    return match[1], int(match[2] or 443)


async def with_resolved_name(found: ServiceEndpoint) -> tuple[ServiceEndpoint, str]:
    """Resolve the endpoint's host name, unless it has fixed addresses. Also returns the resolver's error, if any."""
    if found.ipv4 or found.ipv6:
        return found, ""
    answer = await NameCache().resolve(found.hostname, RESOLVE_WITHIN_S)
    return replace(found, resolved=answer.addresses), answer.error


async def ensure_responder(cluster: OwnedCluster) -> ServiceEndpoint:
    """Start the responder pods, which answer probes, and return their endpoint.

    Raises MissingPermission if the user may not start them and no administrator has done so.
    """
    try:
        await cluster.start_responder()
    except MissingPermission:
        with suppress(NotFound, MissingPermission):
            await wait_until_ready(cluster.transport, cluster.clock)
            return await _service_endpoint(cluster, *RESPONDER)
        raise
    return await _service_endpoint(cluster, *RESPONDER)


async def _service_endpoint(cluster: OwnedCluster, namespace: str, service: str) -> ServiceEndpoint:
    """Return a Service's external endpoint. Raises NotFound if the Service does not exist."""
    found = await cluster.service_endpoint(namespace, service)
    if found is None:
        raise LocalFault(
            f"the Service {namespace}/{service} has no external address: it must be of type "
            "LoadBalancer, in a cluster that provides load balancers"
        )
    return (await with_resolved_name(found))[0]  # the name of a new load balancer takes minutes to resolve


def private_ranges(*found: ServiceEndpoint | None) -> list[str]:
    """Return the private address ranges of these endpoints, which the policy must allow probes to reach.

    An internal load balancer with a host name changes addresses within its network, so the whole network counts.
    """
    ranges = []
    for one in filter(None, found):
        for text in (*one.ipv4, *one.ipv6, *one.resolved):
            ip = ip_address(text)
            moves = text in one.resolved and not ip.is_loopback
            if not ip.is_global and not ip.is_link_local and not ip.is_unspecified:
                ranges.append(
                    ip_network((ip, NETWORK_BITS[ip.version] if moves else ip.max_prefixlen), strict=False)
                )
    return [str(one) for one in dict.fromkeys(ranges)]
