"""Checks an identity provider's token with PyJWT. Addresses and keys that a token itself carries are ignored."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import jwt

from failover.model.errors import BadToken
from failover.model.issuer import Issuer
from failover.model.text import join_abbreviated, one_line

ALGORITHMS = (*(f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)), "EdDSA")
"""Only asymmetric ones. With a symmetric one, anybody could sign with the provider's public key as the secret."""
CLOCK_SKEW_S = 30
SUBJECT_MAX = 255
"""The limit of OpenID Connect."""
QUOTED_MAX = 120


class UnknownKey(BadToken):
    """The provider may have a new key."""


@dataclass(frozen=True, slots=True, kw_only=True)
class UnverifiedToken:
    """Says which key and which Issuers to try, and proves nothing."""

    text: str
    algorithm: str
    key_id: str | None
    claims: Mapping[str, Any]


def parse_token(text: str) -> UnverifiedToken:
    """Raises BadToken."""
    try:
        header, claims = (
            jwt.get_unverified_header(text),
            jwt.decode(text, options={"verify_signature": False}),
        )
    except jwt.PyJWTError, ValueError, RecursionError:
        raise BadToken("the identity token is not a JWT: send the provider's ID token") from None
    if (algorithm := header.get("alg")) not in ALGORITHMS:
        raise BadToken(
            f"the identity token's algorithm {_quoted(algorithm)} is refused: the provider must "
            "sign with a private key, as with RS256 or ES256"
        )
    return UnverifiedToken(text=text, algorithm=algorithm, key_id=header.get("kid"), claims=claims)


def issuers_for(token: UnverifiedToken, issuers: Iterable[Issuer]) -> list[Issuer]:
    """Several clusters can share an issuer address, so there may be more than one. Raises BadToken."""
    url, audience = token.claims.get("iss"), token.claims.get("aud")
    if not (with_url := [issuer for issuer in issuers if issuer.url == url]):
        raise BadToken(
            f"the identity token's issuer {_quoted(url)} is not the `url` of any Issuer in the policy"
        )
    if not audience:
        raise BadToken(
            "the identity token has no audience: send the provider's ID token, not its access token"
        )
    audiences = audience if isinstance(audience, list) else [audience]
    if not (addressed := [issuer for issuer in with_url if issuer.audience in audiences]):
        expected = join_abbreviated(dict.fromkeys(repr(issuer.audience) for issuer in with_url))
        raise BadToken(f"the identity token is for the audience {_quoted(audience)}, not for {expected}")
    return addressed


def verified_claims(
    token: UnverifiedToken, issuer: Issuer, keys: Sequence[Mapping[str, Any]]
) -> dict[str, Any]:
    """The claims of a token that one of the issuer's `keys` has signed, and that is valid now. Raises BadToken."""
    if not (candidates := _public_keys(token, keys)):
        raise UnknownKey(
            f"the identity token's key {_quoted(token.key_id)} is unknown to Issuer {issuer.name}"
        )
    for key in candidates:
        try:
            claims: dict[str, Any] = jwt.decode(
                token.text,
                key,
                algorithms=[token.algorithm],
                audience=issuer.audience,
                issuer=issuer.url,
                leeway=CLOCK_SKEW_S,
                options={"require": ["exp", "iss", "aud", "sub"]},
            )
        except jwt.InvalidSignatureError, jwt.InvalidKeyError:
            continue
        except jwt.ExpiredSignatureError:
            raise BadToken("the identity token has expired: get a new one, and check the clocks") from None
        except jwt.ImmatureSignatureError:
            raise BadToken("the identity token is not valid yet: check the clocks") from None
        except (jwt.PyJWTError, TypeError, OverflowError) as error:
            raise BadToken(f"the identity token is invalid: {one_line(error, QUOTED_MAX)}") from None
        if not 0 < len(claims["sub"]) <= SUBJECT_MAX:
            raise BadToken(f"the identity token's `sub` must have 1 to {SUBJECT_MAX} characters")
        return claims
    raise UnknownKey(f"the identity token's signature does not match the keys of Issuer {issuer.name}")


def _public_keys(token: UnverifiedToken, keys: Sequence[Mapping[str, Any]]) -> list[jwt.PyJWK]:
    """A key set can also hold keys for encryption, and kinds that PyJWT does not know."""
    usable = []
    for key in keys:
        fits = key.get("use", "sig") == "sig" and key.get("alg", token.algorithm) == token.algorithm
        if fits and token.key_id in (None, key.get("kid")) and "d" not in key:
            with suppress(jwt.PyJWTError, KeyError, TypeError, ValueError):
                usable.append(jwt.PyJWK(dict(key), token.algorithm))
    return usable


def _quoted(value: object) -> str:
    return one_line(repr(value), QUOTED_MAX)
