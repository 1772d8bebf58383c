"""Plans one application's move away from failed or drained clusters (the `sources`), or explains why it is left out.

The replicas are already placed, and a `Move` holds the result for one workload. `plan_relocation` has four stages:

1. Choose the workloads that move. Single writers, and workloads that stay with their data, may not.
2. Plan the DNS changes, and check that enough replicas remain for them.
3. Decide whether the rest goes ahead although something is held back.
4. Order the steps, and describe the result.
"""

from collections.abc import Iterable

from failover.model.ids import ClusterName
from failover.model.owned_names import no_dns_warning
from failover.model.plan import AWAITS_FAILBACK, ApplicationPlan, Placement, RunKind
from failover.model.policy import Application, WorkloadRef
from failover.model.reasons import DELETES_CLAIMS, STARTS_EMPTY, Refusal
from failover.model.steps import ScaleStep, Step
from failover.model.values import replace, value_type
from failover.planner.clients.move_rules import MoveRules, rules_for_outage
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import need_during_drain, service
from failover.planner.fleet_view import FleetView
from failover.planner.moves.claim_retention import stays_for_its_claims
from failover.planner.moves.empty_starts import StrandedWorkloads, stranded_workloads
from failover.planner.moves.losses import Eligibility, PlacementRequest
from failover.planner.moves.move_refusals import LeastReplicas, shortage_refusal, single_writer_refusal
from failover.planner.moves.moved_traffic import moved_traffic
from failover.planner.moves.step_order import StepOrder, running_sources
from failover.planner.moves.volumes import (
    empty_volume_warning,
    has_local_data,
    stays_with_its_data,
)
from failover.planner.placement.adapter import JointPlacement
from failover.planner.placement.new_nodes import new_nodes_note
from failover.planner.placement.result import Move, move_of
from failover.planner.records.moved_records import Traffic
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.together.groups import published_in

KEEP_DATA = (STARTS_EMPTY, DELETES_CLAIMS)
"""The rules that keep a workload with its data, while a drain moves the application's other workloads."""


@value_type
class _Workloads:
    """`listed`: those that get rows in the plan. `moving`: those of them that move. `refusals`: why others stay."""

    listed: tuple[Move, ...]
    moving: tuple[Move, ...]
    refusals: tuple[Refusal | None, ...]
    all_stay: bool


@value_type
class _Clients:
    """`moving`: the moves, counting only the replicas that clients reach after the DNS changes (`traffic`)."""

    traffic: Traffic
    moving: tuple[Move, ...]
    starved: LeastReplicas
    shortage: Refusal | None


def plan_relocation(
    fleet: FleetView,
    application: Application,
    cases: tuple[PlacementRequest, ...],
    placed: JointPlacement,
    targets: Eligibility,
) -> ApplicationSteps:
    """Plan the move of one application off the sources. `cases`: its workloads, as placed in `placed`."""
    workloads = _choose_workloads(
        fleet, application, tuple(move_of(fleet, case, placed, targets) for case in cases)
    )
    rules = _rules_for(fleet, application, workloads.moving)
    clients = _move_clients(fleet, application, rules, cases, workloads, targets)
    traffic, moving = clients.traffic, clients.moving

    refusals = (*workloads.refusals, clients.shortage, traffic.refusal, *traffic.held_back)
    held_back = tuple(dict.fromkeys(refusal for refusal in refusals if refusal is not None))
    order = StepOrder(
        fleet=fleet,
        application=application,
        rules=rules,
        moves=moving,
        traffic=traffic,
        sheds=placed.sheds.get(application.name, ()),
        placed_elsewhere=placed.placed_elsewhere.get(application.name, ()),
    )
    steps = order.steps() if _goes_ahead(fleet, rules, workloads, clients, held_back) else ()
    # A planned move whose other workloads stay with their data is no refusal, even if nothing is left to do.
    is_complete = not held_back or _only_data_stays(fleet, workloads, traffic, held_back)

    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        notes=(*(note for move in workloads.listed for note in move.notes), *traffic.notes),
        placements=_with_sources(
            fleet, _placement_rows(fleet, application, workloads.listed, traffic), steps
        ),
        lost=sum(move.loss.replicas + move.stood_in + move.spares_shed for move in moving),
        replaced=sum(move.replaced + move.stood_in for move in moving),
        unplaced=sum(move.unplaced + move.spares_shed for move in moving),
        demand=sum(move.loss.demand for move in moving),
        capacity_after=sum(move.capacity for move in moving),
        capacity_lost=sum(move.capacity_lost for move in moving),
    )
    if steps or is_complete:
        new_nodes = [placed.on_new_nodes.get(case.key, {}) for case in cases]
        notes = (
            *part.notes,
            *_warnings(fleet, rules, moving),
            *order.notes(),
            *new_nodes_note(new_nodes),
            *_warn_without_dns(fleet, application, steps),
            *_writers_kept(fleet, workloads.listed),
        )
        part = replace(
            part,
            notes=notes,
            sheds=order.sheds,
            records=tuple(change for _, change in traffic.changes),
            record_zones=tuple(zone for zone, _ in traffic.changes),
            held_back=held_back,
            on_new_nodes=sum(sum(counts.values()) for counts in new_nodes),
        )
    else:
        part = replace(part, left_out=held_back[0])
    return ApplicationSteps(
        plan=replace(part, notes=tuple(dict.fromkeys(part.notes))),
        steps=steps,
        starved=clients.starved,
        spares_shed=sum(move.spares_shed for move in moving),
    )


def _choose_workloads(fleet: FleetView, application: Application, moves: tuple[Move, ...]) -> _Workloads:
    writers = single_writer_refusal(fleet, application, moves)
    stranded = stranded_workloads(fleet, application)
    all_stay = stranded is not None and stranded.hold_application
    return _Workloads(
        listed=_without_stranded(moves, stranded),
        moving=() if all_stay else _without_stranded(_movable_workloads(fleet, moves, writers), stranded),
        refusals=(stranded.refusal if stranded else None, writers),
        all_stay=all_stay,
    )


def _rules_for(fleet: FleetView, application: Application, moving: tuple[Move, ...]) -> MoveRules:
    return rules_for_outage(
        application,
        [need_of(fleet, application, move.workload).load for move in moving if not move.single],
        lost=sum(move.loss.replicas for move in moving),
        demand=sum(move.loss.demand for move in moving),
        failing_percent=fleet.request.failing_percent,
    )


def _move_clients(
    fleet: FleetView,
    application: Application,
    rules: MoveRules,
    cases: tuple[PlacementRequest, ...],
    workloads: _Workloads,
    targets: Eligibility,
) -> _Clients:
    moving = workloads.moving
    if application.workloads and not moving:
        traffic = Traffic()  # the clients stay with the workloads
    else:
        traffic = moved_traffic(fleet, application, rules, cases, workloads.listed, targets)
    without_traffic = frozenset[ClusterName]().union(*(case.without_traffic for case in cases))
    if without_traffic and (traffic.changes or not application.dns):
        moving = tuple(move.without(without_traffic) for move in moving)
    moving, starved = _count_reached_replicas(fleet, application, rules, moving, traffic)
    shortage = None
    if not _is_settled(moving, traffic):
        shortage = shortage_refusal(
            fleet,
            application,
            rules,
            moving,
            targets=targets,
            without_traffic=without_traffic,
            starved=starved,
        )
    if shortage is not None and fleet.unplanned and not rules.holds:
        # The replicas that fit start anyway. Only the clients wait.
        traffic = Traffic(notes=traffic.notes, refusal=shortage, held_back=traffic.held_back)
    return _Clients(traffic=traffic, moving=moving, starved=starved, shortage=shortage)


def _goes_ahead(
    fleet: FleetView,
    rules: MoveRules,
    workloads: _Workloads,
    clients: _Clients,
    held_back: tuple[Refusal, ...],
) -> bool:
    """Whether the changes that nothing blocks are made."""
    if not held_back:
        return True
    if workloads.all_stay or (clients.shortage is not None and rules.holds):
        return False
    if fleet.unplanned:
        # Scaling needs no DNS, a DNS change needs no API server, and nothing waits for a single writer.
        return True
    return _only_data_stays(fleet, workloads, clients.traffic, held_back)


def _only_data_stays(
    fleet: FleetView, workloads: _Workloads, traffic: Traffic, held_back: tuple[Refusal, ...]
) -> bool:
    """A drain moves everything or nothing, except for workloads with data, and replicas that a fixed AAAA record needs."""
    if fleet.unplanned or workloads.all_stay:
        return False
    of_ipv6 = dict(traffic.ipv6_stays)
    return all(refusal.code in KEEP_DATA or refusal in of_ipv6 for refusal in held_back)


def _without_stranded(moves: tuple[Move, ...], stranded: StrandedWorkloads | None) -> tuple[Move, ...]:
    """While the rest moves, stranded workloads get no row in the plan, or the guards would wait for their replacements."""
    if stranded is None or stranded.hold_application:
        return moves
    return tuple(move for move in moves if move.workload not in stranded.workloads)


def _movable_workloads(
    fleet: FleetView, moves: tuple[Move, ...], writers: Refusal | None
) -> tuple[Move, ...]:
    """Returns `moves` without the single writers that stay and the workloads bound to them."""
    if writers is None and fleet.request.keep_running:
        return tuple(move for move in moves if not move.single)
    if writers is None or not (fleet.unplanned or writers.code in KEEP_DATA):
        return moves
    if fleet.unplanned:
        return tuple(move for move in moves if not (move.single or move.bound))
    staying = [
        move
        for move in moves
        if move.single
        and (stays_with_its_data(fleet, move.workload) or stays_for_its_claims(fleet, move.workload))
    ]
    binds = any(move.bound for move in staying)
    return tuple(move for move in moves if move not in staying and not (move.bound and binds))


def _count_reached_replicas(
    fleet: FleetView, application: Application, rules: MoveRules, moves: tuple[Move, ...], traffic: Traffic
) -> tuple[tuple[Move, ...], LeastReplicas]:
    """Returns the moves, counting only replicas that clients reach after the DNS changes, and the clusters left with too few
    replicas.
    """
    if not traffic.changes or traffic.held_back:
        return moves, {}
    clients = clients_in(fleet, application)
    changed = clients.after(traffic.changes)
    found, starved = list[Move](), dict[WorkloadRef, dict[ClusterName, int]]()
    # A standby inherits the whole weight of a lost cluster, so it needs its replicas however badly those clients were served.
    to_standby = fleet.unplanned and changed.has_raised_standby
    for move in moves:
        need = need_of(fleet, application, move.workload, move.loss.demand)
        after = service(changed, need, dict(move.credited), floor=rules.floor)
        before = service(
            clients, need, {row.cluster: row.ready for row in move.placements}, floor=rules.floor
        )
        whole = need if fleet.unplanned else need_during_drain(clients, need, fleet.sources)
        reached = after if whole is need else service(changed, whole, dict(move.credited), floor=rules.floor)
        lacking = reached.starved(None if to_standby else before)
        if short := {name: least for name, least in lacking.items() if fleet.credited(name)}:
            starved[move.workload.ref] = short
        found.append(move.serving(after))
    return tuple(found), starved


def _warn_without_dns(fleet: FleetView, application: Application, steps: tuple[Step, ...]) -> tuple[str, ...]:
    """The warning for a move that changes no DNS name."""
    moves = bool(steps) and fleet.request.run_kind is not RunKind.PREPARATION
    if not moves or application.dns:
        return ()
    if fleet.request.run_kind is not RunKind.DRAIN:
        return (no_dns_warning(application.name),)
    first = f"take {', '.join(sorted(fleet.sources))} out of the application's load balancer"
    return (
        (
            f"this drain moves no clients of {application.name}, which has no `dns` in the "
            f"policy. If the application has clients, first {first}"
        ),
    )


def _writers_kept(fleet: FleetView, moves: Iterable[Move]) -> list[str]:
    """Names the single writers that `--keep-running` leaves in the sources."""
    return [
        f"workload {move.workload.ref} must never run twice (single writer), so "
        f"it is not moved and keeps running in {source}"
        for move in moves
        if move.single and fleet.request.keep_running
        for source in running_sources(fleet, move)
    ]


def _is_settled(moves: tuple[Move, ...], traffic: Traffic) -> bool:
    """Nothing is left to replace and no DNS name changes, so a shortage has nothing to forbid."""
    return not traffic.changes and not any(move.loss.replicas or move.loss.unknown for move in moves)


def _warnings(fleet: FleetView, rules: MoveRules, moves: tuple[Move, ...]) -> tuple[str, ...]:
    """Return the plan's warnings about unreplaced replicas, single writers, and sources that cannot be scaled down."""
    notes = []
    for move in moves:
        if move.unplaced:
            notes.append(
                f"{move.unplaced} of {move.loss.replicas} lost replicas of {move.workload.ref} cannot be replaced"
            )
        if move.below_floor(rules.floor):
            minimum = f"the minimum of {rules.floor} %" + (" (`floor`)" if rules.is_policy else "")
            notes.append(
                f"workload {move.workload.ref} is left with {move.capacity} of {move.demand} needed replicas, below "
                f"{minimum}; its traffic moves anyway"
            )
        if move.single and has_local_data(fleet, move.workload):
            notes += (empty_volume_warning(move.workload, one.cluster) for one in move.additions)
        if move.single and move.loss.replicas:
            for source in running_sources(fleet, move):
                if not fleet.control_is_up(source):
                    notes.append(
                        f"cluster {source} is unreachable and may still run the old instance of "
                        f"{move.workload.ref}, a workload that must never run twice"
                    )
    if lost := sum(move.capacity_lost for move in moves):
        total = lost + sum(move.capacity for move in moves if move.capacity_lost)
        notes.append(
            f"workloads with a fixed count per cluster (`replicas: each`) lose {lost} of their {total} replicas, "
            f"which are not replaced: {round(100 * lost / total)} % of their capacity is lost"
        )
    away = [source for source in sorted(fleet.sources) if not fleet.control_is_up(source)]
    if away and any(move.loss.replicas or move.capacity_lost for move in moves):
        notes.append(
            f"cluster {', '.join(away)} cannot be scaled down now; if the cluster returns, its old "
            "replicas will run in addition to those in the other clusters"
        )
    return tuple(notes)


def _placement_rows(
    fleet: FleetView, application: Application, moves: tuple[Move, ...], traffic: Traffic
) -> tuple[Placement, ...]:
    """Return the rows of all moves, and mark those of clusters that await their failback and stay out of DNS.

    Without the mark, such a cluster would count as used again, and another cluster's failback would publish it.
    """
    rows = tuple(row for move in moves for row in move.placements)
    away = {name for name, of in fleet.snapshot.away if of == application.name} - fleet.sources
    if not (away and application.dns):
        return rows
    away -= published_in(fleet, application, traffic.changes)
    reason = "keeps its replicas, but gets no clients until its failback"
    return tuple(
        replace(row, rule=AWAITS_FAILBACK, reason=reason, would_change="")
        if row.cluster in away and row.after == row.before > 0
        else row
        for row in rows
    )


def _with_sources(
    fleet: FleetView, placements: tuple[Placement, ...], steps: tuple[Step, ...]
) -> tuple[Placement, ...]:
    """Return the placement rows, updated with the replica counts to which the steps scale the sources down."""
    after = {
        (step.cluster, step.workload): step.after
        for step in steps
        if isinstance(step, ScaleStep) and step.cluster in fleet.sources
    }
    if not after:
        return placements
    return tuple(
        replace(row, after=after[(row.cluster, row.workload)], reason="source: stopped")
        if (row.cluster, row.workload) in after
        else row
        for row in placements
    )
