"""The ways in which real servers show that they have no certificate for a name, and the request that looks behind that."""

import asyncio
import ssl
from pathlib import Path

import pytest

from failover.health.checks.first_certificate import (
    around_certificate,
    fails_behind_certificate,
    lacks_certificate,
)
from failover.model.observation import ProbeDefinition, ProbeKind, ProbeResult
from failover.model.probe_options import ProbeHeader, ProbeOptions
from failover.probes import ProberSet
from tests.probes.servers import LOOPBACK, Authority, closed_port, definition, raw, site

SHOP, CLUSTER = "shop.example.test", "north.example.test"


def request_to(port: int, **changes: object) -> ProbeDefinition:
    return definition(port, ProbeKind.HTTPS, host=SHOP, server_name=SHOP, **changes)


async def send(request: ProbeDefinition) -> ProbeResult:
    prober = ProberSet(allow_cidrs=LOOPBACK)
    try:
        return await prober.probe(request)
    finally:
        await prober.close()


@pytest.mark.parametrize("inferred", [False, True])
@pytest.mark.parametrize(("status", "fails"), [(200, False), (404, False), (503, True)])
async def test_the_application_answers_under_the_name_of_its_cluster(
    status: int, fails: bool, inferred: bool
) -> None:
    authority = Authority()
    async with site(authority.server(CLUSTER), status=status) as there:
        request = request_to(there.port, ca_pem=authority.pem, inferred=inferred)
        cluster_probe = definition(there.port, ProbeKind.HTTPS, server_name=CLUSTER, ca_pem=authority.pem)
        assert lacks_certificate(await send(request))
        assert (
            fails_behind_certificate(request, await send(around_certificate(request, cluster_probe))) is fails
        )
    assert [one.host for one in there.asked] == [SHOP]


async def test_a_detour_by_plain_http_carries_no_secret(tmp_path: Path) -> None:
    (token := tmp_path / "token").write_text("secret")
    token.chmod(0o600)
    options = ProbeOptions(headers=(ProbeHeader(name="Authorization", file=str(token)),))
    async with site() as there:
        await send(around_certificate(request_to(closed_port(), options=options), definition(there.port)))
    (request,) = there.asked
    assert (request.host, request.headers.get("Authorization")) == (SHOP, None)


@pytest.mark.parametrize(
    "alert",
    [
        ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME,
        ssl.ALERT_DESCRIPTION_INTERNAL_ERROR,
        ssl.ALERT_DESCRIPTION_HANDSHAKE_FAILURE,
        None,
    ],
)
async def test_an_ingress_refuses_the_handshake_with_an_alert_or_hangs_up(alert: int | None) -> None:
    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(4096)
        if alert is not None:
            writer.write(bytes([21, 3, 3, 0, 2, 2, alert]))  # a TLS record with one fatal alert
        writer.close()

    async with raw(refuse) as port:
        assert lacks_certificate(await send(request_to(port)))


async def test_other_failures_are_not_taken_for_a_missing_certificate() -> None:
    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(4096)
        writer.close()

    authority = Authority()
    async with site() as plain, raw(hang_up, authority.server(SHOP)) as after_handshake:
        for port in (plain.port, after_handshake, closed_port()):
            result = await send(request_to(port, ca_pem=authority.pem))
            assert result.outcome.counts_as_failure
            assert not lacks_certificate(result)
