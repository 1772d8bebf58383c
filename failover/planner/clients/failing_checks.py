"""Keeps clients away from a cluster where an application fails the health check that its policy defines (invariant I55).

If `shop` fails its check in `west`, a drain of `east` that would send more clients to `west` is refused. If `east` is lost
instead, `west` is used, but only as a last resort. A `part` holds one application's steps within the plan.
"""

from collections.abc import Callable, Sequence

from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, TrafficOrder
from failover.model.reasons import FAILING_CHECK, Refusal
from failover.model.service import FailureCause
from failover.model.steps import ObjectStep, ScaleStep
from failover.model.team_steps import MoveKind, StepPlace
from failover.model.values import replace
from failover.planner.clients.needs import outlook_of
from failover.planner.clients.sizing import replicas_needed
from failover.planner.fleet_view import FleetView
from failover.planner.placement.eligibility import failing_clusters, failing_while_away, last_resorts
from failover.planner.records.moved_clients import moved_clients
from failover.planner.steps.builder import ApplicationSteps

CHECKED_RUNS = (RunKind.DRAIN, RunKind.FAILBACK, RunKind.REBALANCE, RunKind.SYNC, RunKind.SWITCH)
"""The kinds of run that a failing check can block. The response to a loss cannot wait, and a deploy is how a failing check gets
fixed.
"""
STEPPED_RUNS = {RunKind.DRAIN: MoveKind.DRAIN, RunKind.FAILBACK: MoveKind.FAILBACK}
NEVER_BY_LOAD = (FailureCause.NOT_FOUND, FailureCause.CERTIFICATE)


def failing_by_own_fault(fleet: FleetView, application: Application) -> set[ClusterName]:
    """The last resorts, without those that fail under a lost cluster's clients: more replicas are their remedy."""
    failing = set(last_resorts(fleet, application))
    for cluster in outlook_of(fleet, application).overloaded() if failing else ():
        if fleet.snapshot.services[application.name, cluster].cause not in NEVER_BY_LOAD:
            failing.discard(cluster)
    return failing


def refuse_if_check_fails(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """The application's part of the plan; left out if it would send more clients to a cluster that fails the check."""
    if not fleet.snapshot.services or fleet.request.run_kind not in CHECKED_RUNS:
        return part
    refusal = _refusal(fleet, fleet.policy.application(part.plan.application), part)
    return part if refusal is None or fleet.overridden(refusal) else refused_part(part, refusal)


def refused_part(part: ApplicationSteps, refusal: Refusal) -> ApplicationSteps:
    """The application's part of the plan without its changes, and with the reason."""
    refused = replace(
        part.plan,
        left_out=refusal,
        held_back=(),
        records=(),
        record_zones=(),
        sheds=(),
        objects=(),
        replaced=0,
        on_new_nodes=0,
    )
    return ApplicationSteps(plan=refused)


def _refusal(fleet: FleetView, application: Application, part: ApplicationSteps) -> Refusal | None:
    """Return a refusal if the part's DNS changes would send more clients to a cluster that fails the check."""
    failing = failing_clusters(fleet, application)
    if not failing or part.plan.left_out is not None:
        return None
    # The run checks before it changes DNS, when these steps have run.
    move = STEPPED_RUNS.get(fleet.request.run_kind)
    if move is not None and steps_may_repair(application, move):
        return None
    moved = moved_clients(part.plan.records, fleet.published)
    harmed = moved.sent_to(
        [name for name in failing if not _may_fix_check(fleet, part, name)],
        unserved=[
            name for name in moved.losing if name in failing or _serves_nobody(fleet, application, name)
        ],
    )
    if not harmed:
        return None
    causes = "; ".join(f"{name}, where the application fails its check: {failing[name]}" for name in harmed)
    return Refusal(
        code=FAILING_CHECK,
        sentence=f"more clients of {application.name} would go to {causes}",
        evidence=tuple(f"cluster={name}" for name in harmed),
        application=application.name,
        overridable=True,
    )


def steps_may_repair(application: Application, move: MoveKind) -> bool:
    """Whether a target that fails the check could pass it once the application's own steps have run.

    A promotion is hard to undo, so it counts only if `traffic: first` says that the application needs it in order to serve.
    """
    for step in application.steps:
        if step.job is not None and step.at is StepPlace.BEFORE and move in step.during:
            return True
        if step.is_promotion and application.traffic is TrafficOrder.FIRST:
            return True
    return False


def _may_fix_check(fleet: FleetView, part: ApplicationSteps, cluster: ClusterName) -> bool:
    """Whether the plan first brings objects or replicas that the cluster lacks. The run then checks it before DNS changes."""
    restores = fleet.request.run_kind in (RunKind.FAILBACK, RunKind.SYNC)
    for step in part.steps:
        if isinstance(step, ObjectStep) and step.cluster == cluster:
            return True
        if isinstance(step, ScaleStep) and step.cluster == cluster and step.after > step.before:
            state = fleet.state(cluster, step.workload)
            if step.owner is None and (restores or state is None or not state.ready):
                return True
    return False


def _serves_nobody(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether the cluster is down, or known to have no ready replica of the application."""
    states = [fleet.state(cluster, ref) for ref in application.workloads_at(cluster)]
    empty = bool(states) and all(state is not None and not state.ready for state in states)
    return empty or fleet.kind(cluster).no_longer_serves


def plan_with_failing_last(
    fleet: FleetView,
    concerned: tuple[Application, ...],
    plan_jointly: Callable[[FleetView, tuple[Application, ...]], list[ApplicationSteps]],
) -> list[ApplicationSteps]:
    """Plan an evacuation or drain of the `concerned` applications, using clusters that fail a check only as a last resort.

    This preference never blocks the response to a loss. If it leaves more applications or replicas unmoved, the plan ignores
    the checks of the affected applications, or else all checks.
    """
    parts = plan_jointly(fleet, concerned)
    if not any(last_resorts(fleet, one) for one in concerned):
        return parts
    suffering = frozenset(part.plan.application for part in parts if any(_count_unmoved(fleet, [part])))
    for names in dict.fromkeys((suffering, frozenset(one.name for one in concerned))):
        if fleet.unplanned and any(undone := _count_unmoved(fleet, parts)):
            others = plan_jointly(_without_checks(fleet, names), concerned)
            parts = others if _count_unmoved(fleet, others) < undone else parts
    return [_with_last_resort_notes(fleet, part) for part in parts]


def _without_checks(fleet: FleetView, applications: frozenset[ApplicationName]) -> FleetView:
    snapshot = fleet.snapshot
    services = {at: one for at, one in snapshot.services.items() if at[0] not in applications}
    uncovered = {at: one for at, one in snapshot.uncovered_names.items() if at[0] not in applications}
    snapshot = replace(snapshot, services=services, uncovered_names=uncovered)
    return replace(fleet, snapshot=snapshot, needs_failing=applications)


def _count_unmoved(fleet: FleetView, parts: Sequence[ApplicationSteps]) -> tuple[int, int]:
    """Count the applications that are left out or held back, and the unplaced replicas."""
    blocked = sum(bool(part.plan.left_out or part.plan.held_back) for part in parts)
    return blocked, sum(_missing_replicas(fleet, part) for part in parts)


def _missing_replicas(fleet: FleetView, part: ApplicationSteps) -> int:
    """The unplaced replicas. They justify a return to a drained, failing cluster only if the others would be overloaded."""
    plan = part.plan
    application = fleet.policy.application(plan.application)
    if not failing_while_away(fleet, application):
        return part.without_room
    overloaded = part.starved or plan.capacity_after < replicas_needed(application, plan.demand)
    return max(1, part.without_room) if overloaded else 0


def _with_last_resort_notes(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """The part with a note for each remaining cluster that fails the application's check, or lacks its certificate."""
    application = fleet.policy.application(part.plan.application)
    failing = failing_by_own_fault(fleet, application) - fleet.sources
    notes = tuple(
        f"cluster {name} is used only as a last resort, because it currently "
        f"cannot serve application {application.name}: {cause}"
        for name, cause in last_resorts(fleet, application).items()
        if name in failing
    )
    return replace(part, plan=replace(part.plan, notes=(*part.plan.notes, *notes))) if notes else part
