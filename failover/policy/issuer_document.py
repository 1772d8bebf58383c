"""The `spec` of an Issuer document, and the checks of the addresses and keys that it leads to."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, Literal
from urllib.parse import urlsplit

from pydantic import BeforeValidator, Field, WithJsonSchema

from failover.model.errors import LocalFault
from failover.model.issuer import Grant, Issuer, claim_text
from failover.model.proxies import is_loopback
from failover.model.user import Role
from failover.policy.endpoints import url_problem
from failover.policy.fields import Document, Duration, Name, OneLine, quote_value
from failover.policy.text import NotText, decode_text

SESSION_MIN_S, SESSION_MAX_S = 1.0, 7 * 86400.0
DISCOVERY_PATH = "/.well-known/openid-configuration"
KEYS_BYTES_MAX = 1 << 20


def _parse_text(value: Any) -> str:
    if not isinstance(value, str | int) or not claim_text(value).isprintable():
        raise ValueError(
            f"must be one value, not {quote_value(value)}; for alternatives, write an entry for each"
        )
    return claim_text(value)


ClaimValue = Annotated[
    str, BeforeValidator(_parse_text), WithJsonSchema({"type": ["string", "integer", "boolean"]})
]


class GrantDocument(Document):
    """Each entry under an Issuer's `grants` gives a role to the people or pipelines with certain claims."""

    claims: dict[OneLine, ClaimValue] = Field(
        description="The token must have all these claims, such as `{groups: /on-call}`. A value must be equal, or "
        "be a member of the token's list. `email` counts only if the provider has verified it."
    )
    role: Literal["viewer", "responder", "admin"] = Field(description="As in a User.")
    applications: list[Name] = Field([], description="As in a User. Default: all applications.")


class IssuerSpec(Document):
    """An OpenID Connect provider whose people or pipelines may sign in."""

    url: OneLine = Field(
        description="The provider's issuer address, exactly as in the claim `iss` of its tokens."
    )
    audience: OneLine = Field(
        min_length=1,
        description="The claim `aud` that tokens must have. `failover login` uses it as the client ID.",
    )
    grants: list[GrantDocument] = Field(max_length=200, description="Who gets which role.")
    session: Duration = Field(
        12 * 3600.0,
        description="How long a sign-in lasts, at most `7d`. A shorter time also applies to earlier ones.",
    )
    deny: list[ClaimValue] = Field(
        [],
        description="Subjects (`sub`), user names or e-mail addresses that have no access, whatever the grants say.",
    )
    scopes: list[OneLine] = Field(
        ["openid", "profile", "email"], description="The scopes for which `failover login` asks."
    )
    ca_file: OneLine = Field(
        "", description="CA bundle for the provider's certificate. Default: the system's CAs."
    )
    keys_file: OneLine = Field(
        "",
        description="The provider's public keys as a JSON Web Key Set. With it, controllers never contact `url`.",
    )


def compile_issuer(name: str, spec: IssuerSpec, path_of: Callable[[str], str]) -> Issuer:
    grants = (
        Grant(
            claims=tuple(sorted(grant.claims.items())),
            role=Role(grant.role),
            applications=tuple(sorted(set(grant.applications))),
        )
        for grant in spec.grants
    )
    return Issuer(
        name=name,
        url=spec.url,
        audience=spec.audience,
        session_s=spec.session,
        grants=tuple(grants),
        deny=tuple(spec.deny),
        scopes=tuple(dict.fromkeys(("openid", *spec.scopes))),
        ca_file=path_of(spec.ca_file),
        keys_file=path_of(spec.keys_file),
    )


def provider_url_problem(url: str, *, issuer: str = "") -> str:
    """Why tokens or keys must not travel to or from this address; "" if they may.

    `issuer`: the provider that has named the address. Only one on loopback may name another on loopback without TLS.
    """
    if problem := url_problem(url):
        return problem
    if "@" in urlsplit(url).netloc:
        return "must not contain a user or password"
    if urlsplit(url).scheme == "https" or (is_on_loopback(url) and is_on_loopback(issuer or url)):
        return ""
    return "must begin with https://"


def is_on_loopback(url: str) -> bool:
    return is_loopback(urlsplit(url).hostname or "")


def read_keys_file(file: Path) -> list[dict[str, Any]]:
    """The keys in an Issuer's `keysFile`. Raises LocalFault."""
    try:
        with file.open("rb") as stream:
            return keys_in(json.loads(decode_text(stream.read(KEYS_BYTES_MAX))))
    except OSError as error:
        raise LocalFault(f"{file} cannot be read: {error.strerror}") from None
    except NotText, ValueError, RecursionError:
        raise LocalFault(f'{file} is not a JSON Web Key Set, which begins with {{"keys": [') from None


def keys_in(key_set: Any) -> list[dict[str, Any]]:
    """The members of a JSON Web Key Set. Raises ValueError."""
    keys = key_set.get("keys") if isinstance(key_set, dict) else None
    if not (isinstance(keys, list) and keys and all(isinstance(key, dict) for key in keys)):
        raise ValueError("the answer is not a JSON Web Key Set with a key")
    return keys


def endpoint_in(discovery: Any, name: str, issuer: str) -> str:
    """An address from the discovery document of the provider `issuer`. Raises ValueError."""
    if (own_name := discovery.get("issuer") if isinstance(discovery, dict) else None) != issuer:
        raise ValueError(
            f"the provider calls itself {quote_value(own_name)}; the Issuer's `url` must be the same"
        )
    if not isinstance(url := discovery.get(name), str):
        raise ValueError(f"the provider has no `{name}`")
    if problem := provider_url_problem(url, issuer=issuer):
        raise ValueError(f"the provider's `{name}` {problem}")
    return url
