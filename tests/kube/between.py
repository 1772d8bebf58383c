"""A proxy between the controller and an API server. It notes the requests, and spoils watches and reads as it is told."""

import asyncio
import json
import ssl
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path

import aiohttp
from aiohttp import web

from failover.controller.clock import SystemClock
from failover.kube.cluster import KubeCluster
from failover.kube.connection.config import ClusterConfig
from failover.lab.certificates import write_certificates
from failover.model.ids import ClusterName

GONE = {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old"}


class Between:
    """`fault`: of requests for pods that begin now; 429 and 403 are for nodes too. `asked`: (when, `list`, `watch` or `read`, query) for pods."""

    def __init__(self, config: ClusterConfig) -> None:
        self.config, self.fault, self.told = config, "", list[str]()
        self.asked: list[tuple[float, str, dict[str, str]]] = []
        self.watches_to = config.server
        self.session = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(limit=0, ssl=ssl.create_default_context(cadata=config.ca_pem))
        )
        self.cluster: KubeCluster

    def count(self, kind: str) -> int:
        return sum(one[1] == kind for one in self.asked)

    async def serve(self, request: web.Request) -> web.StreamResponse:
        query, fault = dict(request.query), self.fault
        kind = "watch" if "watch" in query else "read" if query.get("limit") == "1" else "list"
        if request.path == "/api/v1/pods":
            self.asked.append((time.monotonic(), kind, query))
        elif fault not in ("429", "403"):
            fault = ""
        if fault == "429" and request.path.endswith(("/pods", "/nodes")):
            return web.json_response({}, status=429, headers={"Retry-After": "4"})
        if fault == "stale" and kind == "list" and request.path == "/api/v1/pods":
            return web.json_response({}, status=504)
        if kind == "watch" and fault in ("410", "403"):
            return web.json_response(
                GONE if fault == "410" else {"message": 'User "a" cannot watch resource "pods"'},
                status=int(fault),
            )
        headers = {name: request.headers[name] for name in ("Authorization", "Accept")}
        server = self.watches_to if kind == "watch" else self.config.server
        with suppress(aiohttp.ClientError, ConnectionError):
            async with self.session.get(server + request.path_qs, headers=headers) as answer:
                if kind != "watch":
                    if answer.content_type == "text/plain":  # as for a group that the server lacks
                        return web.Response(text=await answer.text(), status=answer.status)
                    body = await answer.json()
                    if fault == "backwards" and kind == "read":
                        body["metadata"]["resourceVersion"] = "2"
                    return web.json_response(body, status=answer.status)
                await (response := web.StreamResponse(status=answer.status)).prepare(request)
                await self._pass_on(answer, response, request, fault)
                return response
        return web.json_response({}, status=502)

    async def _pass_on(
        self, answer: aiohttp.ClientResponse, response: web.StreamResponse, request: web.Request, fault: str
    ) -> None:
        if fault == "410 in 200":
            await response.write(json.dumps({"type": "ERROR", "object": GONE}).encode() + b"\n")
            return
        await asyncio.sleep(60 if fault == "hang" else 0)
        async for line in answer.content:
            if fault == "cut" and request.transport is not None:
                await response.write(line[:20])
                request.transport.abort()
            elif self.fault != "stale" and (self.fault != "lose" or b"BOOKMARK" in line):
                await response.write(line)


@asynccontextmanager
async def between(config: ClusterConfig, folder: Path) -> AsyncIterator[Between]:
    folder.mkdir()
    found, certificates, app = (
        Between(config),
        write_certificates(folder, ["127.0.0.1"], []),
        web.Application(),
    )
    app.router.add_get("/{path:.*}", found.serve)
    await (runner := web.AppRunner(app, handler_cancellation=True, shutdown_timeout=0.1)).setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=certificates.server()).start()
    own = replace(
        config,
        server=f"https://127.0.0.1:{runner.addresses[0][1]}",
        ca_pem=certificates.authority.read_text(),
        server_name="",
    )
    found.cluster = KubeCluster(ClusterName("c"), own, SystemClock())
    try:
        yield found
    finally:
        await found.cluster.close()
        await runner.cleanup()
        await found.session.close()
