"""Implements `failover heartbeat`, which runs inside a cluster and regularly tells the controllers that the cluster is alive.

If the heartbeats of `east` arrive while probes from outside fail, `east` is ISOLATED instead of DOWN. Its traffic is moved
away, but workloads that must never run twice (single writers) are not started elsewhere.
"""

import asyncio
import secrets
from collections.abc import Callable

import aiohttp

from failover.model.codec import canonical_json
from failover.model.connections import why_connection_failed
from failover.model.ids import ClusterName
from failover.model.ports import Clock
from failover.model.text import one_line
from failover.web.credentials import VantageCredentials
from failover.web.protocol import CLUSTER_HEADER, HEARTBEAT_PATH, Heartbeat

REQUEST_TIMEOUT_S = 3.0


class HeartbeatSender:
    """Sends to each controller independently, so an unreachable controller does not delay the others."""

    def __init__(
        self,
        *,
        cluster: str,
        controllers: list[str],
        credentials: VantageCredentials,
        clock: Clock,
        every_s: float,
        on_event: Callable[[str], None] = lambda sentence: None,
    ) -> None:
        self._cluster = ClusterName(cluster)
        self._controllers = [url.rstrip("/") for url in controllers]
        self._credentials = credentials
        self._clock = clock
        self._every_s = every_s
        self._tell = on_event
        self._boot_id = secrets.token_hex(8)
        self._problems: dict[str, str] = {}

    async def run(self) -> None:
        """Send heartbeats until cancelled."""
        headers = {CLUSTER_HEADER: self._cluster, "Content-Type": "application/json"}
        timeout = aiohttp.ClientTimeout(total=REQUEST_TIMEOUT_S)
        session = aiohttp.ClientSession(headers=headers, timeout=timeout, trust_env=False)
        async with session, asyncio.TaskGroup() as group:
            for url in self._controllers:
                group.create_task(self._send_forever(session, url))

    async def _send_forever(self, session: aiohttp.ClientSession, url: str) -> None:
        sequence = 0
        while True:
            sequence += 1
            self._log_if_changed(url, await self._send(session, url, sequence))
            await self._clock.sleep(self._every_s)

    async def _send(self, session: aiohttp.ClientSession, url: str, sequence: int) -> str:
        """Send one heartbeat. Returns why it failed, or ""."""
        body = canonical_json(Heartbeat(boot_id=self._boot_id, sequence=sequence)).encode()
        try:
            self._credentials.refresh()
            proof, tls = {"Authorization": self._credentials.authorization}, self._credentials.tls
            async with session.post(url + HEARTBEAT_PATH, data=body, headers=proof, ssl=tls) as response:
                if response.status == 200:
                    return ""
                return f"{url} answers the heartbeat with HTTP {response.status}: {(await response.text())[:200]}"
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            return f"cannot reach {url}: {why_connection_failed(error)}"

    def _log_if_changed(self, url: str, sentence: str) -> None:
        sentence = one_line(sentence)
        if sentence != self._problems.get(url, ""):
            self._problems[url] = sentence
            self._tell(sentence or f"heartbeats reach {url}")
