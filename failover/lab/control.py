"""The Unix socket through which the lab injects faults into one of its server processes, or asks for its state.

Each request is one line of JSON. Each answer is one line: `ok`, JSON, or the error.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any


async def listen(control: Path, switch: Callable[[dict[str, Any]], Awaitable[object]]) -> None:
    """Open the socket and pass requests to `switch`. A failed request is answered with its error and has no other
    effect.
    """

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async for line in reader:
            try:
                found = await switch(json.loads(line))
                answer = "ok" if found is None else json.dumps(found)
            except (ValueError, TypeError, KeyError, IndexError, AttributeError, OSError) as error:
                answer = f"{type(error).__name__} {error}".replace("\n", " ")
            writer.write(answer.encode() + b"\n")
            await writer.drain()
        writer.close()

    await asyncio.start_unix_server(serve, str(control))
