"""Opens the connection to a controller: directly, or through the proxy of HTTPS_PROXY. No message holds the proxy's credentials."""

import base64
import http.client
import os
import socket
import ssl
from contextlib import closing, suppress
from urllib.parse import SplitResult, unquote_to_bytes, urlsplit

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.model.proxies import proxy_from_environment

BYPASS_HINT = "To connect directly, add the controller to NO_PROXY"


class ProxyFailure(OSError):
    """The proxy opened no tunnel. `final`: it refused, so another attempt would not help."""

    def __init__(self, sentence: str, *, final: bool = False) -> None:
        super().__init__(sentence)
        self.final = final


def connection_to(
    url: str, tls: ssl.SSLContext, timeout_s: float, server_name: str = ""
) -> http.client.HTTPSConnection:
    """Return an unopened connection to `url`. Its first request connects, and may raise ProxyFailure.

    `server_name`: the name that the certificate must have, if not the URL's host. Raises Stop as `proxy_for` does.
    """
    parts, proxy = urlsplit(url), proxy_for(url)
    host, port = parts.hostname or "", parts.port or http.client.HTTPS_PORT
    if proxy is None:
        return _Direct(host, port, tls, timeout_s, server_name)
    return _Tunnel(host, port, proxy, tls, timeout_s, server_name)


def proxy_for(url: str) -> SplitResult | None:
    """Return the proxy to use for `url`, or None to connect directly. Raises Stop if HTTPS_PROXY is not a valid HTTP proxy."""
    if not (text := proxy_from_environment(url, os.environ)):
        return None
    with suppress(ValueError):
        proxy = urlsplit(text.strip())
        # After an unescaped `/` in the password, the credentials would be read, and printed, as host and port.
        is_whole = "@" not in proxy.path + proxy.query + proxy.fragment
        if proxy.scheme == "http" and is_whole and (proxy.hostname or "").encode("idna") and proxy.port != 0:
            return proxy
    raise Stop(
        exit_codes.ERROR,
        f"HTTPS_PROXY must have the form http://[USER:PASSWORD@]HOST:PORT, with special characters percent-encoded. {BYPASS_HINT}",
    )


def route_to(url: str) -> str:
    """The address with its proxy, for messages. Raises Stop as `proxy_for` does."""
    proxy = proxy_for(url)
    return url if proxy is None else f"{url} through {_name_of(proxy)}"


def _name_of(proxy: SplitResult) -> str:
    return f"the proxy {proxy.netloc.rpartition('@')[2]}"


class _Direct(http.client.HTTPSConnection):
    def __init__(self, host: str, port: int, tls: ssl.SSLContext, timeout_s: float, server_name: str) -> None:
        super().__init__(host, port, timeout=timeout_s, context=tls)
        self._tls, self._server_name = tls, server_name or host

    def connect(self) -> None:
        http.client.HTTPConnection.connect(self)
        self.sock = self._tls.wrap_socket(self.sock, server_hostname=self._server_name)


class _Tunnel(_Direct):
    """Sends CONNECT itself, to tell the proxy's failures from the controller's."""

    def __init__(
        self,
        host: str,
        port: int,
        proxy: SplitResult,
        tls: ssl.SSLContext,
        timeout_s: float,
        server_name: str,
    ) -> None:
        super().__init__(host, port, tls, timeout_s, server_name)
        self._proxy = proxy

    def connect(self) -> None:
        name, address = (
            _name_of(self._proxy),
            (self._proxy.hostname, self._proxy.port or http.client.HTTP_PORT),
        )
        try:
            plain = socket.create_connection(address, self.timeout)
        except OSError as error:
            why = (error.strerror or "no answer in time").lower()
            raise ProxyFailure(f"{name} (set in HTTPS_PROXY) cannot be reached: {why}") from None
        with plain:  # `wrap_socket` detaches the socket, so only a failure closes it
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                status = self._request_tunnel(plain)
            except OSError, http.client.HTTPException:
                raise ProxyFailure(f"{name} gave no HTTP answer to CONNECT. {BYPASS_HINT}") from None
            if status // 100 != 2:
                raise _refusal(name, status)
            self.sock = self._tls.wrap_socket(plain, server_hostname=self._server_name)

    def _request_tunnel(self, plain: socket.socket) -> int:
        """Returns the HTTP status."""
        host = f"[{self.host}]" if ":" in self.host else self.host.encode("idna").decode()
        lines = [f"CONNECT {host}:{self.port} HTTP/1.1", f"Host: {host}:{self.port}"]
        if self._proxy.username is not None:
            credentials = unquote_to_bytes(f"{self._proxy.username}:{self._proxy.password or ''}")
            lines.append(f"Proxy-Authorization: Basic {base64.b64encode(credentials).decode()}")
        plain.sendall("\r\n".join([*lines, "", ""]).encode())
        with closing(http.client.HTTPResponse(plain, method="CONNECT")) as response:
            response.begin()
            return response.status


def _refusal(name: str, status: int) -> ProxyFailure:
    if status == 407:
        return ProxyFailure(f"{name} needs a valid user and password in HTTPS_PROXY (HTTP 407)", final=True)
    if status >= 500 or status in (408, 429):
        return ProxyFailure(f"{name} cannot reach the controller (HTTP {status}). {BYPASS_HINT}")
    return ProxyFailure(
        f"{name} does not allow CONNECT to this host and port (HTTP {status}). {BYPASS_HINT}", final=True
    )
