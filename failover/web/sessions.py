"""Signs and checks failover's own tokens: sessions, and the tickets that open the live page.

All controllers have the same key, so each checks them without a leader, the store or the identity provider.
"""

import secrets
import time
from pathlib import Path
from typing import Any

import jwt
import msgspec
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import load_pem_private_key, load_pem_public_key

from failover.model.api import SESSION_PREFIX, TICKET_S
from failover.model.errors import BadToken, LocalFault
from failover.model.issuer import SignedInIdentity
from failover.secret_files import read_private_file

ALGORITHM = "EdDSA"
SESSION, TICKET = "failover-session", "failover-live-page"
"""The audiences, which keep a ticket from serving as a session."""
RELOAD_S = 1.0
MAKE_KEY = (
    "`failover install` creates it. By hand, run `openssl genpkey -algorithm ed25519 -out "
    "session.key`, and give every controller that key"
)


class Ticket(msgspec.Struct):
    """Opens the live page for a session's `identity`, or for the User whose token has the digest `token_sha256`."""

    jti: str
    iat: float
    identity: SignedInIdentity | None = None
    token_sha256: str = ""


class SessionKey:
    """The key in `file`, which may be replaced at any time. A public key only checks. The methods raise LocalFault."""

    def __init__(self, file: Path | None) -> None:
        self._file, self._read_at = file, float("-inf")
        self._key: Ed25519PrivateKey | Ed25519PublicKey | None = None

    def session_for(self, identity: SignedInIdentity, fleet: str) -> str:
        return SESSION_PREFIX + self._sign({"aud": SESSION, "iss": fleet, "identity": identity})

    def identity_in(self, session: str, fleet: str | None = None) -> SignedInIdentity:
        """Raises BadToken. `users_of` checks the expiry, which depends on the policy."""
        try:
            claims = self._verify(session.strip().removeprefix(SESSION_PREFIX), SESSION, fleet)
            return msgspec.convert(claims.get("identity"), SignedInIdentity)
        except jwt.PyJWTError, ValueError, RecursionError:
            raise BadToken(
                "the session was not signed with this controller's key, which may have been "
                "replaced: run `failover login`"
            ) from None

    def ticket_for(self, identity: SignedInIdentity | None, token_sha256: str) -> str:
        ticket = Ticket(secrets.token_urlsafe(16), time.time(), identity, token_sha256)
        return self._sign(
            {**msgspec.structs.asdict(ticket), "aud": TICKET, "exp": int(ticket.iat) + TICKET_S}
        )

    def ticket_in(self, text: str, *, is_fresh: bool = True) -> Ticket:
        """Raises BadToken. Without `is_fresh`, an expired ticket passes."""
        try:
            return msgspec.convert(self._verify(text, TICKET, None, verify_exp=is_fresh), Ticket)
        except jwt.PyJWTError, ValueError, RecursionError:
            raise BadToken("this link has expired, or is not for this fleet") from None

    def signing_key(self) -> Ed25519PrivateKey:
        if not isinstance(key := self._current(), Ed25519PrivateKey):
            raise LocalFault(
                f"the session key {self._file} is a public key, but a controller needs the private one"
            )
        return key

    def _sign(self, claims: dict[str, Any]) -> str:
        key = jwt.Key.load(self.signing_key(), ALGORITHM)
        return jwt.encode(msgspec.json.decode(msgspec.json.encode(claims)), key, ALGORITHM)

    def _verify(
        self, text: str, audience: str, issuer: str | None, *, verify_exp: bool = True
    ) -> dict[str, Any]:
        key = self._current()
        public = jwt.Key.load(key.public_key() if isinstance(key, Ed25519PrivateKey) else key, ALGORITHM)
        # Another controller's clock may be ahead of this one.
        options: Any = {"verify_iat": False, "verify_exp": verify_exp}
        return jwt.decode(text, public, [ALGORITHM], options, audience=audience, issuer=issuer)

    def _current(self) -> Ed25519PrivateKey | Ed25519PublicKey:
        if self._key is None or time.monotonic() - self._read_at >= RELOAD_S:
            self._key, self._read_at = _read_key(self._file), time.monotonic()
        return self._key


def _read_key(file: Path | None) -> Ed25519PrivateKey | Ed25519PublicKey:
    if file is None:
        raise LocalFault("this process was started without --session-key")
    try:
        pem = read_private_file(file, "session key", others_may_read=True)
    except LocalFault as error:
        raise LocalFault(f"{error}. {MAKE_KEY}") from None
    try:
        if b"PUBLIC KEY" in pem:
            key: object = load_pem_public_key(pem)
        else:
            key = load_pem_private_key(read_private_file(file, "session key"), None)
    except ValueError, TypeError, UnsupportedAlgorithm:
        key = None
    if not isinstance(key, Ed25519PrivateKey | Ed25519PublicKey):
        raise LocalFault(f"the session key {file} is not an unencrypted Ed25519 key in PEM. {MAKE_KEY}")
    return key
