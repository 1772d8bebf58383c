"""Safety rules for pre-scaling that rests on how single applications work, rather than on the verdict of a cluster."""

from collections.abc import Iterator

from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.rules import refuse
from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName
from failover.model.plan import Plan
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.service import ServiceReader

READERS = (ServiceReader.PRESCALING, ServiceReader.SUSPENSION, ServiceReader.PLAN)


def prescales_applications(plan: Plan) -> bool:
    """Whether the plan pre-scales for a cluster that had no down verdict when the plan was made."""
    return plan.prepares and any(
        name in plan.sources and not kind.no_longer_serves for name, kind in plan.verdicts
    )


def needless_prescaling_refusals(plan: Plan, situation: GuardContext) -> Iterator[Refusal]:
    """Refuses to pre-scale for a cluster in which no application fails, has risen, is suspended or is withheld."""
    applications = [one for one in situation.policy.applications if one.name in plan.changed]
    for cluster in plan.sources:
        if not any(_may_be_replaced(one, cluster, situation) for one in applications):
            yield refuse(
                "still-serving",
                f"no application of this plan fails in {cluster}, so none needs more replicas",
            )


def _may_be_replaced(application: Application, cluster: ClusterName, situation: GuardContext) -> bool:
    if any(
        cluster in situation.withheld.get((one.zone, absolute_name(one.name)), ()) for one in application.dns
    ):
        return True
    if (application.name, cluster) in situation.risen:
        # A step down is reversed for errors that are still too few to count as a failure.
        return True
    value = situation.service_of(application.name, cluster, None)
    suspension = situation.suspensions.get((application.name, cluster))
    return (suspension is not None and suspension.active) or any(map(value.failure_for, READERS))


def suspended_replacement_refusals(plan: Plan, situation: GuardContext) -> Iterator[Refusal]:
    """Refuses to remove pre-scaled replicas while they serve the clients of a suspended address."""
    lowered = {(step.application, step.cluster) for step in plan.scales}
    for one in situation.suspensions.values():
        # The suspended cluster's own replicas serve nobody.
        is_own = not plan.ends_preparation and all(
            place == one.place for place in lowered if place[0] == one.application
        )
        if one.active and one.application in plan.changed and not is_own:
            yield refuse(
                "incident",
                f"the address of {one.cluster} is suspended for {one.application}, so its replacement replicas are kept",
                one.cluster,
            )
