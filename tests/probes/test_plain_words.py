"""A failed probe says what happened in plain words. The HTTP library's own text stays beside it, for JSON."""

import errno
import socket
import ssl

import aiohttp
import pytest
from aiohttp.client_reqrep import ConnectionKey

from failover.model.observation import Outcome
from failover.probes.classify import outcome_of_error, readable_detail
from failover.web.clocks import may_be_clock_error

KEY = ConnectionKey("192.0.2.1", 443, True, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), None, None, None)


def not_connected(number: int) -> aiohttp.ClientConnectorError:
    return aiohttp.ClientConnectorError(KEY, OSError(number, "Connect call failed ('192.0.2.1', 443)"))


def expired() -> aiohttp.ClientConnectorCertificateError:
    said = "[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed: certificate has expired (_ssl.c:992)"
    error = ssl.SSLCertVerificationError(1, said)
    error.verify_message = "certificate has expired"
    return aiohttp.ClientConnectorCertificateError(KEY, error)


@pytest.mark.parametrize(
    ("error", "detail"),
    [
        (not_connected(errno.ECONNREFUSED), "the connection was refused"),
        (not_connected(errno.EHOSTUNREACH), "there is no route to the host"),
        (
            not_connected(errno.EMFILE),
            "the probe request could not be sent because of a local problem: too many open files",
        ),
        (socket.gaierror(socket.EAI_NONAME, "Name or service not known"), "the host name does not resolve"),
        (TimeoutError(), "no answer came in time"),
        (aiohttp.ServerDisconnectedError(), "the connection closed without a complete answer"),
        (expired(), "the certificate is not accepted: certificate has expired"),
    ],
)
def test_an_error_becomes_a_sentence_and_keeps_its_own_text(error: Exception, detail: str) -> None:
    result = outcome_of_error(error)
    assert result.detail == detail
    assert result.error.startswith(type(error).__name__)


def test_a_vantage_with_a_wrong_clock_still_recognises_an_expired_certificate() -> None:
    assert may_be_clock_error(outcome_of_error(expired()).detail)


@pytest.mark.parametrize("error", [not_connected(errno.ECONNREFUSED), TimeoutError(), expired()])
def test_the_python_error_of_an_older_vantage_gets_the_same_words(error: Exception) -> None:
    result = outcome_of_error(error)
    assert readable_detail(result.outcome, f"{result.error} at south-1") == f"{result.detail} at south-1"


def test_other_details_of_a_vantage_stay_as_they_are() -> None:
    assert readable_detail(Outcome.WRONG_ANSWER, "HTTP 404 at south-1") == "HTTP 404 at south-1"
