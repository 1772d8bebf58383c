"""Probes with headers, client certificates, several paths and gRPC, against real servers on loopback."""

import asyncio
import logging
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import grpc
import pytest
from hyperframe.frame import GoAwayFrame, SettingsFrame

from failover.lab.free_ports import free_ports
from failover.model.ids import ApplicationName
from failover.model.observation import (
    ByName,
    ClusterAddresses,
    Outcome,
    ProbeDefinition,
    ProbeKind,
    ProbeResult,
)
from failover.model.probe_options import ProbeHeader, ProbeOptions
from failover.probes.by_name import AddressedRequest, NameClient, Resolution
from failover.probes.credentials import secrets_in
from failover.probes.prober import ProberSet
from tests.probes.servers import DATA, HOST, LOOPBACK, NAME, Authority, definition, raw, site

SECRET = "Bearer s3cr3t"
SHOP = replace(DATA, application=ApplicationName("shop"))
TOKEN = ProbeOptions(headers=(ProbeHeader(name="authorization", file="/controller/token"),))
CLIENT = ProbeOptions(certificate_file="/controller/client.pem", key_file="/controller/client.pem")
LOGIN = "https://login.example.org/start"
AUTHORITY = Authority()


def save(path: Path, data: bytes) -> None:
    path.write_bytes(data)
    path.chmod(0o600)


def issue_client(folder: Path, authority: Authority = AUTHORITY, **dates: Any) -> None:
    save(
        folder / "client.pem",
        authority.ca.issue_cert("probe", **dates).private_key_and_cert_chain_pem.bytes(),
    )


def secure(port: int, **changes: Any) -> ProbeDefinition:
    return definition(port, ProbeKind.HTTPS, ca_pem=AUTHORITY.pem, **changes)


@pytest.fixture
async def prober(tmp_path: Path) -> AsyncIterator[ProberSet]:
    save(tmp_path / "token", f"{SECRET}\r\n".encode())
    made = ProberSet(allow_cidrs=LOOPBACK, find_secret=secrets_in(tmp_path))
    yield made
    await made.close()


@pytest.mark.parametrize(
    ("location", "changes", "outcome"),
    [
        (LOGIN, {"inferred": True}, Outcome.LOCAL),
        ("//gate.example.org/", {"inferred": True}, Outcome.LOCAL),
        ("/oauth2/start?rd=/", {"inferred": True}, Outcome.LOCAL),
        (f"http://{NAME.upper()}/home", {"inferred": True}, Outcome.OK),
        (LOGIN, {}, Outcome.LOCAL),
        (LOGIN, {"statuses": (302,)}, Outcome.LOCAL),
        (LOGIN, {"statuses": (302,), "subject": DATA}, Outcome.OK),
        ("https://www.example.org/", {"statuses": (302,)}, Outcome.OK),
        ("https://sorry.example.org/", {}, Outcome.WRONG_ANSWER),
        ("/login", {"options": TOKEN}, Outcome.LOCAL),
    ],
)
async def test_a_login_redirect_proves_nothing(
    prober: ProberSet, location: str, changes: dict[str, Any], outcome: Outcome
) -> None:
    async with site(status=302, headers={"Location": location}) as there:
        result = await prober.probe(definition(there.port, **{"subject": SHOP} | changes))
    assert (result.outcome, len(there.asked)) == (outcome, 1)


async def test_a_header_rotates_also_on_a_kept_connection(prober: ProberSet, tmp_path: Path) -> None:
    async with site() as there:
        kept = prober.connection(asked := definition(there.port, options=TOKEN))
        for _ in range(2):
            await prober.probe(asked)
            await kept.send()
            save(tmp_path / "token", b"new")
        await kept.close()
    assert [one.headers["Authorization"] for one in there.asked] == [SECRET, SECRET, "new", "new"]


@pytest.mark.parametrize("content", [None, b"", b"s3cr3t\nX-Other: 1", b"s3cr3t\xff"])
async def test_without_a_usable_secret_nothing_is_sent(
    prober: ProberSet, tmp_path: Path, content: bytes | None
) -> None:
    (tmp_path / "token").unlink() if content is None else save(tmp_path / "token", content)
    async with site() as there:
        result = await prober.probe(definition(there.port, options=TOKEN))
        assert (result.outcome, result.lacks_secret, there.asked) == (Outcome.LOCAL, True, [])
        assert (await prober.probe(definition(there.port))).outcome is Outcome.OK
    assert "s3cr3t" not in repr(result)


@pytest.mark.parametrize("folder", [None, "probes"])
async def test_a_vantage_reads_no_file_outside_its_folder(tmp_path: Path, folder: str | None) -> None:
    save(tmp_path / "token", b"own")
    made = ProberSet(allow_cidrs=LOOPBACK, find_secret=secrets_in(tmp_path / folder if folder else None))
    async with site() as there:
        options = TOKEN.with_files(lambda _: str(tmp_path / "token"))
        assert (await made.probe(definition(there.port, options=options))).lacks_secret


@pytest.mark.parametrize(
    "answer",
    [
        "s3cr3t\r\n\r\n",
        "HTTP/1.1 500 s3cr3t\r\nSet-Cookie: s3cr3t,x=1\r\n\r\ns3cr3t",
        "HTTP/1.1 302 X\r\nLocation: https://s3cr3t.example.org/\r\n\r\n",
        "HTTP/1.1 200 X\r\nTransfer-Encoding: chunked\r\n\r\ns3cr3t\r\n",
        "HTTP/1.1 200 X\r\nEcho: s3cr3t\r\nCut: o",
    ],
)
async def test_an_echoed_secret_reaches_no_result_or_log(
    prober: ProberSet, answer: str, caplog: pytest.LogCaptureFixture
) -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(answer.encode())
        writer.close()

    caplog.set_level(logging.DEBUG)
    async with raw(echo) as port:
        result = await prober.probe(definition(port, options=TOKEN))
    assert result.outcome is not Outcome.OK
    assert "s3cr3t" not in repr(result) + caplog.text


@pytest.mark.parametrize(("address", "expected"), [(HOST, AddressedRequest), ("127.0.0.2", ProbeResult)])
def test_a_request_by_name_takes_secrets_only_to_a_cluster(address: str, expected: type) -> None:
    by_name = ByName(name=NAME, places=(ClusterAddresses(cluster=DATA.cluster, targets=(HOST,)),))
    asked, client = definition(443, address=NAME, by_name=by_name, options=TOKEN), NameClient()
    client.cache_answer(asked, NAME, Resolution(addresses=(address,), ttl_s=60), 0)
    assert isinstance(client.aim(asked, 0), expected)


async def test_one_failing_path_fails_the_probe_and_is_named(prober: ProberSet) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        path = (await reader.readuntil(b"\r\n\r\n")).split()[1]
        writer.write(b"HTTP/1.1 %d X\r\n\r\n" % {b"/checkout?key=1": 503, b"/admin": 401}.get(path, 200))
        writer.close()

    async with raw(answer) as port:
        results = [
            await prober.probe(definition(port, options=ProbeOptions(more_paths=paths)))
            for paths in (("/cart",), ("/admin",), ("/admin", "/checkout?key=1"))
        ]
    assert [(one.outcome, one.status, one.detail) for one in results] == [
        (Outcome.OK, 0, ""),
        (Outcome.LOCAL, 401, "HTTP 401 for /admin"),
        (Outcome.SERVER_ERROR, 503, "HTTP 503 for /checkout"),
    ]


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
async def test_a_client_certificate_rotates_and_a_bad_one_is_no_outage(
    prober: ProberSet, tmp_path: Path, version: ssl.TLSVersion
) -> None:
    context = AUTHORITY.server()
    context.verify_mode, context.maximum_version = ssl.CERT_REQUIRED, version
    AUTHORITY.ca.configure_trust(context)
    async with site(context) as there:
        asked = secure(there.port, options=CLIENT)
        save(tmp_path / "client.pem", b"half written")
        assert (await prober.probe(asked)).lacks_secret
        issue_client(tmp_path, not_after=datetime.now(UTC) - timedelta(days=1))
        assert "is valid only" in (await prober.probe(asked)).detail
        issue_client(tmp_path, Authority())
        assert (await prober.probe(asked)).outcome is Outcome.LOCAL
        issue_client(tmp_path)
        assert (await prober.probe(asked)).outcome is Outcome.OK
        assert (await prober.probe(secure(there.port))).outcome is not Outcome.OK


@pytest.mark.parametrize(
    ("life", "left", "warns"),
    [(90, 29, False), (90, 13, True), (6, 1.9, False), (1, 0.3, False), (1, 0.1, True)],
)
async def test_only_an_overdue_certificate_is_reported(
    prober: ProberSet, life: float, left: float, warns: bool
) -> None:
    ends, context = datetime.now(UTC) + timedelta(days=left), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    AUTHORITY.ca.issue_cert(NAME, not_before=ends - timedelta(days=life), not_after=ends).configure_cert(
        context
    )
    async with site(context) as there:
        for changes in ({}, {"inferred": True}, {"inferred": True, "certificate_only": True}):
            result = await prober.probe(secure(there.port, **changes))
            assert result.outcome is Outcome.OK
            assert (result.validity and result.validity.not_after) == (
                int(ends.timestamp()) if warns else None
            )


@asynccontextmanager
async def grpc_server(*, tls: bool) -> AsyncIterator[int]:
    async def check(request: bytes, context: Any) -> bytes:
        if dict(context.invocation_metadata()).get("authorization") != SECRET:
            await context.abort(grpc.StatusCode.UNAUTHENTICATED)
        answers = {b"": b"\x08\x01", b"\x0a\x04cart": b"\x08\x02"}
        if request not in answers:
            await context.abort(grpc.StatusCode.NOT_FOUND, SECRET)
        return answers[request]

    methods = {"Check": grpc.unary_unary_rpc_method_handler(check)}
    server = grpc.aio.server(
        handlers=[grpc.method_handlers_generic_handler("grpc.health.v1.Health", methods)]
    )
    own = AUTHORITY.ca.issue_cert(NAME)
    keys = grpc.ssl_server_credentials(
        [(own.private_key_pem.bytes(), own.cert_chain_pems[0].bytes())],
        AUTHORITY.pem.encode(),
        require_client_auth=True,
    )
    port = server.add_secure_port(f"{HOST}:0", keys) if tls else server.add_insecure_port(f"{HOST}:0")
    await server.start()
    try:
        yield port
    finally:
        await server.stop(None)


@pytest.mark.parametrize("tls", [False, True])
async def test_grpc_health(prober: ProberSet, tmp_path: Path, tls: bool) -> None:
    async def ask(service: str = "") -> tuple[Outcome, str]:
        options = replace(CLIENT if tls else TOKEN, headers=TOKEN.headers, grpc_service=service)
        result = await prober.probe(
            secure(port, options=options) if tls else definition(port, options=options)
        )
        assert "s3cr3t" not in repr(result)
        return result.outcome, result.detail

    issue_client(tmp_path)
    async with grpc_server(tls=tls) as port:
        assert await ask() == (Outcome.OK, "")
        assert await ask("cart") == (Outcome.SERVER_ERROR, "gRPC health is NOT_SERVING")
        assert "NOT_FOUND" in (await ask("other"))[1]
        save(tmp_path / "token", b"old")
        assert await ask() == (Outcome.LOCAL, "gRPC UNAUTHENTICATED")
        issue_client(tmp_path, Authority())
        outcome, detail = await ask()
        assert (outcome, "client certificate" in detail) == (Outcome.LOCAL, tls)
    assert (await ask())[0] is Outcome.REFUSED


async def test_an_http_server_fails_a_grpc_probe(prober: ProberSet) -> None:
    async with site() as there:
        result = await prober.probe(definition(there.port, options=ProbeOptions(grpc_service="")))
    assert (result.outcome, result.detail) == (Outcome.WRONG_ANSWER, "the answer is not gRPC")


@pytest.mark.parametrize(
    ("last_stream", "error_code"), [(0, 0), (1, 2)], ids=["not accepted", "internal error"]
)
async def test_a_goaway_without_an_answer_means_unavailable(
    prober: ProberSet, last_stream: int, error_code: int
) -> None:
    async def go_away(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        goaway = GoAwayFrame(last_stream_id=last_stream, error_code=error_code)
        writer.write(SettingsFrame().serialize() + goaway.serialize())
        with suppress(ConnectionError):
            await reader.read()
        writer.close()

    async with await asyncio.start_server(go_away, HOST, 0) as server:
        port = server.sockets[0].getsockname()[1]
        result = await prober.probe(definition(port, options=ProbeOptions(grpc_service="")))
    assert (result.outcome, result.detail) == (Outcome.SERVER_ERROR, "gRPC UNAVAILABLE")


NGINX_WITHOUT_KEEP_ALIVE = """
daemon off; master_process off; pid nginx.pid; events {{}}
http {{
  access_log off; keepalive_timeout 0;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {{ listen {host}:{front} http2; location / {{ grpc_pass grpc://{host}:{back}; }} }}
}}
"""


async def test_grpc_behind_nginx_that_sends_goaway_before_its_answer(
    prober: ProberSet, nginx: str, tmp_path: Path
) -> None:
    async def ask(service: str) -> ProbeResult:
        return await prober.probe(definition(front, options=replace(TOKEN, grpc_service=service)))

    (front,) = free_ports(1)
    async with grpc_server(tls=False) as back:
        (tmp_path / "nginx.conf").write_text(
            NGINX_WITHOUT_KEEP_ALIVE.format(host=HOST, front=front, back=back)
        )
        process = await asyncio.create_subprocess_exec(
            nginx, "-p", tmp_path, "-e", "stderr", "-c", "nginx.conf"
        )
        try:
            async with asyncio.timeout(30):
                while (result := await ask("")).outcome is Outcome.REFUSED:  # noqa: ASYNC110 - nginx starts
                    await asyncio.sleep(0.05)
            assert (result.outcome, result.detail) == (Outcome.OK, "")
            assert (await ask("cart")).detail == "gRPC health is NOT_SERVING"
        finally:
            process.kill()
            await process.wait()
