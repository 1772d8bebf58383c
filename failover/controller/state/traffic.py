"""Follows what real clients get, on the leader and on every standby controller. Its readers never wait for Prometheus."""

import asyncio
from collections.abc import Callable, Iterator
from functools import partial

from failover.controller.ports import Ports
from failover.controller.state.traffic_queries import (
    PAUSE_MIN_S,
    MetricsQuestion,
    Readings,
    ask_in_turn,
    questions_of,
)
from failover.health.traffic import TrafficState, after_reading, after_time, finding_of
from failover.model.checks import CheckFinding
from failover.model.errors import TargetError
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Policy
from failover.model.ports import MetricsReader
from failover.model.traffic import NoData, Prometheus
from failover.supervision import cancel_and_wait, start_task

READ_EVERY_S = 10.0
VALID_FOR_ROUNDS = 3.5
EXPIRE_EVERY_S = 1.0


class TrafficWatch:
    """Runs one task for each source. `changes` grows whenever a finding may have changed."""

    def __init__(
        self, ports: Ports, policy: Callable[[], Policy], report_defect: Callable[[BaseException], None]
    ) -> None:
        self._ports, self._policy, self._report_defect = ports, policy, report_defect
        self._followed: Policy | None = None
        self._questions: dict[Prometheus, list[MetricsQuestion]] = {}
        self._asked: dict[ApplicationName, dict[ClusterName, MetricsQuestion]] = {}
        self._states: dict[tuple[ApplicationName, ClusterName], TrafficState] = {}
        self._tasks: dict[Prometheus, asyncio.Task[None]] = {}
        self._expired_mono = 0.0
        self.changes = 0

    def finding(self, application: ApplicationName, cluster: ClusterName) -> CheckFinding | None:
        """None if the policy has no queries or no source for this application and cluster."""
        if (state := self.state(application, cluster)) is None:
            return None
        asked = self._asked[application]
        others = (self._states[application, name].rates for name in asked if name != cluster)
        peers = [] if state.since_mono is None else [rates for rates in others if rates is not None]
        return finding_of(state, peers, asked[cluster].queries)

    def state(self, application: ApplicationName, cluster: ClusterName) -> TrafficState | None:
        return self._states.get((application, cluster))

    def failing_places(self) -> list[tuple[ApplicationName, ClusterName]]:
        return [place for place, state in self._states.items() if state.since_mono is not None]

    def requests_per_s(self) -> dict[tuple[ApplicationName, ClusterName], float]:
        """The present request rates of the applications that state what a replica carries."""
        if not self._states:
            return {}
        stating = {
            application.name
            for application in self._policy().applications
            if application.load.requests_per_replica
        }
        return {
            place: state.rates.total_per_s
            for place, state in self._states.items()
            if place[0] in stating and state.rates is not None and state.gap is None
        }

    def keep_up(self) -> None:
        """Follows the policy, and forgets old readings."""
        if (policy := self._policy()) is not self._followed and self._ports.metrics is not None:
            self._follow(policy, self._ports.metrics)
        if self._states and (mono := self._ports.clock.now().mono) - self._expired_mono >= EXPIRE_EVERY_S:
            self._expired_mono = mono
            self._expire(mono)

    async def stop(self) -> None:
        await cancel_and_wait(*self._tasks.values())
        self._tasks, self._followed = {}, None

    def _follow(self, policy: Policy, reader: MetricsReader) -> None:
        asked, states = self._asked, self._states
        self._followed, self._questions, self._asked, self._states = policy, questions_of(policy), {}, {}
        for question in (one for questions in self._questions.values() for one in questions):
            name = question.application
            for cluster, value in question.clusters:
                self._asked.setdefault(name, {})[cluster] = question
                last = asked.get(name, {}).get(cluster)
                same = last and last.queries == question.queries and (cluster, value) in last.clusters
                self._states[name, cluster] = states[name, cluster] if same else TrafficState()
        self.changes += self._states != states
        for source in [source for source in self._tasks if source not in self._questions]:
            self._tasks.pop(source).cancel()
        for source in (source for source in self._questions if source not in self._tasks):
            self._tasks[source] = start_task(
                partial(self._read_forever, reader, source), self._report_defect, restart=True
            )

    async def _read_forever(self, reader: MetricsReader, source: Prometheus) -> None:
        def rounds() -> Iterator[MetricsQuestion]:
            while True:
                yield from self._questions[source]

        await ask_in_turn(reader, self._ports.clock, rounds(), self._note, partial(self._pause_s, source))

    def _pause_s(self, source: Prometheus) -> float:
        return max(PAUSE_MIN_S, READ_EVERY_S / len(self._questions[source]))

    def _note(self, question: MetricsQuestion, found: Readings | TargetError) -> None:
        name, mono = question.application, self._ports.clock.now().mono
        for cluster, _ in question.clusters:
            if self._asked.get(name, {}).get(cluster) == question:
                reading = NoData(reason=str(found)) if isinstance(found, TargetError) else found[cluster]
                last = self._states[name, cluster]
                self._states[name, cluster] = after_reading(last, reading, question.queries, mono)
        self.changes += 1

    def _expire(self, mono: float) -> None:
        for source, questions in self._questions.items():
            valid_s = VALID_FOR_ROUNDS * len(questions) * self._pause_s(source)
            for key in ((one.application, cluster) for one in questions for cluster, _ in one.clusters):
                if (state := after_time(self._states[key], mono, valid_s)) is not self._states[key]:
                    self._states[key] = state
                    self.changes += 1
