"""Decides which addresses data-plane probes may reach. Policies may come from many teams, so this prevents SSRF.

Never allowed: link-local (cloud metadata services), multicast, unspecified. Loopback, private and shared ranges are
allowed only if the fleet's `probes.allowCidrs` names them.
"""

import ipaddress
from collections.abc import Iterable
from functools import lru_cache

from failover.model.addresses import DOCUMENTATION_NETWORKS

_METADATA = ipaddress.ip_address("fd00:ec2::254")


def why_probe_forbidden(address: str, allow_cidrs: Iterable[str]) -> str:
    """Why this address may not be probed, or ""."""
    return _why_forbidden(address, tuple(allow_cidrs))


@lru_cache(maxsize=4096)
def _why_forbidden(address: str, allow_cidrs: tuple[str, ...]) -> str:
    try:
        ip = ipaddress.ip_address(address)
    except ValueError:
        return f"{address!r} is not a literal IP address"
    if isinstance(ip, ipaddress.IPv6Address) and ip.ipv4_mapped is not None:
        ip = ip.ipv4_mapped
    if ip.is_link_local or ip == _METADATA:
        return f"{address} is link-local and may not be probed, because cloud metadata services use such addresses"
    if ip.is_multicast or ip.is_unspecified:
        return f"{address} is not a unicast address"
    if not ip.is_global:
        networks = (ipaddress.ip_network(cidr, strict=False) for cidr in allow_cidrs)
        documentation = any(ip in network for network in DOCUMENTATION_NETWORKS)
        if not documentation and not any(ip in network for network in networks):
            return f"{address} is a private or loopback address; add it to probes.allowCidrs to probe it"
    return ""
