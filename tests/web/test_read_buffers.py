"""With small read buffers, connections take little memory and still carry everything."""

import asyncio
import ssl
import tracemalloc
from asyncio import selector_events, sslproto
from pathlib import Path

import pytest

from failover.lab.certificates import write_certificates
from failover.web.read_buffers import use_small_read_buffers

ANSWER = bytes(range(256)) * 4096


async def test_a_tls_connection_is_small_and_a_large_answer_arrives_whole(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for kind in (sslproto.SSLProtocol, selector_events._SelectorSocketTransport):
        monkeypatch.setattr(kind, "max_size", kind.max_size)  # restored after the test
    use_small_read_buffers()
    certificates = write_certificates(tmp_path, ["127.0.0.1"], [])
    trust = ssl.create_default_context(cafile=certificates.authority)

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readline()
        writer.write(ANSWER)
        await reader.read()
        writer.close()

    async with await asyncio.start_server(answer, "127.0.0.1", 0, ssl=certificates.server()) as server:
        tracemalloc.start()
        try:
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname(), ssl=trust)
            both_ends = tracemalloc.get_traced_memory()[0]
        finally:
            tracemalloc.stop()
        writer.write(b"go\n")
        received = await reader.readexactly(len(ANSWER))
        writer.close()
        await writer.wait_closed()
    assert both_ends < 256 * 1024, "by default each end takes that much"
    assert received == ANSWER
