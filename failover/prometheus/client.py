"""Asks Prometheus over HTTP, as the implementation of the `MetricsReader` port."""

import asyncio
import ssl
from dataclasses import dataclass
from functools import lru_cache, partial
from urllib.parse import quote, urlencode

import aiohttp
from yarl import URL

from failover.model.errors import LocalFault, Rejected, TargetError, Unavailable
from failover.model.ports import Clock
from failover.model.probe_options import NO_OPTIONS
from failover.model.traffic import CloudIdentity, Prometheus, ResultSeries
from failover.notifiers.sender import OwnThreadResolver, in_thread
from failover.policy.certificates import read_certificates
from failover.policy.endpoints import read_authorization
from failover.probes.credentials import read_secrets
from failover.prometheus.answers import error_of, series_in
from failover.prometheus.cloud_identities import CloudCredentials, CloudProof
from failover.supervision import cancel_and_wait
from failover.tls_trust import client_context

ANSWER_BYTES_MAX = 256 * 1024
FILES_KEPT_S = 10.0
"""Secret files are read again after this time, so a new secret needs no restart."""
EVALUATION_TIMEOUT = "5s"


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class _Access:
    headers: dict[str, str]
    secrets: tuple[str, ...]
    tls: ssl.SSLContext | bool
    proof: CloudProof | None


class PrometheusClient:
    """Keeps its connections open. It follows no redirect and uses no proxy, so secrets go to the source's `url` alone."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._session: aiohttp.ClientSession | None = None
        self._access: dict[Prometheus, tuple[float, asyncio.Task[_Access | TargetError]]] = {}
        self._clouds: dict[CloudIdentity, CloudCredentials] = {}

    async def query(self, source: Prometheus, query: str) -> tuple[ResultSeries, ...]:
        access = await self._access_to(source)
        # aiohttp's own messages may quote headers.
        try:
            status, body = await self._get(source, query, access)
        except aiohttp.ClientConnectorCertificateError:
            raise LocalFault(
                "Prometheus's certificate is not trusted, has expired, or is for another host name; "
                "to trust a private CA, set `caFile`"
            ) from None
        except aiohttp.ClientSSLError:
            raise Unavailable(f"the TLS handshake with Prometheus fails{_certificate_hint(source)}") from None
        except aiohttp.ClientConnectorDNSError:
            raise Unavailable("Prometheus's host name does not resolve") from None
        except aiohttp.ClientConnectorError:
            raise Unavailable("Prometheus cannot be reached") from None
        except aiohttp.ClientError, OSError, ValueError:
            raise Unavailable(
                f"Prometheus sends no complete HTTP response{_certificate_hint(source)}"
            ) from None
        if status != 200:
            raise error_of(status, body, access.secrets)
        if len(body) > ANSWER_BYTES_MAX:
            raise Rejected(f"the result is larger than {ANSWER_BYTES_MAX >> 10} KiB: aggregate it with `sum`")
        return series_in(body, source.cluster_label, self._clock.now().wall.timestamp())

    async def close(self) -> None:
        await cancel_and_wait(*(reading for _, reading in self._access.values()))
        self._access.clear()
        if self._session is not None:
            await self._session.close()

    async def _access_to(self, source: Prometheus) -> _Access:
        """All queries share one reading, also one that failed, so that a cloud's token service is asked rarely."""
        mono, known = self._clock.now().mono, self._access.get(source)
        if known is None or (known[1].done() and mono - known[0] > FILES_KEPT_S):
            identity = source.identity
            cloud = self._clouds.setdefault(identity, CloudCredentials(identity)) if identity else None
            known = self._access[source] = (mono, asyncio.ensure_future(_read_in_thread(source, cloud)))
        if isinstance(access := await asyncio.shield(known[1]), TargetError):
            raise access.with_traceback(None)
        return access

    async def _get(self, source: Prometheus, query: str, access: _Access) -> tuple[int, bytes]:
        self._session = self._session or aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(resolver=OwnThreadResolver(), limit=0),
            cookie_jar=aiohttp.DummyCookieJar(),
            headers={"User-Agent": "failover", "Accept-Encoding": "identity"},
            auto_decompress=False,
        )
        # A signature covers the URL as it is sent, so it is encoded once, in the form that Amazon expects.
        parameters = urlencode({"query": query, "timeout": EVALUATION_TIMEOUT}, quote_via=quote)
        url = f"{URL(f'{source.url}/api/v1/query')}?{parameters}"
        async with self._session.get(
            URL(url, encoded=True),
            headers={**access.headers, **(access.proof.headers_for(url) if access.proof else {})},
            ssl=access.tls,
            allow_redirects=False,
        ) as response:
            body = bytearray()
            while len(body) <= ANSWER_BYTES_MAX and (part := await response.content.read(ANSWER_BYTES_MAX)):
                body += part
            return response.status, bytes(body)


def _certificate_hint(source: Prometheus) -> str:
    return (
        "; if it demands a client certificate, check `clientCertFile`"
        if source.url.startswith("https:")
        else ""
    )


async def _read_in_thread(source: Prometheus, cloud: CloudCredentials | None) -> _Access | TargetError:
    try:
        return await in_thread(partial(_read_access, source, cloud))
    except TargetError as error:
        return error


def _read_access(source: Prometheus, cloud: CloudCredentials | None) -> _Access:
    if source.identity and not source.identity.may_be_sent_to(source.url):
        raise LocalFault(
            "the controller's own Google token is sent only to https://monitoring.googleapis.com"
        )
    options, certificates = source.options or NO_OPTIONS, read_certificates(source.ca_file)
    loaded, (authorization, secrets) = read_secrets(options, certificates), read_authorization(source)
    proof = cloud.refresh() if cloud else None
    from_files = [
        value for header, (_, value) in zip(options.headers, loaded.headers, strict=True) if header.file
    ]
    return _Access(
        headers=dict(loaded.headers) | ({"Authorization": authorization} if authorization else {}),
        # A server may quote a token without the word "Bearer" before it.
        secrets=(
            *secrets,
            *from_files,
            *(value.split()[-1] for value in from_files),
            *(proof.secrets if proof else ()),
        ),
        tls=loaded.tls or _tls(certificates),
        proof=proof,
    )


@lru_cache(maxsize=256)
def _tls(certificates: str) -> ssl.SSLContext:
    return client_context(cadata=certificates or None)
