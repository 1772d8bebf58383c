"""Plans the start of a standby drill: one replica of each workload that a standby cluster keeps at 0.

The plan is pre-scaling without a source. So the baseline stays 0, a failover uses the replicas, and the end of pre-scaling stops them.
It also rehearses the applications' own steps that are marked for it, and checks the backups of their restored volumes.
"""

from collections.abc import Iterator, Sequence

from failover.model.codec import digest
from failover.model.drills import DrillBegan, DrilledStandby
from failover.model.ids import ClusterName, Domain, StepId
from failover.model.inventory import WorkloadState
from failover.model.obstacles import Likelihood
from failover.model.plan import ApplicationPlan, Placement, Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Mode, Policy, Workload
from failover.model.reasons import Refusal
from failover.model.snapshot import Snapshot
from failover.model.steps import Phase, ScaleStep, Step, WaitReadyStep
from failover.model.team_steps import MoveKind, StepMove, StepPlace
from failover.model.values import replace, value_type
from failover.model.volumes import RecoveryPoint
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.moves.losses import is_single_writer
from failover.planner.moves.volumes import has_local_data
from failover.planner.obstacles import replica_obstacles
from failover.planner.placement.eligibility import target_refusal
from failover.planner.steps.assumptions import assumptions_of
from failover.planner.steps.builder import Builder, Resize, ids
from failover.planner.target.baseline_recording import baseline_rows
from failover.planner.team_steps.selection import team_step
from failover.planner.together.groups import published_in

REASON = "shows that the workload can start in this standby"


@value_type
class StandbyStart:
    plan: Plan
    standbys: tuple[DrilledStandby, ...]


def plan_standby_start(snapshot: Snapshot, policy: Policy, domain: Domain, began: DrillBegan) -> StandbyStart:
    """Covers every application with a standby in the domain, or those that the drill lists."""
    only = began.drill.applications
    fleet = view_fleet(snapshot, policy, PlanRequest(run_kind=RunKind.PREPARATION, domain=domain, sources=()))
    inside = {one.name for one in policy.fleet.clusters_in(domain)}
    parts, steps, standbys, refusals = [], list[Step](), list[DrilledStandby](), list[Refusal]()
    for application in policy.applications:
        clusters = sorted(inside.intersection(application.clusters))
        if not clusters or application.mode is Mode.OBSERVE or (only and application.name not in only):
            continue
        refusals += _unknown_refusals(fleet, application, clusters)
        rows, own_steps = list[Resize](), list[Step]()
        for cluster in clusters:
            if stopped := _stopped_workloads(fleet, application, cluster):
                standby, starts = _plan_standby(fleet, application, cluster, stopped)
            elif _rehearses_in_running_standby(fleet, application, cluster):
                gap = "its replicas were running already, so only its steps were tested"
                standby, starts = (
                    DrilledStandby(application=application.name, cluster=cluster, gaps=(gap,)),
                    [],
                )
            else:
                continue
            standbys.append(standby)
            rows += starts
            scales = Builder(application=application.name).grow(starts)
            own_steps += scales
            if not standby.faults:
                own_steps += _backup_checks(fleet, application, cluster, began, stopped)
                own_steps += _rehearsal(fleet, application, cluster, began, scales)
        if own_steps:
            parts.append(_part(fleet, application, rows))
            steps += own_steps
    used = sorted({one.cluster for one in standbys})
    refusals += filter(None, (target_refusal(fleet, fleet.entries[name]) for name in used))
    verdicts = tuple((name, fleet.kind(name)) for name in used)
    plan = Plan(
        run_kind=RunKind.PREPARATION,
        domain=domain,
        sources=(),
        policy_generation=policy.generation,
        verdicts=verdicts,
        applications=tuple(parts),
        steps=tuple(steps),
        assumptions=assumptions_of(policy.generation, verdicts, steps, frozenset()),
        refusals=tuple(refusals),
        resting=baseline_rows(fleet, parts, steps),
    )
    return StandbyStart(plan=plan, standbys=tuple(standbys))


def _unknown_refusals(
    fleet: FleetView, application: Application, clusters: list[ClusterName]
) -> Iterator[Refusal]:
    """Refuses to guess whether a cluster is a standby."""
    for zone in (one.zone for one in application.dns if one.zone not in fleet.zones):
        yield Refusal(code="zone-unreadable", sentence=f"zone {zone} cannot be read")
    for cluster in clusters:
        for ref in application.workloads_at(cluster):
            if fleet.read_state(cluster, ref) is None:
                why = fleet.unread(cluster, ref) or "it has not been read yet"
                yield Refusal(code="no-inventory", sentence=f"{ref} in {cluster} is unknown: {why}")


def _stopped_workloads(fleet: FleetView, application: Application, cluster: ClusterName) -> list[Workload]:
    """The workloads that run only elsewhere. Empty if the cluster may have clients, which a new pod would get."""

    def runs(name: ClusterName, workload: Workload) -> bool:
        state = fleet.real_state(name, workload.ref)
        return state is not None and state.wanted > 0

    placed = [one for one in application.workloads if one.ref in application.workloads_at(cluster)]
    if cluster in published_in(fleet, application):
        return []
    if not application.dns and any(runs(cluster, one) for one in placed if one.ref not in fleet.residents):
        return []
    return [
        one
        for one in placed
        if not runs(cluster, one) and any(runs(name, one) for name in application.clusters)
    ]


def _rehearses_in_running_standby(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Without DNS names, nothing shows that a cluster with replicas has no clients."""
    is_standby = bool(application.dns) and cluster not in published_in(fleet, application)
    return is_standby and any(step.rehearse for step in application.steps)


def _rehearsal(
    fleet: FleetView,
    application: Application,
    cluster: ClusterName,
    began: DrillBegan,
    scales: Sequence[ScaleStep],
) -> list[Step]:
    """The steps with `rehearse`, in the order of a failover. As there, only `after` steps wait for ready pods."""
    move = StepMove(
        id=began.id,
        application=application.name,
        during=MoveKind.FAILOVER,
        sources=tuple(sorted(published_in(fleet, application))),
        target=cluster,
        rehearsal=True,
    )
    steps: list[Step] = []
    for place in StepPlace:
        marked = [step for step in application.steps if step.rehearse and step.at is place]
        if marked and scales and place is StepPlace.AFTER:
            steps.append(
                WaitReadyStep(
                    id=StepId(f"ready:{application.name}:{cluster}"),
                    application=application.name,
                    phase=Phase.CAPACITY,
                    targets=tuple(dict.fromkeys((cluster, scale.workload, 1) for scale in scales)),
                    deadline_s=began.drill.hold_s,
                    needs=ids(scales),
                    reason="the steps with `at: after` expect ready pods",
                )
            )
        for definition in marked:
            # A failed rehearsal holds nothing and pages nobody.
            step = team_step(replace(definition, stops_on_failure=False), move, cluster)
            steps.append(replace(step, needs=ids((*scales, *steps))))
    return steps


def _backup_checks(
    fleet: FleetView,
    application: Application,
    cluster: ClusterName,
    began: DrillBegan,
    stopped: list[Workload],
) -> Iterator[Step]:
    """Restores the backup that a failover would use. The Job gets scratch volumes in place of its claims."""
    for workload in stopped:
        backup = _recovery_point(fleet, workload, cluster).backup
        if workload.recovery and workload.recovery.check and backup:
            move = StepMove(
                id=digest((began.id, workload.ref))[:10],
                application=application.name,
                during=MoveKind.FAILOVER,
                sources=(backup.cluster,),
                target=cluster,
                rehearsal=True,
                workload=str(workload.ref),
            )
            step = team_step(replace(workload.recovery.check, stops_on_failure=False), move, cluster)
            yield replace(step, backup=backup, reason=f"restores {backup} to scratch volumes, and checks it")


def _recovery_point(fleet: FleetView, workload: Workload, cluster: ClusterName) -> RecoveryPoint:
    data = fleet.snapshot.volumes.get(workload.ref)
    return data.recovery_point(cluster, fleet.snapshot.now.wall) if data else RecoveryPoint()


def _plan_standby(
    fleet: FleetView, application: Application, cluster: ClusterName, stopped: list[Workload]
) -> tuple[DrilledStandby, list[Resize]]:
    faults, lacks, starts = [], [], []
    for workload in stopped:
        state = fleet.read_state(cluster, workload.ref)
        if state is None:
            continue
        if not state.exists and fleet.state(cluster, workload.ref) is None:
            faults.append(f"{workload.ref} does not exist")
        elif why := _recovery_point(fleet, workload, cluster).problem:
            faults.append(f"{workload.ref} has no backup to restore: {why}")
        elif why := _why_left_stopped(fleet, workload, state):
            lacks.append(f"{workload.ref} is not started, because {why}")
            if data := fleet.snapshot.volumes.get(workload.ref):
                lacks += filter(None, [data.unrestored_claims(cluster)])
        elif why := _why_start_fails(fleet, application, cluster, state):
            faults.append(why)
        else:
            starts.append(Resize.of(cluster, state, 1, REASON))
    standby = DrilledStandby(
        application=application.name, cluster=cluster, faults=tuple(faults), gaps=tuple(lacks)
    )
    return standby, [] if faults else starts


def _why_left_stopped(fleet: FleetView, workload: Workload, state: WorkloadState) -> str:
    if workload.recovery and workload.recovery.check:
        return "it is a single writer, so only its backup is tested"
    if workload.recovery:
        return "it is a single writer, and its backup is not restored without a `recovery.check`"
    if is_single_writer(fleet, workload):
        return "it is a single writer"
    if has_local_data(fleet, workload):
        return "this cluster lacks the data on its volumes"
    if state.scale_down_deletes_claims:
        return "stopping it again would delete its volume claims (`whenScaled: Delete`)"
    if not state.exists:
        return "only a deploy or a failover creates it"
    # A start would end the pause that keeps the standby from taking events.
    return "events start it" if state.autoscaler is not None and state.autoscaler.idles else ""


def _why_start_fails(
    fleet: FleetView, application: Application, cluster: ClusterName, state: WorkloadState
) -> str:
    """A tool may wait for minutes before it reverts a count, so a short start would not show it."""
    for obstacle in fleet.once(replica_obstacles, application):
        is_this_standby = obstacle.cluster == cluster and obstacle.workload == state.ref
        if is_this_standby and obstacle.likelihood is Likelihood.CERTAIN:
            return obstacle.sentence
    return f"{state.ref}: {state.unscalable}" if state.unscalable else ""


def _part(fleet: FleetView, application: Application, starts: list[Resize]) -> ApplicationPlan:
    """Also lists the clusters that run the workloads. While one of those fails, the standby keeps its replicas."""
    rows = [
        Placement(workload=one.workload, cluster=one.cluster, before=0, after=1, reason=REASON)
        for one in starts
    ]
    rows += [
        Placement(workload=ref, cluster=name, before=state.wanted, after=state.wanted, ready=state.ready)
        for ref in dict.fromkeys(one.workload for one in starts)
        for name in application.clusters
        if (state := fleet.state(name, ref)) is not None and state.wanted
    ]
    return ApplicationPlan(application=application.name, mode=application.mode, placements=tuple(rows))
