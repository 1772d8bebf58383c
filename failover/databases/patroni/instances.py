"""The REST API of one Patroni instance: at a URL, or behind the pods' proxy of an API server."""

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp

from failover.kube.cluster import KubeCluster
from failover.kube.connection.responses import MissingPermission
from failover.kube.connection.transport import ApiResponse
from failover.kube.direct import proxy_name, proxy_path
from failover.model.connections import why_connection_failed
from failover.model.databases import Database, DatabaseMember
from failover.model.errors import Conflict, LocalFault, OutcomeUnknown, Rejected, Unavailable
from failover.model.permit import Permit
from failover.model.ports import Clock
from failover.policy.certificates import read_certificates
from failover.secret_files import read_private_file
from failover.tls_trust import client_context

TIMEOUT_S, CONNECT_S = 10.0, 3.0
BODY_MAX = 1 << 20
REFUSALS = {
    401: "Patroni requires the USER:PASSWORD of its restapi.authentication: put them into `credentialsFile`",
    403: "Patroni refuses this machine: add it to restapi.allowlist, and do not require a client certificate",
}
PROXY_REFUSED = (
    "Patroni refuses changes through the API server's proxy, which does not forward "
    "passwords: give the member `urls` and a `credentialsFile`, or let "
    "restapi.allowlist admit the API server without a password"
)


class PatroniClient:
    """The connections to the URLs of one database. Raises LocalFault for an unusable `caFile`."""

    def __init__(self, database: Database, clock: Clock) -> None:
        self._credentials_file, self._clock = database.credentials_file, clock
        bundle = read_certificates(database.ca_file)
        self._tls = client_context(cadata=bundle or None)
        self._session: aiohttp.ClientSession | None = None
        self._answered: set[str] = set()

    async def request(
        self, url: str, path: str, body: Any = None, permit: Permit | None = None
    ) -> ApiResponse:
        """Sends a GET, or a PATCH if there is a body. Only a PATCH needs the password, which is reread each time."""
        headers = {} if body is None else self._authorization()
        self._session = self._session or aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(force_close=True, ssl=self._tls),
            timeout=aiohttp.ClientTimeout(total=TIMEOUT_S, connect=CONNECT_S),
            cookie_jar=aiohttp.DummyCookieJar(),
        )
        if permit is not None and not permit.is_valid_at(self._clock.now().mono):
            raise Conflict(
                f"{url}: this controller's time limit for making the change as leader expired "
                "before the request was sent; nothing was changed"
            )
        try:
            async with self._session.request(
                "GET" if body is None else "PATCH",
                url + path,
                json=body,
                headers=headers,
                allow_redirects=False,
            ) as response:
                data = b""
                while len(data) <= BODY_MAX and (part := await response.content.readany()):
                    data += part
                answer = ApiResponse(response.status, {}, data)
        except aiohttp.ClientConnectorCertificateError as error:
            raise LocalFault(
                f"{why_connection_failed(error)}; set `caFile` to the CA that issued the certificate"
            ) from None
        except aiohttp.ClientConnectorDNSError, aiohttp.InvalidURL:
            if url in self._answered:  # the lost region may have served that name
                raise Unavailable(f"the host name of {url} no longer resolves") from None
            raise LocalFault(f"the host name of {url} cannot be resolved; check `urls`") from None
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
            raise Unavailable(f"{url} cannot be reached ({why_connection_failed(error)})") from None
        except (TimeoutError, aiohttp.ClientError, OSError) as error:
            kind = Unavailable if permit is None else OutcomeUnknown
            raise kind(f"{url} gave no usable answer ({why_connection_failed(error)})") from None
        self._answered.add(url)
        if answer.status in REFUSALS:
            raise LocalFault(f"{url}: {REFUSALS[answer.status]} ({answer.status})")
        return answer

    def _authorization(self) -> dict[str, str]:
        if not self._credentials_file:
            return {}
        pair = read_private_file(Path(self._credentials_file), "credentials file").strip()
        if b":" not in pair or b"\n" in pair:
            raise LocalFault(
                f"the credentials file {self._credentials_file} must hold one line, USER:PASSWORD"
            )
        return {"Authorization": f"Basic {base64.b64encode(pair).decode()}"}

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()


@dataclass(frozen=True, slots=True)
class PatroniAtUrl:
    client: PatroniClient
    name: str

    async def get(self, path: str) -> dict[str, Any]:
        return _parse_json_object(self.name, path, await self.client.request(self.name, path))

    async def patch_config(self, permit: Permit, cluster_uid: str, body: dict[str, Any]) -> None:
        _require_accepted(self.name, await self.client.request(self.name, "/config", body, permit))

    async def prove_access(self) -> None:
        """Tests write access with an empty patch, which Patroni authenticates and then refuses with 400. Raises TargetError."""
        answer = await self.client.request(self.name, "/config", {})
        if answer.status not in (200, 400):
            raise Rejected(
                f"{self.name} answers HTTP {answer.status} to PATCH /config: allow that request to reach Patroni"
            )


@dataclass(frozen=True, slots=True)
class PatroniInPod:
    cluster: KubeCluster
    member: DatabaseMember
    name: str

    @property
    def proxy_name(self) -> str:
        return proxy_name(self.member.api_scheme, self.name, self.member.api_port)

    def _path(self, path: str) -> str:
        return proxy_path(self.member.namespace, self.proxy_name, path)

    async def get(self, path: str) -> dict[str, Any]:
        return _parse_json_object(self.name, path, await self.cluster.direct.read_from_pod(self._path(path)))

    async def patch_config(self, permit: Permit, cluster_uid: str, body: dict[str, Any]) -> None:
        with self._explain_refusals():
            answer = await self.cluster.direct.write_to_pod(
                permit, cluster_uid, "PATCH", self._path("/config"), body
            )
        _require_accepted(self.name, answer)

    async def prove_access(self) -> None:
        """As `PatroniAtUrl.prove_access`."""
        with self._explain_refusals():
            await self.cluster.direct.try_pod("PATCH", self._path("/config"), {})

    @contextmanager
    def _explain_refusals(self) -> Iterator[None]:
        """Attributes a refusal that names no permission to Patroni, since the API server just accepted the credentials for a read."""
        try:
            yield
        except MissingPermission:
            raise
        except LocalFault:
            raise LocalFault(f"{self.name}: {PROXY_REFUSED}") from None


def _parse_json_object(name: str, path: str, answer: ApiResponse) -> dict[str, Any]:
    if answer.status != 200:
        raise Unavailable(f"{name} answers HTTP {answer.status} to the Patroni request GET {path}")
    try:
        found = json.loads(answer.body)
    except ValueError, RecursionError:
        found = None
    if not isinstance(found, dict):
        raise Unavailable(f"{name} did not return a valid Patroni response to GET {path}")
    return found


def _require_accepted(name: str, answer: ApiResponse) -> None:
    if answer.status != 200:
        kind = Conflict if answer.status == 409 else OutcomeUnknown if answer.status >= 500 else Rejected
        raise kind(f"{name} answers HTTP {answer.status} to the Patroni request PATCH /config")
