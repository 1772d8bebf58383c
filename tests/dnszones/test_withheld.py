"""Which routing records count as withheld, from the answers of a name server on loopback."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from random import Random
from typing import Any

import dns.edns
import dns.flags
import dns.message
import dns.rrset
import pytest

from failover.dnszones.readback.samples import SampledAnswers
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.dnszones.steering.steered_sets import Steering
from failover.dnszones.steering.withheld import AnswerSampler
from failover.lab.fakes.routed_name import RoutedName
from failover.model.members import Routing
from failover.model.values import replace
from failover.model.zones import ZoneServer
from tests.support.policies import NAME, policy

ADDRESSES = {"north": "192.0.2.1", "south": "198.51.100.1", "west": "203.0.113.1"}


def routed(routing: Routing, *weights: int) -> RoutedName:
    records = tuple(
        RoutingRecord(
            record_type="A",
            identifier=name,
            targets=(address,),
            ttl=60,
            routing=routing,
            weight=weight,
            check=name,
            secondary=routing is Routing.FAILOVER and name == "south",
        )
        for (name, address), weight in zip(ADDRESSES.items(), weights, strict=False)
    )
    return RoutedName(name=NAME, records=records)


@dataclass
class Server(asyncio.DatagramProtocol):
    name: RoutedName
    unhealthy: set[str] = field(default_factory=set)
    authoritative: bool = True
    scope: int = 24
    address: str = ""
    questions: int = 0
    dice: Random = field(default_factory=lambda: Random(1))

    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def datagram_received(self, data: bytes, addr: Any) -> None:
        query: Any = dns.message.from_wire(data)
        shares = self.name.shares(lambda one: one.identifier not in self.unhealthy)
        (record,), answer = (
            self.dice.choices(list(shares), list(shares.values())),
            dns.message.make_response(query),
        )
        for subnet in query.options:
            record = next((one for one in shares if one.targets[0][:-1] == subnet.address[:-1]), record)
            answer.use_edns(options=[dns.edns.ECSOption(subnet.address, 24, self.scope)])
        answer.flags |= dns.flags.AA if self.authoritative else 0
        answer.answer.append(dns.rrset.from_text(NAME, 60, "IN", "A", self.address or record.targets[0]))
        self.questions += 1
        self.transport.sendto(answer.to_wire(), addr)


@asynccontextmanager
async def sampling(server: Server) -> AsyncIterator[Callable[[], Awaitable[frozenset[str]]]]:
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(lambda: server, local_addr=("127.0.0.1", 0))
    own = ZoneServer(address="127.0.0.1", port=transport.get_extra_info("sockname")[1])
    zone, sampler = replace(policy().zones[0], authoritative=(own,), timeout_s=30), AnswerSampler()
    held = server.name.read(Steering(zone="", identifiers={name: name for name in ADDRESSES}))
    try:
        yield lambda: sampler.withheld(held, SampledAnswers(zone, held).ask)
    finally:
        transport.close()


@pytest.mark.parametrize(
    ("name", "unhealthy"),
    [
        (routed(Routing.WEIGHTED, 50, 30, 20), {"west"}),
        (routed(Routing.WEIGHTED, 255, 1, 1), {"north"}),
        (routed(Routing.WEIGHTED, 10, 0, 0), {"north", "south"}),
        (routed(Routing.FAILOVER, 1, 1), {"north"}),
        (routed(Routing.LATENCY, 1, 1, 1), {"south"}),
    ],
    ids=["weighted", "rare-records", "standbys", "failover", "latency"],
)
async def test_unhealthy_records_are_found_and_healthy_ones_cost_few_questions(
    name: RoutedName, unhealthy: set[str]
) -> None:
    async with sampling(server := Server(name)) as withheld:
        assert not await withheld()
        assert server.questions <= 32
        server.unhealthy = unhealthy
        assert await withheld() == unhealthy


@pytest.mark.parametrize(
    "unclear", [{"authoritative": False}, {"address": "192.0.2.99"}, {"scope": 0}], ids=str
)
async def test_a_cache_an_unknown_address_or_an_ignored_subnet_proves_nothing(
    unclear: dict[str, Any],
) -> None:
    async with sampling(server := Server(routed(Routing.LATENCY, 1, 1, 1))) as withheld:
        await withheld()
        vars(server).update(unclear, unhealthy={"south"})
        assert not await withheld()


async def test_a_latency_record_that_was_never_returned_may_just_not_be_the_nearest() -> None:
    async with sampling(Server(routed(Routing.LATENCY, 1, 1, 1), {"south"})) as withheld:
        assert not await withheld()
