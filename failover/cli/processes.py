"""Runs the dashboard, vantage and heartbeat processes. The controller shares their logging, health checks and signal handling."""

import asyncio
import contextlib
import json
import os
import re
import signal
from collections.abc import Coroutine
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.exit_codes import Stop
from failover.cli.memory_tuning import return_freed_memory
from failover.web.health import Health, serving_health


@dataclass(slots=True)
class ProcessSettings:
    """The health endpoints and the log format of this process. `address`: of `/livez` and `/readyz`; "" for none."""

    address: str = ""
    json_logs: bool = False
    health: Health = field(default_factory=Health)

    def mark_ready(self) -> None:
        self.health.ready = True


PROCESS = ProcessSettings()


def configure_process(health: str, *, json_logs: bool) -> None:
    """Set this process's health address and log format. Raises Stop."""
    if health:
        listen_address(health)
    PROCESS.address, PROCESS.json_logs = health, json_logs


def session_key_file(option: Path | None, tls_key: Path | None) -> Path | None:
    """The file of --session-key, or else the one beside --tls-key."""
    from failover.authority import SESSION_KEY_FILE

    return option or (tls_key.with_name(SESSION_KEY_FILE) if tls_key else None)


def run_dashboard(
    state: Path,
    *,
    listen: str,
    certificate: Path | None,
    key: Path | None,
    password_file: Path | None,
    login: bool,
    session_key: Path | None = None,
) -> None:
    """Serve the dashboard until SIGTERM or Ctrl-C."""
    from failover.dashboard.access import Login, read_password
    from failover.dashboard.server import dashboard_app
    from failover.model.proxies import is_loopback
    from failover.web.bounded_listener import BoundedListener
    from failover.web.served_certificate import ServedCertificate

    host, port = listen_address(listen)
    if (certificate is None) != (key is None):
        raise Stop(exit_codes.USAGE, "--tls-cert and --tls-key must be used together")
    if session_key is not None and not session_key.is_file():
        raise Stop(exit_codes.USAGE, f"--session-key {session_key} is not a file")
    admission = Login(
        state, read_password(password_file) if password_file else "", session_key_file(session_key, key)
    )
    guarded = login or password_file is not None or any(admission.stored_access())
    login = login or password_file is not None or not is_loopback(host)
    if not is_loopback(host) and not (certificate and guarded):
        sentence = (
            f"{host} is not a loopback address: others could read the page, so it "
            "needs --tls-cert, --tls-key and --password-file"
        )
        raise Stop(exit_codes.USAGE, f"{sentence}. You can omit --password-file if the policy defines users")
    served = ServedCertificate(certificate, key) if certificate and key else None
    app = dashboard_app(state, admission if login else None)

    async def serve() -> None:
        listener = BoundedListener(app, tls=served.context if served else None)
        try:
            try:
                await listener.start(host, port)
            except OSError as error:
                raise Stop(
                    exit_codes.ERROR, f"--listen cannot listen on {listen}: {os_error_text(error)}"
                ) from None
            name = f"[{host}]" if ":" in host else host
            log_line(f"the live page is at {'https' if served else 'http'}://{name}:{listener.port}/")
            PROCESS.mark_ready()
            await asyncio.Event().wait()
        finally:
            await listener.close()

    run_until_signal(serve())


def run_vantage(
    name: str,
    controllers: list[str],
    token_file: Path,
    ca_file: Path | None,
    source: str,
    secrets: Path | None = None,
) -> None:
    """Run a vantage until SIGTERM or Ctrl-C."""
    from failover.controller.clock import SystemClock
    from failover.web.credentials import CredentialFiles
    from failover.web.vantage import Vantage

    for url in controllers:
        if not url.startswith("https://"):
            raise Stop(exit_codes.USAGE, f"{url}: a vantage requires an https:// controller URL")
    process = Vantage(
        name=name,
        controllers=controllers,
        credentials=CredentialFiles(token_file, ca_file, log_line),
        clock=SystemClock(),
        source=source,
        secrets_folder=secrets,
        on_event=log_line,
    )
    PROCESS.mark_ready()
    run_until_signal(process.run())


def run_heartbeat(
    cluster: str, controllers: list[str], token_file: Path, ca_file: Path | None, every_s: float
) -> None:
    """Send heartbeats until SIGTERM or Ctrl-C."""
    from failover.controller.clock import SystemClock
    from failover.web.credentials import CredentialFiles
    from failover.web.heartbeat import HeartbeatSender

    for url in controllers:
        if not url.startswith("https://"):
            raise Stop(exit_codes.USAGE, f"{url}: heartbeats require an https:// controller URL")
    process = HeartbeatSender(
        cluster=cluster,
        controllers=controllers,
        credentials=CredentialFiles(token_file, ca_file, log_line),
        clock=SystemClock(),
        every_s=every_s,
        on_event=log_line,
    )
    PROCESS.mark_ready()
    run_until_signal(process.run())


def log_line(sentence: str) -> None:
    """Write a line of a long-running process to stderr. A log on a full disk must not end the process."""
    if PROCESS.json_logs:
        at = datetime.now(UTC).isoformat(timespec="milliseconds")
        sentence = json.dumps({"at": at, "level": "info", "event": "process", "sentence": sentence})
    with contextlib.suppress(OSError):
        render.print_message(sentence)


def os_error_text(error: OSError) -> str:
    """Return the operating system's error message, without the error number."""
    number = error.errno or 0
    return os.strerror(number).lower() if number > 0 else error.strerror or str(error)


def run_until_signal(main: Coroutine[Any, Any, None]) -> None:
    """Run until a signal asks to stop; then stop cleanly."""
    from failover.web.read_buffers import use_small_read_buffers

    return_freed_memory()
    use_small_read_buffers()

    async def until_signal() -> None:
        task = asyncio.ensure_future(main)
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, task.cancel)
        async with contextlib.AsyncExitStack() as stack:
            try:
                if PROCESS.address:
                    await stack.enter_async_context(
                        serving_health(PROCESS.health, *listen_address(PROCESS.address))
                    )
            except OSError as error:
                raise Stop(
                    exit_codes.ERROR, f"--health cannot listen on {PROCESS.address}: {os_error_text(error)}"
                ) from None
            with contextlib.suppress(asyncio.CancelledError):
                await task

    asyncio.run(until_signal())


def listen_address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not re.fullmatch("[0-9]{1,5}", port) or int(port) > 65535:
        raise Stop(exit_codes.USAGE, f"{text!r} is not HOST:PORT")
    return host.strip("[]"), int(port)
