"""Runs blocking calls in threads of their own, so that a call that hangs takes no worker from clusters and zones."""

import asyncio
import socket
from collections.abc import Callable
from typing import TypeVar

from aiohttp.abc import AbstractResolver, ResolveResult

from failover.supervision import start_thread

T = TypeVar("T")


async def in_thread(call: Callable[[], T]) -> T:
    return await asyncio.wrap_future(start_thread(call))


class OwnThreadResolver(AbstractResolver):
    """The system's resolver, outside the loop's shared workers."""

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        found = await in_thread(lambda: socket.getaddrinfo(host, port, family, socket.SOCK_STREAM))
        flags = socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
        return [
            ResolveResult(
                hostname=host, host=str(address[0]), port=port, family=kind, proto=protocol, flags=flags
            )
            for kind, _, protocol, _, address in found
        ]

    async def close(self) -> None:
        """It holds nothing."""
