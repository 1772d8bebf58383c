"""Finds out who sends a request, and exchanges identity providers' tokens for sessions."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from failover.controller.state.context import Context
from failover.controller.state.notices import EMERGENCY_EVERY_S
from failover.controller.watches.cause import Cause
from failover.model import api_answers
from failover.model.api import SESSION_PREFIX
from failover.model.errors import BadToken, LocalFault, Unavailable, UsageError
from failover.model.issuer import Issuer, SignedInIdentity, identity_of, users_of
from failover.model.shared_issuers import GITHUB, shared_issuer_at
from failover.model.text import one_line
from failover.model.user import EMERGENCY_MARK, User
from failover.policy.certificates import read_certificates
from failover.supervision import start_task
from failover.web.identity_tokens import (
    UnknownKey,
    UnverifiedToken,
    issuers_for,
    parse_token,
    verified_claims,
)
from failover.web.provider_keys import REFRESH_S, ProviderKeys
from failover.web.sessions import SessionKey
from failover.web.tokens import find_user_by_token

POLICY_POLL_S = 1.0
SESSION_CHARS_MAX = 7000
"""A session travels in a header, which may have 8 KiB."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Requester:
    """`users`: the sender's User, or one for each grant of the session's `identity`. They have the same name."""

    users: tuple[User, ...]
    identity: SignedInIdentity | None = None

    @property
    def name(self) -> str:
        return self.users[0].name


class SignOn:
    """One controller's sessions and provider keys. `key_file`: the session key."""

    def __init__(self, context: Context, state: Path, key_file: Path | None) -> None:
        self._context, self._provider_keys = context, ProviderKeys(state)
        self.key = SessionKey(key_file)
        self._unannounced: dict[str, float] = {}
        """The emergency users that a leader may not have heard of, and since when one could have."""

    def sender_of(self, token: str) -> Requester:
        """Applies the current policy to a static token or a session. Raises BadToken."""
        policy, now = self._context.policy, datetime.now(UTC)
        if token.startswith(SESSION_PREFIX):
            try:
                identity = self.key.identity_in(token, policy.fleet.name)
            except LocalFault as error:
                raise BadToken(f"this controller cannot check a session: {error}") from None
            return Requester(users=users_of(identity, policy.issuers, now), identity=identity)
        if (user := find_user_by_token(policy.users, token)) is None:
            is_jwt = token.startswith("eyJ") and token.count(".") == 2
            hint = ". An identity provider's token belongs in $FAILOVER_ID_TOKEN" * is_jwt
            raise BadToken(f"the token is unknown, or was revoked{hint}")
        if user.has_expired(now):
            raise BadToken(f"the token of {user.name} expired at {user.expires:%Y-%m-%d %H:%M} UTC")
        if user.break_glass:
            self._context.note_emergency_use(user.name)
            self._unannounced[user.name] = self._context.now().mono
            user = replace(user, name=f"{user.name}{EMERGENCY_MARK}")
        return Requester(users=(user,))

    def providers(self) -> api_answers.LoginIssuers:
        """The Issuers at which a person can sign in. Blocks on their CA files."""
        rows: list[api_answers.LoginIssuer] = []
        for issuer in self._context.policy.issuers:
            if not (issuer.keys_file or shared_issuer_at(issuer.url) is GITHUB):
                certificates = ""
                with suppress(LocalFault):  # the sign-in names this fault
                    certificates = read_certificates(issuer.ca_file)
                rows.append(
                    {
                        "name": issuer.name,
                        "url": issuer.url,
                        "client_id": issuer.audience,
                        "scopes": list(issuer.scopes),
                        "ca": certificates,
                    }
                )
        return {"fleet": self._context.policy.fleet.name, "issuers": rows}

    async def sign_in(self, id_token: str) -> api_answers.SignedIn:
        """Raises BadToken, and LocalFault or Unavailable if this controller lacks a key."""
        policy, token = self._context.policy, parse_token(id_token.strip())
        failures: list[BadToken | LocalFault | Unavailable] = []
        for issuer in issuers_for(token, policy.issuers):
            try:
                identity = await self._identify(token, issuer)
                break
            except (BadToken, LocalFault, Unavailable) as error:
                failures.append(error)
        else:
            # Of Issuers with one address, the one that knows the key has the reason.
            raise min(failures, key=lambda error: isinstance(error, UnknownKey))
        users_of(identity, policy.issuers, identity.signed_in_at)
        if len(session := self.key.session_for(identity, policy.fleet.name)) > SESSION_CHARS_MAX:
            raise UsageError(
                f"{identity.actor} matches more claims of Issuer {issuer.name} than a session can hold"
            )
        subject, expires = one_line(identity.subject), f"{identity.expires:%Y-%m-%d %H:%M} UTC"
        self._context.emit_event(
            "user.signed-in", f"{identity.actor} (subject {subject}) signed in, until {expires}"
        )
        return {"fleet": policy.fleet.name, "session": session, "expires": identity.expires.timestamp()}

    async def _identify(self, token: UnverifiedToken, issuer: Issuer) -> SignedInIdentity:
        try:
            try:
                claims = verified_claims(token, issuer, await self._provider_keys.of(issuer))
            except UnknownKey:
                claims = verified_claims(token, issuer, await self._provider_keys.of(issuer, renew=True))
        except (LocalFault, Unavailable) as error:
            raise Unavailable(f"this controller lacks the keys of Issuer {issuer.name}: {error}") from None
        return identity_of(issuer, claims, datetime.now(UTC))

    async def refresh_keys(self) -> None:
        """Runs until cancelled."""
        while True:
            # In a task of its own, no answer of a provider can stop the controller.
            refresh = partial(self._provider_keys.refresh, self._context.policy.issuers)
            await start_task(refresh, self._context.report_defect)
            await asyncio.sleep(POLICY_POLL_S)

    async def repeat_emergency_notices(self) -> None:
        """Runs until cancelled."""
        while True:
            self.repeat_until_announced()
            await asyncio.sleep(POLICY_POLL_S)

    def repeat_until_announced(self) -> None:
        """Only a leader sends warnings, and an emergency user is most needed when there is none."""
        if not self._unannounced:
            return
        controllers, now = self._context.controllers(), self._context.now().mono
        if controllers and not any(controller.acting for controller in controllers):
            self._unannounced = dict.fromkeys(self._unannounced, now)
        # Within this time, the notice is renewed once, and reaches the leader.
        self._unannounced = {
            name: since for name, since in self._unannounced.items() if now - since < 1.5 * EMERGENCY_EVERY_S
        }
        for name in self._unannounced:
            self._context.note_emergency_use(name)

    def causes(self) -> Iterator[Cause]:
        """Yields what keeps people from signing in at this controller."""
        for issuer in self._context.policy.issuers:
            try:
                self.key.signing_key()
            except LocalFault as error:
                yield Cause(
                    code="sign-on", subject=issuer.name, sentence=f"nobody can sign in: {error}", reason="key"
                )
                continue
            problem = "" if issuer.keys_file else self._provider_keys.problems.get(issuer.url, "")
            if problem and self._provider_keys.age_s(issuer) > REFRESH_S:
                yield Cause(
                    code="sign-on",
                    subject=issuer.name,
                    sentence=f"the keys of Issuer {issuer.name} cannot be fetched: {problem}",
                    remedy="New sign-ins may fail. Sessions and static users keep working.",
                )
