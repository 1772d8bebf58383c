"""Creates and checks the bearer tokens of vantages, clusters and users. Only their SHA-256 is stored."""

import hashlib
import hmac
import secrets
from collections.abc import Iterable

from failover.model.ids import ClusterName, VantageName
from failover.model.policy import ClusterEntry, Policy, VantageEntry
from failover.model.user import User

TOKEN_BYTES = 32


def new_token() -> str:
    """A new token: 43 URL-safe characters, 256 random bits."""
    return secrets.token_urlsafe(TOKEN_BYTES)


def token_digest(token: str) -> str:
    """The digest that a policy holds as `tokenSHA256`."""
    return hashlib.sha256(token.encode(errors="surrogateescape")).hexdigest()


def authenticate(policy: Policy, name: str, header: str) -> VantageEntry | None:
    """The vantage with this name, if the `Authorization` header has a token of it."""
    found = next((entry for entry in policy.fleet.vantages if entry.name == VantageName(name)), None)
    if found is None or not _has_valid_token(header, (found.token_sha256, *found.more_token_sha256)):
        return None
    return found


def authenticate_cluster(policy: Policy, name: str, header: str) -> ClusterEntry | None:
    """The cluster with this name, if the `Authorization` header has a heartbeat token of it."""
    found = next((entry for entry in policy.fleet.clusters if entry.name == ClusterName(name)), None)
    if found is None or not _has_valid_token(header, (found.heartbeat_sha256, *found.more_heartbeat_sha256)):
        return None
    return found


def find_user_by_token(users: Iterable[User], token: str) -> User | None:
    """The user who has this token, also if it has expired. Compares in constant time."""
    shown = token_digest(token.strip())
    return next(
        (
            one
            for one in users
            if token and any(hmac.compare_digest(digest, shown) for digest in one.token_sha256)
        ),
        None,
    )


def bearer_in(header: str) -> str:
    """The token of an `Authorization` header; "" for none."""
    scheme, _, token = header.partition(" ")
    return token if scheme.lower() == "bearer" else ""


def _has_valid_token(header: str, digests: Iterable[str]) -> bool:
    """True if the header has a token with one of these digests. Compares in constant time."""
    if not (token := bearer_in(header)):
        return False
    shown = token_digest(token.strip())
    return any(hmac.compare_digest(digest.lower(), shown) for digest in digests if digest)
