"""The requests that a controller sends to an identity provider: for its public keys, and whether it knows a client."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, suppress
from typing import Any

import aiohttp
import msgspec

from failover.model.errors import LocalFault, Unavailable
from failover.model.issuer import Issuer
from failover.model.text import one_line
from failover.notifiers.sender import OwnThreadResolver
from failover.policy.certificates import read_certificates
from failover.policy.issuer_document import (
    DISCOVERY_PATH,
    KEYS_BYTES_MAX,
    endpoint_in,
    is_on_loopback,
    keys_in,
)
from failover.tls_trust import client_context

FETCH_TIMEOUT_S = 5.0
"""Shorter than the time for which the listener keeps a connection without a valid token."""
UNKNOWN_CLIENT_ERRORS = ("invalid_client", "unauthorized_client")

Keys = list[dict[str, Any]]


async def fetch_keys(issuer: Issuer) -> Keys:
    """Follows the discovery document at the Issuer's `url`. Raises Unavailable."""
    async with _asking(issuer) as (session, discovery):
        return keys_in(await _get_json(session, endpoint_in(discovery, "jwks_uri", issuer.url)))


async def sign_in_faults(issuers: Iterable[Issuer], accepted: Iterable[Issuer]) -> dict[str, str]:
    """Why nobody could sign in, by Issuer. Asks only about settings that differ from the `accepted` ones."""
    accepted = [issuer for issuer in accepted if not issuer.keys_file]
    asked = [issuer for issuer in issuers if not issuer.keys_file]
    faults = await asyncio.gather(*(_sign_in_fault(issuer, accepted) for issuer in asked))
    return {issuer.name: fault for issuer, fault in zip(asked, faults, strict=True) if fault}


async def _sign_in_fault(issuer: Issuer, accepted: list[Issuer]) -> str:
    if (issuer.url, issuer.ca_file) not in {(earlier.url, earlier.ca_file) for earlier in accepted}:
        try:
            await fetch_keys(issuer)
        except Unavailable as error:
            return f"its keys cannot be fetched: {error}"
    for earlier in accepted:
        is_same_provider = (earlier.name, earlier.url) == (issuer.name, issuer.url)
        if (
            is_same_provider
            and earlier.audience != issuer.audience
            and await _loses_client(issuer, earlier.audience)
        ):
            return f"the provider lets people sign in with the client {earlier.audience!r}, but not with {issuer.audience!r}"
    return ""


async def _loses_client(issuer: Issuer, earlier_audience: str) -> bool:
    """Whether the provider starts `failover login` for the earlier audience, and refuses the new one.

    Only the pair proves a mistake, because a pipeline's audience is no client of its provider.
    """
    with suppress(Unavailable):
        async with _asking(issuer) as (session, discovery):
            url = endpoint_in(discovery, "device_authorization_endpoint", issuer.url)
            earlier, new = [
                await _start_sign_in(session, url, client, issuer.scopes)
                for client in (earlier_audience, issuer.audience)
            ]
            return "device_code" in earlier and new.get("error") in UNKNOWN_CLIENT_ERRORS
    return False


async def _start_sign_in(
    session: aiohttp.ClientSession, url: str, client: str, scopes: Iterable[str]
) -> dict[str, Any]:
    """Nobody confirms the code, so it expires."""
    form = {"client_id": client, "scope": " ".join(scopes)}
    async with session.post(url, data=form, allow_redirects=False) as response:
        answer = await _json_in(response, url)
    return answer if isinstance(answer, dict) else {}


@asynccontextmanager
async def _asking(issuer: Issuer) -> AsyncIterator[tuple[aiohttp.ClientSession, Any]]:
    """Yields a session and the discovery document. Every fault, also of the block, becomes Unavailable."""
    try:
        async with asyncio.timeout(FETCH_TIMEOUT_S):
            certificates = await asyncio.to_thread(read_certificates, issuer.ca_file)
            tls = await asyncio.to_thread(client_context, cadata=certificates or None)
            connector = aiohttp.TCPConnector(resolver=OwnThreadResolver(), ssl=tls)
            async with aiohttp.ClientSession(
                connector=connector, trust_env=not is_on_loopback(issuer.url)
            ) as session:
                yield session, await _get_json(session, issuer.url.rstrip("/") + DISCOVERY_PATH)
    except TimeoutError:
        raise Unavailable(f"{issuer.url} has not answered within {FETCH_TIMEOUT_S:g} s") from None
    except (aiohttp.ClientError, OSError, LocalFault, ValueError, RecursionError) as error:
        raise Unavailable(f"{issuer.url}: {one_line(error, 300)}") from None


async def _get_json(session: aiohttp.ClientSession, url: str) -> Any:
    async with session.get(url, allow_redirects=False) as response:
        if response.status != 200:
            raise ValueError(f"HTTP {response.status} for {url}")
        return await _json_in(response, url)


async def _json_in(response: aiohttp.ClientResponse, url: str) -> Any:
    body = b""
    async for part in response.content.iter_any():
        if len(body := body + part) > KEYS_BYTES_MAX:
            raise ValueError(f"the answer of {url} is larger than {KEYS_BYTES_MAX >> 20} MiB")
    try:
        return msgspec.json.decode(body)
    except ValueError, msgspec.DecodeError:
        raise ValueError(f"the answer of {url} is not JSON") from None
