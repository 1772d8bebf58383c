"""Plays faults against the default installation second by second, and records what clients get."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Self

from failover.lab.simulation.fleet import WEB
from failover.lab.simulation.world import PACE
from failover.model.guard_settings import AddReplicas
from failover.model.journal import Run
from failover.model.plan import RunKind
from failover.model.policy import Application, TrafficOrder
from tests.outages.shape import CLUSTERS, Shape
from tests.outages.world import OutageWorld


class OutageStory:
    """Times are seconds since the faults began. Pods start in 30 s, and unneeded replicas are kept for a minute.

    `fields` are those of a shape's file, such as `headroom`, `collapses`, `states` or `fleet`.
    """

    def __init__(
        self,
        *faults: Mapping[str, object],
        adaptive: bool = True,
        on_verdict: bool = False,
        **fields: object,
    ) -> None:
        self.shape = Shape.model_validate({"faults": faults, **fields})
        self.world = world = OutageWorld(self.shape, seed=1, pace=PACE)
        if on_verdict:
            guards = replace(world.policy.guards, add_replicas=AddReplicas.ON_VERDICT)
            world.full_policy = replace(world.full_policy, guards=guards)
        self.set_shop(
            replace(self.shop, traffic=TrafficOrder.ADAPTIVE if adaptive else TrafficOrder.AFTER_CAPACITY)
        )
        self.lost: list[float] = []
        """For each second, the share of requests that failed."""
        self.answers: list[set[str]] = []
        """The successive DNS answers."""

    @property
    def shop(self) -> Application:
        return self.world.policy.applications[0]

    def set_shop(self, shop: Application) -> None:
        self.world.full_policy = replace(self.world.full_policy, applications=(shop,))
        self.world.enforce_policy(self.world.full_policy)

    async def __aenter__(self) -> Self:
        await self.world.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.world.end()

    @property
    def at(self) -> int:
        return len(self.lost)

    @property
    def in_dns(self) -> set[str]:
        return set(self.world.answer())

    @property
    def wanted(self) -> list[int]:
        return [self.world.wanted(name, WEB) for name in CLUSTERS.values()]

    @property
    def ready(self) -> list[int]:
        return [self.world.ready(name, WEB) for name in CLUSTERS.values()]

    def runs(self, kind: RunKind) -> list[Run]:
        leader = self.world.leader()
        assert leader is not None
        return [run for run in leader.context.runs.values() if run.plan.run_kind is kind]

    async def until(self, condition: Callable[[], object], *, by: int) -> None:
        while not condition():
            assert self.at < by, self._account()
            await self._second()

    async def holds(self, condition: Callable[[], object], *, until: int) -> None:
        while self.at < until:
            await self._second()
            assert condition(), self._account()

    async def _second(self) -> None:
        self.lost.append(round(self.world.play_second(self.at), 6))
        await self.world.clock.sleep(1)
        if self.answers[-1:] != [self.in_dns]:
            self.answers.append(self.in_dns)

    def _account(self) -> str:
        state = f"after {self.at} s: DNS {self.answers}, wanted {self.wanted}, ready {self.ready}"
        return "\n".join(
            [
                *(one for one in self.world.lines if " run." in one or " guard." in one),
                state,
                self.world.status_text(),
            ]
        )
