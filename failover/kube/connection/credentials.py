"""Gives each request its identity: token, password or client certificate, and impersonation."""

import asyncio
import base64
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from failover.kube.connection.certificates import text_of
from failover.kube.connection.config import NEVER, ClusterConfig, Impersonation, Lifetime, token_claims
from failover.kube.connection.files import read_bytes
from failover.kube.connection.oidc import oidc_credential
from failover.kube.connection.plugins import Credential, run_plugin
from failover.model.errors import LocalFault
from failover.model.ports import Clock
from failover.secret_files import bearer_token

TOKEN_FILE_RELOAD_S = 30.0
RETRY_AFTER_FAILURE_S = 10.0
"""The wait before running a plugin again after it failed or its credential was refused. Each run costs about a second of CPU."""
HEADER_NAME_CHARS = frozenset("!#$&'*+-.^_`|~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz")


@dataclass(frozen=True, slots=True)
class RequestIdentity:
    """Headers and client certificate of one request."""

    headers: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    certificate_pem: str = field(default="", repr=False)
    key_pem: str = field(default="", repr=False)


class Credentials:
    """The identity for one cluster. Keeps the credential of a plugin or a file until shortly before it expires."""

    def __init__(self, config: ClusterConfig, clock: Clock) -> None:
        self._config = config
        self._clock = clock
        self._fixed = not (config.token_file or config.plugin or config.oidc)
        self._given = Credential(token=config.token, ends=NEVER if self._fixed else 0.0)
        self._renew_at = self._given.ends
        self._asked_at = 0.0
        self._problem = ""
        self._renewing: asyncio.Task[None] | None = None

    async def identity(self) -> RequestIdentity:
        """The identity for a request, renewed if due. Raises LocalFault if there is no valid credential.

        Cancelling the call does not stop a slow plugin: the next caller gets the result.
        """
        if self._unix_time() >= self._renew_at:
            if self._renewing is None:
                self._renewing = asyncio.create_task(self._renew())
            await asyncio.shield(self._renewing)
        if self._problem:
            raise LocalFault(self._problem, target=self._config.name)
        config, given = self._config, self._given
        return RequestIdentity(
            headers=tuple(self._headers()),
            certificate_pem=config.certificate_pem or given.certificate_pem,
            key_pem=config.key_pem or given.key_pem,
        )

    def forget(self) -> bool:
        """Forget the credential after a 401. False if there is no other: it is fixed, or the plugin gave it just now."""
        just_given = (
            self._config.plugin is not None and self._unix_time() - self._asked_at < RETRY_AFTER_FAILURE_S
        )
        if self._fixed or just_given:
            return False
        # The token stays: a request that has just waited for it would otherwise go out as nobody.
        self._given, self._renew_at = replace(self._given, ends=0.0), 0.0
        return True

    async def _renew(self) -> None:
        """Requests a new credential. If that fails, the old one is used until it expires."""
        config = self._config
        try:
            if config.plugin is not None:
                self._given = await run_plugin(config.plugin, config.name, self._clock)
                self._renew_at = self._given.renew_at
            elif config.oidc is not None:
                self._given = await asyncio.to_thread(oidc_credential, config.oidc, self._unix_time())
                self._renew_at = self._given.renew_at
            else:
                self._given = Credential(token=_read_token_file(config))
                self._renew_at = self._unix_time() + TOKEN_FILE_RELOAD_S
            self._problem = ""
        except LocalFault as error:
            self._problem = str(error) if self._given.ends <= self._unix_time() else ""
            self._renew_at = self._unix_time() + RETRY_AFTER_FAILURE_S
        finally:
            self._asked_at = self._unix_time()
            self._renewing = None

    def _headers(self) -> Iterator[tuple[str, str]]:
        config = self._config
        if self._given.token:
            yield "Authorization", f"Bearer {self._given.token}"
        elif config.username or config.password:
            pair = base64.b64encode(f"{config.username}:{config.password}".encode()).decode()
            yield "Authorization", f"Basic {pair}"
        if config.impersonation is not None:
            yield from impersonation_headers(config.impersonation)

    def _unix_time(self) -> float:
        """Wall time: tokens expire by the calendar."""
        return self._clock.now().wall.timestamp()

    def close(self) -> None:
        """End a plugin that still runs."""
        if self._renewing is not None:
            self._renewing.cancel()


def _read_token_file(config: ClusterConfig) -> str:
    """Reads the token file. Like kubectl, falls back to the kubeconfig's inline token if the file holds none."""
    try:
        text = text_of(read_bytes(Path(config.token_file)))
        return bearer_token(text, f"the token file {config.token_file}")
    except (OSError, LocalFault) as error:
        if config.token:
            return config.token
        if isinstance(error, OSError):
            sentence = f"the token file cannot be read: {config.token_file}: {error.strerror}"
            raise LocalFault(sentence) from None
        raise


def lifetimes(config: ClusterConfig) -> Iterator[Lifetime]:
    """The lifetimes of the client certificate, and of a token with expiry claims, such as one from `kubectl create token`."""
    yield from config.lifetimes
    with suppress(LocalFault, ValueError, KeyError, TypeError):
        claims = token_claims(_read_token_file(config) if config.token_file else config.token)
        yield Lifetime("token", float(claims["iat"]), float(claims["exp"]))


def impersonation_headers(who: Impersonation) -> Iterator[tuple[str, str]]:
    """The headers described under "User impersonation" in the Kubernetes documentation."""
    yield "Impersonate-User", who.user
    if who.uid:
        yield "Impersonate-Uid", who.uid
    for group in who.groups:
        yield "Impersonate-Group", group
    for key, values in who.extra:
        name = "".join(chr(one) if chr(one) in HEADER_NAME_CHARS else f"%{one:02X}" for one in key.encode())
        for value in values:
            yield f"Impersonate-Extra-{name}", value
