"""Queues the vantages' probe results (observations) until the controller's main loop evaluates them.

A full queue drops and counts its oldest results. That is safe, because missing data never means down (invariant I1). Each
vantage has its own queue, so that none can push out another's results. A *boot id* identifies one start of a reporting process;
with a sequence number, it reveals repeated reports.
"""

from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterator
from itertools import chain

from failover.controller.watches.cause import Cause
from failover.controller.watches.probe_warnings import ProbeWarnings
from failover.model.ids import ClusterName, VantageName
from failover.model.observation import Observation, Received, Signal, VantageReport
from failover.model.time import Now

INBOX_MAX = 20_000
"""The limit per vantage: as many observations as a vantage buffers while the controller is unreachable."""
LEADER_HEARD_S = 5.0
BOOTS_REMEMBERED = 32
REPORT_AGE_MAX_S = 3600.0
DUPLICATE_WINDOW_S, ALTERNATIONS_MIN = 60.0, 3
"""Thresholds for detecting two processes with one name. A restart never reuses a boot id, so alternating ids mean two processes."""


class ReportSequence:
    """Tells new reports from repeated ones, by boot id and sequence number."""

    def __init__(self) -> None:
        self._boots: OrderedDict[str, int] = OrderedDict()
        self._turns: deque[float] = deque(maxlen=ALTERNATIONS_MIN)
        """The times at which an earlier boot id reported again after a later one."""

    def newer(self, boot_id: str, sequence: int, now_mono: float) -> bool:
        """Whether a sequence number is new for its boot id. Earlier boot ids stay valid, so a forged id cannot silence the real
        process.
        """
        if sequence <= self._boots.get(boot_id, -1):
            return False
        if len(self._boots) > 1 and boot_id in self._boots and boot_id != next(reversed(self._boots)):
            self._turns.append(now_mono)
        self._boots[boot_id] = sequence
        self._boots.move_to_end(boot_id)
        while len(self._boots) > BOOTS_REMEMBERED:
            self._boots.popitem(last=False)
        return True

    def twice(self, now_mono: float) -> bool:
        """Whether two processes have used the same name lately."""
        return len(self._turns) == ALTERNATIONS_MIN and now_mono - self._turns[0] <= DUPLICATE_WINDOW_S


class Inbox:
    """Collects probe results with their time of arrival, and the time of each cluster's latest heartbeat.

    `on_request` is called with each result about an endpoint, and with the reason why its vantage fails its network check, if any.
    Of these results, only those of regular probes also join the queue. `interpret` may first change a result's meaning.
    """

    def __init__(
        self,
        on_request: Callable[[Observation, str], None] = lambda request, suspect: None,
        interpret: Callable[[Observation], Observation] = lambda observation: observation,
    ) -> None:
        self._on_request, self._interpret = on_request, interpret
        self._own_suspect = ""
        self._received: dict[VantageName, deque[Received]] = defaultdict(lambda: deque(maxlen=INBOX_MAX))
        self._reports: dict[VantageName, VantageReport] = {}
        self.seen: dict[VantageName, float] = {}
        self.leader_seen: dict[VantageName, float] = {}
        """When each vantage last reported that another controller is the leader."""
        self.heartbeats: dict[ClusterName, float] = {}
        self._numbered: dict[tuple[str, str], ReportSequence] = defaultdict(ReportSequence)
        self.dropped = 0
        self.warnings = ProbeWarnings()

    def put(self, observation: Observation, now: Now) -> None:
        """Add an observation of this process's own vantage."""
        self._append(observation, now, self._own_suspect)
        self.seen[observation.vantage] = now.mono

    def receive(self, report: VantageReport, now: Now) -> int:
        """Add a vantage's report; returns how many observations were accepted. Those older than an hour are dropped.

        A repeated report may still contain new observations: they have numbers of their own.
        """
        if self._numbered["vantage", report.vantage].newer(report.boot_id, report.sequence, now.mono):
            self.seen[report.vantage] = now.mono
            self._reports[report.vantage] = report
        taken = 0
        for observation in (
            *report.observations,
            *report.by_name,
            *report.kept,
            *report.checks,
            *report.bursts,
            *report.rechecks,
        ):
            if observation.vantage == report.vantage and 0.0 <= observation.age_s <= REPORT_AGE_MAX_S:
                self._append(observation, now, report.suspect)
                taken += 1
        return taken

    def beat(self, cluster: ClusterName, boot_id: str, sequence: int, now: Now) -> bool:
        """Add a heartbeat of a cluster. False for a repeated one."""
        if not self._numbered["cluster", cluster].newer(boot_id, sequence, now.mono):
            return False
        self.heartbeats = {**self.heartbeats, cluster: now.mono}
        return True

    def causes(self, now: Now) -> Iterator[Cause]:
        """Yields a problem for each name that two processes use at once. Such a vantage's mixed results make its vote unreliable."""
        for (kind, name), numbered in self._numbered.items():
            if numbered.twice(now.mono):
                yield Cause(
                    code=f"{kind}-twice",
                    subject=name,
                    sentence=f"two processes report to the controller under the same name, as {kind} {name}",
                    remedy="Stop one of the two processes. If you run only one, somebody else is using its token: replace the token.",
                )

    def hears_of_leader(self, now: Now) -> list[VantageName]:
        """Returns the vantages that recently reported that another controller is the leader."""
        return sorted(name for name, at in self.leader_seen.items() if now.mono - at < LEADER_HEARD_S)

    def note_self(self, report: VantageReport, now: Now) -> None:
        """Note whether the controller's own vantage passes its self-check."""
        self._own_suspect = report.suspect
        self.seen[report.vantage] = now.mono
        self._reports[report.vantage] = report

    def drain(self) -> tuple[tuple[Received, ...], tuple[VantageReport, ...]]:
        """Everything since the last call: observations, and reports without their observations."""
        received = tuple(chain.from_iterable(self._received.values()))
        self._received.clear()
        reports = tuple([self._reports[name] for name in sorted(self._reports)])
        self._reports.clear()
        return received, reports

    def _append(self, observation: Observation, now: Now, suspect: str) -> None:
        observation = self._interpret(observation)
        self.warnings.take(observation, now.mono)
        if observation.signal is not Signal.CONTROL_PLANE:
            self._on_request(observation, suspect)
        if observation.signal.is_for_checks:
            return
        queue = self._received[observation.vantage]
        if len(queue) == INBOX_MAX:
            self.dropped += 1
        queue.append(
            Received(
                observation=observation, measured_mono=now.mono - observation.age_s, received_mono=now.mono
            )
        )
