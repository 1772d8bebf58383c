"""Sends probes: HTTPS, HTTP, gRPC and TCP as a client would, and `/readyz` to API servers.

Every probe opens a new connection, as a new client would. It follows no redirects, uses no proxy and no cookies, reads
at most 64 KiB of the body, and has one time limit for everything from the connection to the body. An endpoint's host name is
resolved first, and only the addresses that were checked are connected to.
"""

import asyncio
import time
from collections.abc import Sequence
from pathlib import Path

import aiohttp

from failover.model.addresses import is_address
from failover.model.checks import Answer
from failover.model.errors import LocalFault
from failover.model.observation import ADDRESSES_MAX, Outcome, ProbeDefinition, ProbeKind, ProbeResult
from failover.model.probe_addresses import why_probe_forbidden
from failover.model.text import one_line
from failover.model.values import replace
from failover.probes import http
from failover.probes.by_name import AddressedRequest, NameClient, Resolution, by_name_of
from failover.probes.classify import (
    DETAIL_MAX,
    outcome_of_missing_secret,
    outcome_of_probe_error,
    path_clause,
)
from failover.probes.credentials import FindSecret, LoadedProbeSecrets, read_credentials
from failover.probes.inferred import send_check
from failover.probes.kept_client import ClientConnection
from failover.probes.names import LOOKUP_WAIT_S, NameCache
from failover.probes.resolver import resolve

CHECKED_ADDRESSES = 2


class ProberSet:
    """Sends every kind of probe (the `Prober` interface), and opens keep-alive connections for drills (the `Dialer` interface).

    `source` is the local address to send from, on a machine with several uplinks; "" lets the system choose. To add a kind of
    probe, add a method here and an entry in `_kinds`.
    """

    def __init__(
        self,
        *,
        allow_cidrs: tuple[str, ...] = (),
        source: str = "",
        names: NameCache | None = None,
        find_secret: FindSecret = Path,
    ) -> None:
        self._names = names or NameCache()
        self._find_secret = find_secret
        self._client = NameClient()
        self._allow_cidrs = allow_cidrs
        self._local_addr = (source, 0) if source else None
        self._session: aiohttp.ClientSession | None = None
        self._kinds = {
            ProbeKind.HTTPS: self._probe_http,
            ProbeKind.HTTP: self._probe_http,
            ProbeKind.READYZ: self._probe_http,
            ProbeKind.TCP: self._probe_tcp,
        }

    def allow(self, cidrs: tuple[str, ...]) -> None:
        """Follow a changed policy: only these private networks may be probed from now on."""
        self._allow_cidrs = cidrs

    async def probe(self, definition: ProbeDefinition) -> ProbeResult:
        """Probes all addresses concurrently within the timeout. Never raises for anything that the target does."""
        if definition.by_name is not None:
            return await self._probe_through_dns(definition)
        if definition.probe is not ProbeKind.READYZ and not is_address(definition.address):
            return await self._probe_host_name(definition)
        return await self._probe_addresses(definition)

    async def _probe_through_dns(self, definition: ProbeDefinition) -> ProbeResult:
        aim = await self.aim(self._client, definition)
        return (
            aim.completed(await self._probe_address(aim.request))
            if isinstance(aim, AddressedRequest)
            else aim
        )

    async def aim(self, client: NameClient, definition: ProbeDefinition) -> AddressedRequest | ProbeResult:
        """Refreshes the client's DNS cache, and returns the request for the next address, or a result that says why there is none."""

        async def look_up(host: str) -> None:
            client.cache_answer(definition, host, await self.resolve(host, definition), time.monotonic())

        for hosts in client.lookups(definition, time.monotonic()):
            await asyncio.gather(*map(look_up, hosts))
        return client.aim(definition, time.monotonic())

    async def resolve(self, host: str, definition: ProbeDefinition) -> Resolution:
        return await resolve(host, by_name_of(definition).resolvers, definition.timeout_s)

    def connection(self, request: ProbeDefinition) -> ClientConnection:
        """A connection for a drill or a drain. Its caller closes it."""

        def refusal() -> str:
            return why_probe_forbidden(request.address, self._allow_cidrs)

        if request.is_grpc:
            # Imported here, since most vantages never need to load protobuf.
            from failover.probes.kept_grpc import KeptGrpcConnection

            return KeptGrpcConnection(request, self._local_addr, refusal, self._find_secret)
        return http.KeptConnection(request, self._local_addr, refusal, self._find_secret)

    async def _probe_host_name(self, definition: ProbeDefinition) -> ProbeResult:
        """Resolves a host name and probes its addresses. A failing resolver says nothing about the cluster (I5)."""
        answer = await self._names.resolve(definition.address, definition.timeout_s)
        if answer.no_such_name and await self._names.lookups_work(definition.address, LOOKUP_WAIT_S):
            return _missing_host(definition, was_found=self._names.was_found(definition.address))
        if not answer.addresses:
            detail = one_line(
                f"{definition.address} does not resolve at this vantage: {answer.error}", DETAIL_MAX
            )
            return ProbeResult(outcome=Outcome.LOCAL, detail=detail)
        first, *others = answer.addresses
        return await self._probe_addresses(replace(definition, address=first, more_addresses=tuple(others)))

    async def _probe_addresses(self, definition: ProbeDefinition) -> ProbeResult:
        if not definition.more_addresses:
            return await self._probe_address(definition)
        each = definition.by_address()
        if definition.inferred:
            return await self._check_first_that_answers(each)
        results = await asyncio.gather(*(self._probe_address(item) for item in each))
        merged = merge([item.address for item in each], results)
        expiring = next((one.validity for one in results if one.validity), None)
        return replace(merged, validity=expiring) if expiring else merged

    async def _check_first_that_answers(self, each: Sequence[ProbeDefinition]) -> ProbeResult:
        """Tries addresses in order until one answers, as a client does, so the application receives only one request."""
        results = []
        for one in each[:CHECKED_ADDRESSES]:
            results.append(result := await self._probe_address(one))
            if result.answer not in (None, Answer.NO_ANSWER):
                return result
        return next((one for one in results if one.answer is not None), results[0])

    async def _probe_address(self, definition: ProbeDefinition) -> ProbeResult:
        if definition.probe is not ProbeKind.READYZ:
            refusal = why_probe_forbidden(definition.address, self._allow_cidrs)
            if refusal:
                return ProbeResult(outcome=Outcome.LOCAL, detail=refusal)
        if definition.inferred:
            return await send_check(definition, self._local_addr)
        if definition.probe not in self._kinds:
            return ProbeResult(
                outcome=Outcome.LOCAL,
                detail=f"this version of failover does not support the probe type {definition.probe}",
            )
        try:
            credentials = read_credentials(definition, self._find_secret)
        except LocalFault as error:
            return outcome_of_missing_secret(error)
        if definition.options is None or not definition.options.more_paths:
            return await self._send(definition, credentials)
        each = [replace(definition, path=path) for path in (definition.path, *definition.options.more_paths)]
        return _worst_path(each, await asyncio.gather(*(self._send(one, credentials) for one in each)))

    async def _send(self, definition: ProbeDefinition, credentials: LoadedProbeSecrets) -> ProbeResult:
        send = self._probe_grpc if definition.is_grpc else self._kinds[definition.probe]
        started = time.monotonic()
        try:
            async with asyncio.timeout(definition.timeout_s):
                result = await send(definition, credentials)
        except http.REQUEST_ERRORS as error:
            result = outcome_of_probe_error(definition, error)
        latency_ms = (time.monotonic() - started) * 1000
        return replace(result, latency_ms=round(latency_ms, 2))

    async def _probe_tcp(self, definition: ProbeDefinition, credentials: LoadedProbeSecrets) -> ProbeResult:
        _, writer = await asyncio.open_connection(
            definition.address, definition.port, local_addr=self._local_addr
        )
        writer.transport.abort()
        return ProbeResult(outcome=Outcome.OK)

    async def _probe_http(self, definition: ProbeDefinition, credentials: LoadedProbeSecrets) -> ProbeResult:
        return await http.send_probe(self._open(), definition, credentials)

    async def _probe_grpc(self, definition: ProbeDefinition, credentials: LoadedProbeSecrets) -> ProbeResult:
        from failover.probes.grpc_health import check_health  # most vantages never need to load protobuf

        return await check_health(definition, credentials, self._local_addr)

    def _open(self) -> aiohttp.ClientSession:
        """The session, opened inside the event loop.

        No connection is kept: a kept one proves only that an old path works, stays with one API server behind a load
        balancer, and holds TLS buffers for each of a hundred clusters.
        """
        if self._session is None:
            connector = aiohttp.TCPConnector(limit=0, force_close=True, local_addr=self._local_addr)
            self._session = http.new_session(connector)
        return self._session

    async def close(self) -> None:
        """Close every connection."""
        if self._session is not None:
            await self._session.close()
            self._session = None


def _missing_host(definition: ProbeDefinition, *, was_found: bool) -> ProbeResult:
    """A name that has never resolved here may be private. The controller then decides, because it knows whether the cluster has served."""
    return ProbeResult(
        outcome=Outcome.WRONG_ANSWER if was_found else Outcome.LOCAL,
        answer=Answer.NO_ANSWER if was_found and definition.inferred else None,
        detail=one_line(f"the host name {definition.address} does not exist", DETAIL_MAX),
        no_such_name=True,
    )


def _worst_path(requests: Sequence[ProbeDefinition], results: Sequence[ProbeResult]) -> ProbeResult:
    """Every path must pass. Returns the first failure, or else the first inconclusive result, or else the slowest pass."""
    pairs = [pair for pair in zip(requests, results, strict=True) if not pair[1].outcome.is_success]
    if not pairs:
        return max(results, key=lambda one: one.latency_ms)
    request, result = max(pairs, key=lambda pair: (pair[1].outcome.counts_as_failure, pair[1].challenged))
    if result.outcome in (Outcome.TIMEOUT, Outcome.RESET) and len(pairs) < len(results):
        return replace(result, detail=one_line(result.detail + path_clause(request), DETAIL_MAX))
    return result


def merge(addresses: Sequence[str], results: Sequence[ProbeResult]) -> ProbeResult:
    """Combines the results of an endpoint's addresses. The endpoint is up if any address is, because clients try the next one.

    A failure caused by the vantage itself, such as a missing IPv6 route, does not count.
    """
    pairs = list(zip(addresses, results, strict=True))
    failed = [(address, item) for address, item in pairs if item.outcome.counts_as_failure]
    well = [item for item in results if item.outcome.is_success]
    if not well:
        return failed[0][1] if failed else max(results, key=lambda item: item.status)
    unjudged = tuple(
        address for address, item in pairs if item.outcome is Outcome.LOCAL and is_address(address)
    )
    best = replace(min(well, key=lambda item: item.latency_ms), unjudged_addresses=unjudged[:ADDRESSES_MAX])
    if not failed:
        return best
    said = ", ".join(f"{address} {item.outcome}" for address, item in failed)
    detail = one_line(f"{len(failed)} of {len(results)} addresses fail: {said}", DETAIL_MAX)
    named = tuple(address for address, _ in failed[:ADDRESSES_MAX])
    return replace(best, detail=detail, partly=True, failed_addresses=named)
