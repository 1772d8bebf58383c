"""Fetches the identity providers' public keys, and keeps them in the state directory for a restart during an outage."""

import asyncio
import time
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import msgspec

from failover.controller.identity_providers import Keys, fetch_keys
from failover.model.errors import Unavailable
from failover.model.issuer import Issuer
from failover.policy.issuer_document import (
    read_keys_file,
)

FILE_NAME = "issuer-keys"
REFRESH_S = 600.0
RETRY_S, RETRY_WITHOUT_KEYS_S = 60.0, 2.0
"""The least time between two fetches. Strangers can cause one, with a token that names an unknown key."""
TRUSTED_S = 86400.0
"""Keys that could not be fetched again for this long may have been withdrawn."""


class FetchedKeys(msgspec.Struct):
    """`at`: Unix time."""

    at: float
    keys: Keys


class ProviderKeys:
    """The keys by issuer address. `problems`: why the last fetch from an address has failed."""

    def __init__(self, state: Path) -> None:
        self._file = state / FILE_NAME
        self._fetched: dict[str, FetchedKeys] = {}
        self._fetches: dict[str, tuple[float, asyncio.Task[None]]] = {}
        self.problems: dict[str, str] = {}
        with suppress(OSError, msgspec.DecodeError):
            self._fetched = msgspec.json.decode(self._file.read_bytes(), type=dict[str, FetchedKeys])

    async def of(self, issuer: Issuer, *, renew: bool = False) -> Keys:
        """`renew`: a token names a key that the last answer lacked. Raises LocalFault, Unavailable."""
        if issuer.keys_file:
            return await asyncio.to_thread(read_keys_file, Path(issuer.keys_file))
        if renew or not self._trusted(issuer):
            await self._fetch_unless_recent(
                issuer, RETRY_S if self._trusted(issuer) else RETRY_WITHOUT_KEYS_S
            )
        if not (keys := self._trusted(issuer)):
            raise Unavailable(self.problems.get(issuer.url, "they have not been fetched yet"))
        return keys

    async def refresh(self, issuers: Iterable[Issuer]) -> None:
        """Fetches the keys that are due."""
        due = (issuer for issuer in issuers if not issuer.keys_file and self.age_s(issuer) > REFRESH_S)
        await asyncio.gather(*(self._fetch_unless_recent(issuer, RETRY_S) for issuer in due))

    def age_s(self, issuer: Issuer) -> float:
        fetched = self._fetched.get(issuer.url)
        return abs(time.time() - fetched.at) if fetched else float("inf")

    def _trusted(self, issuer: Issuer) -> Keys:
        return self._fetched[issuer.url].keys if self.age_s(issuer) < TRUSTED_S else []

    async def _fetch_unless_recent(self, issuer: Issuer, pause_s: float) -> None:
        """Callers share the fetch that is under way."""
        began, fetch = self._fetches.get(issuer.url, (0.0, None))
        if fetch is None or (fetch.done() and time.monotonic() - began >= pause_s):
            fetch = asyncio.create_task(self._fetch(issuer))
            self._fetches[issuer.url] = (time.monotonic(), fetch)
        if not fetch.done():
            await asyncio.shield(fetch)

    async def _fetch(self, issuer: Issuer) -> None:
        try:
            keys = await fetch_keys(issuer)
        except Unavailable as error:
            self.problems[issuer.url] = str(error)
        else:
            self.problems.pop(issuer.url, None)
            self._fetched[issuer.url] = FetchedKeys(time.time(), keys)
            with suppress(OSError):  # without the file, a restart fetches them again
                await asyncio.to_thread(self._file.write_bytes, msgspec.json.encode(self._fetched))
