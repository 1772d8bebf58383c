"""Holds the check results of all applications, and gives them the time and the verdicts. `health/checks/` judges them.

An application's `duty` is its `CheckScope`: the clusters that should serve it now. Standby controllers collect the results too.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from itertools import islice
from math import inf

from failover.health.checks.application import NOT_READ_YET, ApplicationChecks
from failover.health.checks.burst_doubts import BurstDoubts
from failover.health.checks.interpretation import PASS_STRENGTHS
from failover.health.checks.significance import RequestTally
from failover.health.checks.turns import BurstTurns
from failover.health.checks.vantage_places import VantagePlaces
from failover.health.endpoints.fleet import EndpointLogs
from failover.model.bursts import BurstOrder, ProbeKey, endpoint_of
from failover.model.checks import Certificate, CheckFinding, CheckScope, CheckScopes
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.observation import Observation, Outcome, ProbeDefinition, ProbeResult
from failover.model.policy import Policy
from failover.model.service import ApplicationPlace
from failover.model.values import replace
from failover.model.verdict import Verdict, Vote

Places = Mapping[tuple[ApplicationName, ClusterName], str]


class Checks:
    """The check results of all applications. `changes` increases whenever a finding does."""

    def __init__(self, mono: Callable[[], float]) -> None:
        self._mono = mono
        self._applications: dict[ApplicationName, ApplicationChecks] = {}
        self._troubled: set[ApplicationName] = set()
        """Applications that have had a failure or a wrong certificate. Snapshots look only at these."""
        self._suspects: set[ApplicationName] = set()
        self._down: Collection[Subject] | None = None
        self._turns = BurstTurns()
        self._slow_ms: float | None = None
        self._started: dict[Subject, float] = {}
        self.logs, self.doubts = EndpointLogs(), BurstDoubts()
        self.lossy: dict[ClusterName, CheckFinding] = {}
        self.changes = 0

    def follow(self, policy: Policy, duties: CheckScopes, definitions: Iterable[ProbeDefinition]) -> None:
        """Updates the set of checks that vantages send. For an application with `check: false`, earlier passes are forgotten."""
        self._slow_ms, self._down = policy.fleet.timing.objective.latency_ms, None
        asked = defaultdict(list)
        for one in definitions:
            asked[one.subject.application].append(one)
        places = VantagePlaces.of(policy.fleet)
        before, self._applications = self._applications, {}
        for application in policy.applications:
            name, has_probe = application.name, application.data_probe is not None
            known = before.get(name)
            if known is None or not application.checked or known.has_probe != has_probe:
                known = ApplicationChecks(has_probe=has_probe)
            known.follow(
                duties.get(name, NOT_READ_YET),
                asked[name],
                vantages=len(policy.fleet.vantages),
                slow_ms=self._slow_ms,
            )
            known.places = places
            self._applications[name] = known

    def follow_verdicts(self, down: Collection[Subject]) -> None:
        """Notes the clusters, and the applications in a cluster, that are down."""
        if down != self._down:
            self._down, clusters = down, defaultdict(set)
            for one in down:
                clusters[one.application].add(one.cluster)
            for name, known in self._applications.items():
                known.down = clusters[None] | clusters[name]

    def forget_outage(self, subject: Subject) -> None:
        """Discards the results from an outage, once the cluster, or one application there, answers again."""
        for name in [subject.application] if subject.application else self._applications:
            self._of(name).forget_outage(subject.cluster)
        self.changes += 1

    def _of(self, application: ApplicationName) -> ApplicationChecks:
        return self._applications.get(application) or ApplicationChecks()

    def interpret(self, observation: Observation) -> Observation:
        """The result, or no evidence if a burst may have caused its failure."""
        if observation.subject.application not in self._applications or observation.kept:
            return observation
        passed_mono = self.logs.passed_mono(observation.endpoint) if observation.status else -inf
        return self.doubts.interpret(observation, self._mono(), passed_mono)

    def take(self, observation: Observation, at_mono: float, *, counts: bool) -> bool | None:
        # A round without its doubted errors would look too good.
        if observation.burst and self.doubts.is_paused(observation.endpoint, self._mono()):
            return None
        known = self._of(name := ApplicationName(observation.subject.application or ""))
        before, meaning = known.changes, known.take(observation, at_mono, counts=counts)
        if known.changes != before:
            self.changes += 1
            self._troubled.add(name)
        if known.is_suspect:
            self._suspects.add(name)
        return meaning

    def shows_life(self, observation: Observation) -> bool | None:
        """True for a pass, False for a failure that counts towards a dead endpoint, and otherwise None."""
        if observation.name and observation.subject.application:
            return self._of(observation.subject.application).shows_life(observation, self._mono())
        return observation.outcome.is_success or (None if observation.outcome is Outcome.LOCAL else False)

    def judge_own(self, definition: ProbeDefinition, result: ProbeResult) -> CheckFinding:
        return self._of(ApplicationName(definition.subject.application or "")).judge_own(
            definition, result, self._mono()
        )

    def note_started(self, subject: Subject, timeout_s: float) -> None:
        """Notes that a run is about to send a standby its first clients. Probes under way may fail for another `timeout_s`."""
        self._started[subject] = self._mono() + timeout_s

    def predates_start(self, verdict: Verdict) -> bool:
        """Whether a down verdict rests on probes from before then, when the standby may have had no replicas."""
        at = self._started.get(verdict.subject)
        if at is None or not verdict.kind.no_longer_serves:
            return False
        later = sum(one.vote is Vote.DOWN and (one.measured_mono or at) > at for one in verdict.data.votes)
        return later < verdict.data.quorum

    def find_flapping(self, since_mono: float) -> None:
        self.logs.find_flapping(since_mono, self._mono(), lambda name, at: at in self.duty(name).serving)

    def find_lossy(self) -> None:
        """Finds the clusters whose own probe keeps failing, and which are an outlier for two applications."""
        self.lossy = {}
        for cluster in self.logs.lossy_clusters(self._mono()):
            findings = (self.finding(name, cluster) for name in sorted(self._troubled))
            if len(outliers := list(islice((one for one in findings if one.agreed), 2))) == 2:
                self.lossy[cluster] = replace(
                    min(outliers, key=lambda one: one.share or 0.0),
                    sentence="some requests fail, as they do for other applications and for the cluster's own probe",
                    lasting=False,
                    recent=True,
                )

    def order_bursts(self) -> BurstOrder | None:
        """Chooses the probes that the vantages should repeat now."""
        now = self._mono()
        self._suspects = {name for name in self._suspects if self._of(name).is_suspect}
        targets = self._turns.choose(self._suspects, self._burst_targets, now)
        return BurstOrder(targets=targets, slow_ms=self._slow_ms) if targets else None

    def _burst_targets(self, application: ApplicationName) -> list[ProbeKey]:
        now = self._mono()
        wanted = self._of(application).burst_targets(now)
        return [target for target in wanted if not self.doubts.is_paused(endpoint_of(target), now)]

    # -- findings ------------------------------------------------------------------------------------------------------

    def duty(self, application: ApplicationName) -> CheckScope:
        return self._of(application).duty

    def is_inferred(self, application: ApplicationName, host: str) -> bool:
        """Whether the requests for this name are inferred checks."""
        return self._of(application).is_inferred(host)

    def finding(self, application: ApplicationName, cluster: ClusterName) -> CheckFinding:
        return self._of(application).finding(cluster, self._mono())

    def tally_since(self, application: ApplicationName, cluster: ClusterName, at_mono: float) -> RequestTally:
        return self._of(application).tally_since(cluster, at_mono)

    def is_lossy(self, application: ApplicationName, cluster: ClusterName) -> bool:
        """Whether the cluster's network loses requests. Such errors say nothing about its load."""
        is_in_pair = self._of(application).is_in_lossy_pair(cluster)
        return is_in_pair or cluster in self.logs.lossy_clusters(self._mono())

    def is_misled(self, application: ApplicationName, verdict: Verdict | None) -> bool:
        """Whether a down verdict comes from vantages in lossy regions, which miss three probes in a row by chance."""
        if (
            verdict is None
            or not verdict.kind.no_longer_serves
            or verdict.confirmed
            or verdict.data_confirmed
        ):
            return False
        return self._of(application).is_spared(verdict.subject.cluster)

    def passing_since(self, application: ApplicationName, cluster: ClusterName) -> float | None:
        return self._of(application).passing_since(cluster, self._mono())

    def failures_by_name(
        self, application: ApplicationName, lost: Collection[str] = ()
    ) -> Iterator[tuple[ClusterName, CheckFinding]]:
        return self._of(application).failures_by_name(self._mono(), lost)

    def failing(
        self, among: Collection[ApplicationName] | None = None
    ) -> dict[ApplicationPlace, CheckFinding]:
        """Where the checks of these applications, or of all, fail now."""
        now = self._mono()
        return {
            (name, cluster): found
            for name in sorted(self._troubled if among is None else self._troubled.intersection(among))
            for cluster, found in self._of(name).failing(now)
        }

    def uncovered(self) -> Places:
        return {
            (name, cluster): sentence
            for name in sorted(self._troubled)
            for cluster, sentence in self._of(name).uncovered(self._mono())
        }

    # -- across restarts -----------------------------------------------------------------------------------------------

    def passes_of(self, application: ApplicationName) -> list[list[str]]:
        """Host, cluster and certificate of every check that has ever passed. The status document keeps them."""
        known = self._of(application)
        return sorted([host, cluster, how.value] for (host, cluster), how in known.passes.ever.items())

    def restore(self, application: ApplicationName, passes: Iterable[Iterable[str]]) -> None:
        """Restores the earlier passes. Otherwise, after a restart, a failing check would look like a check that has never passed."""
        known = self._applications.get(application)
        for host, cluster, how in passes:
            if known is not None and how in PASS_STRENGTHS:
                known.passes.ever.setdefault((host, ClusterName(cluster)), Certificate(how))
