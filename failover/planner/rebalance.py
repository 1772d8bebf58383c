"""Plans a rebalance: moves a limited number of running replicas to better clusters, on request or when a time window changes.

New replicas are ready before old ones stop (I10). A cluster that loses all of an application's replicas first leaves DNS, and
is emptied after the old TTL. A group is a set of workloads that must run in the same clusters.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fractions import Fraction

from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import WorkloadState
from failover.model.plan import ApplicationPlan, Placement
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.steps import Step
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.planner.clients.delisted import delisted_clusters, takeover_replicas
from failover.planner.clients.minimums import raise_to_minimums, within_maximums
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import service
from failover.planner.clients.sizing import PROVEN_LOAD, Purpose, replicas_needed, usual_load
from failover.planner.clients.usual_demand import usual_demand
from failover.planner.desired.overload import loads_of
from failover.planner.fleet_view import FleetView
from failover.planner.moves.claim_retention import kept_replicas_notes
from failover.planner.moves.losses import Eligibility, Loss, PlacementRequest, candidates, replica_requests
from failover.planner.placement.adapter import problem_of
from failover.planner.placement.eligibility import application_down_refusal, cordon_of
from failover.planner.placement.engine.problem import ReplicaCountReason
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.placement.new_nodes import new_nodes_note
from failover.planner.placement.result import placement_reason
from failover.planner.records.moved_records import Traffic, plan_traffic
from failover.planner.steps.builder import ApplicationSteps, Builder, Resize, ids
from failover.planner.target.lost_moves import emptied_by_lost_move
from failover.planner.target.target import current_targets
from failover.planner.together.groups import Group, Replicas, groups_of, runs_in_each
from failover.planner.together.rebalancing import (
    Opening,
    close_or_keep,
    is_movable,
    keep_one,
    open_preferred,
    within_group,
)

TEMPORARY_REFUSALS = frozenset({"not-healthy", "held-down", "application-down"})
"""The refusal codes for temporary conditions, which end without a policy change."""


@value_type
class Shift:
    """One workload in one cluster: replicas now and afterwards, and why."""

    workload: Workload
    state: WorkloadState
    cluster: ClusterName
    after: int
    reason: str
    rule: str
    would_change: str

    @property
    def more(self) -> int:
        return self.after - self.state.wanted

    def resize(self, reason: str) -> Resize:
        """Converts the shift to a resize. Leaves an autoscaler's minimum unchanged, because no failback would lower it after a
        rebalance.
        """
        return replace(Resize.of(self.cluster, self.state, self.after, reason), autoscaler=None)


def plan_rebalance(
    fleet: FleetView,
    applications: tuple[Application, ...],
    free: FreeCapacity,
    targets: Eligibility,
    moves: int,
) -> list[ApplicationSteps]:
    """Plans each application's moves, at most `moves` replicas in total, or says why the application is left out."""
    refusals = {
        one.name: refusal
        for one in applications
        if (
            refusal := _refuse_unready_clusters(fleet, one)
            or _refuse_while_suspended(fleet, one)
            or _refuse_while_prescaled(fleet, one)
        )
    }
    moving = [one for one in applications if one.name not in refusals]
    groups, savepoint = [group for one in moving for group in groups_of(fleet, one)], free.savepoint()
    opening = open_preferred(fleet, groups, free, targets, moves)
    changes = _all_changes(fleet, moving, groups, opening, free, targets, moves)
    free.rollback(savepoint)
    parts = {
        one.name: _with_notes(
            _plan_application(fleet, one, changes.get(one.name, ()), targets),
            (*opening.notes.get(one.name, ()), *kept_replicas_notes(fleet, one)),
            _on_new_nodes(changes.get(one.name, ()), free),
        )
        for one in sorted(moving, key=lambda one: one.tier)
    }
    return [parts.get(one.name) or _left_out(one, refusals[one.name]) for one in applications]


def _on_new_nodes(changes: Iterable[Shift], free: FreeCapacity) -> Counter[ClusterName]:
    """Reserves capacity for the added replicas in clusters that can add nodes, and counts the replicas that need new nodes."""
    found: Counter[ClusterName] = Counter()
    for one in changes:
        if one.more > 0 and free.grows(one.cluster):
            requests, rules = replica_requests(one.workload, one.state), one.state.scheduling
            fits = min(one.more, free.places(one.cluster, requests, rules))
            found[one.cluster] += free.take(one.cluster, requests, fits, rules)
    return found


def _with_notes(
    part: ApplicationSteps, notes: Sequence[str], new_nodes: Counter[ClusterName]
) -> ApplicationSteps:
    if part.plan.left_out is not None or not (notes or new_nodes):
        return part
    told = (*part.plan.notes, *notes, *new_nodes_note([new_nodes]))
    return replace(part, plan=replace(part.plan, notes=told, on_new_nodes=new_nodes.total()))


def _all_changes(
    fleet: FleetView,
    applications: list[Application],
    groups: list[Group],
    opening: Opening,
    free: FreeCapacity,
    targets: Eligibility,
    moves: int,
) -> dict[ApplicationName, tuple[Shift, ...]]:
    """Returns each application's replica changes. `opening` starts groups in preferred clusters; the engine plans the rest.

    Workloads that belong together stay together, and each cluster keeps a replica that answers its probe.
    """
    group_of = {ref: group for group in groups for ref in group.least}
    opened = opening.applied_to(fleet)
    cases = [
        within_group(opened, group, case, opening) if (group := group_of.get(case.workload.ref)) else case
        for one in applications
        for case in _placement_requests(opened, one, targets)
    ]
    changes = _solve_shifts(opened, cases, free, targets, moves - opening.moves) if cases else {}
    if "capacity-floor" not in fleet.request.overrides:
        changes = _fit_to_clients(opened, cases, changes, free, moves - opening.moves)
    by_engine = {(one.cluster, one.workload.ref): one for found in changes.values() for one in found}
    after = opening.replicas | {key: one.after for key, one in by_engine.items()}
    for cluster, ref in sorted(fleet.keep_one, key=str):
        keep_one(opened, cluster, ref, after)
    if fleet.keep_one:
        changes = {
            name: tuple(_keep_probe_replica(one, after) for one in found) for name, found in changes.items()
        }
    for group in groups:
        close_or_keep(opened, group, opening, after)
        name = group.application.name
        others = [one for one in changes.get(name, ()) if one.workload.ref not in group.least]
        changes[name] = (*others, *_group_changes(fleet, group, after, by_engine))
    return changes


def _fit_to_clients(
    fleet: FleetView,
    cases: Sequence[PlacementRequest],
    changes: Mapping[ApplicationName, tuple[Shift, ...]],
    free: FreeCapacity,
    moves: int,
) -> dict[ApplicationName, tuple[Shift, ...]]:
    """Corrects the engine's counts, so that each cluster keeps or gets the replicas for its share of the traffic."""
    shifts = {(one.cluster, one.workload.ref): one for found in changes.values() for one in found}
    for one in shifts.values():
        _reserve(free, one, one.more)
        moves -= max(0, one.more)
    for case in cases:
        ref = case.workload.ref
        rows = {one.cluster: one for one in changes.get(case.application.name, ()) if one.workload.ref == ref}
        least, kept = _least_for_clients(fleet, case, rows)
        after = {name: one.after for name, one in rows.items()}
        for name in sorted(kept):  # the clusters that would grow most get fewer instead
            while 0 < after[name] < kept[name]:
                most = max(rows, key=lambda other: after[other] - rows[other].state.wanted)
                if after[most] <= rows[most].state.wanted:
                    break
                after[name], after[most], moves = after[name] + 1, after[most] - 1, moves + 1
        for name, count in least.items():
            fits = _reserve(free, rows[name], count - after[name]) if name in case.candidates else 0
            least[name] = min(max(count, kept[name]), after[name] + fits)
        for name, count in raise_to_minimums(case.workload, after, least, moves=moves).items():
            moves -= max(0, count - after[name])
            if count != rows[name].after:
                one = replace(rows[name], after=count, rule="capacity-floor", would_change="")
                shifts[name, ref] = replace(one, reason=_traffic_share_reason(one))
    return {
        name: tuple(shifts[one.cluster, one.workload.ref] for one in found) for name, found in changes.items()
    }


def _reserve(free: FreeCapacity, shift: Shift, replicas: int) -> int:
    """Reserves capacity for as many of these replicas as fit, and returns that number."""
    if replicas <= 0:
        return 0
    requests, rules = replica_requests(shift.workload, shift.state), shift.state.scheduling
    fits = min(replicas, free.places(shift.cluster, requests, rules))
    free.take(shift.cluster, requests, fits, rules)
    return fits


def _traffic_share_reason(change: Shift) -> str:
    if change.more < 0:
        return (
            f"gives only {-change.more} of its replicas to other clusters: the rest are "
            "kept for this cluster's share of the traffic"
        )
    return "each cluster keeps the replicas needed for its share of the traffic"


def _least_for_clients(
    fleet: FleetView, case: PlacementRequest, rows: Mapping[ClusterName, Shift]
) -> tuple[dict[ClusterName, int], dict[ClusterName, int]]:
    """Returns the replicas below which each cluster is overloaded afterwards, and how many of its running replicas it keeps.

    For example, two clusters with 6 replicas each get half of the clients each. Weights of 5 and 1 leave them as they are. If the
    policy states a low load, they give 7 and 5.
    """
    application, clients = case.application, clients_in(fleet, case.application)
    running = {name: one.state.wanted for name, one in rows.items()}
    need = replace(need_of(fleet, application, case.workload).without_mesh, load=usual_load(application))
    now = service(clients, need, running, floor=application.floor)
    if not now.needed:
        return {}, {}
    shares = dict(clients.baseline_shares({name: one.after for name, one in rows.items()}))
    for name in delisted_clusters(fleet, application, case.workload) & now.shares.keys() & rows.keys():
        shares[name] = now.shares[name]
    at_baseline = service(clients, need, need.resting, floor=application.floor)
    usual = need.usual or {name: count for name, count in at_baseline.ready.items() if count}
    demand = usual_demand(clients, need, at_baseline, usual)
    proven = usual_demand(clients, replace(need, load=PROVEN_LOAD), at_baseline, usual)
    least = {
        name: replicas_needed(application, share * demand, Purpose.PLANNED, proven=share * proven)
        for name, share in shares.items()
    }
    estimated = {name: replicas_needed(application, share * demand) for name, share in shares.items()}
    is_overloaded = any(0 < running.get(name, 0) < count for name, count in estimated.items())
    if is_overloaded and sum(least.values()) > sum(running.values()):
        # Not every cluster can have its proven count, so all share the shortage.
        least = {
            name: max(estimated[name], count * sum(running.values()) // sum(least.values()))
            for name, count in least.items()
        }
    takeover = takeover_replicas(fleet, application, case.workload, shares)
    return within_maximums(case.workload, least), {
        name: count
        if count < replicas_needed(application, now.needed.get(name, Fraction()))
        else min(count, max(least.get(name, 0), takeover.get(name, 0)))
        for name, count in running.items()
    }


def _keep_probe_replica(change: Shift, after: Replicas) -> Shift:
    number = after[change.cluster, change.workload.ref]
    if number == change.after:
        return change
    reason = "one replica stays in each cluster whose health probe or API server depends on this workload"
    return replace(change, after=number, reason=reason, rule="probe", would_change="")


def _group_changes(
    fleet: FleetView,
    group: Group,
    after: Replicas,
    by_engine: Mapping[tuple[ClusterName, WorkloadRef], Shift],
) -> Iterator[Shift]:
    """One row for each workload of a group in each cluster; with the engine's reason where the engine decided."""
    for workload in group.workloads:
        for cluster in group.clusters:
            key, state = (cluster, workload.ref), fleet.state(cluster, workload.ref)
            if state is None or not fleet.carries(cluster):
                continue
            number, known = after.get(key, state.wanted), by_engine.get(key)
            if not number and not state.wanted and not group.least[workload.ref]:
                continue
            if known is not None and (known.after, known.state.wanted) == (number, state.wanted):
                yield known
                continue
            reason = "the application's workloads stay together"
            yield Shift(
                workload=workload,
                state=state,
                cluster=cluster,
                after=number,
                reason=reason,
                rule="together",
                would_change="",
            )


def _refuse_unready_clusters(fleet: FleetView, application: Application) -> Refusal | None:
    """Refuses if a cluster of the application cannot be read, or was emptied by a run that is missing from the journal."""
    if emptied := join_abbreviated(emptied_by_lost_move(fleet, application)):
        forgotten = Refusal(
            code="not-serving",
            sentence=f"cluster {emptied} was emptied by an earlier run that is missing from the journal; run "
            f"`failover sync {application.name}` first to restore the replicas",
            application=application.name,
            overridable=True,
        )
        if not fleet.overridden(forgotten):
            return forgotten
    unseen = [
        rule.cluster
        for workload in application.workloads
        for rule in workload.placement
        if not (fleet.fresh(rule.cluster) and fleet.control_is_up(rule.cluster))
    ]
    if not unseen:
        return None
    names = ", ".join(sorted(set(unseen)))
    refusal = Refusal(
        code="not-serving",
        sentence=f"{names} is unreachable or has no recent inventory; rebalancing waits "
        "until every cluster of the application can be read",
        evidence=tuple(f"{cluster}={fleet.kind(cluster)}" for cluster in sorted(set(unseen))),
        application=application.name,
        overridable=True,
    )
    return None if fleet.overridden(refusal) else refusal


def _refuse_while_suspended(fleet: FleetView, application: Application) -> Refusal | None:
    """Refuses while an address is suspended: replicas would move to a cluster that has no clients."""
    if not (suspended := fleet.suspended(application)):
        return None
    refusal = Refusal(
        code="incident",
        sentence=f"the address of {join_abbreviated(suspended)} is suspended for {application.name}. Rebalance after it has returned",
        application=application.name,
        overridable=True,
    )
    return None if fleet.overridden(refusal) else refusal


def _refuse_while_prescaled(fleet: FleetView, application: Application) -> Refusal | None:
    """Refuses while pre-scaled replicas run. The rebalance would divide those too, and their later removal would undo the planned
    division.

    A cluster that is scaled too low is the exception: it fails until it gets replicas, so the pre-scaling would never end.
    """
    holding = sorted(
        {
            rule.cluster
            for workload in application.workloads
            for rule in workload.placement
            if application.name in fleet.snapshot.suspected and fleet.spare(rule.cluster, workload.ref)
        }
    )
    refusal = Refusal(
        code="incident",
        sentence=(
            f"replicas of {application.name} that were pre-scaled for a suspected outage still "
            f"run in {join_abbreviated(holding)}. Rebalancing waits until the controller removes them; "
            f"`failover sync {application.name}` removes them now"
        ),
        application=application.name,
        overridable=True,
    )
    if not holding or _scaled_too_low(fleet, application).difference(holding):
        return None
    return None if fleet.overridden(refusal) else refusal


def _scaled_too_low(fleet: FleetView, application: Application) -> set[ClusterName]:
    """The clusters that are overloaded although all their replicas are ready."""
    loads = loads_of(fleet, application, current_targets(fleet, application, frozenset()))
    return {
        one.cluster
        for ref, load in loads.items()
        for one in load.overloaded
        if one.ready >= fleet.states[one.cluster, ref].wanted
    }


def _placement_requests(
    fleet: FleetView, application: Application, targets: Eligibility
) -> list[PlacementRequest]:
    """The workloads whose replicas may move one by one."""
    found = []
    for workload in application.workloads:
        if not is_movable(fleet, workload) or runs_in_each(fleet, workload):
            continue
        found.append(
            PlacementRequest(
                application=application,
                workload=workload,
                loss=Loss(replicas=0, demand=0, kept=0, unknown=False),
                single=False,
                candidates=candidates(fleet, application, workload, targets, {}),
            )
        )
    return found


def _solve_shifts(
    fleet: FleetView, cases: list[PlacementRequest], free: FreeCapacity, targets: Eligibility, moves: int
) -> dict[ApplicationName, tuple[Shift, ...]]:
    from failover.planner.placement.engine.solve import solve

    solution = solve(problem_of(fleet, cases, free, targets, moves=moves))
    found: dict[ApplicationName, list[Shift]] = {}
    for case in cases:
        totals = solution.placed(case.key)
        for rule in sorted(case.workload.placement, key=lambda rule: rule.cluster):
            state = fleet.state(rule.cluster, case.workload.ref)
            if state is None or not fleet.carries(rule.cluster):
                continue
            reason, bound, change = _explain_count(
                fleet, case, rule.cluster, solution.why(case.key, rule.cluster), targets
            )
            found.setdefault(case.application.name, []).append(
                Shift(
                    workload=case.workload,
                    state=state,
                    cluster=rule.cluster,
                    after=totals.get(rule.cluster, 0),
                    reason=reason,
                    rule=bound,
                    would_change=change,
                )
            )
    return {name: tuple(rows) for name, rows in found.items()}


def _explain_count(
    fleet: FleetView,
    case: PlacementRequest,
    cluster: ClusterName,
    why: ReplicaCountReason,
    targets: Eligibility,
) -> tuple[str, str, str]:
    """Returns (message, deciding rule, what would change the count). For an ineligible cluster, the planner's reason is used."""
    refusal = targets.get(cluster) or application_down_refusal(fleet, case.application, cluster)
    if refusal is not None and why.rule not in ("moved", "closed"):
        return refusal.sentence, refusal.code, ""
    return why.sentence, why.rule, why.would_change


def _left_out(application: Application, refusal: Refusal) -> ApplicationSteps:
    return ApplicationSteps(
        plan=ApplicationPlan(application=application.name, mode=application.mode, left_out=refusal)
    )


def _plan_application(
    fleet: FleetView, application: Application, changes: tuple[Shift, ...], targets: Eligibility
) -> ApplicationSteps:
    moved = sum(change.more for change in changes if change.more > 0)
    running = sum(change.state.wanted for change in changes)
    changed = any(change.more for change in changes)
    if (refusal := _refuse_temporary_outage(fleet, application, changes, targets)) is not None:
        return _left_out(application, refusal)
    traffic = _plan_dns_changes(fleet, application, changes, targets) if changed else Traffic()
    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        left_out=traffic.refusal,
        notes=(*traffic.notes, *_kept_for_clients_notes(application, changes)),
        placements=tuple(_placement_row(change) for change in changes),
        records=() if traffic.refusal else tuple(change for _, change in traffic.changes),
        record_zones=() if traffic.refusal else tuple(zone for zone, _ in traffic.changes),
        lost=moved,
        replaced=0 if traffic.refusal else moved,
        demand=min(running, sum(change.after for change in changes)),
        capacity_after=sum(change.after for change in changes),
    )
    if traffic.refusal is not None or not changed:
        return ApplicationSteps(plan=part)
    return ApplicationSteps(plan=part, steps=_steps(fleet, application, changes, traffic))


def _kept_for_clients_notes(application: Application, changes: Sequence[Shift]) -> Iterator[str]:
    """Says why the weights are not reached, and what would move more."""
    if not any(change.rule == "capacity-floor" and change.more <= 0 for change in changes):
        return
    if application.load.utilisation:
        limit = (
            "a cluster gives a quarter of its replicas at most, as far as the stated `load` allows, "
            "and more after half an hour without errors"
        )
    else:
        limit = (
            "each cluster keeps the replicas that its clients have had; "
            "to move more, state the Application's `load`, or change the DNS weights"
        )
    yield f"the placement is not reached: {limit}"


def _refuse_temporary_outage(
    fleet: FleetView, application: Application, changes: tuple[Shift, ...], targets: Eligibility
) -> Refusal | None:
    """Refuses to take replicas from a temporarily ineligible cluster, for example one that is held down after it flapped.

    The engine empties every cluster that may take no replicas. A rebalance changes the baseline, so no failback would refill
    the cluster.
    """
    for cluster in sorted({change.cluster for change in changes if change.more < 0}):
        cause = targets.get(cluster) or application_down_refusal(fleet, application, cluster)
        if (
            cause is None
            or cause.code not in TEMPORARY_REFUSALS
            or cordon_of(fleet.entries[cluster], fleet.snapshot.cordons)
        ):
            continue
        refusal = Refusal(
            code="not-serving",
            sentence=f"{cause.sentence}; rebalancing waits until the cluster is eligible again. "
            "To empty the cluster permanently, cordon it first",
            evidence=cause.evidence,
            application=application.name,
            overridable=True,
        )
        if not fleet.overridden(refusal):
            return refusal
    return None


def _placement_row(change: Shift) -> Placement:
    held = change.state.wanted
    word = f"keeps {held}, takes {change.more}" if change.more > 0 else f"keeps {held}"
    reason = placement_reason(word, change.reason)
    return Placement(
        workload=change.workload.ref,
        cluster=change.cluster,
        before=change.state.wanted,
        after=change.after,
        ready=min(change.state.ready, change.state.wanted),
        reason=reason,
        rule=change.rule,
        would_change=change.would_change,
    )


def _plan_dns_changes(
    fleet: FleetView, application: Application, changes: tuple[Shift, ...], targets: Eligibility
) -> Traffic:
    """Plans the DNS changes: emptied clusters are removed, and clusters that now run all of the application's workloads are added."""
    after: dict[ClusterName, list[int]] = {}
    for change in changes:
        after.setdefault(change.cluster, []).append(change.after)
    shrunk = {change.cluster for change in changes if change.more < 0}
    emptied = frozenset(cluster for cluster in shrunk if not any(after[cluster]))
    added = frozenset(change.cluster for change in changes if change.more > 0)

    def takes_traffic(cluster: ClusterName) -> bool:
        return targets.get(cluster) is None and cluster in added and all(after[cluster])

    return plan_traffic(replace(fleet, sources=emptied), application, added, takes_traffic)


def _steps(
    fleet: FleetView, application: Application, changes: tuple[Shift, ...], traffic: Traffic
) -> tuple[Step, ...]:
    """Returns the steps: add replicas, wait until they are ready, change DNS, wait for the old TTL, then remove the surplus."""
    build = Builder(application=application.name)
    grow = build.grow(
        change.resize(f"takes {change.more} of the workload's replicas to rebalance the clusters")
        for change in changes
        if change.more > 0
    )
    ready = build.wait_ready(
        "balanced",
        [
            (change.cluster, change.workload.ref, change.after)
            for change in changes
            if (change.more > 0 if grow else change.after)
        ],
        needs=ids(grow),
        reason="new replicas must be ready before others stop",
    )
    records = build.change_zones(
        fleet, traffic.changes, (ready.id,), "send traffic to the clusters that now run the replicas"
    )
    if records:
        records.append(build.wait_for_old_ttl(records, needs=(ready.id,), names=application.dns))
    surplus = (
        change.resize(f"removes {-change.more} replicas that now run in other clusters")
        for change in changes
        if change.more < 0
    )
    return (*grow, ready, *records, *build.release(surplus, ids(records[-1:] or [ready])))
