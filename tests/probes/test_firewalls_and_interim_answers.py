"""A firewall's own answer proves nothing, and interim responses count towards the limit on an answer's size."""

import asyncio

import pytest

from failover.model.observation import Outcome, ProbeKind, ProbeResult
from failover.probes import ProberSet
from tests.probes.servers import LOOPBACK, definition, raw, site

pytestmark = pytest.mark.parametrize("inferred", [False, True])
HINT = b"HTTP/1.1 103 Early Hints\r\nLink: </style.css>; rel=preload\r\n\r\n"


async def probe(port: int, inferred: bool) -> ProbeResult:
    prober = ProberSet(allow_cidrs=LOOPBACK)
    try:
        return await prober.probe(
            definition(port, ProbeKind.HTTP, inferred=inferred, host="shop.test", timeout_s=30)
        )
    finally:
        await prober.close()


@pytest.mark.parametrize(
    ("status", "headers", "firewall"),
    [
        (202, {"X-Amzn-Waf-Action": "challenge"}, "AWS WAF"),
        (405, {"x-amzn-waf-action": "captcha"}, "AWS WAF"),
        (503, {"cf-mitigated": "challenge"}, "Cloudflare"),
    ],
)
async def test_a_challenge_is_neither_pass_nor_failure(
    inferred: bool, status: int, headers: dict, firewall: str
) -> None:
    async with site(status=status, headers=headers) as there:
        result = await probe(there.port, inferred)
    assert (result.outcome, result.challenged) == (Outcome.LOCAL, True)
    assert firewall in result.detail


@pytest.mark.parametrize(("hints", "passes"), [(3, True), (3000, False)])
async def test_a_few_interim_responses_are_skipped(inferred: bool, hints: int, passes: bool) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(HINT * hints + b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        await writer.drain()
        writer.close()

    async with raw(answer) as port:
        assert (await probe(port, inferred)).outcome.is_success == passes
