"""Keeps a connection to an ingress in use, to see whether the ingress closes connections when they get old."""

from collections.abc import Callable
from http import HTTPStatus
from itertools import cycle, islice

from failover.model.addresses import is_address
from failover.model.observation import ByName, ProbeDefinition
from failover.model.ports import Clock
from failover.model.values import replace
from failover.probes.kept_client import Dialer, Reply

EVERY_S = 1.0
"""Shorter than common idle timeouts. A connection that was closed for idleness says nothing about a busy client's."""
CONNECTIONS_MAX = 6
"""After this many connections that broke or never opened, the watch gives up."""


class ConnectionWatch:
    """Watches for `limit_s` from now at most, and only while `is_awaited()`."""

    def __init__(self, dialer: Dialer, clock: Clock, limit_s: float, is_awaited: Callable[[], bool]) -> None:
        self._dialer, self._clock, self._limit_s, self._is_awaited = dialer, clock, limit_s, is_awaited
        self._deadline = clock.now().mono + limit_s

    async def until_closed(self, request: ProbeDefinition) -> str:
        """Returns "" once the server has closed a connection between two requests, or else why that was not seen."""
        problem = f"{request.address} has no address"
        for address in islice(cycle(await self._addresses(request)), CONNECTIONS_MAX):
            last = await self._use(replace(request, address=address, more_addresses=()))
            if last is None:
                return ""
            if last.status is not None:
                return f"the ingress did not close a test connection within {self._limit_s:g} s"
            problem = f"{address}: {last.result.detail or last.result.outcome}"
            if not self._goes_on():
                break
            await self._clock.sleep(EVERY_S)
        return f"the controller could not keep a test connection open ({problem})"

    def _goes_on(self) -> bool:
        return self._clock.now().mono < self._deadline and self._is_awaited()

    async def _use(self, request: ProbeDefinition) -> Reply | None:
        """Sends requests on one connection. Returns None if the server closed it for its age, or else the last reply."""
        connection = self._dialer.connection(request)
        try:
            last = await connection.send()
            assert last is not None, "the first request opens the connection"
            is_first = True
            while last.status is not None and self._goes_on():
                await self._clock.sleep(EVERY_S)
                if (reply := await connection.send()) is None:
                    # Servers close after such an error whatever the age, and clients may never get that error.
                    return replace(last, status=None) if is_first and _may_cause_close(last.status) else None
                last, is_first = reply, False
            return last
        finally:
            await connection.close()

    async def _addresses(self, request: ProbeDefinition) -> list[str]:
        addresses: list[str] = []
        for host in (request.address, *request.more_addresses):
            if is_address(host):
                addresses.append(host)
            else:
                with_resolver = replace(request, by_name=ByName(name=host))
                addresses += (await self._dialer.resolve(host, with_resolver)).addresses
        return addresses


def _may_cause_close(status: int) -> bool:
    return status == HTTPStatus.BAD_REQUEST or status >= HTTPStatus.INTERNAL_SERVER_ERROR
