"""Simulated vantages outside the controller: they pull their probe list, probe, and report to every controller.

A `series` is one probe that is repeated, and an observation is one result. As in the real prober, a series has an interval with
jitter, and its probes never overlap. Observations that arrive together share a report. To save CPU, one timer drives all
vantages in steps of `STEP_S`.
"""

import heapq
import random
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from typing import NamedTuple, Protocol

from failover.controller.app import Controller
from failover.model.bursts import ROUND_PROBES, ROUND_S, ProbeKey, as_check, sum_round
from failover.model.observation import (
    Observation,
    Outcome,
    ProbeDefinition,
    ProbeResult,
    Signal,
    VantageReport,
)
from failover.model.policy import Policy
from failover.model.rechecks import RECHECKS, Look, rechecked_after
from failover.model.values import replace

from . import trace
from .controller_processes import SimProcess
from .fault_layers import Layers

TRANSPORT_S = 0.05
STEP_S = 0.5
PULL_EVERY_S = 10.0


@dataclass(slots=True)
class VantageState:
    """One vantage. `faults` may stop its probes, and delay, duplicate, reorder or lose its reports."""

    name: str
    region: str
    boot: int = 1
    reports: int = 0
    probing: Probing | None = None
    faults: Layers = field(default_factory=Layers)


class NextProbe(NamedTuple):
    """The next probe of a series. `number` orders probes of the same moment."""

    at: float
    number: int
    definition: ProbeDefinition
    digest: str


class PendingObservation(NamedTuple):
    """An observation on its way to the controllers: the probe ended at `ended`, and the report arrives at `at`.

    `actual`: the true outcome; `reported`: the one that the vantage tells. `slept_s`: seconds that the vantage was
    suspended meanwhile.
    """

    at: float
    number: int
    definition: ProbeDefinition
    digest: str
    actual: Outcome
    reported: Outcome
    latency_s: float
    ended: float
    slept_s: float = 0.0
    by_name: ProbeResult | None = None
    burst: int = 0
    recheck: bool = False


class Network(Protocol):
    """The part of the `SimulatedWorld` that a vantage probes and reports to."""

    policy: Policy
    dice_of_checks: random.Random
    random: random.Random
    processes: list[SimProcess]
    journal_heads: dict[str, tuple[int, str]]

    @property
    def mono(self) -> float: ...

    @property
    def probe_list_source(self) -> Controller | None: ...

    def is_cut_off(self, state: VantageState) -> bool: ...

    def run_probe(self, vantage: str, definition: ProbeDefinition) -> tuple[Outcome, float]: ...

    def reported_outcome(self, vantage: str, definition: ProbeDefinition, outcome: Outcome) -> Outcome: ...

    def note_observation(self, event: trace.ObservationReceived) -> None: ...


class Probing:
    """Runs one vantage's probes until the vantage stops or restarts.

    `ask` simulates an application check, which goes to one cluster or to the application's DNS name.
    """

    def __init__(
        self, world: Network, state: VantageState, ask: Callable[[ProbeDefinition], ProbeResult]
    ) -> None:
        self._world, self._state, self._ask = world, state, ask
        self._boot_id = f"{state.name}-{state.boot}"
        self._generation = ""
        self._listed: tuple[ProbeDefinition, ...] = ()
        self._jitter = world.policy.fleet.timing.jitter
        self._sequence = 0
        self._stopped = False
        self._series: list[NextProbe] = []
        self._sent: list[PendingObservation] = []
        self._round_ends: dict[ProbeKey, float] = {}
        self._rechecked: dict[ProbeKey, ProbeDefinition] = {}
        self._rechecks_left: dict[ProbeKey, int] = {}
        self._obeyed: set[str] = set()
        self._passed: dict[ProbeKey, bool] = {}
        self._pull_at = world.mono
        self._pull_probe_list()

    def _pull_probe_list(self) -> None:
        """Pull the probe list from a controller. Without an answer, or with the same list, nothing changes. Unchanged
        series continue.
        """
        world, now = self._world, self._world.mono
        self._pull_at = now + PULL_EVERY_S
        listed = None if world.is_cut_off(self._state) else world.probe_list_source
        if listed is None:
            return
        self._generation = str(listed.policy.generation)
        if listed.in_force.probes.all == self._listed:
            return
        self._listed = listed.in_force.probes.all
        wanted = {item.key: item for item in self._listed}
        self._series = [item for item in self._series if wanted.get(item.definition.key) == item.definition]
        self._rechecked = {key: item for key, item in wanted.items() if item.rechecked}
        kept = {item.definition.key for item in self._series}
        numbers = count(max((item.number for item in self._series), default=-1) + 1)
        self._series += [
            NextProbe(
                now + self._random_for(item).uniform(0, item.interval_s),
                next(numbers),
                item,
                item.definition_hash,
            )
            for key, item in wanted.items()
            if key not in kept
        ]
        heapq.heapify(self._series)

    def _random_for(self, definition: ProbeDefinition) -> random.Random:
        return self._world.dice_of_checks if definition.quickest_s else self._world.random

    def stop(self) -> None:
        """Stop probing, and drop reports that have not arrived."""
        self._stopped = True

    def slept(self, seconds: float) -> None:
        """Account for a suspended machine: its clock stood still, so pending observations are older than it reports."""
        self._series = [item._replace(at=item.at + seconds) for item in self._series]
        self._sent = [
            item._replace(at=item.at + seconds, slept_s=item.slept_s + seconds) for item in self._sent
        ]

    def step(self, now: float) -> None:
        """Send the probes that are due, and deliver the observations that have arrived."""
        faults = self._state.faults
        if self._stopped or (faults and (faults.has("asleep") or faults.has("dead"))):
            return
        if now >= self._pull_at:
            self._pull_probe_list()
        stuck = bool(faults) and faults.has("stuck")
        if not stuck and self._rechecks_left:
            self._recheck(now)
        while not stuck and self._series and self._series[0].at <= now:
            due = self._series[0]
            latency_s = self._probe(due.definition, due.digest, now)
            pace = due.definition.interval_s * self._random_for(due.definition).uniform(
                1 - self._jitter, 1 + self._jitter
            )
            at = max(due.at + pace, now + latency_s)
            heapq.heapreplace(self._series, NextProbe(at, due.number, due.definition, due.digest))
        if not stuck:
            self._burst(now)
        arrived: list[PendingObservation] = []
        while self._sent and self._sent[0].at <= now:
            arrived.append(heapq.heappop(self._sent))
        if arrived and not self._world.is_cut_off(self._state):
            self._deliver(arrived, now)

    def _recheck(self, now: float) -> None:
        """Send the next recheck of each probe that has just failed."""
        due, self._rechecks_left = self._rechecks_left, {}
        for key, left in due.items():
            if (definition := self._rechecked.get(key)) is None:
                continue
            one = self._ask(as_check(definition))
            if one.outcome.counts_as_failure and left > 1:
                self._rechecks_left[key] = left - 1
            self._sequence += 1
            took_s, digest = one.latency_ms / 1000, definition.definition_hash
            at = now + took_s + TRANSPORT_S + self._state.faults.top("late", 0.0)
            item = PendingObservation(
                at, self._sequence, definition, digest, one.outcome, one.outcome, took_s, now + took_s
            )
            heapq.heappush(self._sent, item._replace(by_name=one, recheck=True))

    def _look(self, looks: tuple[Look, ...]) -> None:
        """Begin the rechecks that a controller asks for in its answer to a report."""
        for look in looks:
            if look.id not in self._obeyed:
                self._obeyed.add(look.id)
                for definition in self._rechecked.values():
                    if definition.subject.key == (look.cluster, look.application):
                        self._rechecks_left |= dict.fromkeys(rechecked_after(definition), RECHECKS)

    def _burst(self, now: float) -> None:
        """Begin a round of each burst that the leader orders. All requests of a round see the world as it is now."""
        leader = self._world.probe_list_source
        if (
            leader is None
            or (order := leader.bursts) is None
            or not leader.acting
            or self._world.is_cut_off(self._state)
        ):
            return
        due = {key for key in order.targets if self._round_ends.get(key, now) <= now}
        for definition in [one for one in self._listed if one.key in due] if due else ():
            request = as_check(definition)
            results = [self._ask(request) for _ in range(ROUND_PROBES)]
            ended = now + max(
                number * ROUND_S / ROUND_PROBES + one.latency_ms / 1000 for number, one in enumerate(results)
            )
            self._round_ends[definition.key] = max(ended, now + ROUND_S)
            at = ended + TRANSPORT_S + self._state.faults.top("late", 0.0)
            for one, requests in sum_round(results, order.slow_ms):
                self._sequence += 1
                item = PendingObservation(
                    at, self._sequence, definition, "", one.outcome, one.outcome, one.latency_ms / 1000, ended
                )
                heapq.heappush(self._sent, item._replace(by_name=one, burst=requests))

    def _probe(self, definition: ProbeDefinition, digest: str, now: float) -> float:
        """Send one probe and queue its observation. Returns the probe's duration in seconds."""
        world, faults = self._world, self._state.faults
        if by_name := self._ask(definition) if definition.signal.is_for_checks else None:
            outcome, latency_s = by_name.outcome, by_name.latency_ms / 1000
        else:
            outcome, latency_s = world.run_probe(self._state.name, definition)
        self._sequence += 1
        ended = now + latency_s
        late_s, times = TRANSPORT_S, 1
        if faults:
            late_s += faults.top("late", 0.0)
            if faults.has("reorder"):
                late_s += self._random_for(definition).random() * faults.top("reorder", 0.0)
            times = 2 if faults.has("double") else 1
        reported = outcome if by_name else world.reported_outcome(self._state.name, definition, outcome)
        if self._rechecked:
            if reported.counts_as_failure and self._passed.get(definition.key):
                self._rechecks_left |= dict.fromkeys(rechecked_after(definition), RECHECKS)
            self._passed[definition.key] = reported.is_success
        for turn in range(times):
            at = ended + late_s * (turn + 1)
            heapq.heappush(
                self._sent,
                PendingObservation(
                    at,
                    self._sequence,
                    definition,
                    digest,
                    outcome,
                    reported,
                    latency_s,
                    ended,
                    by_name=by_name,
                ),
            )
        return latency_s

    def _deliver(self, arrived: list[PendingObservation], now: float) -> None:
        """Report everything that has arrived to every running controller."""
        world, state = self._world, self._state
        state.reports += 1
        skew_s = state.faults.top("clock", 0.0)
        observations = tuple([self._observation_of(item, now, skew_s) for item in arrived])
        for process in world.processes:
            controller = process.controller
            if controller is None or not process.alive or not process.clock.running.is_set():
                continue
            head, mark = world.journal_heads.get(state.name, (0, ""))
            report = VantageReport(
                vantage=observations[0].vantage,
                boot_id=self._boot_id,
                sequence=state.reports,
                generation=self._generation,
                suspect="its reference addresses do not answer" if state.faults.has("suspect") else "",
                journal_head=head,
                journal_mark=mark,
            ).with_observations(observations)
            controller.receive(report)
            self._look(controller.offered_looks)
            if controller.policy.generation != self._generation:
                self._pull_at = now  # the answer to a report says so
            if controller.acting and controller.journal_head > head:
                world.journal_heads[state.name] = (controller.journal_head, controller.journal_mark)
            for item, observation in zip(arrived, observations, strict=True):
                if item.by_name is None:
                    world.note_observation(
                        trace.ObservationReceived(now, process.holder, observation, item.ended, item.actual)
                    )

    def _observation_of(self, item: PendingObservation, now: float, skew_s: float) -> Observation:
        age_s = max(0.0, now - item.ended - item.slept_s + skew_s)
        found = Observation(
            vantage=self._state.name,  # type: ignore[arg-type]
            boot_id=self._boot_id,
            sequence=item.number,
            subject=item.definition.subject,
            signal=Signal.CHECK if item.burst or item.recheck else item.definition.signal,
            burst=item.burst,
            recheck=item.recheck,
            outcome=item.reported,
            age_s=age_s,
            started_age_s=age_s + item.latency_s,
            latency_ms=item.latency_s * 1000,
            generation=self._generation,
            definition=item.digest,
        )
        if (result := item.by_name) is None:
            return found
        return replace(
            found,
            name=item.definition.name,
            leads_to=result.leads_to,
            reached=result.reached,
            answer=result.answer,
            answer_ttl_s=result.answer_ttl_s,
            detail=result.detail,
        )
