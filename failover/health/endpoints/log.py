"""The recent requests to one endpoint, and the rule that finds it dead: a quorum fails without a break, and nobody passes."""

from bisect import bisect_left
from dataclasses import dataclass, field
from math import inf

from failover.model.bursts import ROUND_S
from failover.model.ids import VantageName
from failover.model.observation import Observation, Signal
from failover.model.timing import Timing
from failover.model.values import value_type
from failover.model.verdict import Evidence

REMEMBERED_S = 600.0
LOSSY_RELAPSES = 5
DEAD_FAILURES, DEAD_AFTER_S = 5, 3.0
"""Each vantage of a quorum must see this many failures in a row, over this time in all."""
EMPTIED_DEAD_AFTER_S, EMPTIED_VALID_S = 1.0, 10.0
"""The first time is enough if Kubernetes has reported, within the second, that the last ready replica failed."""
FAILURES_PER_RELAPSE, FAILURES_MAX = 3, 20
"""Where passes and failures have just alternated, a streak may be chance and must be longer."""


@value_type
class DeadEndpoint:
    """`since_mono`: the first failure. `agreed_mono`: when the quorum was complete. `until_mono`: when its evidence is too old.

    `is_emptied`: its last ready replica has failed too.
    """

    since_mono: float
    agreed_mono: float
    until_mono: float
    observations: tuple[Evidence, ...]
    is_emptied: bool = False


@dataclass(slots=True)
class VantageLog:
    """One vantage's requests. `streak`: when each failed request was sent, since the last pass of any vantage.

    Of regular probes only: `probed_mono` is the latest, `failed_at` has ten minutes of failures, and `relapsed_at` those after a pass.
    """

    began_mono: float
    probed_mono: float = -inf
    failed_at: tuple[float, ...] = ()
    relapsed_at: tuple[float, ...] = ()
    failed_probe: Evidence | None = None
    passed_mono: float = -inf
    streak: tuple[float, ...] = ()
    failure: Evidence | None = None
    numbers: dict[tuple[bool, bool], tuple[str, int]] = field(default_factory=dict)

    def add_probe(self, at_mono: float, failure: Evidence | None) -> None:
        at_mono = max(at_mono, self.probed_mono)
        if self.failed_at and self.failed_at[0] < (oldest := at_mono - REMEMBERED_S):
            self.failed_at = self.failed_at[bisect_left(self.failed_at, oldest) :]
            self.relapsed_at = self.relapsed_at[bisect_left(self.relapsed_at, oldest) :]
        if failure is not None:
            if self.probed_mono > max(self.failed_at[-1:], default=-inf):
                self.relapsed_at += (at_mono,)
            self.failed_at, self.failed_probe = (*self.failed_at, at_mono), failure
        self.probed_mono = at_mono

    def is_new(self, observation: Observation) -> bool:
        """A report lists probes, bursts and rechecks apart, so each has its own order."""
        kind = (bool(observation.burst), observation.recheck)
        boot_id, sequence = self.numbers.get(kind, ("", -1))
        if boot_id == observation.boot_id and observation.sequence <= sequence:
            return False
        self.numbers[kind] = (observation.boot_id, observation.sequence)
        return True


@dataclass(slots=True, kw_only=True)
class EndpointLog:
    """`passed_mono`: when the latest request that passed was sent. `revived_mono`: the first such time after it was dead."""

    vantages: dict[VantageName, VantageLog] = field(default_factory=dict)
    passed_mono: float = -inf
    revived_mono: float = -inf
    emptied_mono: float = -inf
    dead: DeadEndpoint | None = None
    _failed_mono: float = -inf
    _relapses: int = 0

    def add(
        self, observation: Observation, at_mono: float, *, passed: bool, quorum: int, timing: Timing
    ) -> None:
        own = self.vantages.get(observation.vantage) or self.vantages.setdefault(
            observation.vantage, VantageLog(at_mono)
        )
        sent = at_mono - max(0.0, observation.started_age_s - observation.age_s)
        is_new = own.is_new(observation)
        if passed:
            # A round's sum does not say which of its requests passed. It may have been the last.
            self._add_pass(own, min(at_mono, sent + ROUND_S) if observation.burst else sent)
        elif is_new:
            self._add_failure(own, observation, sent, at_mono, timing)
            self.dead = self._find_dead(at_mono, quorum, timing) or self.dead
        if is_new and observation.signal is Signal.DATA_PLANE:
            own.add_probe(at_mono, None if passed else own.failure)

    def is_lossy(self, since_mono: float, quorum: int) -> bool:
        """Whether passes and failures keep alternating, and a quorum has seen a failure since then."""
        if self._relapses < LOSSY_RELAPSES:
            return False
        failures = (one.failure for one in self.vantages.values() if one.failure)
        return sum(one.measured_mono >= since_mono for one in failures) >= quorum

    def forget(self, vantage: VantageName) -> None:
        if self.vantages.pop(vantage, None):
            self.dead = None

    def _add_pass(self, own: VantageLog, sent: float) -> None:
        own.passed_mono, self.passed_mono = max(own.passed_mono, sent), max(self.passed_mono, sent)
        if self.dead is not None and sent >= self.dead.since_mono:
            self.dead, self.revived_mono = None, sent
        for one in self.vantages.values():
            if one.streak:
                one.streak = tuple(at for at in one.streak if at > sent)

    def _add_failure(
        self, own: VantageLog, observation: Observation, sent: float, at_mono: float, timing: Timing
    ) -> None:
        if own.failure is None or at_mono - own.failure.measured_mono > 2 * timing.evidence_max_age_s:
            own.streak = ()
        if sent - self._failed_mono > timing.evidence_max_age_s:
            self._relapses = 0
        elif self._failed_mono < self.passed_mono < sent:
            self._relapses += 1
        self._failed_mono = max(self._failed_mono, sent)
        if sent > self.passed_mono:
            own.streak = (*own.streak, *[sent] * (observation.burst or 1))[: max(FAILURES_MAX, timing.fall)]
        own.failure = Evidence(
            observation=observation.id,
            vantage=observation.vantage,
            signal=observation.signal,
            outcome=observation.outcome,
            measured_mono=at_mono,
        )

    def _find_dead(self, now_mono: float, quorum: int, timing: Timing) -> DeadEndpoint | None:
        oldest = now_mono - timing.evidence_max_age_s
        if any(one.passed_mono >= oldest and not one.streak for one in self.vantages.values()):
            return None
        witnesses = [
            (min(one.streak), one.failure)
            for one in self.vantages.values()
            if one.failure and one.failure.measured_mono >= oldest and self._is_long(one.streak, timing)
        ]
        # A later pass shows that something else serves, or that the replica is back.
        is_emptied = self.emptied_mono > max(self.passed_mono, now_mono - EMPTIED_VALID_S)
        needed_s = EMPTIED_DEAD_AFTER_S if is_emptied else DEAD_AFTER_S
        if len(witnesses) < quorum or now_mono - (since := min(at for at, _ in witnesses)) < needed_s:
            return None
        return DeadEndpoint(
            since_mono=since,
            agreed_mono=self.dead.agreed_mono if self.dead and self.dead.until_mono >= oldest else now_mono,
            until_mono=sorted(one.measured_mono for _, one in witnesses)[-quorum] + timing.evidence_max_age_s,
            observations=tuple(one for _, one in witnesses),
            is_emptied=is_emptied,
        )

    def _is_long(self, streak: tuple[float, ...], timing: Timing) -> bool:
        """A vantage that sends no rechecks, being old or busy, agrees after as many probes as it needs for a down vote."""
        if len(streak) < timing.fall:
            return False
        if len(streak) >= min(FAILURES_MAX, DEAD_FAILURES + FAILURES_PER_RELAPSE * self._relapses):
            return True
        return not self._relapses and max(streak) - min(streak) >= 1.5 * timing.interval_s
