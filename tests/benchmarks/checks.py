"""What the inferred checks of 1,000 applications in 5 clusters cost one vantage, with its lists and reports.

The ingress, the resolver and the controller's listener live in another process. Each request is a new TLS connection.
"""

import asyncio
import multiprocessing
import ssl
import time
from dataclasses import replace
from multiprocessing.connection import Connection

import dns.message
import dns.rdatatype
import dns.rrset

from failover.controller.clock import SystemClock
from failover.model.checks import Answer, CheckScope
from failover.model.packed_checks import pack
from failover.model.policy import DataProbe, Policy
from failover.model.timing import Timing
from failover.model.zones import ZoneServer
from failover.probes.check_definitions import CheckBuilder
from failover.web.credentials import VantageCredentials
from failover.web.read_buffers import use_small_read_buffers
from failover.web.vantage import Vantage
from tests.benchmarks.figures import Figure
from tests.probes.servers import HOST, Authority, site
from tests.support.policies import policy, with_others
from tests.web.controllers import TOKENS, SmallController, policy_with_tokens, served

APPLICATIONS, CLUSTERS = 1000, 5
WARM_S, MEASURED_S = 15.0, 60.0


def measure() -> list[Figure]:
    here, there = multiprocessing.Pipe()
    servers = multiprocessing.get_context("fork").Process(
        target=lambda: asyncio.run(_serve(there)), daemon=True
    )
    servers.start()
    there.close()  # or a crash over there would leave `recv` waiting
    try:
        cpu, per_s = asyncio.run(_run_vantage(here))
    finally:
        servers.terminate()
        servers.join()
    return [
        Figure(benchmark="checks", what="CPU of one core", unit="%", limit=25, values=(cpu,)),
        Figure(
            benchmark="checks", what="checks that passed", unit="/s", limit=30, values=(per_s,), at_most=False
        ),
    ]


async def _run_vantage(pipe: Connection) -> tuple[float, float]:
    url, authority = pipe.recv()
    use_small_read_buffers()
    credentials = VantageCredentials(TOKENS["elsewhere"], ssl.create_default_context(cadata=authority))
    vantage = Vantage(name="elsewhere", controllers=[url], credentials=credentials, clock=SystemClock())
    task = asyncio.ensure_future(vantage.run())
    readings = []
    for seconds in (WARM_S, MEASURED_S):
        await asyncio.sleep(seconds)
        pipe.send("count")
        readings.append((time.monotonic(), time.process_time(), await asyncio.to_thread(pipe.recv)))
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    seconds, used, passed = (after - before for before, after in zip(*readings, strict=True))
    return 100 * used / seconds, passed / seconds


class _Resolver(asyncio.DatagramProtocol):
    """Gives every name the address of the ingress."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        answer = dns.message.make_response(question := dns.message.from_wire(data))
        if (asked := question.question[0]).rdtype == dns.rdatatype.A:
            answer.answer.append(dns.rrset.from_text(asked.name, 60, "IN", "A", HOST))
        self.transport.sendto(answer.to_wire(), addr)  # type: ignore[attr-defined]


def _fleet(port: int, resolver_port: int) -> Policy:
    made = policy(timing=Timing(), clusters_per_region=2)
    clusters = tuple(
        replace(one, ipv4=(HOST,), data_probe=DataProbe(port=port)) for one in made.fleet.clusters[:CLUSTERS]
    )
    (shop,), (zone,) = made.applications, made.zones
    name = replace(shop.dns[0], clusters=tuple(one.name for one in clusters))
    made = replace(
        made,
        fleet=replace(policy_with_tokens().fleet, clusters=clusters, timing=Timing()),
        zones=(replace(zone, resolvers=(ZoneServer(address=HOST, port=resolver_port),)),),
        applications=(replace(shop, workloads=(), dns=(name,)),),
    )
    return with_others(made, [f"a{number}.example.test." for number in range(APPLICATIONS - 1)])


async def _serve(pipe: Connection) -> None:
    authority = Authority()
    resolver, _ = await asyncio.get_running_loop().create_datagram_endpoint(_Resolver, local_addr=(HOST, 0))
    async with site(authority.server("*.example.test")) as ingress:
        made = _fleet(ingress.port, resolver.get_extra_info("sockname")[1])
        duty = CheckScope(serving=frozenset(made.fleet.region_of))
        builder = CheckBuilder(policy=made, read_ca=lambda path: authority.pem, members={})
        checks, by_name = builder.build({one.name: duty for one in made.applications})
        controller = SmallController(
            policy=made, by_name=by_name, packed_checks=pack(checks), clock=SystemClock()
        )
        async with served(controller) as there:
            pipe.send((there.url, there.certificates.ca.cert_pem.bytes().decode()))
            while await asyncio.to_thread(pipe.recv):
                answers = (
                    one.answer for report in controller.reports for one in (*report.checks, *report.by_name)
                )
                pipe.send(sum(one is Answer.PASSED for one in answers))
