"""The base class of the simulation's checkers ("oracles"), and their shared record of the runs and probe results seen so far.

Each oracle checks one numbered invariant, such as I13, "a managed DNS record set is never empty". A run executes one plan, and
its "sources" are the clusters that it moves away from; it "widens" when more sources are added. An "intent" is the journal
entry written before a change is sent. `holder` is the name of a controller process.
"""

from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from typing import ClassVar

from failover.execution.guards.admission import is_automatic
from failover.lab.simulation import trace
from failover.lab.simulation.findings import Violation
from failover.lab.simulation.world import SimulatedWorld
from failover.model.changes import DatabaseChange, EffectResult, RecordsChange
from failover.model.ids import ClusterName
from failover.model.journal import (
    EffectRecorded,
    IntentRecorded,
    RunNarrowed,
    RunOpened,
    RunWidened,
    StepState,
)
from failover.model.observation import Outcome, Signal
from failover.model.plan import Plan, RunKind
from failover.model.steps import Step

FAILURES = frozenset(
    {
        Outcome.TIMEOUT, Outcome.REFUSED, Outcome.RESET, Outcome.SERVER_ERROR, Outcome.TLS, Outcome.WRONG_ANSWER,
    }
)  # fmt: skip
"""Outcomes that may count towards "down". `local` is missing: such a failure is the vantage's own."""
DECISION_DELAY_S = 8.0
"""Maximum seconds between an inventory of the fleet and the journal entry of the decision based on it."""
RECENT_INVENTORY_S = 15.0
"""After a loss, an inventory that shows enough ready replicas is valid for at most this many seconds."""
RECOVERY_DELAY_S = 1.0
"""An entry that is found this many seconds after it was written was decided before a crash."""


def found_after_crash(event: trace.Event) -> bool:
    """True if the event is a journal entry from before a crash, found after it."""
    return isinstance(event, trace.Journaled) and event.late_s > RECOVERY_DELAY_S


def continues_a_run(event: trace.Event) -> bool:
    """True if the event opens a run for an application that waits for a person. That decides nothing new."""
    entry = event.entry.entry if isinstance(event, trace.Journaled) else None
    return isinstance(entry, RunOpened) and entry.carried is not None


UNPLANNED = (RunKind.EVACUATION, RunKind.STEERING)
FEW_REGIONS, SHARE = 5, 34
"""Automation freezes when more than one of up to five regions is lost, or more than 34 % of a larger number."""


def correlated_limit(world: SimulatedWorld) -> int:
    """How many regions may begin to fail at once before automation freezes. Computed here, independently of the
    controller's code.
    """
    regions = len(world.policy.fleet.regions())
    return 1 if regions <= FEW_REGIONS else regions * SHARE // 100


class Oracle:
    """Checks one invariant: `see` gets the events, `finish` runs at the end, and `found` collects the violations.

    A subclass sets `invariant` to the number and `about` to the rule in words.
    """

    invariant: ClassVar[str] = ""
    about: ClassVar[str] = ""
    sees_reads: ClassVar[bool] = False
    """Whether the oracle gets `TargetRead` events. Most events are reads, and few oracles need them."""

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        self.world = world
        self.runs = runs
        self.found: list[Violation] = []
        self.checked = 0

    @classmethod
    def label(cls) -> str:
        """The name under which checks are counted. It contains the class, because an invariant may have several
        oracles.
        """
        return f"{cls.invariant} {cls.__name__}"

    def see(self, event: trace.Event) -> None:
        """Check one event."""

    def finish(self) -> None:
        """Check the end state, after all faults have ended and the fleet has settled."""

    def unsettled(self) -> list[str]:
        """How the fleet still differs from the state that `settled` expects."""
        return []

    def settled(self, typed: Sequence[str]) -> None:
        """Check the final state, after even the lasting faults have ended. `typed` lists the commands that operators ran on the
        advice of `status`.
        """

    @property
    def quorum(self) -> int:
        """The majority of all configured vantages. Computed here, independently of the controller's code."""
        return len(self.world.policy.fleet.vantages) // 2 + 1

    @property
    def evidence_limit_s(self) -> float:
        timing = self.world.policy.fleet.timing
        return 2 * timing.interval_s + timing.timeout_s

    def violated(self, at: float, sentence: str) -> None:
        self.found.append(Violation(invariant=self.invariant, check=self.label(), at=at, sentence=sentence))

    def must(self, holds: bool, at: float, sentence: str) -> None:
        """Count a check, and record a violation if it failed."""
        self.checked += 1
        if not holds:
            self.violated(at, sentence)


class OracleDispatcher:
    """Passes each event to the oracles, in their order; a read only to those that ask for reads."""

    def __init__(self, oracles: Sequence[Oracle]) -> None:
        self.oracles = oracles
        self._all = [oracle.see for oracle in oracles]
        self._readers = [oracle.see for oracle in oracles if oracle.sees_reads]

    def see(self, event: trace.Event) -> None:
        if continues_a_run(event):
            return
        for see in self._readers if isinstance(event, trace.TargetRead) else self._all:
            see(event)


@dataclass(slots=True)
class TrackedRun:
    """A run, reconstructed from its journal entries. `actor` started it, and `closed` is its final state, or "" while it is open."""

    id: str
    plan: Plan
    actor: str
    at: float
    holder: str
    dns_written: bool = False
    role_intents: set[str] = field(default_factory=set)
    """The journaled intents to change a role of a database."""
    in_flight: set[str] = field(default_factory=set)
    """Intents to change DNS records whose outcome is unknown yet."""
    closed: str = ""
    decided: tuple[ClusterName, ...] = ()
    """Sources that the latest decision added: all when the run opens, the new ones when it widens."""
    done_before: frozenset[str] = frozenset()
    """The steps that were done in the run from which this one was split."""

    @property
    def automatic(self) -> bool:
        return is_automatic(self.actor)

    @property
    def whole(self) -> bool:
        """True if the run responds to the failure of entire clusters, rather than of one application in them."""
        verdicts = dict(self.plan.verdicts)
        return self.plan.intermittent or any(
            verdicts[name].no_longer_serves for name in self.plan.sources if name in verdicts
        )

    @property
    def unplanned(self) -> bool:
        return self.automatic and self.plan.run_kind in UNPLANNED

    @property
    def adapts(self) -> bool:
        """True if only `traffic: adaptive` permits the run: automation suspends, restores or fails back."""
        kind = self.plan.run_kind
        return self.actor == "automation" and (kind.about_addresses or kind is RunKind.FAILBACK)

    @property
    def suspends(self) -> bool:
        return self.plan.run_kind is RunKind.ADDRESS_SUSPENSION


SeriesId = tuple[str, str, str, str]
"""Vantage, cluster, application, signal."""


class ObservationLog:
    """The latest observations that each controller received, by series and in the order of their probes."""

    KEPT = 12
    REMEMBERED_S = 630.0

    def __init__(self) -> None:
        self._heard: defaultdict[str, defaultdict[SeriesId, list[trace.ObservationReceived]]] = defaultdict(
            lambda: defaultdict(list)
        )
        self.by_id: dict[str, trace.ObservationReceived] = {}
        self.ten_minutes: defaultdict[tuple[str, ...], deque[tuple[float, bool]]] = defaultdict(deque)
        """By controller, vantage, cluster and application: when each data-plane probe ended, and whether it truly failed."""

    def add(self, event: trace.ObservationReceived) -> None:
        item = event.observation
        subject = item.subject
        series = self._heard[event.holder][
            item.vantage, subject.cluster, subject.application or "", item.signal
        ]
        index = len(series)
        while index and series[index - 1].measured > event.measured:
            index -= 1
        series.insert(index, event)
        if len(series) > self.KEPT:
            del series[0]
        self.by_id.setdefault(item.id, event)
        if item.signal is Signal.DATA_PLANE and item.outcome is not Outcome.LOCAL:
            probes = self.ten_minutes[event.holder, item.vantage, *subject.key]
            probes.append((event.measured, item.outcome in FAILURES and event.actual in FAILURES))
            while probes and event.at - probes[0][0] > self.REMEMBERED_S:
                probes.popleft()

    def of(self, holder: str) -> Mapping[SeriesId, list[trace.ObservationReceived]]:
        return self._heard.get(holder, {})

    def series(self, holder: str, key: SeriesId) -> list[trace.ObservationReceived]:
        return self.of(holder).get(key, [])


class Runs:
    """Runs, intents and observations seen so far. All oracles share it, and it sees each event before they do."""

    def __init__(self) -> None:
        self.observations = ObservationLog()
        self.by_id: dict[str, TrackedRun] = {}
        self.intents: dict[str, tuple[IntentRecorded, float]] = {}

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.Applied) and event.kind == "records":
            found = self.of_intent(event.intent)
            if found is not None:
                found.dns_written = True
        if not isinstance(event, trace.Journaled):
            return
        entry = event.entry.entry
        run = event.entry.run
        if isinstance(entry, RunNarrowed) and run in self.by_id:
            self.by_id[entry.rest] = replace(deepcopy(self.by_id[run]), id=entry.rest)
            self.by_id[run].plan = entry.plan
        elif isinstance(entry, RunOpened) and run in self.by_id and entry.carried is not None:
            self.by_id[run].plan = entry.plan
            self.by_id[run].done_before = frozenset(
                step for step, progress in entry.carried.steps.items() if progress.state is StepState.DONE
            )
        elif isinstance(entry, RunOpened):
            self.by_id[run] = TrackedRun(
                id=run,
                plan=entry.plan,
                actor=entry.actor,
                at=event.at,
                holder=event.holder,
                decided=entry.plan.sources,
            )
        elif isinstance(entry, RunWidened) and run in self.by_id:
            found = self.by_id[run]
            found.decided = tuple(name for name in entry.plan.sources if name not in found.plan.sources)
            found.plan, found.holder = entry.plan, event.holder
        elif entry.kind == "run-closed" and run in self.by_id:
            self.by_id[run].closed = str(entry.state)  # type: ignore[union-attr]
        elif isinstance(entry, IntentRecorded):
            self.intents[entry.intent.id] = (entry, event.at)
            if isinstance(entry.intent.change, DatabaseChange) and run in self.by_id:
                self.by_id[run].role_intents.add(entry.intent.id)
            if isinstance(entry.intent.change, RecordsChange) and run in self.by_id:
                self.by_id[run].in_flight.add(entry.intent.id)
        elif isinstance(entry, EffectRecorded) and run in self.by_id:
            settled = entry.result is not EffectResult.UNKNOWN
            self.by_id[run].in_flight -= {entry.intent} if settled else set()

    def decision(self, event: trace.Event) -> TrackedRun | None:
        """The run that this event opens or widens; `decided` holds its new sources."""
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunOpened | RunWidened):
            return self.by_id.get(event.entry.run)
        return None

    def of_intent(self, intent: str) -> TrackedRun | None:
        found = self.intents.get(intent)
        return self.by_id.get(found[0].intent.run) if found else None

    def step_of(self, intent: str) -> Step | None:
        """The step to which an intent belongs."""
        found, run = self.intents.get(intent), self.of_intent(intent)
        if found is None or run is None:
            return None
        return next((step for step in run.plan.steps if step.id == found[0].intent.step), None)

    def automatic_unplanned(self) -> Iterator[TrackedRun]:
        return (run for run in self.by_id.values() if run.unplanned)
