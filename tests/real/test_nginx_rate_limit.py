"""The shipped controller and prober behind a real nginx with `limit_req`, as ingress-nginx configures it for `limit-rps: 2`."""

import socket
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from failover.controller.clock import SystemClock
from failover.lab.free_ports import free_ports
from failover.model.observation import ProbeDefinition, ProbeKind, ProbeResult
from failover.probes import ProberSet
from tests.probes.servers import LOOPBACK
from tests.servers.process import Process, kill_all, wait_until
from tests.support.adaptive_fleet import ALL
from tests.support.fronted_fleet import FrontedFleet, fronted_policy

# `try_files` runs after the limit. A cluster answers 502 while its file is missing.
CONFIGURATION = """\
daemon off; master_process off; pid nginx.pid; error_log error.log;
events {}
http {
    access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    limit_req_zone $binary_remote_addr$host zone=clients:1m rate=2r/s;
    server {
        listen 127.0.0.1:%d; root .;
        location / { limit_req zone=clients burst=10 nodelay; try_files /$host =502; }
    }
}
"""


@pytest.fixture
def port(nginx: str, tmp_path: Path) -> Iterator[int]:
    (number,) = free_ports(1)
    (tmp_path / "nginx.conf").write_text(CONFIGURATION % number)
    server = Process("nginx", [nginx, "-p", tmp_path, "-e", "error.log", "-c", "nginx.conf"], folder=tmp_path)

    def listens() -> bool:
        with suppress(OSError), socket.create_connection(("127.0.0.1", number)):
            return True
        return False

    try:
        server.start()
        wait_until(listens, what="nginx", timeout_s=30, processes=[server])
        yield number
    finally:
        kill_all([server])


async def test_one_error_starts_a_burst_that_meets_the_limit_and_nothing_follows(
    port: int, tmp_path: Path
) -> None:
    fleet = FrontedFleet(fronted_policy(), SystemClock(), seed=1)
    probers = {
        vantage.name: ProberSet(allow_cidrs=LOOPBACK, source=f"127.0.0.{number}")
        for number, vantage in enumerate(fleet.policy.fleet.vantages, 2)
    }
    for cluster in fleet.clusters:
        (tmp_path / cluster).touch()

    async def through_nginx(vantage: str, request: ProbeDefinition) -> ProbeResult:
        cluster = request.subject.cluster
        here = replace(
            request,
            probe=ProbeKind.HTTP,
            address="127.0.0.1",
            port=port,
            tls_port=0,
            by_name=None,
            host=cluster,
        )
        result = await probers[vantage].probe(here)
        if result.status == 502:
            (tmp_path / cluster).touch()
        return result

    def has_limited() -> bool:
        return "limiting requests" in (tmp_path / "error.log").read_text()

    try:
        await fleet.begin(through_nginx, calm_s=0)
        checks = fleet.controller.context.checks
        await fleet.until(lambda: checks.finding("shop", "north-1").state == "serving", seconds=60)
        while not has_limited():  # one stray error may be settled before the limit is reached
            assert fleet.seconds < 120, "the checks never met the limit"
            (tmp_path / "north-1").unlink(missing_ok=True)
            await fleet.watch(2, until=has_limited)
        (tmp_path / "north-1").touch()
        await fleet.watch(180, until=lambda: checks.failing() or not checks._of("shop").is_suspect)
        assert (checks.failing(), checks._of("shop").is_suspect) == ({}, False)
        assert (fleet.published, fleet.changes, fleet.pages()) == (ALL, [], [])
    finally:
        await fleet.stop()
        for prober in probers.values():
            await prober.close()
