"""The stand-in's health checkers look at the endpoints themselves; and whose zone `lab up` serves."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import dns.rdatatype
import pytest
from typer.testing import CliRunner

from failover.cli.commands.registry import app
from failover.lab.faults import FAULTS
from failover.lab.play import dns_lab_options
from failover.lab.providers.alias_targets import LoadBalancer
from failover.lab.providers.checkers import Checkers, passes, probed_address
from failover.lab.providers.route53_checks import HealthCheck
from failover.lab.scenario import ScenarioError
from tests.support.providers import Route53Console

STATUS = {"line": b"HTTP/1.1 200 OK"}


async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await reader.readline()
    writer.write(STATUS["line"] + b"\r\nContent-Length: 0\r\n\r\n")
    await writer.drain()
    writer.close()


@pytest.fixture
async def endpoint() -> AsyncIterator[asyncio.Server]:
    STATUS["line"] = b"HTTP/1.1 200 OK"
    server = await asyncio.start_server(answer, "127.0.0.1", 0)
    yield server
    server.close()


def check(port: int, kind: str = "HTTP", number: str = "one") -> HealthCheck:
    told = {"IPAddress": "127.0.0.1", "Port": str(port), "Type": kind, "FailureThreshold": "3"}
    return HealthCheck(id=number, reference=number, config=tuple(told.items()))


@pytest.mark.parametrize(
    ("line", "well"),
    [
        (b"HTTP/1.1 204 None", True),
        (b"HTTP/1.1 302 Found", True),
        (b"HTTP/1.1 503 No", False),
        (b"what", False),
    ],
)
async def test_a_check_passes_by_what_the_endpoint_answers(
    endpoint: asyncio.Server, line: bytes, well: bool
) -> None:
    STATUS["line"] = line
    port = endpoint.sockets[0].getsockname()[1]
    assert await passes(check(port)) is well
    assert await passes(check(port, "TCP"))
    assert not await passes(check(port, "HTTPS")), "it speaks no TLS"
    endpoint.close()
    assert not await passes(check(port, "TCP"))


@pytest.mark.parametrize(
    ("config", "address"),
    [
        ({"Type": "HTTP", "IPAddress": "127.0.0.1"}, "127.0.0.1"),
        ({"Type": "HTTP", "FullyQualifiedDomainName": "Dualstack.near.example.net."}, "127.0.1.1"),
        ({"Type": "HTTP", "IPAddress": "192.0.2.1", "FullyQualifiedDomainName": "near.example.net"}, None),
        ({"Type": "HTTP", "FullyQualifiedDomainName": "far.example.net"}, None),
        ({"Type": "HTTP", "FullyQualifiedDomainName": "localhost"}, None),
        ({"Type": "HTTP", "IPAddress": "127.0.0.1", "Disabled": True}, None),
        ({"Type": "CALCULATED"}, None),
        ({"Type": "RECOVERY_CONTROL"}, None),
    ],
)
def test_only_an_enabled_check_of_a_loopback_address_is_run(
    config: dict[str, object], address: str | None
) -> None:
    table = {
        "near.example.net": LoadBalancer(addresses=("127.0.1.1",)),
        "far.example.net": LoadBalancer(addresses=("192.0.2.1",)),
    }
    assert probed_address(HealthCheck.of({"Id": "one", "HealthCheckConfig": config}), table) == address


@pytest.mark.parametrize("healthy", [True, False])
async def test_a_check_that_is_not_run_keeps_its_state(healthy: bool) -> None:
    fake = Route53Console("example.test")
    number = fake.put_check({"HealthCheckConfig": {"Type": "RECOVERY_CONTROL", "FailureThreshold": 1}})
    fake.set_health(number, healthy=healthy)
    await Checkers(fake).round()
    assert fake.checks[number].healthy is healthy


async def test_a_check_by_host_name_asks_the_load_balancer_of_the_table(endpoint: asyncio.Server) -> None:
    table = {"near.example.net": LoadBalancer(addresses=("127.0.0.1",))}
    config = {"FullyQualifiedDomainName": "near.example.net", "Port": endpoint.sockets[0].getsockname()[1]}
    for asked, well in (({"Type": "HTTP"}, True), ({"Type": "HTTP_STR_MATCH", "SearchString": "ok"}, False)):
        one = HealthCheck.of({"Id": "one", "HealthCheckConfig": config | asked})
        assert await passes(replace(one, healthy=not well), table) is well


async def test_three_failures_in_a_row_take_a_record_out_of_the_answers_and_three_successes_bring_it_back(
    endpoint: asyncio.Server,
) -> None:
    fake = Route53Console("example.test")
    await fake.start()
    fake.checks["one"] = check(endpoint.sockets[0].getsockname()[1])
    fake.set_weighted("shop.example.test.", "A", 5, {"192.0.2.1": 100, "192.0.2.2": 100})
    key = ("shop.example.test.", "A", "failover:192.0.2.1")
    fake.rrsets[key] = replace(fake.rrsets[key], check="one")
    checkers, seen = Checkers(fake), []
    for status in ("500", "500", "200", "500", "500", "500", "200", "200", "200"):
        STATUS["line"] = f"HTTP/1.1 {status} so".encode()
        await checkers.round()
        seen.append(len(answers_of(fake)))
    assert seen == [2, 2, 2, 2, 2, 1, 1, 1, 2]
    await fake.stop()


def answers_of(fake: Route53Console) -> set[str]:
    """Every address that the first name server gives."""
    content = fake.name_servers.servers[0].content("example.test")
    (records,) = [
        r for (name, kind), r in content.records.items() if "shop" in str(name) and kind == dns.rdatatype.A
    ]
    return {rdata.to_text() for rdata in records.rdatas}


def test_a_lab_is_served_by_the_providers_that_are_asked_for() -> None:
    assert dns_lab_options((), weights=False) == {
        "dns": ["rfc2136"],
        "weights": False,
        "prepare": False,
        "steer": False,
    }
    assert dns_lab_options(("route53", "clouddns"), weights=True)["prepare"]
    assert not dns_lab_options(("clouddns",), weights=True)["prepare"]
    for providers, weights, said in (
        (("route66",), False, "there is no DNS provider 'route66'"),
        (("rfc2136",), True, "rfc2136 has no weighted records"),
        (("route53", "route53"), False, "only once"),
    ):
        with pytest.raises(ScenarioError, match=said):
            dns_lab_options(providers, weights=weights)


def test_the_help_of_lab_fault_names_every_fault() -> None:
    shown = " ".join(
        CliRunner().invoke(app, ["lab", "fault", "--help"], env={"COLUMNS": "200"}).output.split()
    )
    assert [name for name in FAULTS if name not in shown] == []
