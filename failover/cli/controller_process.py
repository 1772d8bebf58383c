"""Implements `failover run`: opens the store, loads the policy, and runs the controller with its network listeners.

When etcd has lost its quorum, `failover store detach` turns this controller's local copy into an independent store, and
`failover store attach` later moves it back into etcd (`way_back`). Each of these restarts the controller within the same
process, on the other store.
"""

import asyncio
import hashlib
import resource
import socket
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from failover.cli import exit_codes
from failover.cli.controller_policy import PolicyOptions, await_stored_policy, require_no_pushed_policy
from failover.cli.daily_backup import DailyBackup
from failover.cli.exit_codes import Stop
from failover.cli.processes import (
    PROCESS,
    listen_address,
    log_line,
    os_error_text,
    run_until_signal,
    session_key_file,
)
from failover.cli.watchdogs import exit_when_stuck, exit_with_the_volume
from failover.controller.adapters import OpenPorts, open_ports
from failover.controller.assembly import Host, assemble
from failover.controller.clock import SystemClock
from failover.controller.decisions.attaching import StoreReattachment
from failover.controller.notifications.stored_outbox import OUTBOX_KEY, with_new_pages
from failover.controller.policies.policy_watcher import PolicySource
from failover.controller.policies.stored_policy import StoredPolicySource
from failover.controller.watchdog import Watchdog
from failover.controller.watches.cause import Cause
from failover.controller.workers import WorkerCompute
from failover.model.policy import Policy
from failover.policy.endpoints import url_problem
from failover.store.address import EtcdAddress, saved_address
from failover.store.conversion import detach, detached_from, finish_detach, follow_store
from failover.telemetry import FanOutSink, LogSink, MetricsSink
from failover.web.credentials import read_token
from failover.web.seeding import Seeding, explaining_first_sync
from failover.web.served_certificate import ServedCertificate, is_expiry_urgent, warning_of
from failover.web.server import Listeners
from failover.web.sign_on import SignOn
from failover.web.store_reads import StoreReads
from failover.web.user_api import UserApi

if TYPE_CHECKING:
    from failover.store.etcd.attaching import Attachment

FILES_MAX = 65_536
CA = "CA"


@dataclass(frozen=True, slots=True, kw_only=True)
class ControllerHostSettings:
    """The settings that belong to this controller's machine rather than to the policy (passed as `around`).

    `vantage`: the name under which this controller probes. `member_certificate`, `authority`: the certificates of its etcd
    member and of the CA, watched for expiry. `installed`: `failover install` has started the controller, and renews its
    certificates. `backup_folder`: where the controller itself writes daily backups, if it does.
    """

    vantage: str
    dashboard_url: str
    member_certificate: Path | None
    authority: Path | None
    installed: bool
    store: EtcdAddress | None = None
    certificate: Path | None = None
    backup_settings: Path | None = None
    backup_folder: Path | None = None
    session_key: Path | None = None
    watchdog: Watchdog = field(default_factory=Watchdog)


def run_controller(
    state: Path,
    policies: PolicyOptions,
    *,
    listen: str,
    certificate: Path | None,
    key: Path | None,
    metrics: str,
    source: str,
    store: EtcdAddress | None = None,
    vantage: str = "",
    seed_token: Path | None = None,
    dashboard_url: str = "",
    member_certificate: Path | None = None,
    authority: Path | None = None,
    backup_settings: Path | None = None,
    backup_folder: Path | None = None,
    session_key: Path | None = None,
) -> None:
    """Run the controller until SIGTERM or Ctrl-C."""
    host, port = listen_address(listen) if listen else ("", 0)
    if metrics:
        listen_address(metrics)
    if listen and (certificate is None or key is None):
        raise Stop(exit_codes.USAGE, "--listen needs --tls-cert and --tls-key: vantages speak TLS only")
    served = ServedCertificate(certificate, key) if listen and certificate and key else None
    if seed_token is not None and served is None:
        raise Stop(exit_codes.USAGE, "--seed-token-file needs --listen")
    if backup_settings is not None and not backup_settings.is_dir():
        raise Stop(exit_codes.USAGE, f"--backup-settings {backup_settings} is not a folder")
    if dashboard_url and (problem := url_problem(dashboard_url)):
        raise Stop(exit_codes.USAGE, f"--dashboard-url {problem}")
    around = ControllerHostSettings(
        vantage=vantage,
        dashboard_url=dashboard_url.rstrip("/"),
        member_certificate=member_certificate,
        authority=authority,
        installed=seed_token is not None,
        store=store,
        certificate=certificate if served else None,
        backup_settings=backup_settings,
        backup_folder=backup_folder,
        session_key=session_key_file(session_key, key),
    )
    _raise_open_file_limit()
    exit_when_stuck(around.watchdog)
    # Without etcd or `install`, a restart would replace a deleted store with an empty one.
    exit_with_the_volume(state, must_exist=around.installed or store is not None)

    async def until_stopped() -> None:
        if seed_token is not None and served is not None:
            try:
                await Seeding(state, store, read_token(seed_token), log_line, backup_settings).wait(
                    host, port, served, PROCESS.mark_ready
                )
            except OSError as error:
                raise Stop(
                    exit_codes.ERROR,
                    "the controller failed while waiting for `failover install` to send its initial store (state "
                    f"directory {state}, listen address {listen}): {os_error_text(error)}",
                ) from None
        await _run_across_stores(state, policies, (host, port, served), metrics, source, around)

    run_until_signal(until_stopped())


async def _run_across_stores(
    state: Path,
    policies: PolicyOptions,
    listener: tuple[str, int, ServedCertificate | None],
    metrics: str,
    source: str,
    around: ControllerHostSettings,
) -> None:
    """Run one controller after another: a detach or an attach ends one, and begins the next on the new store."""
    store = around.store
    way_back: Attachment | None = None
    while True:
        source_of_policy = policies.source()
        finish_detach(state)
        if store is not None and not await follow_store(state, store):
            log_line(
                f"this store was detached from {store}, and stays detached until you run "
                "`failover store attach`: see runbooks/store-without-quorum.md"
            )
        way_back = (way_back or _prepare_reattachment(state, store)) if detached_from(state) else None
        await _run_on_current_store(
            state, source_of_policy, policies.seed, listener, metrics, source, around, way_back
        )
        if way_back is not None and way_back.wanted:
            await way_back.carry_out()
            if way_back.failure:
                log_line(f"the store was not attached to etcd again: {way_back.failure}")


def _prepare_reattachment(state: Path, store: EtcdAddress | None) -> Attachment | None:
    """Prepare to reattach a detached store. None if the etcd address is unknown. Raises StoreError."""
    from failover.store.etcd.attaching import Attachment

    if (address := store or saved_address(state)) is None:
        return None
    return Attachment(state, address, SystemClock(), {OUTBOX_KEY: with_new_pages})


async def _run_on_current_store(
    state: Path,
    policies: PolicySource,
    seed: Path | None,
    vantages: tuple[str, int, ServedCertificate | None],
    metrics: str,
    source: str,
    around: ControllerHostSettings,
    way_back: StoreReattachment | None,
) -> None:
    """Run one controller until the store is detached or attached. `vantages`: the host, port and certificate of the TLS listener."""
    vantage = around.vantage
    if isinstance(policies, StoredPolicySource):
        await await_stored_policy(policies, state, seed, log_line, partial(explaining_first_sync, *vantages))
    policy = policies.load()
    own = [one.name for one in policy.fleet.vantages if one.controller]
    if vantage not in own and (vantage or len(own) > 1):
        raise Stop(
            exit_codes.USAGE, f"--vantage has to name this controller's vantage, one of: {', '.join(own)}"
        )
    for warning in policies.warnings:
        log_line(str(warning))
    counted = MetricsSink() if metrics else None
    sinks = [sink for sink in (LogSink(as_json=PROCESS.json_logs), counted) if sink is not None]
    workers = WorkerCompute(log_line)
    ports = await open_ports(
        policy,
        state,
        telemetry=FanOutSink(sinks),
        source=source,
        compute=workers,
        watchdog=around.watchdog,
        name=vantage,
    )
    try:
        if isinstance(policies, StoredPolicySource):
            policies.store = ports.ports.store
        else:
            await require_no_pushed_policy(ports.ports.store, state, log_line)
        process = ControllerProcess(state, policy, policies, ports, around, way_back)
        if counted is not None:
            await process.serve_metrics(metrics, counted)
        await process.run(*vantages)
    finally:
        workers.close()
        await ports.close()


class ControllerProcess:
    """Runs a controller with its listeners."""

    def __init__(
        self,
        state: Path,
        policy: Policy,
        source: PolicySource,
        ports: OpenPorts,
        around: ControllerHostSettings,
        way_back: StoreReattachment | None,
    ) -> None:
        self._state, self._around = state, around
        host = Host(
            source=source,
            vantage=around.vantage,
            dashboard_url=around.dashboard_url,
            place=hashlib.sha256(f"{socket.gethostname()} {state.resolve()}".encode()).hexdigest()[:12],
            detached=ports.ports.shared_store is None and bool(detached_from(state)),
            way_back=way_back,
            backup_folders=(around.backup_settings, state) if around.backup_settings else None,
            make_store=self._make_store,
            open_targets=ports.follow,
            listener_causes=self._causes,
        )
        self._controller = assemble(ports.ports, policy, host)
        self._listeners: Listeners = Listeners(self._controller)
        self._sign_on: SignOn = SignOn(self._controller.context, state, around.session_key)

    async def run(self, host: str, port: int, certificate: ServedCertificate | None) -> None:
        """Serve until cancelled, or until the store is detached or attached. A failing part ends the process, for its supervisor
        to restart.
        """
        try:
            if certificate is not None:
                await self._listen(host, port, certificate)
            await self._controller.serve(
                self._serve_while_leader(),
                self._become_ready(),
                self._back_up_daily(),
                self._keep_planner_warm(),
                self._sign_on.refresh_keys(),
                self._sign_on.repeat_emergency_notices(),
            )
        finally:
            await self._listeners.close()

    async def _become_ready(self) -> None:
        """Report readiness once this controller is able to lead, because an upgrade then restarts the next."""
        await self._controller.loaded.wait()
        PROCESS.mark_ready()

    async def _keep_planner_warm(self) -> None:
        if isinstance(workers := self._controller.ports.compute, WorkerCompute):
            await workers.keep_warm(lambda: self._controller.policy)

    async def _back_up_daily(self) -> None:
        if (folder := self._around.backup_folder) is not None:
            await self._controller.loaded.wait()
            await DailyBackup(self._controller.context, self._state, folder).run()

    def _causes(self, now: datetime) -> Iterator[Cause]:
        """Yield the listeners' problems and warnings about expiring etcd certificates."""
        around = self._around
        for one in (
            *self._listeners.causes(now),
            *self._sign_on.causes(),
            *_expiring_certificates(around, now),
        ):
            if one.code == "certificate" and around.installed:
                # Other controllers learn the sentence alone, so it has the command.
                option = "--new-ca" if one.subject == CA else "--renew"
                sentence = f"{one.sentence}; `failover install {option}` replaces the certificate"
                yield replace(one, sentence=sentence, remedy="The command restarts one controller at a time.")
            else:
                yield one

    def _make_store(self, epoch: int, documents: dict[str, str]) -> None:
        address = saved_address(self._state)
        assert address is not None
        detach(self._state, address.prefix, epoch, documents)

    async def serve_metrics(self, address: str, counted: MetricsSink) -> None:
        """Listen for Prometheus."""
        try:
            await self._listeners.serve_metrics(*listen_address(address), counted.registry)
        except OSError as error:
            raise Stop(
                exit_codes.ERROR, f"--metrics cannot listen on {address}: {os_error_text(error)}"
            ) from None

    async def _listen(self, host: str, port: int, certificate: ServedCertificate) -> None:
        users = UserApi(
            self._controller, StoreReads(self._state, self._controller.ports.store), self._sign_on
        )
        try:
            await self._listeners.serve_vantages(host, port, certificate, users)
        except OSError as error:
            raise Stop(
                exit_codes.ERROR, f"--listen cannot listen on {host}:{port}: {os_error_text(error)}"
            ) from None

    async def _serve_while_leader(self) -> None:
        """Listen for commands only while this controller is the leader, or has the state directory to itself."""
        while True:
            wanted = self._controller.acting or self._controller.ports.shared_store is not None
            if wanted and not self._listeners.commands_open:
                await self._listeners.serve_commands(self._state)
            elif not wanted and self._listeners.commands_open:
                await self._listeners.close_commands()
            await asyncio.sleep(0.1)


def _expiring_certificates(around: ControllerHostSettings, now: datetime) -> Iterator[Cause]:
    """Warn of expiring certificates: the etcd member's, the CA's, and the client's unless the listener serves it too."""
    store = around.store
    client = Path(store.certificate) if store and store.certificate else None
    served = around.certificate.absolute() if around.certificate else None
    files = (
        ("etcd", around.member_certificate, "Give the etcd member a new certificate."),
        (
            "etcd's client",
            client if client != served else None,
            "Write a new certificate and key to the same files.",
        ),
        (
            CA,
            Path(store.ca) if store and store.ca else around.authority,
            "Add a new CA certificate to the CA file, then renew all certificates with the new CA.",
        ),
    )
    for subject, file, remedy in files:
        if file is not None and (warning := warning_of(file, now, bundle=subject == CA)):
            page = is_expiry_urgent(file, now, bundle=subject == CA)
            yield Cause(
                code="certificate",
                subject=subject,
                sentence=f"{subject}: {warning}",
                remedy=remedy,
                page=page,
            )


def _raise_open_file_limit() -> None:
    """Raise the limit of open files as far as this user may: a large fleet is probed over many connections at once."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = FILES_MAX if hard == resource.RLIM_INFINITY else min(hard, FILES_MAX)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
