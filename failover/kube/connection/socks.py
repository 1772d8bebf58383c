"""Connections through a SOCKS5 proxy, such as `ssh -D` to a bastion host. The proxy resolves the server's name, as for kubectl."""

import asyncio
import errno
import ssl
from typing import Any
from urllib.parse import unquote, urlsplit

import aiohttp
from aiohttp_socks import ProxyConnectionError, ProxyConnector, ProxyError

from failover.model.errors import LocalFault

PORT = 1080
NOT_ALLOWED = 2
REASONS = {3: errno.ENETUNREACH, 4: errno.EHOSTUNREACH, 5: errno.ECONNREFUSED, 6: errno.ETIMEDOUT}
"""The proxy's answers that are about the server behind it."""


class SocksConnector(ProxyConnector):
    """Adds `tls-server-name`, which aiohttp-socks ignores, and tells the proxy's faults from the server's."""

    def __init__(self, proxy: str, **options: Any) -> None:
        parts = urlsplit(proxy)
        user, password = unquote(parts.username or ""), unquote(parts.password or "")
        super().__init__(
            parts.hostname or "", parts.port or PORT, username=user, password=password, **options
        )
        self._named = f"the proxy {parts.hostname}:{parts.port or PORT}"

    async def _wrap_create_connection(self, *args: Any, req: Any, timeout: Any, **options: Any) -> Any:
        tls, name = options.pop("ssl"), options.pop("server_hostname")
        try:
            async with asyncio.timeout(timeout.sock_connect):
                plain, protocol = await self._tunnel(req, *args, **options)
                secure: Any = await self._loop.start_tls(plain, protocol, tls, server_hostname=name)
        except ssl.CertificateError as error:
            raise aiohttp.ClientConnectorCertificateError(req.connection_key, error) from error
        except TimeoutError:
            raise
        except OSError as error:
            raise aiohttp.ClientConnectorError(req.connection_key, error) from error
        protocol.connection_made(secure)
        return secure, protocol

    async def _tunnel(self, req: Any, *args: Any, **options: Any) -> Any:
        """Raises LocalFault if the proxy is at fault, OSError if the server behind it is."""
        server = f"{req.url.raw_host}:{req.port}"
        try:
            return await super()._wrap_create_connection(
                *args, req=req, timeout=aiohttp.ClientTimeout(), **options
            )
        except ProxyConnectionError as error:
            why = str(error).rpartition(" [")[2].removesuffix("]")
            raise LocalFault(f"{self._named} cannot be reached: {why}") from None
        except (ProxyError, ConnectionResetError, BrokenPipeError) as error:
            code = getattr(error, "error_code", None)
        if code is None:
            raise LocalFault(
                f"{self._named} does not speak SOCKS5, or requires a different user and password"
            )
        if code == NOT_ALLOWED:
            raise LocalFault(f"{self._named} does not allow connections to {server}")
        raise OSError(REASONS.get(code, errno.EHOSTUNREACH), f"the proxy cannot reach {server}")
