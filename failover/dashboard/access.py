"""Decides who may read the live page."""

import hmac
import threading
import time
from base64 import b64decode
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from failover.controller.storage.persistence import ISSUERS_KEY, USERS_KEY
from failover.model.api import SESSION_PREFIX, TICKET_S
from failover.model.errors import BadToken, LocalFault
from failover.model.issuer import Issuer, users_of
from failover.model.proxies import is_loopback
from failover.model.user import User
from failover.policy.text import NotText, decode_text
from failover.secret_files import read_private_file
from failover.store.reader import NoStore, open_reader
from failover.web.sessions import SessionKey, Ticket
from failover.web.tokens import bearer_in, find_user_by_token, new_token

PASSWORD_CHARS_MIN = 8
USERS_EVERY_S = 1.0
COOKIES_MAX = 5000
STATIC_VISIT_S = 12 * 3600.0
"""How long a static user's link keeps the page open. A session's does so until the session ends."""


def is_loopback_header(header: str) -> bool:
    """Whether a `Host` header names this machine. A foreign site can point its own name here (DNS rebinding).

    The port may differ, as behind `ssh -L`.
    """
    try:
        parts = urlsplit(f"//{header}")
        _ = parts.port
        return parts.netloc == header and "@" not in header and is_loopback(parts.hostname or "")
    except ValueError:
        return False


def read_password(path: Path) -> str:
    """Reads the dashboard password from a file. Raises LocalFault if the file or the password is unusable."""
    try:
        password = decode_text(read_private_file(path, "password file")).strip()
    except NotText:
        password = ""
    if len(password) < PASSWORD_CHARS_MIN or not password.isprintable():
        raise LocalFault(
            f"the password file {path} must hold one line of at least {PASSWORD_CHARS_MIN} characters"
        )
    return password


def secret_in(header: str) -> str:
    """The bearer token of an `Authorization` header, or its password under any user name."""
    scheme, _, encoded = header.partition(" ")
    try:
        return (
            b64decode(encoded.strip(), validate=True).decode().partition(":")[2]
            if scheme.lower() == "basic"
            else bearer_in(header)
        )
    except ValueError:
        return ""


class Login:
    """Accepts the dashboard password, a user's token, a session, or the cookie that a ticket has bought.

    Each request is judged by the users and issuers that the leader has stored. All methods block.
    """

    def __init__(self, state: Path, password: str, session_key: Path | None = None) -> None:
        self._state, self._password, self._key = state, password, SessionKey(session_key)
        self._access: tuple[list[User], list[Issuer]] = ([], [])
        self._read_at, self._started_at = float("-inf"), time.time()
        self._tickets: dict[str, str] = {}
        """The ticket behind each cookie, the oldest first."""
        self._used: dict[str, float] = {}
        """When each recent ticket was issued, by its ID."""
        self._redeeming = threading.Lock()

    def stored_access(self) -> tuple[list[User], list[Issuer]]:
        """The stored users and issuers, or the last known ones while the store is unreadable."""
        if time.monotonic() - self._read_at >= USERS_EVERY_S:
            with suppress(NoStore, OSError, msgspec.ValidationError), open_reader(self._state) as reader:
                self._access = (
                    msgspec.convert(reader.document(USERS_KEY) or [], list[User]),
                    msgspec.convert(reader.document(ISSUERS_KEY) or [], list[Issuer]),
                )
            self._read_at = time.monotonic()
        return self._access

    def visitor(self, header: str, cookie: str) -> tuple[User, ...] | None:
        """The grants behind an `Authorization` header or a cookie: none for the password, and None without access."""
        given = secret_in(header)
        if self._password and hmac.compare_digest(given.encode(errors="replace"), self._password.encode()):
            return ()
        with suppress(BadToken, LocalFault):
            if ticket := self._tickets.get(cookie):
                # Checking it again ends the visit when the session key is replaced.
                return self._users_of(self._key.ticket_in(ticket, is_fresh=False))
        users, issuers = self.stored_access()
        with suppress(BadToken, LocalFault):
            if given.startswith(SESSION_PREFIX):
                return users_of(self._key.identity_in(given), issuers, datetime.now(UTC))
        user = find_user_by_token(users, given)
        # This process cannot announce the use of an emergency token. The controller that issues a ticket does.
        return None if user is None or user.break_glass or user.has_expired(datetime.now(UTC)) else (user,)

    def redeem(self, text: str) -> str:
        """Exchanges a ticket for a cookie, once. Raises BadToken, LocalFault."""
        ticket, cookie = self._key.ticket_in(text), new_token()
        self._users_of(ticket)
        with self._redeeming:
            # A ticket from before this process began may have been used.
            if ticket.jti in self._used or ticket.iat < self._started_at:
                raise BadToken("this link has been used already")
            self._used = {name: at for name, at in self._used.items() if time.time() - at < 2 * TICKET_S}
            self._used[ticket.jti] = ticket.iat
            self._tickets = dict([*self._tickets.items(), (cookie, text)][-COOKIES_MAX:])
        return cookie

    def _users_of(self, ticket: Ticket) -> tuple[User, ...]:
        (users, issuers), now = self.stored_access(), datetime.now(UTC)
        if ticket.identity is not None:
            return users_of(ticket.identity, issuers, now)
        user = next((user for user in users if ticket.token_sha256 in user.token_sha256), None)
        if user is None or user.has_expired(now) or now.timestamp() - ticket.iat > STATIC_VISIT_S:
            raise BadToken("the user's token has expired, or was revoked")
        return (user,)
