"""The shipped checks, bursts and vantages in virtual time, without the rest of a controller: cheap enough for hours of faults."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace

from failover.controller.app import BURSTS_EVERY_S
from failover.controller.state.checks import Checks
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.checks import CheckFinding, CheckScope
from failover.model.ids import ApplicationName, ClusterName, VantageName
from failover.model.observation import Observation, Outcome, ProbeDefinition, ProbeResult
from failover.model.policy import DataProbe, Policy
from failover.model.service import ServiceState
from failover.model.timing import Timing
from failover.probes import ProbeRunner, build_definitions
from failover.probes.check_definitions import CheckBuilder
from tests.support.policies import policy

SHOP = ApplicationName("shop")
PASSED = ProbeResult(outcome=Outcome.OK, latency_ms=20)
SERVER_ERROR = ProbeResult(outcome=Outcome.SERVER_ERROR, latency_ms=20, detail="HTTP 503")


def shop_with(*, probe: bool, timing: Timing | None = None) -> Policy:
    made = policy(timing=timing or Timing())
    shop = replace(made.applications[0], data_probe=DataProbe(path="/healthz") if probe else None)
    return replace(made, applications=(shop,))


class CheckedFleet:
    """`errors(vantage, cluster, definition)` is the share of requests that get `error`. Only `bursting` vantages obey orders."""

    def __init__(
        self, made: Policy, seed: object = 1, *, vantages: int = 3, probe_only: bool = False
    ) -> None:
        self.clock, self.random = VirtualClock(), random.Random(str(seed))
        self.errors: Callable[[str, str, ProbeDefinition], float] = lambda *_: 0.0
        self.error = SERVER_ERROR
        self.clusters = tuple(made.fleet.region_of)
        self.heard: list[Observation] = []
        duty = CheckScope(serving=frozenset(self.clusters), probe_only=probe_only)
        duties = {one.name: duty for one in made.applications}
        direct, by_name = CheckBuilder(policy=made, read_ca=str, members={}).build(duties)
        probes = (one for one in build_definitions(made, {}, str) if one.subject.application)
        self.definitions = (*probes, *direct, *by_name)
        self.checks = Checks(lambda: self.clock.now().mono)
        self.checks.follow(made, duties, self.definitions)
        self.bursting = self.runners = [
            ProbeRunner(
                vantage=VantageName(f"v{number}"),
                boot_id=str(seed),
                prober=_Prober(self, f"v{number}"),
                clock=self.clock,
                source_of_random=self.random,
                sink=self._hear,
                meter=False,
            )
            for number in range(vantages)
        ]

    def _hear(self, observation: Observation, at_mono: float) -> None:
        self.heard.append(observation)
        self.checks.take(observation, at_mono, counts=True)

    def fail(self, share: float, *clusters: str, background: float = 0.0) -> None:
        self.errors = lambda _, cluster, __: share if cluster in clusters else background

    def finding(self, cluster: ClusterName) -> CheckFinding:
        return self.checks.finding(SHOP, cluster)

    def failing(self) -> list[ClusterName]:
        return [one for one in self.clusters if self.finding(one).state is ServiceState.FAILING]

    async def within(self, seconds: int, what: Callable[[], object]) -> bool:
        """Waits until something holds, and returns whether it did in time."""
        for _ in range(seconds):
            if what():
                return True
            await self.clock.sleep(1)
        return False

    async def lead(self) -> None:
        for runner in self.runners:
            runner.update(self.definitions, "g1")
        while True:
            order = self.checks.order_bursts()
            for runner in self.bursting:
                runner.burst(order)
            await self.clock.sleep(BURSTS_EVERY_S)


@dataclass(slots=True)
class _Prober:
    fleet: CheckedFleet
    vantage: str

    async def probe(self, definition: ProbeDefinition) -> ProbeResult:
        fleet = self.fleet
        cluster = definition.subject.cluster or fleet.random.choice(fleet.clusters)
        result = (
            fleet.error if fleet.random.random() < fleet.errors(self.vantage, cluster, definition) else PASSED
        )
        await fleet.clock.sleep(result.latency_ms / 1000)
        return replace(result, reached=cluster, leads_to=fleet.clusters) if definition.by_name else result


def play_checks[T](story: Callable[[CheckedFleet], Awaitable[T]], make: Callable[[], CheckedFleet]) -> T:
    """The story begins after half a minute without errors."""

    async def whole() -> T:
        fleet = make()
        leading = asyncio.ensure_future(fleet.lead())
        try:
            await fleet.clock.sleep(30)
            return await story(fleet)
        finally:
            for runner in fleet.runners:
                runner.stop()
            assert leading.cancel(), leading.exception()

    return run_virtual(whole())
