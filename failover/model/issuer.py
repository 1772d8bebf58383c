"""Identity providers, and the roles that their claims grant.

A provider is asked once, at the sign-in. The resulting `SignedInIdentity` holds no role: `users_of` applies the
current policy to it for each request.
"""

import json
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import Any

from failover.model.errors import BadToken
from failover.model.shared_issuers import Claim, shared_issuer_at
from failover.model.text import join_abbreviated, one_line
from failover.model.user import Role, User
from failover.model.values import value_type

NAMING_CLAIMS = ("email", "preferred_username")
NAME_MAX = 200


@value_type
class Grant:
    """Gives `role` to each identity that has all `claims`. `applications`: as in `User`."""

    claims: tuple[Claim, ...]
    role: Role
    applications: tuple[str, ...] = ()


@value_type
class Issuer:
    """An OpenID Connect provider. `deny`: subjects and names. `keys_file`: its keys, instead of those at `url`."""

    name: str
    url: str
    audience: str
    session_s: float
    grants: tuple[Grant, ...]
    deny: tuple[str, ...] = ()
    scopes: tuple[str, ...] = ()
    ca_file: str = ""
    keys_file: str = ""


@value_type
class SignedInIdentity:
    """A person or pipeline that has signed in at the Issuer `issuer`, whose address and audience were `url` and
    `audience`.

    `subject` identifies them, and `name` is for people. `claims`: those of their token that a grant named at the time.
    """

    issuer: str
    url: str
    audience: str
    subject: str
    name: str
    claims: tuple[Claim, ...]
    signed_in_at: datetime
    expires: datetime
    aliases: tuple[str, ...] = ()
    """Their user name and e-mail address, verified or not. These can only deny access."""

    @property
    def actor(self) -> str:
        """The name in the journal. A User's name has no slash."""
        return f"{self.issuer}/{self.name}"


def admits_strangers(url: str, claims: Iterable[Claim]) -> bool:
    """Whether anybody could get a token with these claims from the issuer at `url`. Such a grant gives no role."""
    shared = shared_issuer_at(url)
    return shared is not None and not shared.naming_claims(claims)


def claim_text(value: Any) -> str:
    """Providers and YAML files write `4711` and `true` both as text and not, so values are compared as text."""
    return value if isinstance(value, str) else json.dumps(value)


def identity_of(issuer: Issuer, token_claims: Mapping[str, Any], now: datetime) -> SignedInIdentity:
    """The identity in a verified token. Raises BadToken if no grant matches it."""
    claims = dict(token_claims)
    # Many providers let people enter any address.
    has_unverified_email = "email" in claims and claim_text(claims.get("email_verified")) != "true"
    if has_unverified_email:
        del claims["email"]
    wanted = dict.fromkeys(claim for grant in issuer.grants for claim in grant.claims)
    held = tuple((name, value) for name, value in wanted if value in _values_of(claims, name))
    names = (claims.get(claim) for claim in (*NAMING_CLAIMS, "sub"))
    identity = SignedInIdentity(
        issuer=issuer.name,
        url=issuer.url,
        audience=issuer.audience,
        subject=claims["sub"],
        name=one_line(next(name for name in names if name and isinstance(name, str)), NAME_MAX),
        claims=held,
        signed_in_at=now,
        aliases=tuple(
            one_line(token_claims[claim], NAME_MAX) for claim in NAMING_CLAIMS if token_claims.get(claim)
        ),
        expires=now + timedelta(seconds=issuer.session_s),
    )
    if not _matching_grants(issuer, identity):
        seen = "; ".join(_describe_claim(claims, name) for name in dict.fromkeys(name for name, _ in wanted))
        hint = " Its e-mail address is not verified." * (
            has_unverified_email and any(name == "email" for name, _ in wanted)
        )
        raise BadToken(
            f"no grant of Issuer {issuer.name} matches {identity.name}, whose token has {seen}.{hint}"
        )
    return identity


def _values_of(claims: Mapping[str, Any], name: str) -> list[str]:
    value = claims.get(name)
    return [
        claim_text(member) for member in (value if isinstance(value, list) else [value]) if member is not None
    ]


def _describe_claim(claims: Mapping[str, Any], name: str) -> str:
    values = join_abbreviated((one_line(value, NAME_MAX) for value in _values_of(claims, name)), 10)
    return f"{name}: {values}" if values else f"no claim `{name}`"


def _matching_grants(issuer: Issuer, identity: SignedInIdentity) -> list[Grant]:
    """Raises BadToken if the only ones are those that strangers would match too, as 0.5.0 allowed."""
    matching = [
        grant for grant in issuer.grants if grant.claims and set(grant.claims) <= set(identity.claims)
    ]
    usable = [grant for grant in matching if not admits_strangers(issuer.url, grant.claims)]
    if matching and not usable:
        raise BadToken(
            f"the grant of Issuer {issuer.name} that matches {identity.name} gives no role, because it names no "
            "project, organization or person. `failover validate` names the claim that it needs"
        )
    return usable


def users_of(identity: SignedInIdentity, issuers: Iterable[Issuer], now: datetime) -> tuple[User, ...]:
    """One User for each grant that the identity has now, the fleet-wide and higher roles first. Raises BadToken.

    They are never merged: a viewer of everything who is also an admin of `checkout` must not become an admin of
    everything.
    """
    known_as = (identity.issuer, identity.url, identity.audience)
    issuer = next(
        (issuer for issuer in issuers if (issuer.name, issuer.url, issuer.audience) == known_as), None
    )
    if issuer is None:
        raise BadToken(
            f"the session of {identity.actor} has ended, because its Issuer was removed or replaced"
        )
    denied = {entry.removeprefix(f"{issuer.name}/").casefold() for entry in issuer.deny}
    if denied.intersection(map(str.casefold, (identity.subject, identity.name, *identity.aliases))):
        raise BadToken(f"{identity.actor} is in the `deny` list of Issuer {issuer.name}")
    expires = min(identity.expires, identity.signed_in_at + timedelta(seconds=issuer.session_s))
    if now >= expires:
        raise BadToken(
            f"the session of {identity.actor} expired at {expires:%Y-%m-%d %H:%M} UTC: run `failover login`"
        )
    users = dict.fromkeys(
        User(
            name=identity.actor,
            role=grant.role,
            token_sha256=(),
            expires=expires,
            applications=grant.applications,
        )
        for grant in _matching_grants(issuer, identity)
    )
    if not users:
        raise BadToken(
            f"no grant of Issuer {issuer.name} matches the session of {identity.actor} any more. "
            "If a new grant should, run `failover login`"
        )
    needed = [user for user in users if not any(other != user and _covers(other, user) for other in users)]
    return tuple(sorted(needed, key=lambda user: (bool(user.applications), -list(Role).index(user.role))))


def _covers(wider: User, user: User) -> bool:
    """Whether `wider` may do all that `user` may."""
    if not wider.role.includes(user.role):
        return False
    return not wider.applications or (
        bool(user.applications) and set(user.applications) <= set(wider.applications)
    )
