"""Decides who may read the live page."""

import hmac
import ipaddress
import time
from base64 import b64decode
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from failover.model.errors import LocalFault
from failover.model.user import User
from failover.policy.text import NotText, decode_text
from failover.secret_files import read_private_file
from failover.store.reader import NoStore, open_reader
from failover.web.tokens import bearer_in, find_user_by_token

PASSWORD_CHARS_MIN = 8
USERS_EVERY_S = 1.0


def is_loopback(host: str) -> bool:
    try:
        return host.lower() == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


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
    """Accepts the dashboard password, or a user token that the leader has stored."""

    def __init__(self, state: Path, password: str) -> None:
        self._state, self._password = state, password
        self._users: list[User] = []
        self._read_at = float("-inf")

    def users(self) -> list[User]:
        """The stored users, or the last known users while the store is unreadable. Blocking."""
        if time.monotonic() - self._read_at >= USERS_EVERY_S:
            with suppress(NoStore, OSError, msgspec.ValidationError), open_reader(self._state) as reader:
                self._users = msgspec.convert(reader.document("users") or [], list[User])
            self._read_at = time.monotonic()
        return self._users

    def admits(self, header: str) -> bool:
        """Whether the `Authorization` header has the password or an unexpired token. Blocking."""
        given = secret_in(header)
        if self._password and hmac.compare_digest(given.encode(errors="replace"), self._password.encode()):
            return True
        user = self.user(header)
        return user is not None and not user.has_expired(datetime.now(UTC))

    def user(self, header: str) -> User | None:
        """The user whose token this is. It blocks."""
        return find_user_by_token(self.users(), secret_in(header))
