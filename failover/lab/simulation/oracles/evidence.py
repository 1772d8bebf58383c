"""Simulation checks ("oracles") that automation acts only on a recent failure that a quorum of vantages saw and none disputes.

They cover the invariants I1 to I5 and I13. Each class states its rule in `about`, and gets the simulation's events in `see`.
The probe results ("observations") that a controller received are compared with what actually happened. An "intent" is the
journal entry written before a change, which cites observations as its evidence. `holder` names a controller.
"""

from itertools import product

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import MAIN_WORKLOADS
from failover.lab.simulation.world import PACE, SimulatedWorld
from failover.model.changes import Intent, RecordsChange
from failover.model.ids import ClusterName
from failover.model.journal import Entry, IntentRecorded, PersonSaid
from failover.model.observation import Outcome, Signal
from failover.model.plan import RunKind
from failover.model.records import ZoneChange
from failover.model.team_steps import TeamStep
from failover.model.verdict import VerdictKind

from .base import FAILURES, Oracle, Runs, TrackedRun, found_after_crash

REPORT_DELAY_S = 0.6
"""Seconds that a report may take to arrive."""
EVALUATION_DELAY_S = PACE.tick_s + 0.1
"""A controller has not evaluated observations that are younger than one tick."""


class EvidenceOracle(Oracle):
    """Base of oracles that check the observations a controller acted on."""

    def outside(self, cluster: str) -> list[str]:
        region = self.world.region_of(cluster)
        return [entry.name for entry in self.world.policy.fleet.outside_vantages(region)]

    def last_evaluated(
        self, holder: str, vantage: str, cluster: str, application: str, at: float
    ) -> trace.ObservationReceived | None:
        """The latest observation of a vantage that the controller has evaluated.

        Skipped: local faults, which never count, and successes younger than one tick.
        """
        series = self.runs.observations.series(
            holder, (vantage, cluster, application, Signal.DATA_PLANE.value)
        )
        for found in reversed(series):
            outcome = found.observation.outcome
            if outcome is Outcome.LOCAL or (outcome is Outcome.OK and at - found.at <= EVALUATION_DELAY_S):
                continue
            return found
        return None

    def fresh(self, found: trace.ObservationReceived | None, at: float) -> bool:
        limit = self.evidence_limit_s + REPORT_DELAY_S
        return found is not None and at - found.measured <= limit

    def run_declaring_down(self, event: trace.Event) -> TrackedRun | None:
        """Return the automatic outage response that this event starts or extends to more clusters; None for other events.

        Also None for a flapping region, which is not declared down: `intermittent.py` checks that case.
        """
        if found_after_crash(event):
            return None
        run = self.runs.decision(event)
        if run is None or run.plan.intermittent:
            return None
        return run if run.unplanned and run.decided else None

    def subjects_declared_down(self, run: TrackedRun) -> list[tuple[str, str]]:
        """The (cluster, application) pairs that the run has just declared down; application is "" for a whole cluster."""
        verdicts = dict(run.plan.verdicts)
        found = []
        for name in run.decided:
            kind = verdicts.get(name)
            if kind is not None and kind.no_longer_serves:
                found.append((str(name), ""))
            else:
                found += [
                    (str(name), part.application) for part in run.plan.applications if part.left_out is None
                ]
        return found


class NoDataIsNotDown(EvidenceOracle):
    invariant, about = (
        "I1",
        (
            "a cluster may be declared down only if a quorum of vantages recently saw it "
            "fail; missing probe results do not count as failures"
        ),
    )

    def see(self, event: trace.Event) -> None:
        run = self.run_declaring_down(event)
        for cluster, application in self.subjects_declared_down(run) if run else ():
            assert run is not None
            seen = [
                name
                for name in self.outside(cluster)
                if self._saw_failure(
                    self.last_evaluated(run.holder, name, cluster, application, event.at), event.at
                )
            ]
            quorum = self.quorum
            self.must(
                len(seen) >= quorum,
                event.at,
                f"run {run.id} declares {application or 'everything'} in cluster {cluster} down: only the "
                f"vantages {seen} saw it fail recently, but a quorum of {quorum} is required",
            )

    def _saw_failure(self, found: trace.ObservationReceived | None, at: float) -> bool:
        """True if the observation is a fresh failure, reported truthfully and not the vantage's own fault."""
        if found is None or not self.fresh(found, at):
            return False
        return found.observation.outcome in FAILURES and found.actual in FAILURES


class EvidenceIsFresh(EvidenceOracle):
    """Checks that automatic changes cite unexpired probe results from a quorum of vantages.

    Flapping is observed over ten minutes, so a cited failure may then be up to `INTERMITTENT_S` old.
    """

    INTERMITTENT_S = 150.0
    invariant, about = (
        "I2",
        "every automatic change must be justified by probe results that exist and have not expired",
    )
    WRITE_DELAY_S = 1.0
    """An intent may reach the disk this many seconds after its controller was thawed, though decided before."""

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.woke_at: dict[str, float] = {}
        self.late_intents: dict[str, tuple[Intent, TrackedRun]] = {}
        """Intents that were journaled while their controller was frozen or crashing. Their evidence is judged when the change lands."""

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.ControllerEvent) and event.what == "thawed":
            self.woke_at[event.holder] = event.at
        if isinstance(event, trace.Applied) and event.intent in self.late_intents:
            self.must(
                self._fresh_vantages(*self.late_intents[event.intent], event.at) >= self.quorum,
                event.at,
                f"change {event.intent} was sent based on probe results that expired "
                "while its controller was frozen or had crashed",
            )
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, IntentRecorded):
            return
        intent = event.entry.entry.intent
        run = self.runs.by_id.get(intent.run)
        if run is None or not run.unplanned or run.dns_written or run.role_intents - {intent.id}:
            return
        if isinstance(step := self.runs.step_of(intent.id), TeamStep) and step.definition.always:
            return  # a cleanup must run even if the outage is over
        if (
            run.in_flight - {intent.id}
            and f"run={run.id}" in intent.evidence
            and not found_after_crash(event)
        ):
            return  # records may have changed already: later intents cite the run itself
        fresh = self._fresh_vantages(intent, run, event.at)
        just_woke = event.at - self.woke_at.get(event.holder, float("-inf")) <= self.WRITE_DELAY_S
        if found_after_crash(event) or (fresh < self.quorum and just_woke):
            self.late_intents[intent.id] = (intent, run)
            return
        self.must(
            fresh >= self.quorum,
            event.at,
            f"change {intent.id} cites fresh probe results from only {fresh} vantages, but a "
            f"quorum of {self.quorum} is required: {intent.evidence[:3]}",
        )

    def _fresh_vantages(self, intent: Intent, run: TrackedRun, at: float) -> int:
        """How many vantages made an observation that the intent cites and that is fresh at that time."""
        cited = [self.runs.observations.by_id.get(text.split(" ")[0]) for text in intent.evidence]
        return len(
            {
                one.observation.vantage
                for one in cited
                if one is not None
                and (
                    self.fresh(one, at)
                    or (run.plan.intermittent and at - one.measured <= self.INTERMITTENT_S)
                )
            }
        )


class QuorumWithoutDissent(EvidenceOracle):
    invariant, about = (
        "I3",
        (
            "a cluster may be declared down only if a quorum of the configured vantages "
            "saw it fail, and no vantage currently reports it as up"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.cordoned: set[str] = set()
        """Cordoned vantages: they have no vote."""

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            self.cordoned.clear()
            for line in self.world.disk.journal:
                self._apply_entry(line.entry)
        if isinstance(event, trace.Journaled):
            self._apply_entry(event.entry.entry)
        self._check_down_verdict(event)

    def _apply_entry(self, entry: Entry) -> None:
        if isinstance(entry, PersonSaid) and entry.target.startswith("vantage/"):
            name = entry.target.removeprefix("vantage/")
            if entry.verb == "cordon":
                self.cordoned.add(name)
            elif entry.verb == "uncordon":
                self.cordoned.discard(name)

    def _check_down_verdict(self, event: trace.Event) -> None:
        run = self.run_declaring_down(event)
        for cluster, application in self.subjects_declared_down(run) if run else ():
            assert run is not None
            down, up = [], []
            for name in self.outside(cluster):
                found = self.last_evaluated(run.holder, name, cluster, application, event.at)
                if name in self.cordoned or not self.fresh(found, event.at) or found is None:
                    continue
                outcome = found.observation.outcome
                if outcome in FAILURES:
                    down.append(name)
                elif outcome is Outcome.OK:
                    up.append(name)
            quorum = self.quorum
            self.must(
                len(down) >= quorum,
                event.at,
                f"run {run.id} declares {application or 'everything'} in cluster {cluster} down "
                f"without a quorum: only the vantages {down} vote down",
            )
            self.must(
                not up,
                event.at,
                f"run {run.id} declares {application or 'everything'} in cluster "
                f"{cluster} down, although the vantages {up} vote up",
            )


class MayLookDead(EvidenceOracle):
    """Base of oracles that excuse a wrong verdict where a quorum could not see a serving cluster."""

    PROBABILITY_MIN = 1e-5
    """If only some of a cluster's requests fail, a series of failed probes is accepted as chance down to this probability."""

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.unseen_at: dict[tuple[str, str], float] = {}
        """By cluster and application: the last start or end of a fault at which a quorum could not see the cluster."""

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.FaultSwitched):
            for name, application in product(self.world.clusters, ("", *MAIN_WORKLOADS)):
                if self.may_look_dead(name, application):
                    self.unseen_at[name, application] = event.at

    def looked_dead_within(self, cluster: str, at: float, seconds: float, application: str = "") -> bool:
        """True if the cluster may look dead to a quorum now, or might have within the last `seconds`."""
        lately = at - self.unseen_at.get((cluster, application), float("-inf")) <= seconds
        return lately or self.may_look_dead(cluster, application)

    def may_look_dead(self, cluster: str, application: str = "") -> bool:
        """True if the cluster, or the application there, may look dead although it serves.

        Either a quorum cannot reach it, or its error rate is so high that all probes needed for a confirmed verdict may fail by
        chance.
        """
        blind, timing = len(self.world.blind_vantages(cluster)), self.world.policy.fleet.timing
        if blind >= self.quorum:
            return True
        rate = self.world.failing_probe_share(cluster, application)
        watched = ((self.quorum + 1, timing.confirm_s), (self.quorum, timing.confirm_without_dissent_s))
        probes = min(
            (seeing - blind) * (timing.fall + int(confirm_s / timing.interval_s))
            for seeing, confirm_s in watched
        )
        return bool(rate**probes >= self.PROBABILITY_MIN)


class NeverEvacuateWhatServes(MayLookDead):
    """Checks that automation never moves away from a serving cluster. Allows for the delay until the next probe shows a recovered
    path.
    """

    invariant, about = "I4", "automation moves nothing away from a serving cluster"

    def see(self, event: trace.Event) -> None:
        super().see(event)
        run = self.run_declaring_down(event)
        for cluster, application in self.subjects_declared_down(run) if run else ():
            assert run is not None
            window, timing = self.evidence_limit_s + 1.0, self.world.policy.fleet.timing
            failed = self.world.was_down_within(cluster, application, window)
            self.must(
                failed
                or self.looked_dead_within(
                    cluster, event.at, timing.interval_s + timing.timeout_s, application
                ),
                event.at,
                f"run {run.id} ({run.plan.run_kind}) moves traffic away from cluster "
                f"{cluster}, which is still serving {application or 'clients'}",
            )
            verdict = dict(run.plan.verdicts).get(ClusterName(cluster))
            if run.plan.run_kind is RunKind.EVACUATION and verdict is not None:
                self.must(
                    verdict.no_longer_serves,
                    event.at,
                    f"run {run.id} evacuates cluster {cluster}, which is {verdict}",
                )


class NeverRemoveWhatIsBack(MayLookDead):
    """Checks that a run's first DNS change removes no cluster that has recovered.

    The run itself justifies later changes, and those that follow a database writer (I21). A flapping cluster serves at times,
    so `intermittent.py` checks its removal instead.
    """

    invariant, about = (
        "I13",
        "the first DNS change of an automatic run never removes the address of a cluster that has recovered",
    )

    def see(self, event: trace.Event) -> None:
        super().see(event)
        entry = event.entry.entry if isinstance(event, trace.Journaled) else None
        if not isinstance(entry, IntentRecorded) or not isinstance(entry.intent.change, RecordsChange):
            return
        run = self.runs.by_id.get(entry.intent.run)
        if run is None or not run.unplanned or run.plan.intermittent:
            return
        if run.dns_written or run.role_intents or run.in_flight - {entry.intent.id}:
            return
        change = entry.intent.change.change
        for item in change.changes:
            for value in set(item.before.answered if item.before else ()) - set(item.after.answered):
                cluster = self.world.cluster_at(value)
                if cluster is not None:
                    self._check_removal(
                        event,
                        f"run {run.id} removes cluster {cluster} from DNS name {item.after.name}",
                        cluster,
                        change,
                    )

    def _check_removal(self, event: trace.Event, what: str, cluster: str, change: ZoneChange) -> None:
        """Check that the removed cluster was failing recently, or appeared to be.

        Probes that began before its recovery still fail. If the latest probes of a quorum failed, they excuse the removal until
        they expire. Otherwise only one probe timeout and one evaluation are allowed for.
        """
        turn_s = self.world.policy.fleet.timing.timeout_s + EVALUATION_DELAY_S
        names = [name for name in self.outside(cluster) if self._saw_failure(event, name, cluster, change)]
        window = turn_s + (self.evidence_limit_s if len(names) >= self.quorum else 0.0)
        gone = self.world.was_failing_within(cluster, change.application, window)
        self.must(
            gone or self.looked_dead_within(cluster, event.at, window),
            event.at,
            f"{what}, although that cluster has been serving for at least {window:.1f} "
            f"s; vantages whose latest probe failed: {names}",
        )

    def _saw_failure(self, event: trace.Event, vantage: str, cluster: str, change: ZoneChange) -> bool:
        """True if a vantage's latest observation of the cluster, or of the application there, is a fresh failure."""
        heard = [
            self.last_evaluated(event.holder, vantage, cluster, application, event.at)
            for application in ("", change.application)
        ]
        return any(
            found is not None and self.fresh(found, event.at) and found.observation.outcome in FAILURES
            for found in heard
        )


class AHeartThatBeatsIsNotDown(EvidenceOracle):
    invariant, about = (
        "I4",
        (
            "a cluster that fails its probes but still sends heartbeats must count as "
            "isolated rather than down, and must never be evacuated"
        ),
    )

    def see(self, event: trace.Event) -> None:
        run = self.run_declaring_down(event)
        for name, verdict in run.plan.verdicts if run else ():
            assert run is not None
            if name not in run.plan.sources or verdict is not VerdictKind.DOWN:
                continue
            ages = [event.at - at for at in self.world.heartbeats_received[run.holder, str(name)]]
            beats = [
                age for age in ages if EVALUATION_DELAY_S < age <= self.evidence_limit_s - EVALUATION_DELAY_S
            ]
            self.must(
                not beats,
                event.at,
                f"run {run.id} treats cluster {name} as down, but its heartbeats arrived {beats} s ago",
            )


class LocalFaultsAreNotRegionFaults(EvidenceOracle):
    invariant, about = (
        "I5",
        "a probe that fails because of the vantage itself never counts as evidence of an outage",
    )

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, IntentRecorded):
            return
        intent = event.entry.entry.intent
        run = self.runs.by_id.get(intent.run)
        if run is None or not run.unplanned or run.dns_written:
            return
        for text in intent.evidence:
            found = self.runs.observations.by_id.get(text.split(" ")[0])
            if found is not None:
                self.must(
                    found.observation.outcome in FAILURES and found.actual is not Outcome.LOCAL,
                    event.at,
                    f"change {intent.id} cites the probe result {text} as evidence of an "
                    "outage, but that result is the vantage's own fault",
                )


EVIDENCE = (
    NoDataIsNotDown,
    EvidenceIsFresh,
    QuorumWithoutDissent,
    NeverEvacuateWhatServes,
    NeverRemoveWhatIsBack,
    AHeartThatBeatsIsNotDown,
    LocalFaultsAreNotRegionFaults,
)
