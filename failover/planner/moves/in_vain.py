"""Refuses a planned move that an obstacle (`model/obstacles.py`) certainly defeats. After a loss, the plan only says so."""

from collections.abc import Iterator

from failover.model.dns_names import absolute_name
from failover.model.ipv6_steps import follows_ipv4
from failover.model.obstacles import Likelihood, ObstacleKind
from failover.model.plan import ApplicationPlan, RunKind
from failover.model.policy import Application
from failover.model.reasons import IN_VAIN, Refusal
from failover.model.values import replace
from failover.planner.clients.failing_checks import refused_part
from failover.planner.fleet_view import FleetView
from failover.planner.obstacles import NameObstacle, ReplicaObstacle, name_obstacles, replica_obstacles
from failover.planner.records.record_changes import may_serve_apart
from failover.planner.steps.builder import ApplicationSteps


def refuse_if_in_vain(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """The application's part of the plan: left out if it is planned and in vain, or else with a note for each obstacle."""
    kind, plan = fleet.request.run_kind, part.plan
    is_planned = kind in (RunKind.DRAIN, RunKind.REBALANCE) or _is_planned_failback(fleet, plan)
    # Automation's answer to a loss spends no time on notes. The status pages instead.
    if plan.left_out is not None or not (is_planned or (kind.answers_loss and fleet.request.by_person)):
        return part
    application, notes = fleet.policy.application(plan.application), dict[str, None]()
    for obstacle in _obstacles_met(fleet, application, plan):
        if is_planned and not _leaves_only_ipv6(fleet, application, obstacle):
            sentence = f"the {kind} would be in vain: {obstacle.sentence}"
            refusal = Refusal(code=IN_VAIN, sentence=sentence, application=application.name, overridable=True)
            if obstacle.kind is ObstacleKind.FOREIGN_RECORD:  # 0.5.0 has documented this rule's own override
                refusal = replace(refusal, code="foreign-record")
            if not fleet.overridden(refusal):
                return refused_part(part, refusal)
        if obstacle.kind is not ObstacleKind.FOREIGN_RECORD:  # the planning of the records has noted that
            notes[obstacle.sentence] = None
    return replace(part, plan=replace(plan, notes=(*plan.notes, *notes))) if notes else part


def _is_planned_failback(fleet: FleetView, plan: ApplicationPlan) -> bool:
    """A return that may end failures is tried in any case, and so is the one that ends a drill."""
    if not (fleet.returns and fleet.request.by_person):
        return False
    return all(application != plan.application for application, _ in fleet.snapshot.services)


def _obstacles_met(
    fleet: FleetView, application: Application, plan: ApplicationPlan
) -> Iterator[ReplicaObstacle | NameObstacle]:
    """The certain obstacles in the way of this plan."""
    added = {(row.cluster, row.workload): row.after - row.before for row in plan.placements}
    for in_cluster in fleet.once(replica_obstacles, application):
        change = added.get((in_cluster.cluster, in_cluster.workload), 0)
        if fleet.returns:
            # A failback ends at the delivery tool's own counts, and replacements that stay harm no client.
            is_met = change > 0 and in_cluster.kind is ObstacleKind.SCALING_REFUSED
        else:
            is_met = change != 0
        if is_met and in_cluster.likelihood is Likelihood.CERTAIN:
            yield in_cluster
    changed = {
        (zone, *change.after.key) for zone, change in zip(plan.record_zones, plan.records, strict=False)
    }
    left = fleet.sources.union(row.cluster for row in plan.placements if row.before and not row.after)
    for in_zone in fleet.once(name_obstacles, application):
        name = in_zone.name
        is_changed = (name.zone, absolute_name(name.name), name.record_type.value) in changed
        if in_zone.kind is ObstacleKind.UPDATES_REFUSED:
            is_met = is_changed
        else:
            # These keep clients where they were, which is where a failback takes them.
            is_met = not fleet.returns and not left.isdisjoint(in_zone.keeps)
        if is_met:
            yield in_zone


def _leaves_only_ipv6(
    fleet: FleetView, application: Application, obstacle: ReplicaObstacle | NameObstacle
) -> bool:
    """Whether only the AAAA record beside an A record stays. The move then takes the other clients, and keeps the replicas."""
    # An obstacle of the whole DNS name is listed for its A record too, and refuses the move there.
    if not isinstance(obstacle, NameObstacle) or not follows_ipv4(application, obstacle.name):
        return False
    return obstacle.kind is ObstacleKind.FOREIGN_RECORD or may_serve_apart(fleet, application)
