"""A kept client, through a real name server, against two ingresses on loopback that keep and close connections."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field, replace

import pytest

from failover.lab.nameserver import NameServer, empty_zone
from failover.model import zones
from failover.model.ids import ApplicationName, ClusterName
from failover.model.kept_connections import KeptCount, KeptTarget
from failover.model.observation import ByName, ClusterAddresses, Outcome, ProbeDefinition, ProbeKind, Signal
from failover.probes import ProberSet
from failover.probes.http import BODY_MAX, KEPT_BODY_MAX
from failover.probes.kept_client import KeptClient
from tests.probes.servers import HOST, LOOPBACK, Authority, definition

APEX, SHOP, OTHER = "example.test", "shop.example.test", "127.0.0.2"
NORTH, SOUTH = ClusterName("north-1"), ClusterName("south-1")
PLACES = (ClusterAddresses(cluster=NORTH, targets=(HOST,)), ClusterAddresses(cluster=SOUTH, targets=(OTHER,)))
TARGET = KeptTarget(application=ApplicationName("shop"), name=f"{SHOP}.", cluster=NORTH, hosts=(HOST,))


@dataclass
class Ingress:
    """`manner`: `keep`, `close` (by the header), `drop` (without an answer) or `hang`. `requests`: the head of each."""

    status: int = 200
    body: bytes = b"hello"
    manner: str = "keep"
    requests: list[str] = field(default_factory=list)
    connections: list[asyncio.StreamWriter] = field(default_factory=list)
    ended: asyncio.Event = field(default_factory=asyncio.Event)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections.append(writer)
        with suppress(ConnectionError, asyncio.IncompleteReadError):
            while True:
                self.requests.append((await reader.readuntil(b"\r\n\r\n")).decode())
                if self.manner == "drop":
                    break
                if self.manner != "hang":
                    closes = "Connection: close\r\n" * (self.manner == "close")
                    head = f"HTTP/1.1 {self.status} X\r\nContent-Length: {len(self.body)}\r\n{closes}\r\n"
                    writer.write(head.encode() + self.body)
        writer.close()
        self.ended.set()


@dataclass
class World:
    names: NameServer
    north: Ingress
    south: Ingress
    prober: ProberSet
    request: ProbeDefinition
    server_names: list[str | None]
    clients: list[KeptClient] = field(default_factory=list)

    def publish(self, *addresses: str, name: str = SHOP) -> None:
        self.names.set_records(APEX, f"{name}.", "A", 0, *addresses)

    def client(self, target: KeptTarget = TARGET, **changes: object) -> KeptClient:
        self.clients.append(KeptClient(self.prober, replace(self.request, **changes), target, "first"))
        return self.clients[-1]

    async def moved(self, **changes: object) -> KeptClient:
        """A client that has connected to the north, which has left DNS since."""
        client = self.client(**changes)
        assert await ask(client, may_open=True) == (Outcome.OK, "")
        self.publish(OTHER)
        return client


async def ask(client: KeptClient, *, may_open: bool = False) -> tuple[Outcome, str]:
    result = await client.ask(may_open=may_open)
    client.counted(result)
    return result.outcome, result.detail


@pytest.fixture(params=[ProbeKind.HTTP, ProbeKind.HTTPS])
async def world(request: pytest.FixtureRequest) -> AsyncIterator[World]:
    """The request accepts 404, as the probe that `join` writes for an ingress does."""
    names = NameServer([empty_zone(APEX, name_servers=("ns1",), address=HOST)])
    await names.start()
    north, south, authority, server_names = Ingress(), Ingress(), Authority(), list[str | None]()
    tls: ssl.SSLContext | None = None
    if request.param is ProbeKind.HTTPS:
        tls = authority.server(SHOP)
        tls.sni_callback = lambda _, name, __: server_names.append(name)
    first = await asyncio.start_server(north.serve, HOST, 0, ssl=tls)
    port = first.sockets[0].getsockname()[1]
    second = await asyncio.start_server(south.serve, OTHER, port, ssl=tls)
    resolvers = (zones.ZoneServer(address=HOST, port=names.port),)
    asked = definition(
        port,
        request.param,
        signal=Signal.BY_NAME,
        address=SHOP,
        host=SHOP,
        server_name=SHOP,
        ca_pem=authority.pem,
        statuses=(200, 404),
        by_name=ByName(name=f"{SHOP}.", resolvers=resolvers, places=PLACES),
    )
    made = World(names, north, south, ProberSet(allow_cidrs=LOOPBACK), asked, server_names)
    made.publish(HOST, OTHER)
    async with first, second:
        yield made
        for client in made.clients:
            await client.close()
    await names.stop()


async def test_it_stays_with_an_ingress_without_pods_and_counts_503_and_404(world: World) -> None:
    client = await world.moved()
    assert await ask(client) == (Outcome.OK, "")
    world.north.status = 503
    assert await ask(client) == (Outcome.SERVER_ERROR, "HTTP 503 at north-1")
    world.north.status = 404
    assert await ask(client) == (Outcome.WRONG_ANSWER, "HTTP 404 at north-1")
    assert client.count == KeptCount(id="first", succeeded=2, failed=2)
    assert (len(world.north.connections), len(world.north.requests), world.south.requests) == (1, 4, [])
    assert all(f"Host: {SHOP}\r\n" in one for one in world.north.requests)
    assert world.server_names == [SHOP] * (world.request.probe is ProbeKind.HTTPS)


async def test_connection_close_sends_it_where_the_name_leads_now(world: World) -> None:
    client = await world.moved()
    world.north.manner = "close"
    assert [await ask(client) for _ in range(3)] == [(Outcome.OK, "")] * 3
    assert (len(world.north.requests), len(world.south.requests), len(world.south.connections)) == (2, 2, 1)
    world.south.status = 404
    assert await ask(client) == (Outcome.WRONG_ANSWER, "HTTP 404 at south-1")


async def test_a_close_between_two_requests_is_no_failure(world: World) -> None:
    client = await world.moved()
    (connection,) = world.north.connections
    if connection.can_write_eof():
        connection.write_eof()
    else:
        connection.close()
    await world.north.ended.wait()  # the client has closed its side too
    assert await ask(client) == (Outcome.OK, "")
    assert (len(world.north.requests), len(world.south.requests), client.count.failed) == (1, 1, 0)


@pytest.mark.parametrize(("manner", "outcome"), [("drop", Outcome.RESET), ("hang", Outcome.TIMEOUT)])
async def test_a_request_without_an_answer_fails_once_and_is_not_repeated(
    world: World, manner: str, outcome: Outcome
) -> None:
    client = await world.moved(timeout_s=2.0)
    world.north.manner = manner
    assert (await ask(client))[0] is outcome
    assert (len(world.north.requests), world.south.requests) == (2, [])
    assert await ask(client) == (Outcome.OK, "")
    assert (len(world.south.requests), client.count.failed) == (1, 1)


async def test_it_reaches_the_drilled_cluster_when_weights_send_this_vantage_elsewhere(world: World) -> None:
    world.publish(OTHER)
    world.publish(HOST, name=f"balancer.{APEX}")
    client = world.client(replace(TARGET, hosts=(f"balancer.{APEX}",)))
    assert await ask(client, may_open=True) == (Outcome.OK, "")
    assert (len(world.north.requests), world.south.requests) == (1, [])


async def test_a_long_answer_keeps_the_connection_and_a_huge_one_is_unknown(world: World) -> None:
    world.north.body = b"." * 4 * BODY_MAX
    client = await world.moved()
    assert await ask(client) == (Outcome.OK, "")
    world.north.body = b"." * (KEPT_BODY_MAX + 1)
    assert [(await ask(client))[0] for _ in range(2)] == [Outcome.LOCAL] * 2
    assert (len(world.north.connections), world.south.requests) == (1, [])


async def test_a_404_before_the_move_makes_later_ones_unknown_but_not_a_503(world: World) -> None:
    world.north.status, client = 404, world.client()
    outcome, detail = await ask(client, may_open=True)
    assert (outcome, "already answered HTTP 404" in detail) == (Outcome.LOCAL, True)
    world.north.status = 503
    assert (await ask(client))[0] is Outcome.SERVER_ERROR
    assert client.count == KeptCount(id="first", failed=1)


async def test_what_cannot_be_measured_counts_as_nothing_and_says_why(world: World) -> None:
    async def why(client: KeptClient, *, may_open: bool = True) -> str:
        outcome, detail = await ask(client, may_open=may_open)
        assert (outcome, client.count) == (Outcome.LOCAL, KeptCount(id="first"))
        return detail

    assert "`tcp`" in await why(world.client(probe=ProbeKind.TCP))
    assert "too late" in await why(world.client(), may_open=False)
    world.prober.allow(())
    assert "probes.allowCidrs" in await why(world.client())
    world.prober.allow(LOOPBACK)
    world.publish("127.0.0.3")
    assert "proxy" in await why(world.client())
    assert not world.north.connections
    world.publish(HOST)
    world.north.status, client = 503, world.client()
    assert (await why(client)).endswith("before traffic was moved: HTTP 503")
    world.north.status = 200  # as after the failback
    assert (await why(client, may_open=False)).endswith("before traffic was moved: HTTP 503")


def inferred(world: World) -> dict[str, object]:
    """The check of a cluster whose probe is plain HTTP. Its `caFile` names the application's authority."""
    secure = world.request.probe is ProbeKind.HTTPS
    ports = {"port": 1, "tls_port": world.request.port} if secure else {}
    return {"inferred": True, "probe": ProbeKind.HTTP, "statuses": (), **ports}


async def test_an_inferred_check_never_accepts_a_404(world: World) -> None:
    client = await world.moved(**inferred(world))
    world.north.status = 401
    assert (await ask(client))[0] is Outcome.LOCAL
    world.north.status, world.north.manner = 404, "close"
    assert await ask(client) == (Outcome.WRONG_ANSWER, "HTTP 404 at north-1")
    assert await ask(client) == (Outcome.OK, "")
    assert client.count == KeptCount(id="first", succeeded=2, failed=1)
    assert (len(world.north.requests), len(world.south.requests)) == (3, 1)


async def test_an_inferred_check_keeps_no_connection_that_answers_404_before_the_move(world: World) -> None:
    world.north.status, client = 404, world.client(**inferred(world))
    outcome, detail = await ask(client, may_open=True)
    assert outcome is Outcome.LOCAL
    assert detail.endswith("before traffic was moved: HTTP 404")
    assert client.count == KeptCount(id="first")


@pytest.mark.parametrize("world", [ProbeKind.HTTPS], indirect=True)
async def test_an_inferred_check_sends_nothing_to_a_certificate_for_another_name(world: World) -> None:
    client = world.client(inferred=True, server_name="other.example.test")
    outcome, detail = await ask(client, may_open=True)
    assert (outcome, world.north.requests) == (Outcome.LOCAL, [])
    assert detail.endswith("another host name")
