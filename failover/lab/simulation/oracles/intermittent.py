"""A simulation check ("oracle") for flapping regions, which fail and recover again and again.

Automation may move their traffic only if a quorum of vantages saw them fail for a third of the last ten minutes, and must leave
their replicas alone. Such a region is not down, so the checks of the latest probes in `evidence.py` (invariants I1, I3, I4 and
I13) skip these runs.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from failover.lab.simulation import trace
from failover.lab.simulation.lost_requests import answered_shares
from failover.model.changes import ScaleChange
from failover.model.ids import VantageName
from failover.model.journal import IntentRecorded, PersonSaid

from .adaptive import MEASURED_S, asks_for_it
from .base import Oracle, TrackedRun, found_after_crash


@dataclass(frozen=True, slots=True, kw_only=True)
class _VantageFailureStats:
    """One vantage's view of one cluster over ten minutes: seconds of failure (`failed_s`) and fraction of failed probes (`share`)."""

    vantage: str
    failed_s: float
    share: float


class OnlyAfterTenBadMinutes(Oracle):
    """Checks the thresholds of the flapping rule, with a tolerance for the controller's 30-second time slots.

    No voting vantage may have a share of failed probes below `WELL`. Other regions may fail for at most `ELSEWHERE` times as
    long.
    """

    invariant, about = (
        "I4",
        "traffic is moved away from a flapping cluster only if a quorum saw it fail for a third of the last ten minutes",
    )
    FAILED_S, NEIGHBOUR_S = 200.0, 100.0
    """Minimum seconds of failure for the worst cluster, and for any other cluster of its region that also loses its traffic."""
    WELL = 0.1
    ELSEWHERE = 0.2

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Journaled) or found_after_crash(event):
            return
        run = self.runs.decision(event)
        if run is not None and run.automatic and run.plan.intermittent:
            self._check_evidence(run, event.at)
        entry = event.entry.entry
        if isinstance(entry, IntentRecorded) and isinstance(entry.intent.change, ScaleChange):
            self._check_scale(entry.intent.change, self.runs.by_id.get(entry.intent.run), event.at)

    def _leaves_dead_cluster_for_standby(self, run: TrackedRun) -> bool:
        """An adaptive application leaves its only active cluster on the evidence that would suspend an address."""
        world, names = self.world, [str(part.application) for part in run.plan.applications]
        return run.plan.own_failure and all(
            asks_for_it(world, name)
            and len(answered_shares(world, name)) == 1
            and world.was_failing_within(cluster, name, MEASURED_S)
            for name in names
            for cluster in run.plan.sources
        )

    def _check_evidence(self, run: TrackedRun, at: float) -> None:
        if self._leaves_dead_cluster_for_standby(run):
            return
        worst = 0.0
        for cluster in run.plan.sources:
            seen = list(self._failure_stats(run, cluster))
            failed = sorted((item.failed_s for item in seen), reverse=True)
            level = failed[self.quorum - 1] if len(failed) >= self.quorum else 0.0
            worst = max(worst, level)
            self.must(
                level >= self.NEIGHBOUR_S,
                at,
                f"run {run.id} moves traffic away from cluster {cluster} on too little evidence: a quorum of "
                f"vantages saw the cluster fail for only {level:.0f} s in ten minutes",
            )
            well = [item.vantage for item in seen if item.share < self.WELL and self._has_vote(item.vantage)]
            self.must(
                not well,
                at,
                f"run {run.id} moves traffic away from cluster {cluster}, although the vantages {well} see it serving well",
            )
        self.must(
            worst >= self.FAILED_S,
            at,
            f"run {run.id} was triggered by only {worst:.0f} s of failure in ten "
            "minutes, which is too little to justify moving traffic",
        )
        homes = {self.world.region_of(name) for name in run.plan.sources}
        for other in self.world.clusters:
            if self.world.region_of(other) not in homes:
                failed = sorted(item.failed_s for item in self._failure_stats(run, other))
                usual = failed[len(failed) // 2] if failed else 0.0
                self.must(
                    usual <= worst * self.ELSEWHERE,
                    at,
                    f"run {run.id} moves traffic away from a flapping region, which requires stable other regions, "
                    f"but cluster {other} in another region also failed for {usual:.0f} s",
                )

    def _failure_stats(self, run: TrackedRun, cluster: str) -> Iterator[_VantageFailureStats]:
        whose = run.plan.applications[0].application if run.plan.own_failure else ""
        interval_s = self.world.policy.fleet.timing.interval_s
        for vantage in self.world.policy.fleet.outside_vantages(self.world.region_of(cluster)):
            probes = self.runs.observations.ten_minutes.get((run.holder, vantage.name, cluster, whose))
            if probes and self.world.mono - probes[-1][0] <= self.evidence_limit_s:
                failed = sum(bad for _, bad in probes)
                yield _VantageFailureStats(
                    vantage=vantage.name, failed_s=failed * interval_s, share=failed / len(probes)
                )

    def _has_vote(self, vantage: str) -> bool:
        """False for a vantage without a vote: one that a person cordoned, or that is at fault itself."""
        cordoned = False
        for line in self.world.disk.journal:
            if isinstance(line.entry, PersonSaid) and line.entry.target == f"vantage/{vantage}":
                cordoned = {"cordon": True, "uncordon": False}.get(line.entry.verb, cordoned)
        return not cordoned and not self.world.vantages[VantageName(vantage)].faults

    def _check_scale(self, change: ScaleChange, run: TrackedRun | None, at: float) -> None:
        if run is not None and run.automatic and run.plan.intermittent:
            self.must(
                change.cluster not in run.plan.sources,
                at,
                f"run {run.id} changes replicas in the flapping cluster {change.cluster}, which "
                "must be left unchanged because it still serves some clients",
            )


INTERMITTENT = (OnlyAfterTenBadMinutes,)
