"""Classifies probe errors and HTTP statuses, and separates failures of the target from faults of the prober (`local`)."""

import asyncio
import errno
import os
import re
import socket
import ssl
from collections.abc import Callable

import aiohttp

from failover.model.checks import Answer, Certificate
from failover.model.connections import why_tls_failed
from failover.model.errors import LocalFault
from failover.model.observation import BLOCKING_STATUSES, Outcome, ProbeDefinition, ProbeKind, ProbeResult
from failover.model.probe_options import NO_OPTIONS
from failover.model.text import one_line
from failover.model.values import replace
from failover.probes.redirects import why_redirect_proves_nothing

DETAIL_MAX = 256

_LOCAL_ERRNOS = frozenset(
    {
        errno.ENETUNREACH,
        errno.ENETDOWN,
        errno.EADDRNOTAVAIL,
        errno.EADDRINUSE,
        errno.EACCES,
        errno.EPERM,
        errno.EMFILE,
        errno.ENFILE,
        errno.ENOBUFS,
        errno.ENOMEM,
        errno.EINVAL,
    }
)
_RESET_ERRNOS = frozenset({errno.ECONNRESET, errno.EPIPE, errno.ECONNABORTED, errno.ESHUTDOWN})
NO_CERTIFICATE_ALERTS = ("TLSV1_UNRECOGNIZED_NAME", "TLSV1_ALERT_INTERNAL_ERROR")
"""How nginx with `ssl_reject_handshake` and Caddy say that they have no certificate for a name."""
_REFUSED_HANDSHAKES = (*NO_CERTIFICATE_ALERTS, "SSLV3_ALERT_HANDSHAKE_FAILURE")
"""Some servers send only the general alert."""
CLIENT_CERTIFICATE_STATUSES = frozenset({400, 495, 496})
"""How nginx rejects a client certificate."""
_CLIENT_CERTIFICATE_ALERT = re.compile(
    r"ALERT_(?:\w*CERTIFICATE|UNKNOWN_CA|ACCESS_DENIED|DECRYPT_ERROR|HANDSHAKE_FAILURE)"
)
_OUTCOME_MESSAGES = {
    Outcome.REFUSED: "the connection was refused",
    Outcome.RESET: "the connection closed without a complete answer",
    Outcome.TIMEOUT: "no answer came in time",
    Outcome.TLS: "TLS failed",
    Outcome.WRONG_ANSWER: "the answer is not valid HTTP",
    Outcome.LOCAL: "the probe request could not be sent because of a local problem",
}
CHALLENGE_HEADERS = {"x-amzn-waf-action": "AWS WAF", "cf-mitigated": "Cloudflare"}
"""A firewall sets such a header only when it answers by itself. AWS WAF's challenge has the status 202, and its CAPTCHA 405."""
_PYTHON_ERROR = re.compile(r"(?:[A-Z]\w*Error|gaierror|InvalidURL)\b")
_CERTIFICATE = re.compile(r"certificate verify failed: ([\w -]*\w)")
_AT_CLUSTER = re.compile(r" at [\w.:-]+$")


def outcome_of_error(error: BaseException) -> ProbeResult:
    """The result of a probe that raised an error. Its `detail` is for people: `the connection was refused`."""
    outcome = _outcome(error)
    return ProbeResult(
        outcome=outcome,
        detail=one_line(_describe_error(error, outcome), DETAIL_MAX),
        error=one_line(f"{type(error).__name__}: {error}".removesuffix(": "), DETAIL_MAX),
    )


def outcome_of_probe_error(definition: ProbeDefinition, error: BaseException) -> ProbeResult:
    """Like `outcome_of_error`, but a rejected client certificate is no failure, and no secret reaches the result."""
    result = outcome_of_error(error)
    while_connecting = isinstance(error, aiohttp.ClientConnectorError)
    alert = getattr(error.__cause__ if while_connecting else error, "reason", "")
    if isinstance(error, ssl.SSLCertVerificationError) or alert in _REFUSED_HANDSHAKES:
        result = replace(result, certificate=Certificate.WRONG)
    elif while_connecting and result.outcome is Outcome.RESET and definition.probe is ProbeKind.HTTPS:
        result = replace(result, certificate=Certificate.UNREACHED)  # the server hung up during the handshake
    if not definition.has_secrets:
        return result
    if (definition.options or NO_OPTIONS).certificate_file:
        if isinstance(error, OSError) and _CLIENT_CERTIFICATE_ALERT.search(str(error)):
            return ProbeResult(
                outcome=Outcome.LOCAL,
                detail="the server rejects the probe's client certificate",
                lacks_secret=True,
            )
        if result.outcome is Outcome.RESET:  # gRPC's own server, for one, sends no TLS alert
            detail = "the server closed the connection, and may have rejected the probe's client certificate"
            return ProbeResult(outcome=Outcome.LOCAL, detail=detail)
    if not isinstance(error, OSError):
        result = replace(result, detail=_OUTCOME_MESSAGES[result.outcome])
    return replace(result, error="")  # the library quotes a malformed response, which may repeat the request


def outcome_of_missing_secret(error: LocalFault) -> ProbeResult:
    return ProbeResult(outcome=Outcome.LOCAL, detail=one_line(str(error), DETAIL_MAX), lacks_secret=True)


def _describe_error(error: BaseException, outcome: Outcome) -> str:
    system = getattr(error, "certificate_error", None) or getattr(error, "os_error", None) or error
    number = getattr(system, "errno", None)
    if outcome is Outcome.TLS:
        return why_tls_failed(system)
    if isinstance(error, aiohttp.ClientConnectorDNSError) or isinstance(system, socket.gaierror):
        return "the host name does not resolve"
    if number == errno.EHOSTUNREACH:
        return "there is no route to the host"
    if outcome is Outcome.LOCAL:
        return (
            f"{_OUTCOME_MESSAGES[outcome]}: {os.strerror(number).lower() if number else error}".removesuffix(
                ": "
            )
        )
    return _OUTCOME_MESSAGES[outcome]


def readable_detail(outcome: Outcome, detail: str) -> str:
    """Returns `detail`, replacing the raw Python error that an older vantage sends with plain words. Keeps a final ` at CLUSTER`."""
    if outcome not in _OUTCOME_MESSAGES or not _PYTHON_ERROR.match(detail):
        return detail
    where = _AT_CLUSTER.search(detail)
    certificate = _CERTIFICATE.search(detail)
    said = f"the certificate is not accepted: {certificate[1]}" if certificate else _OUTCOME_MESSAGES[outcome]
    return said + (where[0] if where else "")


def _outcome(error: BaseException) -> Outcome:
    if isinstance(error, aiohttp.ClientConnectorDNSError | socket.gaierror):
        return Outcome.LOCAL
    if isinstance(error, aiohttp.ClientSSLError | ssl.SSLError | ssl.CertificateError):
        return Outcome.TLS
    if isinstance(error, aiohttp.ClientConnectorError):
        return _outcome_of_os_error(error.os_error)
    if isinstance(error, aiohttp.ServerDisconnectedError | aiohttp.ClientPayloadError | EOFError):
        return Outcome.RESET
    if isinstance(error, asyncio.TimeoutError | TimeoutError):
        return Outcome.TIMEOUT
    if isinstance(error, OSError):
        return _outcome_of_os_error(error)
    if isinstance(error, aiohttp.InvalidURL) or not isinstance(error, aiohttp.ClientError):
        return Outcome.LOCAL  # our own definition is wrong: an invalid name, header or CA bundle
    return Outcome.WRONG_ANSWER


def _outcome_of_os_error(error: OSError) -> Outcome:
    if isinstance(error, ssl.SSLError | ssl.CertificateError):
        return Outcome.TLS
    if isinstance(error, socket.gaierror):
        return Outcome.LOCAL
    if isinstance(error, ConnectionRefusedError) or error.errno == errno.ECONNREFUSED:
        return Outcome.REFUSED
    if isinstance(error, ConnectionResetError) or error.errno in _RESET_ERRNOS:
        return Outcome.RESET
    if error.errno in _LOCAL_ERRNOS:
        return Outcome.LOCAL
    return Outcome.TIMEOUT  # EHOSTUNREACH, ETIMEDOUT: the target does not answer


def outcome_of_readyz(status: int, body: bytes) -> ProbeResult:
    """Classifies an API server's response to an anonymous `/readyz` request: 200 with the body `ok` is ready, and 5xx is not.

    Any other response is inconclusive. 401 and 403 are sent before readiness is checked, and a redirect or web page comes from
    an intermediary.
    """
    if status == 200 and body.strip() == b"ok":
        return ProbeResult(outcome=Outcome.OK)
    if status >= 500:
        return ProbeResult(outcome=Outcome.SERVER_ERROR, detail=f"HTTP {status}")
    why = "the response does not look like that of a Kubernetes API server"
    if status in (401, 403):
        why = "the API server rejects anonymous requests to /readyz"
    elif status == 429:
        why = "the API server is rate-limiting requests"
    return ProbeResult(outcome=Outcome.LOCAL, detail=f"HTTP {status}: {why}")


def outcome_of_challenge(
    definition: ProbeDefinition, status: int, header: Callable[[str], object]
) -> ProbeResult | None:
    """The result if a firewall has answered with a challenge, which is neither a pass nor a failure. `header` looks one up."""
    for name, firewall in CHALLENGE_HEADERS.items():
        if header(name):
            return ProbeResult(
                outcome=Outcome.LOCAL,
                answer=Answer.INCONCLUSIVE if definition.inferred else None,
                detail=f"HTTP {status}{path_clause(definition)}, a challenge from {firewall}",
                status=status,
                challenged=True,
            )
    return None


def outcome_of_response(definition: ProbeDefinition, status: int, location: str) -> ProbeResult:
    """Classifies the status line and `Location` header of the response to a probe from the policy."""
    outcome, why = (
        outcome_of_status(status, definition.statuses),
        why_redirect_proves_nothing(definition, status, location),
    )
    if outcome is Outcome.OK and not why:
        return ProbeResult(outcome=outcome)
    if status in CLIENT_CERTIFICATE_STATUSES and (definition.options or NO_OPTIONS).certificate_file:
        why = "which may be a rejection of the probe's client certificate"
    detail = f"HTTP {status}{path_clause(definition)}{f', {why}' if why else ''}"
    outcome = Outcome.LOCAL if why else outcome
    rejected = definition.has_secrets and outcome is Outcome.LOCAL and status != 429
    return ProbeResult(outcome=outcome, detail=detail, status=status, lacks_secret=rejected)


def path_clause(definition: ProbeDefinition) -> str:
    """Returns ` for /checkout`, or "" if the path is not worth naming. Leaves out the query, which may hold a key."""
    several = definition.options is not None and definition.options.more_paths
    named = several or (definition.subject.application and definition.path != "/")
    return f" for {one_line(definition.path.partition('?')[0], 80)}" if named else ""


def outcome_of_status(status: int, accepted: tuple[int, ...]) -> Outcome:
    """The class of an HTTP status. `accepted`: statuses that count as success; 200 to 299 if empty."""
    if status in accepted if accepted else 200 <= status <= 299:
        return Outcome.OK
    if status in BLOCKING_STATUSES:
        return Outcome.LOCAL
    if status >= 500:
        return Outcome.SERVER_ERROR
    return Outcome.WRONG_ANSWER
