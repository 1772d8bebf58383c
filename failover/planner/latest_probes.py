"""Says whether a cluster answers right now, by the latest probe result of each vantage outside its region."""

from dataclasses import dataclass

from failover.model.ids import ClusterName, Subject
from failover.model.policy import Application, Fleet
from failover.model.verdict import Judgement, Verdict

FAILED_PROBES_MIN = 2
"""A single failed probe may be a lost packet."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LatestProbes:
    """Reads the latest probe results. A verdict follows them only after several probes, which takes up to half a minute."""

    judgement: Judgement
    fleet: Fleet
    now_mono: float

    def answers(self, cluster: ClusterName) -> bool | None:
        """Whether clients reach the cluster; None if the vantages do not tell."""
        return self._answers(self.judgement.of_cluster(cluster))

    def serves(self, cluster: ClusterName, application: Application) -> bool:
        """Whether clients reach the cluster, and the application's own probe, if it has one, does not fail there."""
        own = self.judgement.of(Subject(cluster=cluster, application=application.name))
        return self.answers(cluster) is True and self._answers(own) is not False

    def _answers(self, verdict: Verdict | None) -> bool | None:
        region = self.fleet.region_of.get(verdict.subject.cluster) if verdict is not None else None
        if verdict is None or region is None:
            return None
        outside = {vantage.name for vantage in self.fleet.outside_vantages(region)}
        since = self.now_mono - self.fleet.timing.evidence_max_age_s
        latest = [
            (view.outcome.is_success, view.failures)
            for view in verdict.data.votes
            if view.vantage in outside and view.outcome is not None
            if view.measured_mono is not None and view.measured_mono >= since
        ]
        passed = [success for success, _ in latest]
        if passed and all(passed):
            return True
        if not any(passed) and sum(failures for _, failures in latest) >= FAILED_PROBES_MIN:
            return False
        if verdict.kind.no_longer_serves:
            return None if any(passed) else False
        return True if verdict.serves else None
