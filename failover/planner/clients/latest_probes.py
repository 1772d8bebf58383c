"""Says whether a cluster answers right now, by the latest probe result of each vantage outside its region."""

from failover.model.ids import ClusterName, Subject
from failover.model.observation import Outcome
from failover.model.policy import Application, Fleet
from failover.model.values import value_type
from failover.model.verdict import Judgement, SignalState, Verdict, VerdictKind, Vote, VoteView

FAILED_PROBES_MIN = 2
"""A single failed probe may be a lost packet."""


@value_type
class LatestProbes:
    """Reads the latest probe results. A verdict follows them only after several probes, which takes up to half a minute."""

    judgement: Judgement
    fleet: Fleet
    now_mono: float

    def answers(self, cluster: ClusterName) -> bool | None:
        """Whether clients reach the cluster; None if the vantages do not tell."""
        return self.is_reached(self.judgement.of_cluster(cluster))

    def serves(self, cluster: ClusterName, application: Application) -> bool:
        """Whether clients reach the cluster, and the application's own probe, if it has one, does not fail there."""
        return self.answers(cluster) is True and not self.application_fails(cluster, application)

    def application_fails(self, cluster: ClusterName, application: Application) -> bool:
        own = self.judgement.of(Subject(cluster=cluster, application=application.name))
        return self.is_reached(own) is False

    def application_lacks_passes(self, cluster: ClusterName, application: Application) -> bool:
        """Whether the application has a probe of its own, which does not show that it serves there."""
        own = self.judgement.of(Subject(cluster=cluster, application=application.name))
        return own is not None and not self.is_reached(own)

    def likely_answers(self, cluster: ClusterName) -> bool | None:
        """Like `answers`, but where the vantages disagree, most of them decide.

        Without a majority that reaches it, a cluster fails only if its API server is not known to be up either.
        """
        verdict = self.judgement.of_cluster(cluster)
        if (known := self.is_reached(verdict)) is not None or verdict is None:
            return known
        latest = self.latest(verdict)
        if 2 * sum(view.outcome is Outcome.OK for view in latest) > len(latest):
            return None if verdict.kind.no_longer_serves else True
        lasting = any(view.failures >= self.fleet.timing.fall for view in latest)
        return False if lasting and verdict.control.state is not SignalState.UP else None

    def is_reached_by_some(self, cluster: ClusterName) -> bool:
        """Whether a vantage reaches the cluster, and no quorum contradicts it."""
        verdict = self.judgement.of_cluster(cluster)
        if verdict is None or verdict.kind.no_longer_serves:
            return False
        return any(view.outcome is Outcome.OK for view in self.latest(verdict))

    def is_unseen(self, cluster: ClusterName) -> bool:
        """Whether no recent probe and no verdict says anything about the cluster."""
        verdict = self.judgement.of_cluster(cluster)
        return verdict is not None and verdict.kind is VerdictKind.UNKNOWN and not self.latest(verdict)

    def is_returning(self, cluster: ClusterName) -> bool:
        """Whether the cluster has no verdict, and a vantage has only just begun to reach it."""
        verdict = self.judgement.of_cluster(cluster)
        if verdict is None or verdict.kind is not VerdictKind.UNKNOWN:
            return False
        return any(view.vote is not Vote.UP and view.successes in (1, 2) for view in self.latest(verdict))

    def has_just_failed(self, cluster: ClusterName) -> bool:
        """Whether the newest probe of the cluster has failed. The next one tells an outage from a lost packet.

        A vantage that has failed for longer is left out: the verdict has weighed it, and its path may stay broken.
        """
        views = self.latest(self.judgement.of_cluster(cluster))
        latest = [view for view in views if view.failures < self.fleet.timing.fall]
        return bool(latest) and latest[-1].outcome is not Outcome.OK

    def has_lately_failed(self, cluster: ClusterName, application: Application) -> bool:
        """Whether several vantages vote up, but have had a failure among their last few probes of the cluster or the application."""
        passes = min(self.fleet.timing.fall, self.fleet.timing.rise)
        witnesses = {
            view.vantage
            for name in (None, application.name)
            for view in self.latest(self.judgement.of(Subject(cluster=cluster, application=name)))
            if view.vote is Vote.UP and view.successes < passes
        }
        return len(witnesses) >= FAILED_PROBES_MIN

    def is_reached(self, verdict: Verdict | None) -> bool | None:
        """Whether clients reach the verdict's cluster or application; None if the vantages do not tell."""
        if verdict is None:
            return None
        latest = self.latest(verdict)
        passed = [view.outcome is Outcome.OK for view in latest]
        if passed and all(passed):
            return True
        if not any(passed) and sum(view.failures for view in latest) >= FAILED_PROBES_MIN:
            return False
        if verdict.kind.no_longer_serves:
            return None if any(passed) else False
        return True if verdict.serves else None

    def latest(self, verdict: Verdict | None) -> list[VoteView]:
        """The recent results of the vantages outside, the newest last."""
        region = self.fleet.region_of.get(verdict.subject.cluster) if verdict is not None else None
        if verdict is None or region is None:
            return []
        outside = {vantage.name for vantage in self.fleet.outside_vantages(region)}
        since = self.now_mono - self.fleet.timing.evidence_max_age_s
        recent = (
            view
            for view in verdict.data.votes
            if view.vantage in outside and view.measured_mono is not None and view.measured_mono >= since
        )
        return sorted(recent, key=lambda view: (view.measured_mono, view.outcome is Outcome.OK))
