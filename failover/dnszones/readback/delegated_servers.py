"""Verifies DNS changes at name servers that the zone is delegated to, but that the policy does not list under `authoritative`.

They count like listed servers: stale records delay a change, and a server that is silent or has no known address is reported as
unknown. Two kinds are reported but cause no delay: lame servers (which do not serve the zone, so resolvers ignore them), and
servers whose provider is unknown because several providers serve the zone. The code calls the latter `foreign`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace

from failover.dnszones.rate_budget import is_urgent
from failover.dnszones.readback.delegation import DNS_PORT, Delegation, servers_of
from failover.dnszones.wire.names import absolute_name
from failover.model.errors import TargetError
from failover.model.records import ServerAnswer
from failover.model.zones import Zone, ZoneServer

CACHE_S = 300.0
"""How long a delegation is cached. Delegations rarely change."""

NEGATIVE_CACHE_S = 60.0
SEARCH_TIMEOUTS = 3
"""Time limit of a whole search, in timeouts of the zone: it asks resolvers, parents and addresses one after the other.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class PublishedServers:
    """The name servers that the zone's DNS provider publishes.

    `addresses` maps each server's host name to the addresses that the zone itself holds for it. `own` is True if the provider's
    API says that all the servers are its own; NS records may name several providers' servers.
    """

    addresses: Mapping[str, frozenset[str]]
    own: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class _Target:
    name: str
    address: str
    foreign: bool


class DelegatedServers:
    """Finds, caches and queries the unlisted name servers of one zone. They and the parent zone's servers are asked at `port`."""

    def __init__(
        self, zone: Zone, *, mono: Callable[[], float], published: Callable[[], Awaitable[PublishedServers]]
    ) -> None:
        self.port = DNS_PORT
        self._zone = zone
        self._mono = mono
        self._published = published
        self._of_other_providers: frozenset[str] = frozenset()
        self._several = False
        self._found = Delegation()
        self._complete = False
        self._own: frozenset[str] = frozenset()
        self._unknown = ""
        self._next = float("-inf")
        self._searching = asyncio.Lock()

    def beside(self, zones: tuple[Zone, ...]) -> None:
        """Takes note of the policy's other zones with the same apex. Their `authoritative` servers belong to other providers, and
        are not queried here.
        """
        self._several = bool(zones)
        self._of_other_providers = frozenset(item.address for zone in zones for item in zone.authoritative)

    async def answers(
        self, ask: Callable[[ZoneServer, bool], Awaitable[ServerAnswer]]
    ) -> tuple[ServerAnswer, ...]:
        """Calls `ask(server, own)` for each unlisted server, and returns the answers in the order of the servers' names.

        `own` is False for a server that may be another provider's.
        """
        await self._search()
        answers = await asyncio.gather(*(self._answer(target, ask) for target in self._targets()))
        if self._complete or not self._zone.resolvers:
            return tuple(answers)
        return (_unknown(f"name servers of {self._zone.apex}", self._unknown), *answers)

    async def _search(self) -> None:
        """Search again if the last result is too old. A failover uses an old result, and waits for no search."""
        if self._is_known():
            return  # before the lock: a failover does not wait for a search in progress
        async with self._searching:
            if self._is_known():
                return
            try:
                async with asyncio.timeout(SEARCH_TIMEOUTS * self._zone.timeout_s):
                    found = await self._look_up_delegation()
            except TimeoutError:
                found = Delegation(unknown=f"the lookup of the name servers of {self._zone.apex} timed out")
            self._unknown = found.unknown
            if not found.unknown or not self._complete:
                self._found, self._complete = found, not found.unknown
            self._next = self._mono() + (NEGATIVE_CACHE_S if found.unknown else CACHE_S)

    def _is_known(self) -> bool:
        return self._mono() < self._next or (self._complete and is_urgent())

    async def _look_up_delegation(self) -> Delegation:
        """Ask the zone itself, and the policy's resolvers if there are any."""
        held: dict[str, frozenset[str]] = {}
        unread = ""
        try:
            published = await self._published()
        except TargetError as error:
            unread = str(error)
        else:
            held = {absolute_name(name).to_text(): known for name, known in published.addresses.items()}
            self._own = frozenset(held) if published.own else frozenset()
        found = await servers_of(self._zone, also=held, port=self.port)
        if found.unknown or (unread and not self._zone.resolvers):
            return replace(found, addresses=held, unknown=found.unknown or unread)
        names = {*held, *found.addresses}
        addresses = {
            name: held.get(name, frozenset()) | found.addresses.get(name, frozenset()) for name in names
        }
        return replace(found, addresses=addresses)

    def _targets(self) -> tuple[_Target, ...]:
        """Lists the unlisted servers to query, each address once. A server without a known address is included only if the
        policy's resolvers were asked for it.
        """
        listed = {item.address for item in self._zone.authoritative}
        targets: dict[tuple[str, str], _Target] = {}
        for name, addresses in sorted(self._found.addresses.items()):
            foreign = self._several and name not in self._own
            for address in sorted(addresses - listed - self._of_other_providers):
                targets.setdefault(("", address), _Target(name=name, address=address, foreign=foreign))
            if not addresses and self._zone.resolvers and self._complete:
                targets[name, ""] = _Target(name=name, address="", foreign=foreign)
        return tuple(targets.values())

    async def _answer(
        self, target: _Target, ask: Callable[[ZoneServer, bool], Awaitable[ServerAnswer]]
    ) -> ServerAnswer:
        """Queries one server. A lame server, or a `foreign` one with different records, counts as not having answered."""
        if not target.address:
            return _unknown(
                target.name,
                "this name server cannot be checked: the zone is delegated to it, but the "
                "policy's resolvers cannot resolve its host name",
            )
        answer = await ask(ZoneServer(address=target.address, port=self.port), not target.foreign)
        answer = replace(answer, server=f"{answer.server}, {target.name}", delegated=True)
        if answer.answered and answer.serial is None:
            return replace(answer, answered=False, detail=f"lame delegation: {answer.detail}")
        if target.foreign and not answer.matches:
            said = (
                "failover cannot tell which DNS provider this name server belongs to; list the server "
                f"under `authoritative` in that provider's DNSZone. {answer.detail}"
            )
            return replace(answer, answered=False, detail=said)
        return answer


def _unknown(server: str, detail: str) -> ServerAnswer:
    return ServerAnswer(server=server, answered=False, matches=False, detail=detail, delegated=True)
