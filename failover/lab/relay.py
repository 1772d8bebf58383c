"""A TCP proxy that adds latency. Each argument is a route, `PORT:TARGET_PORT:SECONDS`. Stopping the proxy cuts all its routes."""

import asyncio
import sys
from contextlib import suppress
from functools import partial


async def _forward_with_delay(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay_s: float
) -> None:
    loop, pieces = asyncio.get_running_loop(), asyncio.Queue[tuple[float, bytes]]()

    async def read() -> None:
        with suppress(OSError):
            while piece := await reader.read(1 << 18):
                pieces.put_nowait((loop.time() + delay_s, piece))
        pieces.put_nowait((loop.time() + delay_s, b""))

    async def write() -> None:
        with suppress(OSError):
            while (found := await pieces.get())[1]:
                await asyncio.sleep(found[0] - loop.time())
                writer.write(found[1])
                await writer.drain()
        writer.close()

    await asyncio.gather(read(), write())


async def _relay_connection(
    port: int, delay_s: float, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    try:
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
    except OSError:
        writer.close()
        return
    await asyncio.gather(
        _forward_with_delay(reader, far_writer, delay_s), _forward_with_delay(far_reader, writer, delay_s)
    )


async def _serve(routes: list[str]) -> None:
    servers = []
    for port, target, delay_s in (route.split(":") for route in routes):
        servers.append(
            await asyncio.start_server(
                partial(_relay_connection, int(target), float(delay_s)), "127.0.0.1", int(port)
            )
        )
    await asyncio.gather(*(one.serve_forever() for one in servers))


def main() -> None:
    asyncio.run(_serve(sys.argv[1:]))
