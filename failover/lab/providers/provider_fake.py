"""The base class of the provider fakes: an HTTP API on loopback with a rate limit, faults and name servers."""

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import Callable

from aiohttp import web

from failover.lab.providers.shared import Bucket, ProviderFaults, ZoneServers
from failover.lab.refusals import OnRefused, ignore_refusal

BODY_MAX = 2**24


class ProviderFake(ABC):
    """A fake DNS provider.

    `port`: the API's port, once started. `requests`: number of requests so far. `faults`: the active faults.
    """

    def __init__(self, name_servers: ZoneServers, bucket: Bucket, mono: Callable[[], float]) -> None:
        self.name_servers = name_servers
        self.faults = ProviderFaults()
        self.requests = 0
        self.on_refused: OnRefused = ignore_refusal
        self.port = 0
        self._bucket = bucket
        self._mono = mono
        self._runner: web.AppRunner | None = None

    @property
    def endpoint(self) -> str:
        """The URL of the API, for the vendor's client."""
        return f"http://127.0.0.1:{self.port}"

    async def start(self, port: int = 0) -> None:
        """Open the API and the name servers. Raises OSError."""
        await self.name_servers.start()
        application = web.Application(client_max_size=BODY_MAX)
        application.router.add_route("*", "/{tail:.*}", self._serve)
        self._runner = web.AppRunner(application, access_log=None, shutdown_timeout=0.1)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", port).start()
        self.port = self._runner.addresses[0][1]
        self.publish()

    async def stop(self) -> None:
        """Close the API and the name servers."""
        if self._runner is not None:
            await self._runner.cleanup()
        await self.name_servers.stop()

    @abstractmethod
    def publish(self) -> None:
        """Send the present records to the name servers."""

    def publish_after(self, seconds: float) -> None:
        """Publish after this many seconds; with infinity, not before the next change is published."""
        if seconds <= 0:
            self.publish()
        elif seconds < math.inf:
            asyncio.get_running_loop().call_later(seconds, self.publish)

    @abstractmethod
    def broken(self) -> web.Response:
        """The provider's answer for an internal error."""

    @abstractmethod
    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        """Answer a request while no fault prevents it."""

    async def _serve(self, request: web.Request) -> web.StreamResponse:
        body = await request.read()
        self.requests += 1
        faults = self.faults
        if faults.down:
            assert request.transport is not None
            request.transport.close()
        if faults.down or faults.hang:
            await asyncio.sleep(3600)
        if faults.garbage:
            return web.Response(text="<html>welcome to the hotel's network</html>", content_type="text/html")
        return self.broken() if faults.errors else await self.answer(request, body)

    def throttled(self) -> bool:
        """True if the rate limit or a fault refuses this request."""
        if self.faults.throttle > 0:
            self.faults.throttle -= 1
            return True
        return not self._bucket.take(self._mono())

    async def _drop_connection(self, request: web.Request) -> None:
        assert request.transport is not None
        request.transport.close()
        await asyncio.sleep(3600)
