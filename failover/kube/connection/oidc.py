"""Supplies the id-token for a person's kubeconfig that uses `auth-provider: oidc`, as when they run `failover join`.

The official `kubernetes` library (the "client") refreshes an expired token. It gets a copy of one user entry, never the file.
Left to itself it would trust any issuer, refresh a token that is valid for five more minutes, and rewrite the kubeconfig
without its comments.
"""

import base64
import fcntl
import ssl
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from failover.kube.connection.certificates import parse_ca_bundle
from failover.kube.connection.config import token_claims
from failover.kube.connection.files import (
    ConfigEntry,
    load,
    read_inline_or_file,
    update_auth_provider,
    with_auth_provider,
)
from failover.kube.connection.plugins import Credential, mask_secrets, plain_line
from failover.model.errors import LocalFault
from failover.secret_files import bearer_token
from failover.supervision import start_thread

RENEW_AHEAD_S = 10.0
"""How long before its expiry an id-token is refreshed. kubectl uses the same value."""
TIMEOUT_S = 30.0
ISSUER_CA_FIELD = "idp-certificate-authority"
EXPIRED_JWT = "e30.eyJleHAiOjB9.x"
"""A token with the claims {"exp": 0}, which makes the client refresh."""


def oidc_credential(user: ConfigEntry, now: float) -> Credential:
    """The user's id-token. An expired one is refreshed, and the new tokens go into the user's file. Blocks; raises LocalFault."""
    stored = _credential(_settings(user))
    if now < stored.renew_at:
        return stored
    try:
        # Opened for writing first: a refresh token that the issuer replaces and we cannot save would log the person out.
        with user.file.open("r+b") as file:
            fcntl.flock(file, fcntl.LOCK_EX)  # contexts share a user, and a refresh token may serve only once
            settings = _settings(user)
            if now >= _credential(settings).renew_at:
                _renew(user, settings)
            return _credential(_settings(user))
    except OSError as error:
        raise LocalFault(
            f"{user}: the id-token has expired, and a new one cannot be saved in this file: {error.strerror}"
        ) from None


def _settings(user: ConfigEntry) -> ConfigEntry:
    """Reads the provider's `config` from the file again, because kubectl and helm may have refreshed the tokens."""
    provider = load([str(user.file)]).entry("user", user.name).fields.get("auth-provider")
    config = provider.get("config") if isinstance(provider, dict) else None
    if not isinstance(config, dict):
        raise LocalFault(f"{user}: auth-provider 'oidc' has no config; log in again")
    return replace(user, fields=config)


def _credential(settings: ConfigEntry) -> Credential:
    if not settings.text("id-token"):
        return Credential(ends=0.0, renew_at=0.0)
    token = bearer_token(settings.text("id-token"), f"{settings}: id-token")
    ends = token_claims(token).get("exp")
    if not isinstance(ends, int | float):
        raise LocalFault(f"{settings}: id-token is not a JSON Web Token with an expiry; log in again")
    return Credential(token=token, ends=ends, renew_at=ends - RENEW_AHEAD_S)


def _renew(user: ConfigEntry, settings: ConfigEntry) -> None:
    """Saves a new `id-token` and `refresh-token` in the user's file."""
    for key in ("refresh-token", "idp-issuer-url", "client-id"):
        if not settings.text(key):
            raise LocalFault(f"{settings} has no valid id-token, and no {key} to get one; log in again")
    issuer = settings.text("idp-issuer-url").rstrip("/")
    if not issuer.startswith("https://"):
        raise LocalFault(f"{settings}: idp-issuer-url {issuer!r} is not an https address")
    config = {key: settings.text(key) for key in ("client-id", "client-secret", "refresh-token")} | {
        "id-token": EXPIRED_JWT,
        "idp-issuer-url": issuer,
        f"{ISSUER_CA_FIELD}-data": base64.b64encode(_issuer_ca_bundle(settings).encode()).decode(),
    }
    # A file that cannot be edited must be refused before the refresh token is spent.
    with_auth_provider(user, dict.fromkeys(("id-token", "refresh-token"), "new"))
    error, answer = _refresh(config)
    tokens = {key: str(answer.get(key.replace("-", "_")) or "") for key in ("id-token", "refresh-token")}
    if any(tokens.values()):  # a new refresh-token is saved even alone: the old one is spent
        update_auth_provider(user, {key: token for key, token in tokens.items() if token})
    if not tokens["id-token"]:
        why = _describe_refusal(answer) if answer else _describe_failure(error)
        for secret in filter(None, map(settings.text, ("refresh-token", "client-secret", "id-token"))):
            why = why.replace(secret, "…")
        raise LocalFault(
            f"{settings}: the id-token cannot be refreshed at {issuer}: {mask_secrets(plain_line(why))}"
        )


def _issuer_ca_bundle(settings: ConfigEntry) -> str:
    """The certificates that may vouch for the issuer, as PEM: the kubeconfig's, or else the system's."""
    if settings.text(f"{ISSUER_CA_FIELD}-data"):  # for kubectl, it comes before the file
        bundle = read_inline_or_file(
            replace(settings, fields={**settings.fields, ISSUER_CA_FIELD: ""}), ISSUER_CA_FIELD
        )
    elif settings.text(ISSUER_CA_FIELD):
        named = Path(settings.text(ISSUER_CA_FIELD)).absolute()  # kubectl looks in the working directory
        fields = {ISSUER_CA_FIELD: str(named)} if named.exists() else settings.fields
        bundle = read_inline_or_file(replace(settings, fields=fields), ISSUER_CA_FIELD)
    else:
        system = ssl.get_default_verify_paths()
        files = [Path(system.cafile or ""), *(Path(system.capath).glob("*.[0-9]") if system.capath else ())]
        bundle = b"\n".join(file.read_bytes() for file in files if file.is_file())
    try:
        return parse_ca_bundle(bundle)
    except LocalFault as error:
        raise LocalFault(f"{settings}: {ISSUER_CA_FIELD} is needed to verify the issuer: {error}") from None


def _refresh(config: Mapping[str, str]) -> tuple[BaseException | None, dict[str, Any]]:
    """Has the client refresh the token. Returns the client's error, if any, and the token endpoint's response with its HTTP
    `status`. The client has no timeout, so it runs in a thread.
    """
    from kubernetes.client import Configuration
    from kubernetes.config import kube_config

    from failover.kube.connection.oidc_session import DiscoveryClient, TokenSession

    vars(kube_config).update(ApiClient=DiscoveryClient, OAuth2Session=TokenSession)
    answer: dict[str, Any] = {}
    only: dict[str, Any] = {
        "clusters": [{"name": "only", "cluster": {}}],
        "users": [{"name": "only", "user": {"auth-provider": {"name": "oidc", "config": config}}}],
        "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}],
    }

    def refresh() -> None:
        TokenSession.answer.set(answer)
        kube_config.KubeConfigLoader(only, "only").load_and_set(Configuration())  # type: ignore[no-untyped-call]

    try:
        return start_thread(refresh).exception(TIMEOUT_S), answer
    except TimeoutError:
        return TimeoutError(f"no answer within {TIMEOUT_S:.0f} s"), {}


def _describe_refusal(answer: Mapping[str, Any]) -> str:
    """Why the token endpoint gave no id-token."""
    if not answer.get("error"):
        return f"the issuer's token endpoint answers {answer['status']}, with no id_token"
    said = ": ".join(str(answer[key]) for key in ("error", "error_description") if answer.get(key))
    if answer["error"] == "invalid_client":
        return f"the issuer refuses the client ({said}); check client-id and client-secret"
    return f"the issuer refuses the refresh-token ({said}); log in again"


def _describe_failure(error: BaseException | None) -> str:
    """Why the token endpoint was not reached."""
    first = error
    while first and (earlier := first.__cause__ or first.__context__):
        first = earlier
    if isinstance(first, ssl.SSLCertVerificationError):
        return f"the issuer's certificate is not trusted ({first.verify_message}); set its CA in {ISSUER_CA_FIELD}"
    if isinstance(first, OSError):
        return f"the issuer cannot be reached: {first.strerror or first}"
    if getattr(error, "error", None) == "insecure_transport":
        return "the issuer's token endpoint is not an https address"
    if status := getattr(error, "status", None):
        return f"the issuer answers {status} for /.well-known/openid-configuration; check idp-issuer-url"
    if isinstance(error, KeyError):
        return f"the issuer's response has no {error.args[0]}"
    return "the server does not answer as an OpenID Connect issuer"
