"""A strict twin of RDS and CloudWatch for one global cluster, to which the real SDK speaks over HTTP.

It checks signatures, refuses a call in the wrong region, takes its time for a move, and reports a lag one minute late.
"""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl
from xml.sax.saxutils import escape

from aiohttp import web
from aiohttp.test_utils import TestServer

from failover.lab.providers.signatures import signature_problem
from failover.model.databases import Database, DatabaseMember, Driver
from failover.model.ports import Clock
from tests.databases.driving import private_file
from tests.support.database_fleet import NORTH, ORDERS, SOUTH

KEY, SECRET = "AKIATWIN", "twin-secret"
EU, US = "eu-west-1", "us-east-2"
MOVES = ("SwitchoverGlobalCluster", "FailoverGlobalCluster")
ITEMS = {
    "GlobalClusters": "GlobalClusterMember",
    "GlobalClusterMembers": "GlobalClusterMember",
    "DBClusters": "DBCluster",
    "PendingMaintenanceActions": "ResourcePendingMaintenanceActions",
    "PendingMaintenanceActionDetails": "PendingMaintenanceAction",
    "DBClusterMembers": "DBClusterMember",
}


class Fault(Exception):
    def __init__(self, code: str, message: str = "", status: int = 400) -> None:
        self.code, self.message, self.status = code, message, status


@dataclass
class FakeRegion:
    """`stalled_at`: from this second of the epoch on it receives nothing. `refuses`: an error for each of these actions."""

    name: str
    status: str = "available"
    version: str = "16.6"
    instances: int = 1
    joined: bool = True
    pending_patch: str = ""
    connected: bool = True
    lag_ms: float = 800.0
    metric: str = "AuroraGlobalDBRPOLag"
    stalled_at: float = float("inf")
    dead: bool = False
    hangs: bool = False
    loses_answers: bool = False
    refuses: dict[str, Fault] = field(default_factory=dict)

    @property
    def arn(self) -> str:
        return f"arn:aws:rds:{self.name}:123456789012:cluster:orders-{self.name}"


@dataclass(frozen=True)
class Move:
    target: str
    lossy: bool
    ends_mono: float


class AuroraFake:
    """`calls`: each request's region and action. `moves`: those that it has accepted.

    `waits_for_old_region`: a failover stays in `FailoverState` while the old writer's region is dead. AWS documents neither way.
    """

    def __init__(self, clock: Clock) -> None:
        self.clock, self.move_s = clock, 40.0
        self.regions = {name: FakeRegion(name) for name in (EU, US)}
        self.calls: list[tuple[str, str]] = []
        self.moves: list[tuple[str, str]] = []
        self.released = asyncio.Event()
        self._writer = EU
        self._move: Move | None = None
        self.waits_for_old_region = False
        self._ended: tuple[FakeRegion, Move] | None = None

    @property
    def writer(self) -> str:
        if self._move is not None and self.clock.now().mono >= self._move.ends_mono:
            self.regions[self._writer].connected = not self._move.lossy
            self._ended = self.regions[self._writer], self._move
            self._writer, self._move = self._move.target, None
        return self._writer

    async def handle(self, request: web.Request) -> web.StreamResponse:
        region, body = self.regions[request.match_info["region"]], await request.read()
        target = request.headers.get("X-Amz-Target", "")
        asked = json.loads(body) if target else dict(parse_qsl(body.decode()))
        action = target.rpartition(".")[2] or asked["Action"]
        self.calls.append((region.name, action))
        if region.hangs:
            await self.released.wait()
        answer = web.Response() if region.dead else self._answer(request, body, region, action, asked)
        if (region.dead or (region.loses_answers and action in MOVES)) and request.transport is not None:
            request.transport.abort()
        return answer

    def _answer(
        self, request: web.Request, body: bytes, region: FakeRegion, action: str, asked: dict[str, Any]
    ) -> web.Response:
        as_json = "X-Amz-Target" in request.headers
        try:
            if wrong := signature_problem(
                "POST", request.raw_path, request.headers, body, {KEY: SECRET}, region.name
            ):
                raise Fault(*wrong, status=403)
            if action in region.refuses:
                raise region.refuses[action]
            if action == "GetMetricStatistics":
                return web.json_response({"Datapoints": self._points(region, asked)})
            result = _xml(f"{action}Result", self._rds(region, action, asked))
            return web.Response(
                text=f"<{action}Response>{result}</{action}Response>", content_type="text/xml"
            )
        except Fault as fault:
            if as_json:
                return web.json_response(
                    {"__type": fault.code, "message": fault.message}, status=fault.status
                )
            error = _xml("ErrorResponse", {"Error": {"Code": fault.code, "Message": fault.message}})
            return web.Response(text=error, status=fault.status, content_type="text/xml")

    def _rds(self, region: FakeRegion, action: str, asked: dict[str, str]) -> dict[str, Any]:
        if action == "DescribeDBClusters":
            if asked["DBClusterIdentifier"] != f"orders-{region.name}":
                raise Fault("DBClusterNotFoundFault", status=404)
            writes = region.name == self.writer or not region.joined
            own = {
                "DBClusterIdentifier": asked["DBClusterIdentifier"],
                "DBClusterArn": region.arn,
                "Status": region.status,
                "EngineVersion": region.version,
                "Engine": "aurora-postgresql",
                "DBClusterMembers": [
                    {"DBInstanceIdentifier": f"i{one}", "IsClusterWriter": writes and not one}
                    for one in range(region.instances)
                ],
            }
            return {"DBClusters": [own]}
        if action == "DescribePendingMaintenanceActions":
            details = [{"Action": "system-update", "Description": region.pending_patch}]
            own = {
                "ResourceIdentifier": asked["ResourceIdentifier"],
                "PendingMaintenanceActionDetails": details,
            }
            return {"PendingMaintenanceActions": [own] * bool(region.pending_patch)}
        if asked["GlobalClusterIdentifier"] != "orders":
            raise Fault("GlobalClusterNotFoundFault", status=404)
        if action == "DescribeGlobalClusters":
            return {"GlobalClusters": [self._global_cluster()]}
        assert action in MOVES
        self._begin(region, asked["TargetDbClusterIdentifier"], lossy=asked.get("AllowDataLoss") == "true")
        self.moves.append((region.name, action))
        return {"GlobalCluster": self._global_cluster()}

    def _begin(self, region: FakeRegion, arn: str, *, lossy: bool) -> None:
        writer = self.regions[self.writer]
        target = next((one for one in self.regions.values() if one.arn == arn and one.joined), None)
        if target is None:
            raise Fault("DBClusterNotFoundFault", status=404)
        if self._move is not None:
            raise Fault("InvalidGlobalClusterStateFault", "a move is under way")
        if region is not (target if lossy else writer):
            raise Fault("InvalidParameterValue", f"this call is not for the region {region.name}")
        if (
            target is writer
            or not (target.instances and target.connected)
            or target.version != writer.version
        ):
            raise Fault("InvalidDBClusterStateFault", "the target cannot be promoted")
        self._move = Move(target.name, lossy, self.clock.now().mono + self.move_s)

    def _global_cluster(self) -> dict[str, Any]:
        writer, move = self.regions[self.writer], self._move
        old = writer
        if move is None and self.waits_for_old_region and self._ended and self._ended[0].dead:
            old, move = self._ended
        members = [
            {
                "DBClusterArn": one.arn,
                "IsWriter": one is writer,
                "SynchronizationStatus": "connected" if one.connected else "pending-resync",
            }
            for one in self.regions.values()
            if one.joined
        ]
        found: dict[str, Any] = {
            "GlobalClusterIdentifier": "orders",
            "GlobalClusterResourceId": "cluster-0123456789abcdef",
            "EngineVersion": writer.version,
            "Status": "available" if move is None else "failing-over" if move.lossy else "switching-over",
            "GlobalClusterMembers": members,
        }
        if move is not None:
            found["FailoverState"] = {
                "Status": found["Status"],
                "FromDbClusterArn": old.arn,
                "ToDbClusterArn": self.regions[move.target].arn,
                "IsDataLossAllowed": move.lossy,
            }
        return found

    def _points(self, region: FakeRegion, asked: dict[str, Any]) -> list[dict[str, Any]]:
        """Newest first: CloudWatch promises no order."""
        dimensions = [{"Name": "DBClusterIdentifier", "Value": f"orders-{region.name}"}]
        wanted = {"Namespace": "AWS/RDS", "MetricName": region.metric, "Dimensions": dimensions, "Period": 60}
        if region.name == self.writer or any(asked[key] != value for key, value in wanted.items()):
            return []
        last = int(min(asked["EndTime"], self.clock.now().wall.timestamp() - 60)) // 60 * 60
        return [
            {"Timestamp": at, "Maximum": max(region.lag_ms, (at + 60 - region.stalled_at) * 1000)}
            for at in range(last, int(asked["StartTime"]), -60)
        ]


def _xml(name: str, value: Any) -> str:
    if isinstance(value, dict):
        inner = "".join(_xml(key, one) for key, one in value.items())
    elif isinstance(value, list):
        inner = "".join(_xml(ITEMS[name], one) for one in value)
    else:
        inner = str(value).lower() if isinstance(value, bool) else escape(str(value))
    return f"<{name}>{inner}</{name}>"


def database_at(endpoint: str, folder: Path, key: str = KEY) -> Database:
    """Its credentials are in a file, so the SDK looks for no others."""
    text = f"[default]\naws_access_key_id = {key}\naws_secret_access_key = {SECRET}\n"
    members = ((NORTH, EU), (SOUTH, US))
    return Database(
        name=ORDERS,
        driver=Driver.AURORA_GLOBAL,
        members=tuple(DatabaseMember(cluster=name, name=f"orders-{at}", region=at) for name, at in members),
        global_cluster="orders",
        credentials_file=private_file(folder / "credentials", text),
        profile="default",
        endpoint=endpoint,
    )


@asynccontextmanager
async def serving(twin: AuroraFake, folder: Path) -> AsyncIterator[Database]:
    application = web.Application()
    application.router.add_post("/{region}{slash:/?}", twin.handle)
    async with TestServer(application, host="127.0.0.1") as server:
        try:
            yield database_at(f"http://127.0.0.1:{server.port}/{{region}}", folder)
        finally:
            twin.released.set()
