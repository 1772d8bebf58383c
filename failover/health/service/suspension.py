"""Says which evidence against one cluster justifies a suspension, in the light of the application's other clusters."""

from collections.abc import Collection

from failover.health.endpoints.fleet import EndpointLogs
from failover.health.endpoints.log import EMPTIED_DEAD_AFTER_S, DeadEndpoint
from failover.model.checks import CheckFinding
from failover.model.ids import ApplicationName, ClusterName
from failover.model.service import FailureCause, FailureEvidence, Strength
from failover.model.timing import Timing
from failover.model.values import replace, value_type

SPREAD_S = 2.0
"""A fault may reach all clusters within this time, so an earlier pass elsewhere proves nothing."""
FOLLOW_S = 30.0
"""After clusters have failed together, the others get this long to follow the first that recovers."""


@value_type
class SuspensionRule:
    """`peers`: the other clusters that should serve. `alike_mono`: when the application last failed alike in all."""

    logs: EndpointLogs
    application: ApplicationName
    cluster: ClusterName
    peers: Collection[ClusterName]
    alike_mono: float
    lossy: CheckFinding | None
    """Set if the cluster's ingress or network loses the requests of several applications."""
    timing: Timing
    now: float

    def outage(self, cause: FailureCause, voted: FailureEvidence | None) -> FailureEvidence | None:
        """The evidence that the cluster, or the application there, is dead. `voted`: that of its down verdict, if any.

        Votes alone suspend only once they are confirmed, because a cluster that fails half of its requests gets them by chance.
        """
        whose = self.application if cause is FailureCause.APPLICATION_DOWN else ""
        dead = self.logs.dead((self.cluster, whose), self.now)
        if dead and not whose and self._passes_after(self.cluster, self.application, dead.since_mono):
            dead = None  # the application has a way in of its own
        found = voted or (_evidence_of(dead, cause) if dead else None)
        if found is None:
            return None
        proven = found.strength is Strength.CONFIRMED or (
            dead is not None and self._has_held(dead.agreed_mono)
        )
        since = dead.since_mono if dead else found.since_mono or self.now
        # A cluster without ready replicas serves nobody, so its clients lose nothing if the fault spreads.
        spread_s = EMPTIED_DEAD_AFTER_S if dead and dead.is_emptied else SPREAD_S
        has_better_peer = any(self._is_better(peer, whose, since, spread_s) for peer in self.peers)
        return replace(found, suspends=proven and has_better_peer)

    def outlier(self, found: FailureEvidence) -> FailureEvidence:
        since = self.now if found.since_mono is None else found.since_mono
        follows = self.now - self.alike_mono < FOLLOW_S or all(
            self._has_just_revived(one, since) or self.logs.dead((one, self.application), self.now)
            for one in self.peers
        )
        return replace(
            found,
            suspends=self._has_held(since) and not follows,
            observations=self.logs.latest_failures((self.cluster, self.application), since),
        )

    def shared_loss(self) -> CheckFinding | None:
        """The cluster's finding, if the application has just failed there too, and another cluster serves it.

        Bursts reach only a few applications at a time, so most would wait minutes for a comparison of their own.
        """
        lately = self.now - FOLLOW_S
        if self.lossy is None or not self.logs.latest_failures((self.cluster, self.application), lately):
            return None
        served = any(
            self._passes_after(one, self.application, lately)
            and len(self.logs.latest_failures((one, self.application), lately)) <= 1
            for one in self.peers
        )
        return self.lossy if served else None

    def _has_held(self, since: float) -> bool:
        return self.now - since >= self.timing.suspend_after_s

    def _is_better(self, peer: ClusterName, whose: str, since: float, spread_s: float) -> bool:
        passes = any(self._passes_after(peer, name, since, spread_s) for name in (whose, self.application))
        return (
            passes and not self.logs.dead((peer, whose), self.now) and not self._has_just_revived(peer, since)
        )

    def _passes_after(
        self, cluster: ClusterName, whose: str, since: float, spread_s: float = SPREAD_S
    ) -> bool:
        return self.logs.passed_mono((cluster, whose)) > max(
            since + spread_s, self.now - self.timing.evidence_max_age_s
        )

    def _has_just_revived(self, peer: ClusterName, since: float) -> bool:
        revived = max(self.logs.revived_mono((peer, whose)) for whose in ("", self.application))
        return revived > since and self.now - revived < FOLLOW_S


def _evidence_of(dead: DeadEndpoint, cause: FailureCause) -> FailureEvidence:
    what = "application" if cause is FailureCause.APPLICATION_DOWN else "cluster"
    outcomes = ", ".join(sorted({one.outcome for one in dead.observations}))
    return FailureEvidence(
        cause=cause,
        strength=Strength.QUORUM,
        sentence=f"vantages agree that every request to the {what} fails ({outcomes})",
        share=1.0,
        since_mono=dead.since_mono,
        dead=True,
        observations=dead.observations,
    )
