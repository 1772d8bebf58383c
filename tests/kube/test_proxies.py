"""Which proxy the environment names, by the rules of Go's httpproxy, which kubectl follows; and proxies that fail."""

import asyncio
from pathlib import Path

import pytest

from failover.model.errors import LocalFault, TargetError, Unavailable
from failover.model.proxies import proxy_from_environment
from tests.kube.kubectl.recorder import world
from tests.kube.servers import Script, open_cluster, write_kubeconfig
from tests.probes.servers import closed_port, raw

PROXY = "http://proxy.example:3128"


@pytest.mark.parametrize(
    ("server", "excluded", "used"),
    [
        ("https://api.example.com", "", True),
        ("https://localhost:6443", "", False),
        ("https://127.8.9.10:6443", "", False),
        ("https://[::1]:6443", "", False),
        ("https://api.example.com", "*", False),
        ("https://api.example.com", "other.com, example.com", False),
        ("https://api.example.com", ".example.com", False),
        ("https://api.example.com", "*.EXAMPLE.com", False),
        ("https://example.com", ".example.com", True),
        ("https://badexample.com", "example.com", True),
        ("https://api.example.com", "example.com:6443", True),
        ("https://api.example.com:6443", "example.com:6443", False),
        ("https://10.1.2.3:6443", "10.0.0.0/8", False),
        ("https://10.1.2.3:6443", "10.1.2.3", False),
        ("https://10.1.2.3:6443", "10.1.2.3:443", True),
        ("https://10.1.2.3:6443", "2.3,10.1.2", True),
        ("https://[fd00::5]:6443", "fd00::/8", False),
        ("https://[fd00::5]:6443", "[fd00::5]:6443", False),
        ("https://[fd00::5]:6443", "fd00::5", False),
        ("https://api.example.com", "10.0.0.0/99,/,:,a:b", True),
    ],
)
def test_no_proxy(server: str, excluded: str, used: bool) -> None:
    found = proxy_from_environment(server, {"HTTPS_PROXY": PROXY, "NO_PROXY": excluded})
    assert found == (PROXY if used else "")


def test_the_names_of_the_variables() -> None:
    server = "https://api.example.com"
    assert proxy_from_environment(server, {"https_proxy": "proxy:3128"}) == "http://proxy:3128"
    assert proxy_from_environment(server, {"HTTPS_PROXY": PROXY, "no_proxy": "example.com"}) == ""
    assert proxy_from_environment(server, {"HTTP_PROXY": PROXY, "ALL_PROXY": PROXY}) == ""


def http(answer: bytes) -> tuple[str, bytes, bytes]:
    return "http", b"", b"HTTP/1.1 " + answer + b"\r\nContent-Length: 0\r\n\r\n"


def socks(code: int) -> tuple[str, bytes, bytes]:
    return "socks5", b"\5\0", bytes([5, code, 0, 1, 0, 0, 0, 0, 0, 0])


@pytest.mark.parametrize(
    ("says", "error", "words"),
    [
        (http(b"407 Proxy Authentication Required"), LocalFault, "a user and a password"),
        (http(b"403 Forbidden"), LocalFault, "does not allow"),
        (http(b"502 Bad Gateway"), Unavailable, "cannot reach the API server"),
        (socks(2), LocalFault, "does not allow"),
        (socks(5), Unavailable, "connection refused"),
        (("socks5", b"HT", b""), LocalFault, "does not speak SOCKS5"),
        (("socks5", b"", b""), LocalFault, "does not speak SOCKS5"),
    ],
)
async def test_a_proxy_that_fails_is_no_dead_cluster(
    tmp_path: Path, says: tuple[str, bytes, bytes], error: type[TargetError], words: str
) -> None:
    scheme, first, then = says

    async def proxy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1024)
        writer.write(first)
        if first and then:
            await reader.read(1024)
        writer.write(then)
        await writer.drain()
        writer.close()

    async with raw(proxy) as port:
        with pytest.raises(error, match=words):
            await ask(tmp_path, f"{scheme}://127.0.0.1:{port}")


@pytest.mark.parametrize("scheme", ["http", "https", "socks5"])
async def test_a_proxy_that_is_not_there_is_our_fault(tmp_path: Path, scheme: str) -> None:
    with pytest.raises(LocalFault, match=r"c: the proxy 127\.0\.0\.1:\d+ cannot be reached"):
        await ask(tmp_path, f"{scheme}://127.0.0.1:{closed_port()}")


async def ask(folder: Path, proxy: str) -> None:
    path = write_kubeconfig(folder, Script(port=1), {"token": "t"}, **{"proxy-url": proxy})
    made = open_cluster(path)
    try:
        await made.inventory([])
    finally:
        await made.close()


async def test_a_server_behind_a_socks_proxy_needs_a_trusted_certificate(tmp_path: Path) -> None:
    async with world() as made:
        with pytest.raises(Unavailable, match="does not trust"):
            await ask(tmp_path, f"socks5://127.0.0.1:{made.socks_proxy}")
