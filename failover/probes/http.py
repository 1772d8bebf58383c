"""Sends a probe's HTTP request, on a new connection or on a drill's keep-alive ("kept") connection."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Any

import aiohttp
from aiohttp.connector import Connection
from aiohttp.http import HttpProcessingError

from failover.model.errors import LocalFault
from failover.model.expiry import Validity
from failover.model.observation import Outcome, ProbeDefinition, ProbeKind, ProbeResult
from failover.model.text import one_line
from failover.model.values import replace
from failover.probes.classify import (
    DETAIL_MAX,
    outcome_of_challenge,
    outcome_of_missing_secret,
    outcome_of_probe_error,
    outcome_of_readyz,
    outcome_of_response,
    path_clause,
)
from failover.probes.credentials import ANONYMOUS, FindSecret, LoadedProbeSecrets, read_credentials
from failover.probes.inferred import result_of_status, send_check
from failover.probes.kept_client import Reply
from failover.probes.request_limits import BODY_MAX, HEADER_MAX, TOO_MANY_INTERIM, USER_AGENT
from failover.probes.tls import context_for, context_for_checks, expiring_certificate

KEPT_BODY_MAX = 4 * 1024 * 1024
"""The body limit on a kept connection. It is high because the connection is reusable only if each response is read to its end."""
STATUS_LINE_BYTES = len("HTTP/1.1 103 \r\n\r\n")
KEPT_IDLE_S = 24 * 3600.0
"""Longer than any probe interval: only the server ends an idle connection."""
REQUEST_ERRORS = (TimeoutError, aiohttp.ClientError, HttpProcessingError, OSError, EOFError, ValueError)


class _Response(aiohttp.ClientResponse):
    """Reads the certificate early, because aiohttp releases the connection of a short response at once.

    It also limits the interim responses, such as 103 Early Hints, which aiohttp would skip without end.
    """

    validity: Validity | None = None

    async def start(self, connection: Connection) -> aiohttp.ClientResponse:
        self.validity = expiring_certificate(connection.transport)
        protocol: Any = connection.protocol
        read_head, interim_bytes = protocol.read, 0

        async def read_within_limit() -> Any:
            nonlocal interim_bytes
            message, payload = await read_head()
            if message.code < 200:
                interim_bytes += STATUS_LINE_BYTES + len(message.reason)
                interim_bytes += sum(len(name) + len(value) for name, value in message.raw_headers)
                if interim_bytes > BODY_MAX:
                    raise HttpProcessingError(message=TOO_MANY_INTERIM)
            return message, payload

        protocol.read = read_within_limit
        try:
            return await super().start(connection)
        finally:
            del protocol.read


class _NoCookies(aiohttp.DummyCookieJar):
    def update_cookies_from_headers(self, headers: object, response_url: object) -> None:
        """Parses nothing: aiohttp logs a malformed cookie, which may repeat a secret."""


def new_session(connector: aiohttp.TCPConnector, *traces: aiohttp.TraceConfig) -> aiohttp.ClientSession:
    return aiohttp.ClientSession(
        connector=connector,
        timeout=aiohttp.ClientTimeout(total=None),
        cookie_jar=_NoCookies(),
        response_class=_Response,
        trust_env=False,
        auto_decompress=False,
        max_line_size=HEADER_MAX,
        max_field_size=HEADER_MAX,
        trace_configs=list(traces),
    )


def get(
    session: aiohttp.ClientSession, definition: ProbeDefinition, credentials: LoadedProbeSecrets
) -> AbstractAsyncContextManager[aiohttp.ClientResponse]:
    """Sends the probe's GET."""
    secure = definition.probe is not ProbeKind.HTTP
    host = f"[{definition.address}]" if ":" in definition.address else definition.address
    # An uncompressed body can be searched as it arrives, and cannot be a decompression bomb.
    headers = {"User-Agent": USER_AGENT, "Accept": "*/*", "Accept-Encoding": "identity"}
    if definition.host:
        headers["Host"] = definition.host
    headers |= {name.title(): value for name, value in credentials.headers}
    return session.get(
        f"{'https' if secure else 'http'}://{host}:{definition.port}{definition.path}",
        headers=headers,
        allow_redirects=False,
        ssl=(credentials.tls or context_for(definition.ca_pem)) if secure else True,
        server_hostname=(definition.server_name or None) if secure else None,
    )


async def read_bounded(response: aiohttp.ClientResponse, bytes_max: int = BODY_MAX) -> bytes:
    """Reads at most `bytes_max` of the body, and closes the connection if the body reaches that limit."""
    chunks = bytearray()
    async for chunk in response.content.iter_chunked(8192):
        chunks += chunk
        if len(chunks) >= bytes_max:
            response.close()
            break
    return bytes(chunks[:bytes_max])


def classify_response(
    definition: ProbeDefinition, status: int, body: bytes, headers: Mapping[str, str]
) -> ProbeResult:
    location = headers.get("Location", "")
    if challenge := outcome_of_challenge(definition, status, headers.get):
        return challenge
    if definition.inferred:
        return result_of_status(definition, status, location)
    if definition.probe is ProbeKind.READYZ:
        return outcome_of_readyz(status, body)
    result = outcome_of_response(definition, status, location)
    if result.outcome is Outcome.OK and definition.body_contains.encode() not in body[:BODY_MAX]:
        detail = f"the first 64 KiB of the response{path_clause(definition)} do not contain {definition.body_contains!r}"
        return ProbeResult(outcome=Outcome.WRONG_ANSWER, detail=one_line(detail, DETAIL_MAX))
    return result


async def send_probe(
    session: aiohttp.ClientSession, definition: ProbeDefinition, credentials: LoadedProbeSecrets
) -> ProbeResult:
    """Raises one of `REQUEST_ERRORS`."""
    async with get(session, definition, credentials) as response:
        body = await read_bounded(response)
    result = classify_response(definition, response.status, body, response.headers)
    assert isinstance(response, _Response)
    return replace(result, validity=response.validity) if response.validity else result


class _ConnectionEndedError(Exception):
    """aiohttp was about to replace the kept connection."""


class KeptConnection:
    """One keep-alive HTTP connection for a drill. `refusal()` returns why its address may not be probed, or "".

    aiohttp silently replaces a closed connection, and repeats a GET whose connection broke. Both would hide what a drill
    measures, so a trace hook forbids every connection after the first.
    """

    def __init__(
        self,
        request: ProbeDefinition,
        local_addr: tuple[str, int] | None,
        refusal: Callable[[], str],
        find_secret: FindSecret,
    ) -> None:
        self._request, self._local_addr, self._refusal = request, local_addr, refusal
        self._find_secret, self._credentials = find_secret, ANONYMOUS
        self._opened = self._sent = self._too_long = False
        trace = aiohttp.TraceConfig()
        trace.on_connection_create_start.append(self._before_connecting)
        trace.on_connection_reuseconn.append(self._before_reusing)
        connector = aiohttp.TCPConnector(keepalive_timeout=KEPT_IDLE_S, local_addr=local_addr)
        self._session = new_session(connector, trace)

    async def send(self) -> Reply | None:
        """Sends the request once. Returns None if the connection had already ended, so that nothing was sent."""
        if self._too_long:
            return _inconclusive_reply(
                "the response is 4 MiB or larger; give the application a `probe` with a path that returns a smaller response"
            )
        if refusal := self._refusal():
            return _inconclusive_reply(refusal)
        if self._request.inferred and not self._opened and (refused := await self._choose_protocol()):
            self._opened = True
            return Reply(result=refused)
        try:
            fresh = read_credentials(self._request, self._find_secret)
        except LocalFault as error:
            return Reply(result=outcome_of_missing_secret(error))
        # Another TLS context would need another connection.
        self._credentials = replace(fresh, tls=self._credentials.tls or fresh.tls)
        self._sent = False
        try:
            async with (
                asyncio.timeout(self._request.timeout_s),
                get(self._session, self._request, self._credentials) as response,
            ):
                body = await read_bounded(response, KEPT_BODY_MAX)
        except _ConnectionEndedError:
            broke = ProbeResult(outcome=Outcome.RESET, detail="the connection closed without an answer")
            return Reply(result=broke) if self._sent else None
        except REQUEST_ERRORS as error:
            return Reply(result=outcome_of_probe_error(self._request, error))
        self._too_long = len(body) == KEPT_BODY_MAX
        if self._too_long:  # we have closed the connection ourselves, which a client would not
            return await self.send()
        result = classify_response(self._request, response.status, body, response.headers)
        return Reply(result=result, status=response.status)

    async def close(self) -> None:
        await self._session.close()

    async def _choose_protocol(self) -> ProbeResult | None:
        """Switches an inferred check (of an application without a `probe`) to HTTPS if the certificate is valid for the DNS name.

        Returns the failure if the check requires HTTPS and the server showed no such certificate, and otherwise None.
        """
        request = self._request
        if request.probe is ProbeKind.HTTP and not request.tls_port:
            return None
        shown = await send_check(replace(request, certificate_only=True), self._local_addr)
        if not shown.certificate.covers_name:
            return None if request.probe is ProbeKind.HTTP else shown
        self._request = replace(request, probe=ProbeKind.HTTPS, port=request.tls_port or request.port)
        self._credentials = LoadedProbeSecrets(tls=context_for_checks(request.ca_pem))
        return None

    async def _before_connecting(self, *_: object) -> None:
        if self._opened:
            raise _ConnectionEndedError
        self._opened = self._sent = True

    async def _before_reusing(self, *_: object) -> None:
        self._sent = True


def _inconclusive_reply(why: str) -> Reply:
    return Reply(result=ProbeResult(outcome=Outcome.LOCAL, detail=why))
