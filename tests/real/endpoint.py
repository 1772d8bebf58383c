"""A region's client endpoint as a process: `python -m tests.real.endpoint ADDRESS PORT CERTIFICATE KEY`."""

import asyncio
import sys
from pathlib import Path

from failover.lab.certificates import server_context
from failover.lab.endpoints import Endpoint


async def serve(address: str, port: int, certificate: str, key: str) -> None:
    """Until killed."""
    tls = server_context(Path(certificate), Path(key))
    await Endpoint(address, port, tls).start()
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(serve(sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4]))
