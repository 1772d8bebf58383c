"""A twin fleet with adaptive traffic and default timing, in which the test answers each request for the application."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

from failover.lab.virtual import VirtualClock
from failover.model.checks import Answer
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult
from failover.model.policy import DataProbe, Policy
from failover.model.probe_options import ProbeOptions
from failover.model.records import RecordSet, RecordType
from failover.model.timing import Timing
from failover.probes.http import classify_response
from tests.controller.test_checks import paged_policy
from tests.support.adaptive_fleet import ALL, adaptive
from tests.support.fake_fleet import FakeFleet
from tests.support.fake_prober import FakeProber
from tests.support.policies import NAME, WEB

Front = Callable[[str, ProbeDefinition], Awaitable[ProbeResult]]
"""Gets the vantage and its request."""
TWO_PATHS = DataProbe(path="/", options=ProbeOptions(more_paths=("/checkout",)))


def fronted_policy(**fields: Any) -> Policy:
    return adaptive(paged_policy(), confirm_s=30.0, timing=Timing(), **{"data_probe": TWO_PATHS} | fields)


def result_of(definition: ProbeDefinition, status: int, **headers: str) -> ProbeResult:
    """What the shipped prober makes of this answer."""
    result = classify_response(
        definition, status, b"", {name.replace("_", "-"): headers[name] for name in headers}
    )
    passed = definition.inferred and result.outcome is Outcome.OK
    return replace(result, latency_ms=20, answer=Answer.PASSED if passed else result.answer)


class FrontedFleet(FakeFleet):
    """`changes`: when DNS changed, in seconds since `begin`, and to which addresses."""

    front: Front

    def _prober(self, vantage: str) -> FakeProber:
        prober = super()._prober(vantage)
        simulated = prober._send

        async def send(definition: ProbeDefinition) -> ProbeResult:
            cluster = self._cluster_at.get(definition.address)
            if cluster is None or not definition.subject.application or cluster in self.paths.data:
                return await simulated(definition)
            return await self.front(
                vantage, replace(definition, subject=replace(definition.subject, cluster=cluster))
            )

        prober._send = send  # type: ignore[method-assign]
        return prober

    @property
    def _cluster_at(self) -> dict[str, str]:
        return {cluster.ipv4[0]: cluster.name for cluster in self.policy.fleet.clusters}

    @property
    def seconds(self) -> float:
        """Since `begin` has returned; negative before."""
        return self.clock.now().mono - self._began

    @property
    def published(self) -> tuple[str, ...]:
        return self.addresses("example-test", NAME)

    def pages(self) -> list[str]:
        return [received.message.title for received in self.receivers.received if received.notified]

    async def begin(self, front: Front, calm_s: float = 60.0) -> None:
        self.front, self._began, self.changes = front, float("inf"), list[tuple[float, tuple[str, ...]]]()
        for cluster in self.clusters.values():
            cluster.add(WEB, 6)
        self.zones["example-test"].set_records(
            RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=ALL)
        )
        self.boot()
        await self.clock.sleep(1)
        self.start_vantages()
        await self.clock.sleep(calm_s)
        self._began = self.clock.now().mono

    async def watch(self, seconds: float, until: Callable[[], object] = bool) -> None:
        end = self.seconds + seconds
        while self.seconds < end and not until():
            before = self.published
            await self.clock.sleep(0.25)
            if self.published != before:
                self.changes.append((self.seconds, self.published))


def fronted_fleet(made: Policy | None = None, seed: int = 1) -> FrontedFleet:
    return FrontedFleet(made or fronted_policy(), VirtualClock(), seed=seed)
