"""A keep-alive ("kept") HTTP client that shows how a drill affects clients with open connections.

The client stays connected to the drilled cluster until the connection ends. Only then does it resolve the DNS name again and
connect to the new address. A request that was sent is never retried.
"""

from http import HTTPStatus
from typing import Protocol, runtime_checkable

from failover.model.addresses import is_address
from failover.model.kept_connections import KeptCount, KeptTarget
from failover.model.observation import Outcome, ProbeDefinition, ProbeKind, ProbeResult
from failover.model.text import one_line
from failover.model.values import replace, value_type
from failover.probes.by_name import AddressedRequest, NameClient, Resolution
from failover.probes.classify import DETAIL_MAX

ADDRESSES_TRIED = 4
"""The most addresses of the drilled cluster to try in one attempt to connect."""


@value_type
class Reply:
    """The result of one request. `status` is the HTTP status, or None without a response."""

    result: ProbeResult
    status: int | None = None


class ClientConnection(Protocol):
    """One HTTP connection to one address. The first request opens it, and it is never opened again."""

    async def send(self) -> Reply | None:
        """Sends the request once, within its timeout. None if the connection had ended before, so that nothing was sent."""
        ...

    async def close(self) -> None: ...


@runtime_checkable
class Dialer(Protocol):
    """A prober that can also keep connections."""

    async def aim(self, client: NameClient, definition: ProbeDefinition) -> AddressedRequest | ProbeResult:
        """Refreshes the client's DNS cache, then returns the request to send, or a result that says why there is none."""
        ...

    async def resolve(self, host: str, definition: ProbeDefinition) -> Resolution:
        """Resolves `host` with the resolvers that `definition` names."""
        ...

    def connection(self, request: ProbeDefinition) -> ClientConnection: ...


class KeptClient:
    """One keep-alive client, which repeatedly sends the request `definition`, at first to the drilled cluster in `target`.

    `count` holds its successes and failures so far. `order` is the id of the controller's request to keep connections open.
    """

    def __init__(self, dialer: Dialer, definition: ProbeDefinition, target: KeptTarget, order: str) -> None:
        self._dialer, self._definition, self._target = dialer, definition, target
        self._names = NameClient()
        self._connection: ClientConnection | None = None
        self._where: str = target.cluster
        self._served = False
        """Whether the drilled cluster accepted the request with a better status than 404."""
        self._unopened = _inconclusive_result(
            "the vantage started too late to open its long-lived test connection before the drill changed DNS"
        )
        self._failure = ""
        self.count = KeptCount(id=order)

    async def ask(self, *, may_open: bool) -> ProbeResult:
        """Sends the next request. The first connection is opened only while `may_open` is true, before the drill changes DNS.

        The outcome `local` means that the request tells nothing about clients.
        """
        if self._connection is None and may_open:
            return await self._open()
        if self._connection is None:
            return self._unopened
        if (reply := await self._connection.send()) is not None:
            return self._classify_reply(reply)
        aim = await self._dialer.aim(self._names, self._definition)
        if not isinstance(aim, AddressedRequest):
            return aim
        await self._connection.close()
        self._connection = self._dialer.connection(aim.request)
        self._where = aim.request.subject.cluster or aim.request.address
        return self._classify_reply(await _first_reply(self._connection))

    def counted(self, result: ProbeResult) -> ProbeResult:
        """Adds a result to `count`. After a failure, every later result carries that failure's detail."""
        if result.outcome.is_success:
            self.count = replace(self.count, succeeded=self.count.succeeded + 1)
        elif result.outcome.counts_as_failure:
            self.count, self._failure = replace(self.count, failed=self.count.failed + 1), result.detail
        return replace(result, detail=self._failure or result.detail)

    async def close(self) -> None:
        if self._connection is not None:
            await self._connection.close()

    async def _open(self) -> ProbeResult:
        """Keeps the first connection whose request succeeds. A cluster that fails before the move says nothing about the move."""
        addresses, why = await self._addresses()
        for address in addresses[:ADDRESSES_TRIED]:
            self._connection = self._dialer.connection(
                replace(self._definition, address=address, by_name=None)
            )
            try:
                reply = await _first_reply(self._connection)
            except BaseException:
                await self._drop_connection()
                raise
            if reply.result.outcome.is_success:
                self._served = reply.status != HTTPStatus.NOT_FOUND
                return self._classify_reply(reply)
            await self._drop_connection()
            why = f"no request to the cluster succeeded before traffic was moved: {reply.result.detail or reply.result.outcome}"
        self._unopened = _inconclusive_result(why)
        return self._unopened

    async def _drop_connection(self) -> None:
        await self.close()
        self._connection = None

    async def _addresses(self) -> tuple[list[str], str]:
        """The drilled cluster's addresses, or the reason why there are none.

        The DNS name is not enough: with weights or latency routing, its answer may hold only another cluster.
        """
        if self._definition.probe is ProbeKind.TCP:
            return [], "the application's probe is `tcp`, which sends no HTTP request"
        aim = await self._dialer.aim(self._names, self._definition)
        if not isinstance(aim, AddressedRequest):
            return [], aim.detail
        if not aim.leads_to:
            return (
                [],
                "the DNS name resolves to addresses that belong to no cluster, so clients probably connect to a proxy",
            )
        found: list[str] = []
        for host in self._target.hosts:
            if is_address(host):
                found.append(host)
            elif not found:
                found += (await self._dialer.resolve(host, self._definition)).addresses
        return found, "the vantage cannot find an IP address for the cluster"

    def _classify_reply(self, reply: Reply) -> ProbeResult:
        """Classifies a reply. A 404 never counts as success, because an ingress also answers 404 once the pods are gone."""
        result = reply.result
        if result.outcome.is_success and reply.status == HTTPStatus.NOT_FOUND:
            if not self._served:
                return _inconclusive_result(
                    "the cluster already answered HTTP 404 before traffic was moved, so the test is "
                    "inconclusive; give the application's `probe` a path that answers 200"
                )
            result = replace(result, outcome=Outcome.WRONG_ANSWER, detail="HTTP 404")
        if result.outcome.is_success:
            return result
        detail = f"{result.detail or result.outcome} at {self._where}"
        return replace(result, detail=one_line(detail, DETAIL_MAX))


async def _first_reply(connection: ClientConnection) -> Reply:
    reply = await connection.send()
    assert reply is not None, "the first request opens the connection, so it must return a reply"
    return reply


def _inconclusive_result(why: str) -> ProbeResult:
    return ProbeResult(outcome=Outcome.LOCAL, detail=one_line(why, DETAIL_MAX))
