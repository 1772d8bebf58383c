"""Moves applications with `beside: true` out of the whole region when the cluster of their database's writer (primary) is lost.

Such applications, the followers, must be served in the writer's region. If `east-1` is lost and the writer moves to `west`,
they also leave the healthy `east-2`. Other applications leave only the lost clusters (`sources`).
"""

from collections.abc import Callable, Collection

from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Application
from failover.model.values import replace
from failover.planner.databases.situation import WriterDecision
from failover.planner.fleet_view import FleetView
from failover.planner.steps.builder import ApplicationSteps

PlanSome = Callable[[FleetView, tuple[Application, ...]], list[ApplicationSteps]]


def plan_with_followers(
    fleet: FleetView, concerned: tuple[Application, ...], plan_some: PlanSome
) -> list[ApplicationSteps]:
    """Plan the `beside` applications of a lost writer separately, as if the rest of the writer's region were lost too."""
    parts: dict[ApplicationName, ApplicationSteps] = {}
    for decision in fleet.decisions.values() if fleet.unplanned else ():
        if also := _left_behind(decision, fleet.sources):
            beside = tuple(one for one in concerned if one.beside == decision.situation.database.name)
            parts |= {
                one.plan.application: one
                for one in plan_some(replace(fleet, sources=fleet.sources | also), beside)
            }
    if not parts:
        return plan_some(fleet, concerned)
    rest = plan_some(fleet, tuple(one for one in concerned if one.name not in parts))
    parts |= {one.plan.application: one for one in rest}
    return [parts[one.name] for one in concerned]


def _left_behind(decision: WriterDecision, sources: Collection[ClusterName]) -> frozenset[ClusterName]:
    """Return the surviving clusters of `beside` applications in the region that the writer leaves."""
    found, target = decision.situation, decision.target
    if target is None or not (decision.way is not None or decision.prepares):
        return frozenset()
    region_of, record = found.policy.fleet.region_of, found.state.record
    writers = {found.state.writer, record.demoted, *(one.cluster for one in record.deposed)}
    left = {region_of[name] for name in sources if name in writers} - {region_of[target]}
    clusters = (name for one in found.beside for name in one.clusters)
    return frozenset(name for name in clusters if region_of[name] in left and name not in sources)
