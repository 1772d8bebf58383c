"""Runs the Route 53 fake's health checks against the lab's endpoints, by Route 53's documented rules.

* TCP: the connection must succeed within 4 s.
* HTTP and HTTPS: also a status of 2xx or 3xx within another 2 s. Certificates are not verified.
* `SearchString`: also this text in the first 5,120 bytes of the body.
* `FailureThreshold` equal results in a row change the state.

The real interval is 10 or 30 s; the lab may use a shorter one. The checkers resolve no names and connect only to loopback: a
check of any other endpoint keeps its state.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

import aiohttp

from failover.lab.providers.alias_targets import LoadBalancer, listed_balancer
from failover.lab.providers.route53 import Route53Fake
from failover.lab.providers.route53_checks import ENDPOINT_CHECK_TYPES, HealthCheck

CONNECT_S, ANSWER_S = 4.0, 2.0
SEARCHED_BYTES = 5120


class Checkers:
    """Runs all of the fake's health checks every `interval_s`, and republishes the records when a state changes."""

    def __init__(self, fake: Route53Fake, *, interval_s: float = 10.0) -> None:
        self._fake = fake
        self._interval_s = interval_s
        self._differing_in_a_row: dict[str, int] = {}

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            await self.round()
            await asyncio.sleep(self._interval_s)

    async def round(self) -> None:
        """Run each check once."""
        checks = list(self._fake.checks.values())
        found = await asyncio.gather(*(passes(check, self._fake.load_balancers) for check in checks))
        turned = [
            check.id
            for check, passed in zip(checks, found, strict=True)
            if self._changes_state(check, passed)
        ]
        for number in turned:
            if (check := self._fake.checks.get(number)) is not None:  # it may have been deleted since
                self._fake.checks[number] = replace(check, healthy=not check.healthy)
        if turned:
            self._fake.publish()

    def _changes_state(self, check: HealthCheck, passed: bool) -> bool:
        """Count one result. Return True once `FailureThreshold` results in a row contradict the check's state."""
        count = 0 if passed == check.healthy else self._differing_in_a_row.get(check.id, 0) + 1
        turns = count >= int(dict(check.config).get("FailureThreshold", 3))
        self._differing_in_a_row[check.id] = 0 if turns else count
        return turns


async def passes(check: HealthCheck, load_balancers: Mapping[str, LoadBalancer] | None = None) -> bool:
    """Run one check: True if the endpoint passes. A check that is not run gives its present state. Never raises for an
    endpoint's failure.
    """
    address = probed_address(check, load_balancers or {})
    if address is None:
        return check.healthy
    config = dict(check.config)
    port = int(config.get("Port", 443 if config["Type"].startswith("HTTPS") else 80))
    try:
        if config["Type"] == "TCP":
            return await _accepts_tcp(address, port)
        return await _answers_http(config, address, port)
    except aiohttp.ClientError, OSError, TimeoutError, ValueError:
        return False


def probed_address(check: HealthCheck, load_balancers: Mapping[str, LoadBalancer]) -> str | None:
    """The loopback address at which a check is run. None if it has none, is disabled, or asks no endpoint."""
    config = dict(check.config)
    if check.disabled or config.get("Type") not in ENDPOINT_CHECK_TYPES:
        return None
    if "IPAddress" in config:
        addresses: tuple[str, ...] = (config["IPAddress"],)
    else:
        balancer = listed_balancer(load_balancers, config.get("FullyQualifiedDomainName", ""))
        addresses = balancer.values("A") if balancer else ()
    return next((one for one in addresses if _is_loopback(one)), None)


def _is_loopback(address: str) -> bool:
    try:
        return ip_address(address).is_loopback
    except ValueError:
        return False


async def _accepts_tcp(address: str, port: int) -> bool:
    async with asyncio.timeout(CONNECT_S):
        _, writer = await asyncio.open_connection(address, port)
    writer.close()
    return True


async def _answers_http(config: Mapping[str, Any], address: str, port: int) -> bool:
    name, scheme = config.get("FullyQualifiedDomainName", ""), config["Type"].partition("_")[0].lower()
    host = f"[{address}]" if ":" in address else address
    url = f"{scheme}://{host}:{port}/{config.get('ResourcePath', '').removeprefix('/')}"
    timeout = aiohttp.ClientTimeout(total=CONNECT_S + ANSWER_S, sock_connect=CONNECT_S, sock_read=ANSWER_S)
    connector = aiohttp.TCPConnector(ssl=False, force_close=True)
    async with (
        aiohttp.ClientSession(connector=connector, timeout=timeout) as session,
        session.get(
            url, headers={"Host": name or address}, server_hostname=name or None, allow_redirects=False
        ) as response,
    ):
        body = (await response.read())[:SEARCHED_BYTES] if "SearchString" in config else b""
        return 200 <= response.status < 400 and config.get("SearchString", "").encode() in body
