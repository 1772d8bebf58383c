"""Loads the token and CA bundle with which a vantage or heartbeat sender connects to controllers. Reloads files that change."""

import ssl
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from failover.fingerprints import fingerprint
from failover.model.errors import LocalFault
from failover.secret_files import bearer_token, read_private_file
from failover.tls_trust import client_context

CHECK_EVERY_S = 5.0
TOKEN_MAX = 512


@dataclass
class VantageCredentials:
    """A token, and how to verify the controller's certificate."""

    token: str
    tls: ssl.SSLContext | bool = True

    def refresh(self) -> None:
        """Reloads changed credentials. Called before each request."""

    @property
    def authorization(self) -> str:
        return f"Bearer {self.token}"


class CredentialFiles(VantageCredentials):
    """Credentials read from files. An unreadable file leaves the old values in use. `tell` receives messages about changes."""

    def __init__(self, token_file: Path, ca_file: Path | None, tell: Callable[[str], None]) -> None:
        """Raises LocalFault if a file cannot be used."""
        self._token_file, self._ca_file, self._tell = token_file, ca_file, tell
        self._files = [file for file in (token_file, ca_file) if file is not None]
        self._seen, self._checked = fingerprint(self._files), time.monotonic()
        super().__init__(read_token(token_file), load_tls_context(ca_file))

    def refresh(self) -> None:
        now = time.monotonic()
        if now - self._checked < CHECK_EVERY_S:
            return
        self._checked = now
        seen = fingerprint(self._files)
        if seen == self._seen:
            return
        self._seen = seen
        try:
            token, tls = read_token(self._token_file), load_tls_context(self._ca_file)
        except LocalFault as error:
            self._tell(f"the changed credentials cannot be loaded, so the old token stays in use: {error}")
            return
        if token != self.token:
            self._tell(f"{self._token_file} has a new token, which is used from now on")
        self.token, self.tls = token, tls


def read_token(file: Path) -> str:
    """The token in a file. Raises LocalFault, which never quotes it."""
    text = read_private_file(file, "token file").decode("latin-1")
    try:
        token = bearer_token(text, str(file))
    except LocalFault:
        token = ""
    if not 0 < len(token) <= TOKEN_MAX:
        raise LocalFault(
            f"{file} holds no token: expected a single line, as written by `failover vantage-token`"
        )
    return token


def load_tls_context(ca_file: Path | None) -> ssl.SSLContext:
    """A context that verifies the controller's certificate. Raises LocalFault."""
    try:
        return client_context(cafile=str(ca_file) if ca_file else None)
    except ssl.SSLError:
        raise LocalFault(f"--ca-file {ca_file} holds no certificate that can be used") from None
    except OSError as error:
        why = (error.strerror or str(error)).lower()
        raise LocalFault(f"--ca-file {ca_file} cannot be read: {why}") from None
