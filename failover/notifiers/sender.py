"""Sends notifications over HTTP or through the apprise library, as the implementation of the `Sender` interface.

A notifier is a destination in the policy, and its receiver is the service behind it, such as PagerDuty. The files with a
notifier's URL and secret are read for each message, so a new secret needs no restart.
"""

import asyncio
import os
import socket
import ssl
from collections.abc import Callable
from concurrent.futures import Future
from functools import lru_cache, partial
from urllib.parse import urlsplit
from urllib.request import getproxies

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult

from failover.model.errors import LocalFault, OutcomeUnknown, Unavailable
from failover.model.notifier import Message, Notifier, NotifierEndpoint, NotifierType
from failover.model.ports import Clock
from failover.notifiers.by_apprise import parse_services, send_by_apprise
from failover.paging.requests import REQUESTS, PagerRequest, ReceiverAnswer, require_accepted
from failover.policy.certificates import read_certificates
from failover.policy.endpoints import read_endpoint
from failover.supervision import start_thread
from failover.tls_trust import client_context

DEADLINE_S = 10.0
APPRISE_DEADLINES = 3
"""apprise gets this multiple of the usual deadline, because mail servers can be slow."""
ANSWER_BYTES_MAX = 4096


class OwnThreadResolver(AbstractResolver):
    """The system's resolver, outside the loop's shared workers."""

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        found = await in_thread(lambda: socket.getaddrinfo(host, port, family, socket.SOCK_STREAM))
        flags = socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
        return [
            ResolveResult(
                hostname=host, host=str(address[0]), port=port, family=kind, proto=protocol, flags=flags
            )
            for kind, _, protocol, _, address in found
        ]

    async def close(self) -> None:
        """Do nothing: the resolver holds no resources."""


class NetworkSender:
    """Sends each message over a new connection, because a connection that was idle for days may be dead."""

    def __init__(self, clock: Clock, *, deadline_s: float = DEADLINE_S) -> None:
        self._clock, self._deadline_s = clock, deadline_s
        self._threads: dict[str, Future[None]] = {}

    async def check(self, notifier: Notifier) -> str:
        """Check that the notifier's files are usable, without sending anything. Return a warning, or "" if there is none."""
        endpoint, warning = await in_thread(partial(read_endpoint, notifier))
        if notifier.type is NotifierType.APPRISE:
            await in_thread(partial(parse_services, endpoint.url))
        elif endpoint.url.startswith("https"):
            await in_thread(partial(read_certificates, notifier.ca_file))
        return warning

    async def is_cut_off(self, notifier: Notifier) -> bool:
        """Whether a test connection finds no network path to the receiver. False with a proxy or apprise, where the path is
        unknown.
        """
        if notifier.type is NotifierType.APPRISE or {"http", "https"} & getproxies().keys():
            return False
        try:
            endpoint, _ = await in_thread(partial(read_endpoint, notifier))
            url = urlsplit(endpoint.url)
            address = (url.hostname, url.port or (443 if url.scheme == "https" else 80))
            async with asyncio.timeout(self._deadline_s):
                await in_thread(lambda: socket.create_connection(address, self._deadline_s / 2).close())
        except LocalFault, ValueError, ConnectionError:  # a refusal has come over the network
            return False
        except OSError:
            return True
        return False

    async def send(self, notifier: Notifier, message: Message) -> None:
        deadline_s = self._deadline_s * (APPRISE_DEADLINES if notifier.type is NotifierType.APPRISE else 1)
        try:
            async with asyncio.timeout(deadline_s):
                endpoint, _ = await in_thread(partial(read_endpoint, notifier))
                if notifier.type is NotifierType.APPRISE:
                    return await self._by_apprise(notifier, endpoint, message)
                request = REQUESTS[notifier.type](message, endpoint, self._clock.now().wall)
                answer = await _post(request, notifier.ca_file)
        except TimeoutError:
            raise OutcomeUnknown(f"the receiver does not answer within {deadline_s:g} s") from None
        return require_accepted(notifier.type, answer, endpoint, self._clock.now().wall)

    async def _by_apprise(self, notifier: Notifier, endpoint: NotifierEndpoint, message: Message) -> None:
        """Send through apprise in a thread. A hung thread cannot be stopped, so later messages fail until it ends, to preserve
        their order.
        """
        if (last := self._threads.get(notifier.name)) is not None and not last.done():
            raise Unavailable(
                "apprise is still waiting for the answer to an earlier message, so this message was not sent"
            )
        self._threads[notifier.name] = start_thread(partial(send_by_apprise, endpoint.url, message))
        await asyncio.wrap_future(self._threads[notifier.name])


@lru_cache(maxsize=8)
def _tls(certificates: str) -> ssl.SSLContext:
    return client_context(cadata=certificates or None)


async def _post(request: PagerRequest, ca_file: str) -> ReceiverAnswer:
    """POST the request and return the response. Raises a reworded TargetError, because aiohttp's messages contain the URL."""
    host = urlsplit(request.url).hostname or ""
    tls = (
        await in_thread(lambda: _tls(read_certificates(ca_file))) if request.url.startswith("https") else True
    )
    connector = aiohttp.TCPConnector(resolver=OwnThreadResolver(), ssl=tls)
    local = host in ("localhost", "::1") or host.startswith("127.")
    headers = {"Content-Type": "application/json", "User-Agent": "failover", **request.headers}
    try:
        async with (
            aiohttp.ClientSession(connector=connector, trust_env=not local) as session,
            session.post(request.url, data=request.body, headers=headers, allow_redirects=False) as response,
        ):
            body = b""
            while len(body) < ANSWER_BYTES_MAX and (part := await response.content.read(ANSWER_BYTES_MAX)):
                body += part
            return ReceiverAnswer(
                status=response.status, body=body, retry_after=response.headers.get("Retry-After", "")
            )
    except aiohttp.ClientConnectorCertificateError:
        sentence = (
            "the receiver's certificate is not trusted, has expired, or is for another "
            "host name; to trust a private CA, set `caFile`"
        )
        raise LocalFault(sentence) from None
    except aiohttp.ClientSSLError:
        raise Unavailable("the TLS handshake with the receiver fails") from None
    except aiohttp.ClientProxyConnectionError, aiohttp.ClientHttpProxyError:
        raise Unavailable(
            "cannot connect to the receiver through the proxy in $HTTPS_PROXY or $HTTP_PROXY"
        ) from None
    except aiohttp.ClientConnectorError as error:
        number = error.os_error.errno or 0
        named = isinstance(error, aiohttp.ClientConnectorDNSError)
        why = (
            "the receiver's host name does not resolve"
            if named
            else os.strerror(number).lower()
            if number > 0
            else "no address answers"
        )
        raise Unavailable(f"the receiver cannot be reached: {why}") from None
    except aiohttp.ClientResponseError:
        raise OutcomeUnknown("the receiver's response is not valid HTTP") from None
    except ValueError:
        raise LocalFault(
            "the URL cannot be used: it is invalid, or it contains a password although `secretFile` provides a token"
        ) from None
    except aiohttp.ClientError, OSError:
        raise OutcomeUnknown(
            "the connection to the receiver was interrupted before the response arrived"
        ) from None


async def in_thread[T](call: Callable[[], T]) -> T:
    return await asyncio.wrap_future(start_thread(call))
