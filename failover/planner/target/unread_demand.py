"""Lets a person start a standby although the lost cluster was never read, as before the first start of a controller.

Nothing says then how many replicas clients need. A few serve them better than none, so the plan assumes the smallest number.
"""

from failover.model.inventory import Demand
from failover.model.policy import Application, OnShortage, Workload
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.target.baseline import manifest_total
from failover.planner.together.groups import published_in


def assumed_demands(fleet: FleetView) -> list[Demand]:
    """A demand for each workload that has none and runs nowhere else, if the unread sources have all of its clients."""
    request = fleet.request
    if not (request.by_person and request.run_kind.answers_loss) or request.assume_down:
        return []
    return [
        Demand(application=application.name, workload=workload.ref, replicas=replicas)
        for application in fleet.policy.applications
        if application.on_shortage is not OnShortage.HOLD or "capacity-floor" in request.overrides
        for workload in application.workloads
        if (replicas := _assumed_replicas(fleet, application, workload))
    ]


def _assumed_replicas(fleet: FleetView, application: Application, workload: Workload) -> int:
    """The manifests' total, or else the autoscaler's minimum, or else 1. 0 if nothing has to be assumed."""
    clusters = {rule.cluster for rule in workload.placement}
    if all(fleet.was_inspected(name, workload.ref) for name in clusters & fleet.sources):
        return 0
    states = [state for name in clusters if (state := fleet.state(name, workload.ref))]
    if not states or any(one.wanted for one in states) or fleet.has_run(application.name, workload):
        return 0
    if not (published := published_in(fleet, application)) or not published <= fleet.sources:
        return 0
    if (written := manifest_total(fleet, workload)) is not None:
        return written
    return max([1, *(one.autoscaler.min_replicas for one in states if one.autoscaler)])


def with_demands(fleet: FleetView, assumed: list[Demand]) -> FleetView:
    """The fleet with these demands. Only a person's override lets `onShortage: hold` rest on an assumption."""
    holding = {one.name for one in fleet.policy.applications if one.on_shortage is OnShortage.HOLD}
    if any(one.application in holding for one in assumed):
        fleet.overrides_used.add("capacity-floor")
    return replace(fleet, demands=fleet.demands | {(one.application, one.workload): one for one in assumed})


def with_assumption_noted(part: ApplicationSteps, assumed: list[Demand]) -> ApplicationSteps:
    notes = tuple(
        f"no replica count of {one.workload} was ever recorded, so the plan assumes {one.replicas}; "
        "if clients need more, scale it with `kubectl scale`"
        for one in assumed
        if one.application == part.plan.application
    )
    return replace(part, plan=replace(part.plan, notes=(*notes, *part.plan.notes))) if notes else part
