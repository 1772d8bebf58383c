"""The controller's listeners: commands on a Unix socket in the state directory (mode 0600), vantages and users over
TLS with tokens.
"""

import asyncio
import json
import os
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Protocol

from aiohttp import web
from prometheus_client import CollectorRegistry
from prometheus_client.aiohttp import make_aiohttp_handler

from failover.controller.watches.cause import Cause
from failover.model.api import ROUTES
from failover.model.bursts import BurstOrder
from failover.model.codec import DecodeError, to_plain
from failover.model.errors import FailoverError, Refused, UsageError
from failover.model.ids import ClusterName, VantageName
from failover.model.kept_connections import KeptOrder
from failover.model.observation import ProbeDefinition, VantageReport
from failover.model.packed_checks import PackedChecks
from failover.model.policy import Policy, VantageEntry
from failover.model.rechecks import Look
from failover.web.bounded_listener import BoundedListener, mark_authenticated
from failover.web.clocks import clock_offset, format_offset, is_skewed
from failover.web.protocol import (
    CHECKS_HEADER,
    CLUSTER_HEADER,
    COMMAND_PATH,
    HEARTBEAT_PATH,
    LEADER_HEADER,
    NEW_FIELDS_HEADER,
    OPTIONS_HEADER,
    PROBES_PATH,
    REPORT_BYTES_MAX,
    REPORT_PATH,
    VANTAGE_HEADER,
    ProbeList,
    ReportReceipt,
)
from failover.web.reports import FairShare, heartbeat_from, report_from
from failover.web.served_certificate import ServedCertificate
from failover.web.tokens import authenticate, authenticate_cluster
from failover.web.user_api import UserApi, local_handler

SOCKET_NAME = "control.sock"
BODY_TIMEOUT_S = 10.0
"""Time for the body of a request."""


class ControllerLike(Protocol):
    """The part of the controller that the API uses. `ProbeList` describes the values that go to vantages.

    `acting`: this controller is the leader. `first_readings`: the number of clusters that it has yet to read for the first
    time.
    """

    @property
    def policy(self) -> Policy: ...
    @property
    def definitions(self) -> tuple[ProbeDefinition, ...]: ...
    @property
    def by_name(self) -> tuple[ProbeDefinition, ...]: ...
    @property
    def packed_checks(self) -> tuple[PackedChecks, ...]: ...
    @property
    def kept(self) -> KeptOrder | None: ...
    @property
    def bursts(self) -> BurstOrder | None: ...
    @property
    def offered_looks(self) -> tuple[Look, ...]: ...
    @property
    def acting(self) -> bool: ...
    @property
    def journal_head(self) -> int: ...
    @property
    def journal_mark(self) -> str: ...
    @property
    def first_readings(self) -> int: ...

    @property
    def policy_folder(self) -> str: ...

    @property
    def policy_invalid(self) -> bool: ...
    def receive(self, report: VantageReport) -> int: ...
    def note_other_leader(self, vantage: VantageName) -> None: ...
    def beat(self, cluster: ClusterName, boot_id: str, sequence: int) -> bool: ...
    async def command(self, request: dict[str, Any]) -> dict[str, Any]: ...


CONTROLLER = web.AppKey("controller", ControllerLike)
SHARES = web.AppKey("shares", FairShare)
CLOCKS = web.AppKey("clocks", dict[VantageName, timedelta])
"""How far each vantage's clock is ahead of the controller's."""


def vantage_app(controller: ControllerLike) -> web.Application:
    """Routes for vantages, and for clusters that send heartbeats. Each request is authenticated by its token."""
    app = web.Application(client_max_size=REPORT_BYTES_MAX)
    app[CONTROLLER] = controller
    app[SHARES] = FairShare()
    app[CLOCKS] = {}
    app.router.add_get(PROBES_PATH, _handle_probe_list)
    app.router.add_post(REPORT_PATH, _handle_report)
    app.router.add_post(HEARTBEAT_PATH, _handle_heartbeat)
    return app


def command_app(controller: ControllerLike) -> web.Application:
    """Routes for people on this machine. The socket's file mode is the authentication."""
    app = web.Application(client_max_size=REPORT_BYTES_MAX)
    app[CONTROLLER] = controller
    app.router.add_get("/", _ping)
    app.router.add_post(COMMAND_PATH, _handle_command)
    for route in ROUTES.values():
        if route.method == "POST":
            app.router.add_post(route.path, local_handler(route, lambda request: controller.command(request)))
    return app


def _authenticate_vantage(request: web.Request) -> VantageEntry:
    name = request.headers.get(VANTAGE_HEADER, "")
    entry = authenticate(request.app[CONTROLLER].policy, name, request.headers.get("Authorization", ""))
    if entry is None:
        raise web.HTTPUnauthorized(text="unknown vantage or wrong token")
    mark_authenticated(request, f"vantage/{entry.name}")
    return entry


async def _read_body(request: web.Request) -> bytes:
    try:
        async with asyncio.timeout(BODY_TIMEOUT_S):
            return await request.read()
    except TimeoutError:
        raise web.HTTPRequestTimeout(
            text=f"the request body took more than {BODY_TIMEOUT_S:.0f} s to arrive"
        ) from None
    except web.RequestPayloadError as error:
        raise web.HTTPBadRequest(text=f"the body cannot be read: {error}"[:300]) from None


def _parse_body[T](body: bytes, read: Callable[[Any], T], what: str) -> T:
    """Parses a JSON request body with `read`. Raises HTTP 400 with an explanation."""
    try:
        return read(json.loads(body))
    except (ValueError, RecursionError) as error:
        raise web.HTTPBadRequest(text=f"the request body is not a valid {what}: {error}"[:300]) from None


def _entry_to_remember(controller: ControllerLike) -> tuple[int, str]:
    """The journal's last entry and its mark, which only the leader tells.

    A standby can see an entry before the store has confirmed it to the leader. If a vantage then reported that
    entry, the leader would conclude that its journal has lost it (I28).
    """
    return (controller.journal_head, controller.journal_mark) if controller.acting else (0, "")


async def _handle_probe_list(request: web.Request) -> web.Response:
    controller, entry = request.app[CONTROLLER], _authenticate_vantage(request)

    def supported(definitions: tuple[ProbeDefinition, ...]) -> tuple[ProbeDefinition, ...]:
        return tuple(one for one in definitions if one.options is None or OPTIONS_HEADER in request.headers)

    def answer() -> str:
        fleet, sends_checks = controller.policy.fleet, CHECKS_HEADER in request.headers
        head, mark = _entry_to_remember(controller)
        listed = ProbeList(
            generation=controller.policy.generation,
            acting=controller.acting,
            journal_head=head,
            journal_mark=mark,
            interval_s=fleet.timing.interval_s,
            timeout_s=fleet.timing.timeout_s,
            jitter=fleet.timing.jitter,
            allow_cidrs=fleet.probe_allow_cidrs,
            definitions=supported(controller.definitions),
            references=entry.references,
            by_name=supported(controller.by_name)
            if sends_checks or controller.policy.measures_clients
            else (),
            kept=controller.kept,
            checks=controller.packed_checks if sends_checks else (),
        )
        return json.dumps(to_plain(listed))

    text = await request.app[SHARES].run(f"vantage/{entry.name}", answer)
    return web.json_response(text=text, headers={NEW_FIELDS_HEADER: "1"})


async def _handle_report(request: web.Request) -> web.Response:
    controller, entry = request.app[CONTROLLER], _authenticate_vantage(request)
    request.app[CLOCKS][entry.name] = clock_offset(request.headers.get("Date", ""), datetime.now(UTC))
    body = await _read_body(request)
    if LEADER_HEADER in request.headers:
        controller.note_other_leader(entry.name)

    def answer() -> ReportReceipt:
        report = _parse_body(body, report_from, "report")
        if report.vantage != entry.name:
            raise web.HTTPForbidden(
                text="the report names another vantage: a vantage may only report for itself"
            )
        taken = controller.receive(report)
        head, mark = _entry_to_remember(controller)
        return ReportReceipt(
            taken=taken,
            generation=controller.policy.generation,
            acting=controller.acting,
            journal_head=head,
            journal_mark=mark,
            kept=order.version if (order := controller.kept) else "",
            bursts=controller.bursts if controller.acting and CHECKS_HEADER in request.headers else None,
            looks=controller.offered_looks if CHECKS_HEADER in request.headers else (),
        )

    return web.json_response(to_plain(await request.app[SHARES].run(f"vantage/{entry.name}", answer)))


async def _handle_heartbeat(request: web.Request) -> web.Response:
    controller = request.app[CONTROLLER]
    name = request.headers.get(CLUSTER_HEADER, "")
    entry = authenticate_cluster(controller.policy, name, request.headers.get("Authorization", ""))
    if entry is None:
        raise web.HTTPUnauthorized(text="unknown cluster or wrong token")
    mark_authenticated(request, f"cluster/{entry.name}")
    body = await _read_body(request)

    def answer() -> bool:
        beat = _parse_body(body, heartbeat_from, "heartbeat")
        return controller.beat(entry.name, beat.boot_id, beat.sequence)

    return web.json_response({"taken": await request.app[SHARES].run(f"cluster/{entry.name}", answer)})


async def _ping(request: web.Request) -> web.Response:
    """Show a local command that the controller is alive, and which policy it reads. The status is 404: `/` is not a resource."""
    controller = request.app[CONTROLLER]
    answer = {
        "first_readings": controller.first_readings,
        "policy_folder": controller.policy_folder,
        "policy_invalid": controller.policy_invalid,
    }
    return web.json_response(answer, status=404)


async def _handle_command(request: web.Request) -> web.Response:
    if request.content_type != "application/json":
        raise web.HTTPUnsupportedMediaType(text="Content-Type must be application/json")
    body = _parse_body(await _read_body(request), _require_object, "command")
    try:
        result = await request.app[CONTROLLER].command(body)
    except Refused as error:
        answer = {
            "refusals": to_plain(error.refusals),
            "override_command": error.command,
            "also_overridden": list(error.also_overridden),
        }
        return web.json_response(answer, status=409)
    except UsageError as error:
        return web.json_response({"error": str(error), "usage": True}, status=400)
    except FailoverError as error:
        return web.json_response({"error": str(error)}, status=503)
    return web.json_response(result)


def _require_object(data: Any) -> dict[str, Any]:
    if not isinstance(data, dict):
        raise DecodeError("expected an object")
    return data


def metrics_app(registry: CollectorRegistry) -> web.Application:
    """Prometheus metrics, on any path."""
    show = make_aiohttp_handler(registry)

    async def metrics(request: web.Request) -> web.StreamResponse:
        mark_authenticated(request, f"address/{request.remote}")
        return await show(request)

    app = web.Application()
    app.router.add_get("/{path:.*}", metrics)
    return app


class Listeners:
    """All listeners of one controller process."""

    def __init__(self, controller: ControllerLike) -> None:
        self._controller = controller
        self._commands: web.AppRunner | None = None
        self._vantages: BoundedListener | None = None
        self._metrics: BoundedListener | None = None
        self._certificate: ServedCertificate | None = None
        self._clocks: dict[VantageName, timedelta] = {}

    @property
    def commands_open(self) -> bool:
        """True while this process listens for commands."""
        return self._commands is not None

    async def serve_commands(self, state: Path) -> Path:
        """Listen on the state directory's socket. Replaces a socket file that a dead controller left."""
        path = state / SOCKET_NAME
        path.unlink(missing_ok=True)
        runner = web.AppRunner(command_app(self._controller), access_log=None, handler_cancellation=True)
        await runner.setup()
        self._commands = runner
        old = os.umask(0o177)
        try:
            await web.UnixSite(runner, str(path)).start()
        finally:
            os.umask(old)
        path.chmod(0o600)
        return path

    async def close_commands(self) -> None:
        """Stop listening for commands, after leadership was lost."""
        runner, self._commands = self._commands, None
        if runner is not None:
            await runner.cleanup()

    async def serve_vantages(
        self, host: str, port: int, certificate: ServedCertificate, users: UserApi | None = None
    ) -> int:
        """Listen for vantages and users, always with TLS. Returns the port."""
        self._certificate = certificate
        app = vantage_app(self._controller)
        if users is not None:
            users.add_to(app)
        self._clocks = app[CLOCKS]
        self._vantages = BoundedListener(app, tls=certificate.context)
        await self._vantages.start(host, port)
        return self._vantages.port

    async def serve_metrics(self, host: str, port: int, registry: CollectorRegistry) -> None:
        """Listen for Prometheus."""
        self._metrics = BoundedListener(metrics_app(registry), tls=None)
        await self._metrics.start(host, port)

    def causes(self, now: datetime) -> Iterator[Cause]:
        """Yields problems that hinder vantages now or soon: clock skew, a flooded port or an expiring certificate."""
        for name, ahead in self._clocks.items():
            if is_skewed(ahead):
                yield Cause(
                    code="vantage-clock",
                    subject=name,
                    sentence=f"the clock of vantage {name} is {format_offset(ahead)} the controller's clock, "
                    "so valid certificates may look expired to the vantage",
                    remedy="Check the clocks of the vantage and the controller, and correct the wrong one.",
                )
        crowd = self._vantages.flooded_by if self._vantages is not None else ""
        if crowd:
            yield Cause(
                code="port-crowded",
                subject=crowd,
                sentence=f"many connections without a valid token come from {crowd}, and occupy "
                "connection slots that vantages need to reconnect",
                remedy="Find out what opens the connections without a valid token, or let only "
                "vantages and clusters reach the controller's port.",
            )
        warning = self._certificate.warning(now) if self._certificate is not None else ""
        if warning:
            yield Cause(
                code="certificate",
                subject="",
                sentence=warning,
                remedy="Replace the controller's certificate and key files; the controller loads them without a restart.",
                page=self._certificate is not None and self._certificate.pages(now),
            )

    async def close(self) -> None:
        """Close every listener."""
        await self.close_commands()
        for listener in (self._vantages, self._metrics):
            if listener is not None:
                await listener.close()
