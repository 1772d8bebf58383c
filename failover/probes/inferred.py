"""Sends an inferred check, for an application without a `probe`: one GET of `/` with its DNS name as Host header and SNI.

The check only reports the response and certificate, which the controller judges (`health/checks`). This module opens
connections itself, because a standby cluster gets only a TLS handshake and no request.
"""

import asyncio
import re
import ssl
import time
from contextlib import suppress
from email.parser import BytesHeaderParser

from failover.model.checks import BY_HTTPS, Answer, Certificate
from failover.model.observation import Outcome, ProbeDefinition, ProbeKind, ProbeResult
from failover.model.text import one_line
from failover.model.values import replace
from failover.probes.classify import DETAIL_MAX, NO_CERTIFICATE_ALERTS, outcome_of_challenge, outcome_of_error
from failover.probes.redirects import why_redirect_proves_nothing
from failover.probes.request_limits import BODY_MAX, HEADER_MAX, TOO_MANY_INTERIM, USER_AGENT
from failover.probes.tls import context_for_checks, expiring_certificate

BODY_WAIT_S = 1.0
"""How long to read the response body. The body is ignored, and is read only so that the server logs no aborted request."""
FATAL_CERTIFICATE_ERRORS = {
    9: "the server's certificate is not yet valid",
    10: "the server's certificate has expired",
    18: "the server's certificate is self-signed, like the default certificate of an ingress controller",
    62: "the server's certificate is for another host name",
}
"""Messages by OpenSSL's X509_V_ERR code. Other codes are inconclusive: clients may trust an authority that the vantage does not."""
_STATUS_LINE = re.compile(rb"HTTP/1\.[01] (\d{3})")
_ERRORS = (OSError, EOFError, ValueError, asyncio.LimitOverrunError)
Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
LocalAddress = tuple[str, int] | None


async def send_check(definition: ProbeDefinition, local_addr: LocalAddress) -> ProbeResult:
    """Requests one address. A plain HTTP check with a `tls_port` uses HTTPS if the certificate there is valid for the name."""
    plain = definition.probe is ProbeKind.HTTP
    if plain and not definition.tls_port:
        return await _check_over_http(definition, local_addr)
    secure = await _check_over_https(
        replace(definition, probe=ProbeKind.HTTPS, port=definition.tls_port or definition.port), local_addr
    )
    if not plain or definition.certificate_only or secure.certificate.covers_name:
        return secure
    result = await _check_over_http(definition, local_addr)
    detail = BY_HTTPS.join(filter(None, (result.detail, secure.detail)))
    return replace(result, certificate=secure.certificate, detail=one_line(detail, DETAIL_MAX))


def result_of_status(definition: ProbeDefinition, status: int, location: str = "") -> ProbeResult:
    """Classifies a response."""
    detail = f"HTTP {status}"
    if status == 404:
        return ProbeResult(
            outcome=Outcome.WRONG_ANSWER, answer=Answer.NOT_FOUND, detail=detail, status=status
        )
    if status >= 500:
        return ProbeResult(
            outcome=Outcome.SERVER_ERROR, answer=Answer.SERVER_ERROR, detail=detail, status=status
        )
    if status >= 400:
        return replace(_inconclusive(detail), status=status)
    if why := why_redirect_proves_nothing(definition, status, location):
        return replace(_inconclusive(f"{detail}, {why}"), status=status)
    return ProbeResult(outcome=Outcome.OK, answer=Answer.PASSED)


async def _check_over_http(definition: ProbeDefinition, local_addr: LocalAddress) -> ProbeResult:
    try:
        streams = await connect(definition, local_addr, None)
    except _ERRORS as error:
        return _result_of_error(error)
    return await _request(definition, streams)


async def _check_over_https(definition: ProbeDefinition, local_addr: LocalAddress) -> ProbeResult:
    try:
        streams = await connect(definition, local_addr, context_for_checks(definition.ca_pem))
    except ssl.SSLCertVerificationError as error:
        if problem := FATAL_CERTIFICATE_ERRORS.get(error.verify_code):
            return _wrong_certificate(problem)
        detail = f"the server's certificate is not from an authority that the vantage trusts: {error.verify_message}"
        return replace(_inconclusive(one_line(detail, DETAIL_MAX)), certificate=Certificate.UNTRUSTED)
    except _ERRORS as error:
        if isinstance(error, ssl.SSLError) and error.reason in NO_CERTIFICATE_ALERTS:
            return _wrong_certificate("the server has no certificate for this host name")
        result = _result_of_error(error)
        unreached = result.answer is Answer.NO_ANSWER
        return replace(
            result,
            certificate=Certificate.UNREACHED if unreached else Certificate.NOT_ASKED,
            detail=one_line(f"port {definition.port}: {result.detail}", DETAIL_MAX),
        )
    validity = expiring_certificate(streams[1].transport)
    if definition.certificate_only:
        streams[1].transport.abort()
        return ProbeResult(
            outcome=Outcome.OK, answer=Answer.INCONCLUSIVE, certificate=Certificate.TRUSTED, validity=validity
        )
    return replace(await _request(definition, streams), certificate=Certificate.TRUSTED, validity=validity)


async def connect(
    definition: ProbeDefinition, local_addr: LocalAddress, tls: ssl.SSLContext | None
) -> Streams:
    async with asyncio.timeout(definition.timeout_s):
        return await asyncio.open_connection(
            definition.address,
            definition.port,
            ssl=tls,
            server_hostname=(definition.server_name or definition.address) if tls else None,
            local_addr=local_addr,
            limit=2 * HEADER_MAX,
        )


async def _request(definition: ProbeDefinition, streams: Streams) -> ProbeResult:
    """The latency is that of the response's head, because the body is ignored."""
    (reader, writer), started = streams, time.monotonic()
    headers = f"Host: {definition.host}\r\nUser-Agent: {USER_AGENT}\r\nAccept: */*\r\nConnection: close"
    try:
        async with asyncio.timeout(definition.timeout_s):
            writer.write(f"GET / HTTP/1.1\r\n{headers}\r\n\r\n".encode("ascii"))
            result = await _read_head(definition, reader)
        result = replace(result, latency_ms=round((time.monotonic() - started) * 1000, 2))
        with suppress(*_ERRORS):
            async with asyncio.timeout(BODY_WAIT_S):
                await reader.readexactly(BODY_MAX)
        return result
    except _ERRORS as error:
        return _result_of_error(error)
    finally:
        writer.transport.abort()


async def _read_head(definition: ProbeDefinition, reader: asyncio.StreamReader) -> ProbeResult:
    """Skips interim responses, such as 103 Early Hints. They count towards the limit on the answer's size."""
    interim_bytes = 0
    while interim_bytes <= BODY_MAX:
        if (begin := await reader.readexactly(len("HTTP/"))) != b"HTTP/":
            return _inconclusive("the answer is not HTTP")
        line, _, rest = (begin + await reader.readuntil(b"\r\n\r\n")).partition(b"\r\n")
        if (found := _STATUS_LINE.match(line)) is None:
            return _inconclusive("the answer is not HTTP")
        if (status := int(found[1])) >= 200:
            headers = BytesHeaderParser().parsebytes(rest)
            challenge = outcome_of_challenge(definition, status, headers.get)
            return challenge or result_of_status(definition, status, str(headers.get("Location", "")))
        interim_bytes += len(line) + len(rest)
    return _inconclusive(TOO_MANY_INTERIM)


def _result_of_error(error: BaseException) -> ProbeResult:
    result = outcome_of_error(error)
    if result.outcome in (Outcome.TIMEOUT, Outcome.REFUSED, Outcome.RESET):
        return replace(result, answer=Answer.NO_ANSWER)
    if result.outcome is Outcome.LOCAL:
        return result  # the vantage's own trouble, such as a missing IPv6 route
    return _inconclusive(result.detail)


def _inconclusive(detail: str) -> ProbeResult:
    return ProbeResult(outcome=Outcome.LOCAL, answer=Answer.INCONCLUSIVE, detail=detail)


def _wrong_certificate(detail: str) -> ProbeResult:
    return ProbeResult(
        outcome=Outcome.TLS,
        answer=Answer.WRONG_CERTIFICATE,
        certificate=Certificate.WRONG,
        detail=one_line(detail, DETAIL_MAX),
    )
