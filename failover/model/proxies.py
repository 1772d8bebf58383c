"""Chooses the proxy for an API server or a controller, from the kubeconfig or the environment, by kubectl's rules."""

import ipaddress
from collections.abc import Mapping
from urllib.parse import urlsplit

from failover.model.errors import LocalFault

SCHEMES = ("http", "https", "socks5")


def checked_proxy(url: str) -> str:
    """Validate and return a kubeconfig's `proxy-url`. Raises LocalFault if it is invalid."""
    try:
        parts = urlsplit(url)
        valid = parts.scheme in SCHEMES and bool(parts.hostname) and parts.port != 0
    except ValueError:
        valid = False
    if url and not valid:
        raise LocalFault(
            f"the proxy URL must be an address that begins with one of {', '.join(f'{one}://' for one in SCHEMES)}"
        )
    return url


def proxy_from_environment(server: str, environment: Mapping[str, str]) -> str:
    """What HTTPS_PROXY and NO_PROXY say about a server; "" for no proxy. A loopback address never has one."""
    url = environment.get("HTTPS_PROXY") or environment.get("https_proxy") or ""
    parts = urlsplit(server)
    excluded = environment.get("NO_PROXY") or environment.get("no_proxy") or ""
    if not url or _is_excluded((parts.hostname or "").lower(), parts.port or 443, excluded):
        return ""
    return url if "://" in url else f"http://{url}"


def is_loopback(host: str) -> bool:
    try:
        return host.lower() == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def _is_excluded(host: str, port: int, excluded: str) -> bool:
    address = _address(host)
    if host == "localhost" or (address and address.is_loopback):
        return True
    return any(
        _matches(entry.strip().lower(), host, address, port) for entry in excluded.split(",") if entry.strip()
    )


def _matches(
    entry: str, host: str, address: ipaddress.IPv4Address | ipaddress.IPv6Address | None, port: int
) -> bool:
    """One entry of NO_PROXY: `*`, a network, an address, or a domain with all that lies in it; each but a network may
    carry a port.
    """
    if entry == "*":
        return True
    if "/" in entry:
        try:
            return address is not None and address in ipaddress.ip_network(entry, strict=False)
        except ValueError:
            return False
    if _address(entry) is None and entry.rpartition(":")[2].isdecimal():
        entry, _, wanted = entry.rpartition(":")
        if int(wanted) != port:
            return False
    entry = entry.strip("[]")
    if _address(entry) is not None or address is not None:
        return _address(entry) == address
    within = entry.removeprefix("*")
    return host.endswith(within) if within.startswith(".") else host == within or host.endswith(f".{within}")


def _address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None
