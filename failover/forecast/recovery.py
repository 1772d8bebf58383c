"""Predicts how long automation needs until an application's clients are served again."""

from collections.abc import Collection

from failover.forecast.team_steps import StepDuration
from failover.health.detection_model import predicted_detection_s
from failover.health.suspension_model import reaction_s
from failover.model.databases import Promote
from failover.model.ids import ClusterName
from failover.model.policy import Application, Policy, TrafficOrder
from failover.model.values import value_type


@value_type
class PredictedRecovery:
    """`pods_s`: None if no start was ever measured. `promotion_s`: the wait before a standby database is promoted.

    `steps`: the application's own steps for which DNS waits.
    """

    detection_s: float
    pods_s: float | None
    promotion_s: float
    ttl_s: int
    waits_for_pods: bool
    steps: tuple[StepDuration, ...]

    @property
    def total_s(self) -> float:
        """Pods start while the promotion waits, and DNS changes after both. With `traffic: first` it does not wait for the pods.

        For example, with a detection of 40 s, pods of 30 s and a TTL of 60 s, that is 130 s, or 100 s with `traffic: first`.
        Steps count in full: pods start after the `before` steps, and may get ready only after the `promote` steps.
        """
        pods_s = self.pods_s or 0.0
        dns_changes_s = max(self.promotion_s, pods_s if self.waits_for_pods else 0.0)
        steps_s = sum(step.seconds for step in self.steps)
        return round(self.detection_s + steps_s + max(pods_s, dns_changes_s + self.ttl_s), 1)


def recovery_of(
    policy: Policy,
    application: Application,
    lost: Collection[ClusterName],
    *,
    pods_s: float | None,
    loses_writer: bool,
    steps: tuple[StepDuration, ...] = (),
) -> PredictedRecovery:
    """The recovery after the loss of these clusters, by the region that takes longest to confirm."""
    regions = {policy.fleet.region_of[cluster] for cluster in lost}
    confirmed_s = max((predicted_detection_s(policy.fleet, region) for region in regions), default=0.0)
    used = {use.database for use in application.databases} if loses_writer else ()
    waits = (one.after_s for one in policy.databases if one.name in used and one.promote is Promote.UNFENCED)
    return PredictedRecovery(
        detection_s=reaction_s(policy, application, confirmed_s),
        pods_s=pods_s,
        promotion_s=max(waits, default=0.0),
        ttl_s=max((name.cached_s for name in application.dns), default=0),
        waits_for_pods=application.traffic is not TrafficOrder.FIRST,
        steps=steps,
    )
