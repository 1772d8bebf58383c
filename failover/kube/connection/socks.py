"""Connections through a SOCKS5 proxy, such as `ssh -D` to a bastion host (RFC 1928, and RFC 1929 for passwords).

aiohttp knows HTTP proxies only. The proxy resolves the server's name, as for kubectl: ours may not know it.
"""

import asyncio
import errno
import socket
import ssl
from typing import Any
from urllib.parse import unquote, urlsplit

import aiohappyeyeballs
import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult

from failover.model.errors import LocalFault

PORT = 1080
VERSION = 5
BY_IPV4, BY_NAME = 1, 3
NO_PASSWORD, PASSWORD = 0, 2
NOT_ALLOWED = 2
REASONS = {3: errno.ENETUNREACH, 4: errno.EHOSTUNREACH, 5: errno.ECONNREFUSED, 6: errno.ETIMEDOUT}
"""The proxy's answers that are about the server behind it."""


class _Unresolved(AbstractResolver):
    """Leaves names to the proxy."""

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        return [
            ResolveResult(hostname=host, host=host, port=port, family=socket.AF_INET, proto=0, flags=0),
        ]

    async def close(self) -> None:
        """Nothing is open."""


class SocksConnector(aiohttp.TCPConnector):
    """A connector of which every connection goes through one proxy."""

    def __init__(self, proxy: str, **options: Any) -> None:
        super().__init__(resolver=_Unresolved(), **options)
        self._socks = proxy

    async def _wrap_create_connection(
        self, *args: Any, addr_infos: Any, req: Any, timeout: aiohttp.ClientTimeout, **options: Any
    ) -> Any:
        """Where aiohttp opens its sockets, after the name and before TLS."""
        options.pop("client_error", None)
        try:
            async with asyncio.timeout(timeout.sock_connect):
                opened = await open_tunnel(self._socks, req.url.raw_host, req.port)
                return await asyncio.get_running_loop().create_connection(*args, **options, sock=opened)
        except ssl.CertificateError as error:
            raise aiohttp.ClientConnectorCertificateError(req.connection_key, error) from error
        except TimeoutError:
            raise
        except OSError as error:
            raise aiohttp.ClientConnectorError(req.connection_key, error) from error


async def open_tunnel(proxy: str, host: str, port: int) -> socket.socket:
    """A socket that leads to `host` through the proxy. Raises LocalFault if the proxy is at fault, OSError if the server
    behind it is.
    """
    loop, parts = asyncio.get_running_loop(), urlsplit(proxy)
    place = f"{parts.hostname}:{parts.port or PORT}"
    try:
        found = await loop.getaddrinfo(parts.hostname, parts.port or PORT, type=socket.SOCK_STREAM)
        opened = await aiohappyeyeballs.start_connection(found)
    except OSError as error:
        raise LocalFault(f"the proxy {place} cannot be reached: {error.strerror or error}") from None
    try:
        await _introduce(opened, unquote(parts.username or ""), unquote(parts.password or ""))
        code = await _connect(opened, host, port)
        if code == NOT_ALLOWED:
            raise LocalFault(f"the proxy {place} does not let us through to {host}:{port}")
        if code != 0:
            raise OSError(REASONS.get(code, errno.EHOSTUNREACH), f"the proxy cannot reach {host}:{port}")
    except (ConnectionResetError, BrokenPipeError, EOFError):
        opened.close()
        raise LocalFault(
            f"the proxy {place} does not speak SOCKS5, or wants another user and password"
        ) from None
    except BaseException:
        opened.close()
        raise
    return opened


async def _introduce(opened: socket.socket, user: str, password: str) -> None:
    """Say who we are. Raises EOFError for a proxy that wants something else."""
    loop = asyncio.get_running_loop()
    methods = bytes([NO_PASSWORD, PASSWORD] if user else [NO_PASSWORD])
    await loop.sock_sendall(opened, bytes([VERSION, len(methods)]) + methods)
    version, method = await _read(opened, 2)
    if version != VERSION or method not in methods:
        raise EOFError
    if method == PASSWORD:
        given = [one.encode()[:255] for one in (user, password)]
        await loop.sock_sendall(opened, b"\x01" + b"".join(bytes([len(one)]) + one for one in given))
        if (await _read(opened, 2))[1] != 0:
            raise EOFError


async def _connect(opened: socket.socket, host: str, port: int) -> int:
    """Ask for a server; the proxy's answer, 0 if the way is open."""
    name = host.encode()
    wanted = bytes([VERSION, 1, 0, BY_NAME, len(name)]) + name + port.to_bytes(2, "big")
    await asyncio.get_running_loop().sock_sendall(opened, wanted)
    _, code, _, kind = await _read(opened, 4)
    length = (await _read(opened, 1))[0] if kind == BY_NAME else 4 if kind == BY_IPV4 else 16
    await _read(opened, length + 2)
    return code


async def _read(opened: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        more = await asyncio.get_running_loop().sock_recv(opened, count - len(data))
        if not more:
            raise EOFError
        data += more
    return data
