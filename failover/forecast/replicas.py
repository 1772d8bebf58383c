"""Counts, in the plans of a dry run, the replicas that are lost, replaced and missing, and the capacity that they need."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping

from failover.forecast.dry_run import LossDryRun
from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.policy import Application, OnShortage, Policy, TrafficOrder, WorkloadRef
from failover.model.reasons import SHORTAGES
from failover.model.replicas import ReplicaMode
from failover.model.resources import Resources, total
from failover.model.values import replace
from failover.planner import plan
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import replica_requests

PLENTY = Resources(cpu_m=10**9, memory=10**15, pods=10**6)


def is_refused_for_capacity(part: ApplicationPlan) -> bool:
    return part.left_out is not None and part.left_out.code in SHORTAGES


def added_replicas(part: ApplicationPlan) -> Counter[WorkloadRef]:
    added = Counter[WorkloadRef]()
    for row in part.placements:
        added[row.workload] += max(0, row.after - row.before)
    return added


def unplaced_replicas(
    application: Application, part: ApplicationPlan, lost: Collection[ClusterName]
) -> Counter[WorkloadRef]:
    """The lost replicas that get no replacement. An application that is left out for a shortage gets none."""
    is_left_out = is_refused_for_capacity(part)
    left = part.lost if is_left_out else part.unplaced
    ran = Counter[WorkloadRef]()
    for row in part.placements if left else ():
        ran[row.workload] += row.before if row.cluster in lost else 0
    lacking = ran if is_left_out else ran - added_replicas(part)
    # A workload with a count for each cluster lacks replicas only if no cluster is left for it.
    workloads = sorted(application.workloads, key=lambda workload: workload.mode is ReplicaMode.EACH)
    unplaced = Counter[WorkloadRef]()
    for workload in workloads:
        unplaced[workload.ref] = min(lacking[workload.ref], left - unplaced.total())
    if workloads:  # the demand may exceed what the lost clusters were last seen to run
        unplaced[workloads[0].ref] += left - unplaced.total()
    return +unplaced


def shed_replicas(made: Plan, borrower: ApplicationName) -> Counter[tuple[ApplicationName, WorkloadRef]]:
    """The replicas that other applications give up for the borrower, and do not get back in another cluster."""
    shed = Counter[tuple[ApplicationName, WorkloadRef]]()
    for step in made.scales:
        if step.application == borrower and step.owner is not None:
            shed[step.owner, step.workload] += step.before - step.after
    return +shed


def placed_by_prescaling(run: LossDryRun, policy: Policy) -> dict[ApplicationName, ApplicationPlan]:
    """The applications whose small replicas fit beside those of higher tiers before anything is shed, each with that plan.

    A run that sheds writes off the free fragments of a cluster's nodes. Pre-scaling uses them, or else the next run.
    """
    parts = {part.application: part for part in run.by_hand.applications}
    if not any(part.sheds for part in parts.values()):
        return {}
    early = plan(run.snapshot, policy, replace(run.request, run_kind=RunKind.PREPARATION))
    return {
        part.application: part
        for part in early.applications
        if part.application in parts and part.left_out is None
        if part.unplaced < parts[part.application].unplaced
    }


def after_suspension(run: LossDryRun, policy: Policy, part: ApplicationPlan) -> ApplicationPlan:
    """The part as it ends if the application has adaptive traffic, and a cluster without replicas takes some over.

    The pre-scaling for the suspension comes first, and fills only clusters that are in DNS. The empty one gets the rest. For
    example, a plan for 4 + 4 replicas ends as 5 + 3 if the serving cluster can hold a fifth.
    """
    starts_cluster = any(row.after and not row.before for row in part.placements)
    if not starts_cluster or policy.application(part.application).traffic is not TrafficOrder.ADAPTIVE:
        return part
    request = replace(run.request, run_kind=RunKind.PREPARATION, applications=(part.application,))
    early = {
        (row.cluster, row.workload): row.after
        for early_part in plan(run.snapshot, policy, request).applications
        for row in early_part.placements
    }
    taken, rows = Counter[WorkloadRef](), []
    for row in sorted(part.placements, key=lambda row: not row.before):
        after = max(row.after, early.get((row.cluster, row.workload), 0))
        if not row.before:
            after = max(min(1, after), after - taken[row.workload])
        taken[row.workload] += after - row.after
        rows.append(replace(row, after=after))
    return replace(part, placements=tuple(rows))


def capacity_taken(fleet: FleetView, parts: Iterable[ApplicationPlan]) -> dict[ClusterName, Resources]:
    """The requests of the replicas that these parts add in each cluster."""
    taken = defaultdict[ClusterName, Counter[str]](Counter)
    for part in parts:
        if not part.placements:
            continue
        workloads = {one.ref: one for one in fleet.policy.application(part.application).workloads}
        for row in part.placements:
            state = fleet.state(row.cluster, row.workload)
            if row.after > row.before and state is not None:
                for name, amount in replica_requests(workloads[row.workload], state).amounts():
                    taken[row.cluster][name] += amount * (row.after - row.before)
    return {cluster: Resources.of(amounts) for cluster, amounts in taken.items()}


def capacity_needed(fleet: FleetView, policy: Policy, run: LossDryRun) -> dict[ClusterName, Resources]:
    """What each cluster must have free. If the replicas do not fit, the loss is planned again as if nodes were added at will."""
    parts = run.by_hand.applications
    if any(part.unplaced or part.sheds or is_refused_for_capacity(part) for part in parts):
        extended = {
            name: PLENTY.pods for state in fleet.states.values() for name, _ in state.requests.extended
        }
        plenty = Resources.of(PLENTY.by_name() | extended)
        clusters = tuple(replace(entry, assumed_free=plenty) for entry in policy.fleet.clusters)
        roomy = replace(
            policy,
            fleet=replace(policy.fleet, clusters=clusters),
            applications=tuple(replace(one, on_shortage=OnShortage.PARTIAL) for one in policy.applications),
        )
        parts = plan(run.snapshot, roomy, run.request).applications
    return capacity_taken(fleet, parts)


def tightest_resource(
    fleet: FleetView, free: Mapping[ClusterName, Resources], taken: Mapping[ClusterName, Resources]
) -> tuple[str, float]:
    """The resource with the least share left over the clusters in `free`, and that percent. ("", 0) if there are none."""
    nodes = [fleet.inventories[cluster].allocatable for cluster in free]
    new_nodes = [more for cluster in free if (more := fleet.entries[cluster].assumed_free)]
    available, used = total(list(free.values())).by_name(), total(list(taken.values())).by_name()
    shares = {
        name: min(1.0, max(0, available.get(name, 0) - used.get(name, 0)) / capacity)
        for name, capacity in total([*nodes, *new_nodes]).amounts()
        if capacity
    }
    tightest = min(shares, key=shares.__getitem__, default="")
    return tightest, round(100 * shares.get(tightest, 0.0), 1)
