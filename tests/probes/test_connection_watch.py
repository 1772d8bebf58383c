"""Whether a watch sees real servers close connections: nginx, with and without the manual's setting, and a gRPC server."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import grpc
import pytest

from failover.controller.clock import SystemClock
from failover.lab.free_ports import free_ports
from failover.model.observation import Outcome, ProbeOptions
from failover.probes import ProberSet, connection_watch
from failover.probes.connection_watch import ConnectionWatch
from tests.probes.servers import HOST, LOOPBACK, definition

GRPC = ProbeOptions(grpc_service="")
SERVING = b"\x08\x01"
NGINX = """
daemon off; master_process off; pid nginx.pid; events {{}}
http {{
  access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  {setting}
  server {{ listen {host}:{http}; location / {{ return 200; }} location /broken {{ return 500; }} }}
  server {{ listen {host}:{http2} http2; location / {{ grpc_pass grpc://{host}:{back}; }} }}
}}
"""
STAYS_OPEN = "the ingress did not close a test connection within 1 s"


@pytest.fixture
async def prober(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[ProberSet]:
    monkeypatch.setattr(connection_watch, "EVERY_S", 0.05)
    made = ProberSet(allow_cidrs=LOOPBACK)
    yield made
    await made.close()


async def watched(prober: ProberSet, request, limit_s: float) -> str:
    return await ConnectionWatch(prober, SystemClock(), limit_s, lambda: True).until_closed(request)


@asynccontextmanager
async def grpc_server(*options: tuple[str, int]) -> AsyncIterator[int]:
    async def check(request: bytes, context: grpc.aio.ServicerContext) -> bytes:
        return SERVING

    methods = {"Check": grpc.unary_unary_rpc_method_handler(check)}
    handler = grpc.method_handlers_generic_handler("grpc.health.v1.Health", methods)
    server = grpc.aio.server(handlers=[handler], options=options)
    port = server.add_insecure_port(f"{HOST}:0")
    await server.start()
    try:
        yield port
    finally:
        await server.stop(None)


@pytest.mark.parametrize(
    ("setting", "limit_s", "seen"), [("keepalive_time 1s;", 60, ""), ("", 1, STAYS_OPEN)]
)
async def test_nginx(
    prober: ProberSet, nginx: str, tmp_path: Path, setting: str, limit_s: float, seen: str
) -> None:
    http, http2 = free_ports(2)
    async with grpc_server() as back:
        config = NGINX.format(setting=setting, host=HOST, http=http, http2=http2, back=back)
        (tmp_path / "nginx.conf").write_text(config)
        process = await asyncio.create_subprocess_exec(
            nginx, "-p", tmp_path, "-e", "stderr", "-c", "nginx.conf"
        )
        try:
            async with asyncio.timeout(60):
                while (await prober.probe(definition(http2, options=GRPC))).outcome is not Outcome.OK:  # noqa: ASYNC110
                    await asyncio.sleep(0.05)
            for request in (definition(http), definition(http2, options=GRPC)):
                assert await watched(prober, request, limit_s) == seen
            # nginx closes after such an error whatever the connection's age.
            assert "could not keep a test connection open" in await watched(
                prober, definition(http, path="/broken"), 60
            )
        finally:
            process.kill()
            await process.wait()


async def test_a_grpc_server_with_an_age_limit(prober: ProberSet) -> None:
    async with grpc_server(("grpc.max_connection_age_ms", 500)) as port:
        assert await watched(prober, definition(port, options=GRPC), 60) == ""


@pytest.mark.parametrize("options", [None, GRPC])
async def test_a_connection_that_never_opens_has_not_been_closed(prober: ProberSet, options) -> None:
    doubt = await watched(prober, definition(free_ports(1)[0], options=options), 60)
    assert f"could not keep a test connection open ({HOST}: " in doubt
