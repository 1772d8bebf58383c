"""The settings of one cluster from a kubeconfig: the address of its API server, and our credentials."""

import base64
import json
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from urllib.parse import urlsplit

from failover.kube.connection.files import ConfigEntry
from failover.model.expiry import ExpiryStage, expiry_stage

NEVER = float("inf")
CENTURY_S = 36_525 * 86400.0
CERTIFICATE = "client certificate"


def token_claims(token: str) -> dict[str, Any]:
    """The claims of a JSON Web Token, unverified; none for any other token."""
    with suppress(IndexError, ValueError, TypeError):
        return dict(json.loads(base64.urlsafe_b64decode(f"{token.split('.')[1]}==")))
    return {}


@dataclass(frozen=True, slots=True, kw_only=True)
class ExecPlugin:
    """A credential plugin: absolute path, arguments, and what the kubeconfig adds to its environment.

    `cluster_info`: what `provideClusterInfo` asks for, as JSON; "" for nothing.
    """

    command: str
    arguments: tuple[str, ...] = ()
    environment: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    api_version: str = "client.authentication.k8s.io/v1"
    install_hint: str = ""
    cluster_info: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Impersonation:
    """The identity to impersonate: the fields `as`, `as-uid`, `as-groups` and `as-user-extra`."""

    user: str
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: tuple[tuple[str, tuple[str, ...]], ...] = ()


@dataclass(frozen=True, slots=True)
class Lifetime:
    """The validity period of a kubeconfig credential, in Unix time."""

    what: str
    begins: float
    ends: float

    def expiry_stage_at(self, at: float) -> ExpiryStage:
        left_s, life_s = (
            min(max(seconds, 0.0), CENTURY_S) for seconds in (self.ends - at, self.ends - self.begins)
        )
        return expiry_stage(timedelta(seconds=left_s), timedelta(seconds=life_s))


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterConfig:
    """The address of an API server and the credentials for it. `repr` shows no secrets.

    `server` is the URL, with any path prefix and no trailing slash. `proxy` is the proxy's URL, or empty. `lifetimes` says when
    the client certificate is valid. `user` names the kubeconfig entry that the credentials come from, and `oidc` is that entry
    if its `auth-provider` supplies the token.
    """

    name: str
    server: str
    ca_pem: str = field(default="", repr=False)
    server_name: str = ""
    proxy: str = field(default="", repr=False)
    compression: bool = True
    token: str = field(default="", repr=False)
    token_file: str = ""
    username: str = ""
    password: str = field(default="", repr=False)
    certificate_pem: str = field(default="", repr=False)
    key_pem: str = field(default="", repr=False)
    plugin: ExecPlugin | None = None
    oidc: ConfigEntry | None = None
    impersonation: Impersonation | None = None
    lifetimes: tuple[Lifetime, ...] = ()
    user: str = ""

    @property
    def credential(self) -> str:
        """Describes the credential and where it comes from, for messages."""
        if self.token_file:
            return f"the token in {self.token_file}"
        if self.plugin is not None:
            return f"the credential returned by {self.plugin.command}"
        if self.oidc is not None:
            return f"the id-token in {self.user}"
        kind = "token" if self.token else "password" if self.username or self.password else CERTIFICATE
        return f"the {kind} in {self.user or 'the kubeconfig'}"

    def expired(self, at: float) -> bool:
        """True if the client certificate has expired. That is our fault, not the cluster's."""
        return any(one.what == CERTIFICATE and at >= one.ends for one in self.lifetimes)

    @property
    def host(self) -> str:
        return urlsplit(self.server).hostname or ""

    @property
    def port(self) -> int:
        return urlsplit(self.server).port or 443

    @property
    def path(self) -> str:
        """The API's path prefix, such as `/k8s/clusters/c-b`; "" if there is none."""
        return urlsplit(self.server).path
