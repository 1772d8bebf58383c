"""The simulated endpoint (ingress) of a lab cluster, and the faults that can be injected into it."""

import asyncio
import random
import ssl
import time
from dataclasses import dataclass
from weakref import WeakKeyDictionary

from aiohttp import web

CONNECTION_AGE_MAX_S = 0.5


@dataclass(slots=True)
class EndpointFaults:
    """Faults of an endpoint.

    * `down`: it refuses connections.
    * `hang`: it never answers.
    * `slow_s`: delay of every answer.
    * `errors`: share of answers that are a 503.
    * `blocked`: source addresses that get no answer.
    * `application`, `share`: this share of the requests for the application's name gets a 503. Probes ask for the cluster's name.
    """

    down: bool = False
    hang: bool = False
    slow_s: float = 0.0
    errors: float = 0.0
    blocked: frozenset[str] = frozenset()
    application: str = ""
    share: float = 1.0


class Endpoint:
    """The server that one cluster's clients reach: HTTPS, or HTTP without `tls`."""

    def __init__(self, address: str, port: int, tls: ssl.SSLContext | None) -> None:
        self._address, self._port, self._tls = address, port, tls
        self.faults = EndpointFaults()
        self._runner: web.AppRunner | None = None
        self._opened_mono = WeakKeyDictionary[object, float]()

    async def start(self) -> None:
        """Begin to serve."""
        app = web.Application()
        app.router.add_get("/{path:.*}", self._serve_and_age)
        self._runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1)
        await self._runner.setup()
        await web.TCPSite(self._runner, self._address, self._port, ssl_context=self._tls).start()

    async def stop(self) -> None:
        """Stop serving; connections are refused."""
        if self._runner is not None:
            await self._runner.cleanup()
            self._runner = None

    async def _serve_and_age(self, request: web.Request) -> web.Response:
        """Closes an old connection after its answer, as docs/guides/connections.md asks of an ingress."""
        opened_mono = self._opened_mono.setdefault(request.transport, time.monotonic())
        response = await self._serve(request)
        if time.monotonic() - opened_mono > CONNECTION_AGE_MAX_S:
            response.force_close()
        return response

    async def _serve(self, request: web.Request) -> web.Response:
        faults = self.faults
        if faults.hang or (request.remote or "") in faults.blocked:
            await asyncio.sleep(3600)
        if faults.slow_s:
            await asyncio.sleep(faults.slow_s)
        if random.random() < faults.errors:  # noqa: S311 - a simulated fault
            return web.Response(status=503, text="overloaded")
        broken = faults.application and request.host.startswith(f"{faults.application}.")
        if broken and random.random() < faults.share:  # noqa: S311 - a simulated fault
            return web.Response(status=503, text="broken")
        return web.Response(text="ok")

    async def apply(self, faults: EndpointFaults) -> None:
        """Set the faults, and close or open the listener as `down` says."""
        self.faults = faults
        if faults.down:
            await self.stop()
        elif self._runner is None:
            await self.start()
