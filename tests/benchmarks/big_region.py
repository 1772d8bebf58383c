"""The process of a lab region whose API servers list thousands of pods. See `failover.lab.region`.

The lists are ready-made pages: what is measured is the controller that reads them. Everything else is the lab's.
"""

import asyncio
import json
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from aiohttp import web

from failover.lab import region
from tests.benchmarks.big_clusters import PODS_PER_NODE, node, pages, pod

KINDS = {"/api/v1/nodes": "nodes", "/api/v1/pods": "pods"}
EVENTS_A_SECOND = 6.6


def _change(number: int) -> bytes:
    item = pod(number, f"web-{number % 50}")
    item["metadata"]["resourceVersion"] = "VERSION"
    return json.dumps({"type": "MODIFIED", "object": item}, separators=(",", ":")).encode() + b"\n"


CHANGES = [_change(number) for number in range(200)]


def write_pages(folder: Path, pods: int) -> None:
    """Write the pages that all clusters serve."""
    lists = {
        "pods": pages("Pod", [pod(number, f"web-{number % 50}") for number in range(pods)]),
        "nodes": pages("Node", [node(number) for number in range(pods // PODS_PER_NODE)]),
    }
    for name, found in lists.items():
        for number, page in enumerate(found):
            (folder / f"{name}-{number}.gz").write_bytes(page)


class ReadyMade:
    """Answers lists from pages, watches with pods that change at a steady rate, and everything else as the lab does."""

    def __init__(self, rest: Any, lists: dict[str, bytes]) -> None:
        self._rest, self._lists, self._began = rest, lists, time.monotonic()

    def routes(self, app: web.Application) -> None:
        for path in KINDS:
            app.router.add_get(path, self._serve)
        self._rest.routes(app)

    def _version(self) -> int:
        return 100 + int((time.monotonic() - self._began) * EVENTS_A_SECOND)

    async def _serve(self, request: web.Request) -> web.StreamResponse:
        if "watch" in request.query:
            await (response := web.StreamResponse()).prepare(request)
            with suppress(ConnectionError):
                await self._watch(request, response)
            return response
        if "continue" not in request.query:  # a page may be empty
            return web.json_response(
                {"metadata": {"resourceVersion": str(self._version()), "continue": "0"}, "items": []}
            )
        headers = {"Content-Encoding": "gzip", "Content-Type": "application/json"}
        return web.Response(
            body=self._lists[f"{KINDS[request.path]}-{request.query['continue']}"], headers=headers
        )

    async def _watch(self, request: web.Request, response: web.StreamResponse) -> None:
        version, ends = (
            int(request.query["resourceVersion"]),
            time.monotonic() + int(request.query["timeoutSeconds"]),
        )
        while time.monotonic() < ends - 2:
            await asyncio.sleep(
                min(1 / EVENTS_A_SECOND if KINDS[request.path] == "pods" else 60, ends - 2 - time.monotonic())
            )
            numbers, version = range(version + 1, self._version() + 1), self._version()
            if KINDS[request.path] == "pods":
                await response.write(
                    b"".join(CHANGES[one % len(CHANGES)].replace(b"VERSION", b"%d" % one) for one in numbers)
                )
        await response.write(
            b'{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"%d"}}}\n' % version
        )
        await asyncio.sleep(2)


class BigRegion(region.LabRegion):
    """A region whose clusters all serve the pages in one folder."""

    def __init__(self, config: dict[str, Any]) -> None:
        super().__init__(config)
        folder = Path(config["certificate"]).parent
        lists = {path.stem: path.read_bytes() for path in folder.glob("*.gz")}
        for server in self.servers.values():
            server._rest = ReadyMade(server._rest, lists)  # type: ignore[assignment]


if __name__ == "__main__":
    region.LabRegion = BigRegion  # type: ignore[misc]
    file = Path(sys.argv[1])
    asyncio.run(region.serve(json.loads(file.read_text()), file.with_suffix(".sock")))
