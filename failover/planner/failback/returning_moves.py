"""Finds the applications that a failback returns, and the earlier moves that it thereby undoes."""

from collections.abc import Mapping, Sequence

from failover.model.ids import ApplicationName, RunId
from failover.model.snapshot import Displacement
from failover.model.steps import ChangeRecordsStep, ScaleStep
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.target.lost_moves import stranded_writers

MovesByApplication = Mapping[ApplicationName, tuple[Displacement, ...]]


def returning_applications(fleet: FleetView, displacements: Sequence[Displacement]) -> MovesByApplication:
    """Each with the moves that took it off the sources. An application that no run has moved has none."""
    requested = fleet.request.applications
    asked = [
        application
        for application in fleet.policy.applications
        if not requested or application.name in requested
    ]
    returning = {}
    for application in asked:
        if moves := tuple(move for move in displacements if application.name in applications_of(move)):
            returning[application.name] = moves
    for application in asked:
        if any(cluster in fleet.sources for _, cluster in stranded_writers(fleet, application)):
            returning.setdefault(application.name, ())
    for decision in fleet.decisions.values():
        if decision.asked:
            for application in decision.situation.beside:
                returning.setdefault(application.name, ())
    return returning


def with_undone_moves(
    fleet: FleetView,
    displacements: Sequence[Displacement],
    returning: MovesByApplication,
    parts: Sequence[ApplicationSteps],
) -> tuple[list[ApplicationSteps], tuple[RunId, ...]]:
    """The parts, each with the moves that are undone for its application alone, and the moves that are undone for all."""
    back = {part.plan.application for part in parts if part.plan.left_out is None} & returning.keys()
    in_policy = {application.name for application in fleet.policy.applications}
    undone = []
    for move in displacements:
        all_return = applications_of(move) & in_policy <= {name for name in back if move in returning[name]}
        if all_return and fleet.sources.issuperset(move.plan.sources):
            undone.append(move.run)
    marked = []
    for part in parts:
        name = part.plan.application
        if name not in back:
            marked.append(part)
            continue
        own = tuple(
            move.run
            for move in returning[name]
            if move.run not in undone and move.awaited(name) <= fleet.sources
        )
        marked.append(replace(part, plan=replace(part.plan, undoes=own)))
    return marked, tuple(undone)


def narrow_to_moved_sources(fleet: FleetView, displacements: tuple[Displacement, ...]) -> FleetView:
    """Narrows the view's sources to the clusters that these runs moved something off.

    Other clusters of the region may run replacement replicas, which the failback removes as usual.
    """
    lost = fleet.sources & {name for item in displacements for name in item.plan.sources}
    lost |= fleet.sources & {
        one.target for one in fleet.decisions.values() if lost and one.asked and one.target
    }
    if not lost or lost == fleet.sources:
        return fleet
    request = replace(fleet.request, sources=tuple(name for name in fleet.request.sources if name in lost))
    return replace(fleet, sources=lost, request=request)


def applications_of(done: Displacement) -> set[ApplicationName]:
    """Applications that the run moved or changed."""
    changed = {
        step.application for step in done.plan.steps if isinstance(step, ScaleStep | ChangeRecordsStep)
    }
    return changed.union(done.moved)
