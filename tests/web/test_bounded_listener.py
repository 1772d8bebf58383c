"""The port that strangers reach: they take up little, and never keep a vantage out."""

import asyncio
import select
import socket
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import aiohttp
import pytest
import trustme
from aiohttp import web

from failover.telemetry import MetricsSink
from failover.web import bounded_listener as module
from failover.web.bounded_listener import BoundedListener
from failover.web.protocol import PROBES_PATH, REPORT_PATH
from failover.web.served_certificate import ServedCertificate
from failover.web.server import Listeners, metrics_app
from tests.web.controllers import HOST, TOKENS, SmallController, served, session
from tests.web.test_heartbeat import until

NOW = datetime(2026, 3, 1, tzinfo=UTC)


async def silent(port: int, source: str = HOST) -> socket.socket:
    """A connection that never says anything."""
    made = socket.socket()
    made.setblocking(False)
    made.bind((source, 0))
    await asyncio.get_running_loop().sock_connect(made, (HOST, port))
    return made


async def ended(connection: socket.socket) -> bool:
    """Wait until the other side has closed a connection."""
    async with asyncio.timeout(10):
        try:
            return not await asyncio.get_running_loop().sock_recv(connection, 100)
        except ConnectionError:
            return True


async def admits_again(listener: BoundedListener | None) -> None:
    """Wait until no connection queues, and the limit on new connections has started afresh."""
    assert listener is not None
    queue = select.poll()
    queue.register(listener._sockets[0], select.POLLIN)
    await until(lambda: not queue.poll(0) and not listener._lately)


@pytest.fixture
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """No timeout closes a connection, unless the test shortens it."""
    for name, value in {"AUTH_TIMEOUT_S": 600, "HANDSHAKE_S": 600, "IDLE_S": 600, "SWEEP_S": 0.05}.items():
        monkeypatch.setattr(module, name, value)


async def test_a_thousand_silent_connections_hold_a_few_files_and_a_vantage_still_gets_in() -> None:
    async with served() as there, session(there) as known, AsyncExitStack() as opened:
        assert (await known.get(PROBES_PATH)).status == 200
        before = len(list(Path("/proc/self/fd").iterdir()))
        for _ in range(1000):
            opened.callback((await silent(there.port)).close)
        assert (await known.get(PROBES_PATH)).status == 200, "its connection stands"
        await admits_again(there.listener)
        async with session(there) as newcomer:
            assert (await newcomer.get(PROBES_PATH)).status == 200
        held = len(list(Path("/proc/self/fd").iterdir())) - before - 1000
        assert held <= 2 * module.PER_ADDRESS_MAX
        await until(lambda: there.listener and there.listener.flooded_by == HOST)


@pytest.mark.usefixtures("patient")
async def test_a_crowd_from_one_address_takes_no_place_from_another(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PER_ADDRESS_MAX", 3)
    monkeypatch.setattr(module, "UNAUTHENTICATED_MAX", 4)
    async with served() as there, AsyncExitStack() as opened:
        other = await silent(there.port, "127.0.0.9")
        opened.callback(other.close)
        crowd = []
        for _ in range(6):
            crowd.append(await silent(there.port))
            opened.callback(crowd[-1].close)
            await admits_again(there.listener)
        assert all([await ended(one) for one in crowd[:3]]), "the oldest make room"
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.2):
                await ended(other)


@pytest.mark.usefixtures("patient")
@pytest.mark.parametrize(
    "said",
    [
        b"",
        b"GET /v1/vantage/probes HT",
        b"GET /v1/vantage/probes HTTP/1.1\r\nHost: x\r\n\r\n",
        b"\x00nonsense\r\n\r\n",
    ],
    ids=["nothing", "half a header", "no token", "no HTTP"],
)
async def test_whoever_shows_no_token_is_gone_soon_and_leaves_no_stack_trace(
    said: bytes, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with served() as there:
        reader, writer = await asyncio.open_connection(HOST, there.port, ssl=there.certificates.client())
        writer.write(said)
        monkeypatch.setattr(module, "AUTH_TIMEOUT_S", 0.3)
        async with asyncio.timeout(10):
            with suppress(ConnectionResetError):
                await reader.read()
        writer.close()
    assert caplog.records == []


@pytest.mark.usefixtures("patient")
async def test_a_handshake_that_is_never_finished_ends_without_a_word(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "HANDSHAKE_S", 0.2)
    async with served() as there:
        for said in (b"", b"\x16\x03\x01", b"GET / HTTP/1.1\r\n\r\n"):
            connection = await silent(there.port)
            connection.send(said)
            assert await ended(connection) or said.startswith(b"GET")
            connection.close()
    assert caplog.records == []


@pytest.mark.usefixtures("patient")
async def test_a_body_that_does_not_come_is_408(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("failover.web.server.BODY_TIMEOUT_S", 0.1)

    async def body() -> AsyncIterator[bytes]:
        yield b"{"
        await asyncio.sleep(5)

    async with served() as there, session(there) as client:
        assert (await client.post("/v1/vantage/report", data=body())).status == 408


async def test_one_token_holds_a_few_connections_only() -> None:
    async with served() as there, AsyncExitStack() as opened:
        for _ in range(module.PER_TOKEN_MAX + 4):
            client = await opened.enter_async_context(session(there))
            assert (await client.get(PROBES_PATH)).status == 200
        assert there.listener is not None
        assert len(there.listener._open()) == module.PER_TOKEN_MAX


async def test_prometheus_reads_the_metrics_on_a_port_with_the_same_limits() -> None:
    sink = MetricsSink()
    listener = BoundedListener(metrics_app(sink.registry), tls=None)
    await listener.start(HOST, 0)
    silent_one = await silent(listener.port)
    async with (
        aiohttp.ClientSession(f"http://{HOST}:{listener.port}") as client,
        client.get("/metrics") as response,
    ):
        assert response.content_type == "text/plain"
        assert "failover_events_total" in await response.text()
    await listener.close()
    assert await ended(silent_one)


# -- what people are told ----------------------------------------------------------------------------------------------


async def test_status_names_the_vantage_whose_clock_is_wrong(tmp_path: Path) -> None:
    authority, controller = trustme.CA(), SmallController()
    listeners = Listeners(controller)
    port = await listeners.serve_vantages(HOST, 0, ServedCertificate(*write(authority, tmp_path)))
    trusting = ssl.create_default_context()
    authority.configure_trust(trusting)
    headers = {"X-Failover-Vantage": "elsewhere", "Authorization": f"Bearer {TOKENS['elsewhere']}"}
    async with aiohttp.ClientSession(f"https://{HOST}:{port}", headers=headers) as client:
        for date in ("Thu, 01 Jan 2099 00:00:00 GMT", "no date"):
            answer = await client.post(REPORT_PATH, data="{}", headers={"Date": date}, ssl=trusting)
            assert answer.status == 400
            found = [(item.code, item.subject) for item in listeners.causes(datetime.now(UTC))]
            assert found == ([("vantage-clock", "elsewhere")] if "2099" in date else [])
    await listeners.close()


# -- the certificate ---------------------------------------------------------------------------------------------------


def write(authority: trustme.CA, folder: Path, **life: datetime) -> tuple[Path, Path]:
    issued = authority.issue_cert(HOST, **life)  # type: ignore[arg-type]
    certificate, key = folder / "tls.crt", folder / "tls.key"
    certificate.write_bytes(b"".join(part.bytes() for part in issued.cert_chain_pems))
    key.touch(mode=0o600)
    key.write_bytes(issued.private_key_pem.bytes())
    return certificate, key


@asynccontextmanager
async def presenting(certificate: ServedCertificate) -> AsyncIterator[Callable[[], Awaitable[bytes]]]:
    """A listener, and a function that returns the certificate which it presents now."""
    listener = BoundedListener(web.Application(), tls=certificate.context)
    await listener.start(HOST, 0)

    async def shown() -> bytes:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        _, writer = await asyncio.open_connection(HOST, listener.port, ssl=context)
        found: bytes = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
        writer.close()
        return found

    try:
        yield shown
    finally:
        await listener.close()


async def test_a_renewed_certificate_is_served_and_a_broken_one_is_told(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("failover.web.served_certificate.CHECK_EVERY_S", 0.0)
    monkeypatch.setattr("failover.web.served_certificate.MISMATCH_GRACE_S", 0.0)
    authority = trustme.CA()
    certificate, key = write(authority, tmp_path)
    watched = ServedCertificate(certificate, key)
    async with presenting(watched) as shown:
        first = await shown()
        write(authority, tmp_path)
        second = await shown()
        assert second != first
        key.write_text("half of a")
        assert await shown() == second, "the last good pair stays"
        assert f"{key} cannot be used" in watched.warning(NOW)
        write(authority, tmp_path)
        assert await shown() not in (first, second)
        assert watched.warning(NOW) == ""
    write(authority, tmp_path, not_before=NOW - timedelta(days=30), not_after=NOW + timedelta(days=1))
    assert watched.warning(NOW - timedelta(days=10)) == "", (
        "a certificate of a month is not renewed after ten days"
    )
    assert "expires on 2026-03-02" in watched.warning(NOW)
    early = NOW - timedelta(days=5)
    assert (bool(watched.warning(early)), watched.pages(early), watched.pages(NOW)) == (True, False, True)
    assert "expired on 2026-03-02" in watched.warning(NOW + timedelta(days=1))


async def test_the_listener_accepts_again_after_a_defect(monkeypatch: pytest.MonkeyPatch) -> None:
    reported: list[object] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, about: reported.append(about["exception"]))

    def admit_with_a_defect(made: socket.socket, neighbour: str) -> None:
        made.close()
        monkeypatch.undo()
        raise KeyError(neighbour)

    async with served() as there, session(there) as vantage:
        monkeypatch.setattr(there.listener, "_admit", admit_with_a_defect)
        (await silent(there.port)).close()
        await until(lambda: reported)
        assert (await vantage.get(PROBES_PATH)).status == 200
