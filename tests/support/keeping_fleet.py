"""A fleet in virtual time whose ingresses hold open connections, and count the requests that fail on them."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from failover.lab.fakes.resolver import InMemoryResolver
from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.observation import ProbeDefinition, ProbeResult
from failover.model.policy import Policy
from failover.probes.by_name import AddressedRequest, NameClient, Resolution
from failover.probes.http import classify_response
from failover.probes.kept_client import Reply
from tests.support.database_fleet import DatabaseFleet
from tests.support.fake_prober import FakeProber
from tests.support.policies import WEB


@dataclass
class FakeConnection:
    """To an ingress that answers 503 once its pods are gone, and 404 from then on."""

    fleet: KeepingFleet
    request: ProbeDefinition
    cluster: ClusterName
    opened_mono: float
    published: list[str]
    """The clusters in DNS when it was opened."""
    failed: int = 0
    ended: bool = False

    async def send(self) -> Reply | None:
        if self.ended:
            return None
        status = 200 if self.fleet.replicas(WEB)[self.cluster][1] else 404 if self.failed else 503
        self.failed += status != 200
        is_old = self.fleet.clock.now().mono - self.opened_mono >= self.fleet.age_max_s
        self.ended = is_old and self.cluster not in self.fleet.endless
        return Reply(result=classify_response(self.request, status, b"", {}), status=status)

    async def close(self) -> None:
        self.ended = True


class KeepingProber(FakeProber):
    def __init__(self, vantage: str, fleet: KeepingFleet) -> None:
        self._fleet = fleet
        self._names = InMemoryResolver(fleet.zones.values(), fleet.policy.fleet.clusters, fleet.random)
        super().__init__(vantage, fleet.paths, fleet.clock, fleet.random, resolver=self._names)

    async def aim(self, client: NameClient, definition: ProbeDefinition) -> AddressedRequest | ProbeResult:
        return self._names.aim(definition, self._fleet.clock.now().mono)

    async def resolve(self, host: str, definition: ProbeDefinition) -> Resolution:
        return Resolution()

    def connection(self, request: ProbeDefinition) -> FakeConnection:
        fleet = self._fleet
        cluster = next(one.name for one in fleet.policy.fleet.clusters if request.address in one.ipv4)
        fleet.connections.append(
            FakeConnection(fleet, request, cluster, fleet.clock.now().mono, fleet.published())
        )
        return fleet.connections[-1]


class KeepingFleet(DatabaseFleet):
    """`older`: vantages that keep no connections. `age_max_s`: the ingresses answer `Connection: close` from then on, except
    those of the clusters in `endless`.
    """

    older: tuple[str, ...] = ()
    age_max_s = float("inf")
    endless: tuple[str, ...] = ()
    connections: list[FakeConnection]

    def _prober(self, vantage: str) -> FakeProber:
        return super()._prober(vantage) if vantage in self.older else KeepingProber(vantage, self)

    async def follow_orders(self) -> None:
        """As the vantage process does, within a second and from the leader alone."""
        while True:
            await self.clock.sleep(1.0)
            if self.controller is not None and self.controller.acting:
                for runner in self._vantages:
                    runner.keep(self.controller.kept)

    @property
    def failed(self) -> int:
        return sum(one.failed for one in self.connections)


def play_keeping(story: Callable[[KeepingFleet], Awaitable[None]], policy: Policy, **settings: Any) -> None:
    async def whole() -> None:
        fleet = KeepingFleet(policy)
        vars(fleet).update(settings, connections=[])
        await fleet.start()
        following = asyncio.ensure_future(fleet.follow_orders())
        try:
            await story(fleet)
        finally:
            following.cancel()
            await fleet.stop()
        assert not [line for line in fleet.log.lines if " defect " in line]

    run_virtual(whole())
