"""Plans one application's move away from failed or drained clusters (the `sources`), or explains why it is left out.

The replicas are already placed, and a `Move` holds the result for one workload. This file adds the DNS changes and the
refusals, for example when too few replicas would remain: the `floor` is the required percentage of the replicas that clients
need.

A single writer (`single`) is a workload that must never run twice; `bound` workloads must run in its cluster. `targets` maps
each cluster to the reason why it may take no replicas, or to None.
"""

from collections.abc import Collection, Iterable, Mapping

from failover.model.ids import ClusterName
from failover.model.owned_names import no_dns_warning
from failover.model.plan import AWAITS_FAILBACK, ApplicationPlan, Placement, RunKind
from failover.model.policy import Application, OnShortage, WorkloadRef, Writers
from failover.model.reasons import DELETES_CLAIMS, KEEPS_WRITER, STARTS_EMPTY, Refusal
from failover.model.steps import ScaleStep, Step
from failover.model.text import counted
from failover.model.values import replace
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.ready_threshold import with_floor_for_partial_outage
from failover.planner.clients.service import need_during_drain, service
from failover.planner.fleet_view import FleetView
from failover.planner.moves.claim_retention import refusal_for_claims, stays_for_its_claims, stops_in_sources
from failover.planner.moves.empty_starts import StrandedWorkloads, stranded_workloads
from failover.planner.moves.losses import Eligibility, PlacementRequest
from failover.planner.moves.moved_traffic import moved_traffic
from failover.planner.moves.step_order import StepOrder, running_sources
from failover.planner.moves.volumes import (
    empty_volume_warning,
    has_local_data,
    loss_refusal,
    needs_accepted_loss,
    refusal_for_data,
    stays_with_its_data,
)
from failover.planner.placement.adapter import JointPlacement
from failover.planner.placement.eligibility import closed_to_drain
from failover.planner.placement.new_nodes import new_nodes_note
from failover.planner.placement.result import Move, move_of
from failover.planner.records.record_changes import Traffic
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.together.groups import published_in

LeastReplicas = Mapping[WorkloadRef, Mapping[ClusterName, int]]

KEEP_DATA = (STARTS_EMPTY, DELETES_CLAIMS)
"""The rules that keep a workload with its data, while a drain moves the application's other workloads."""


def plan_relocation(
    fleet: FleetView,
    application: Application,
    cases: tuple[PlacementRequest, ...],
    placed: JointPlacement,
    targets: Eligibility,
) -> ApplicationSteps:
    """Plan the move of one application off the sources. `cases`: its workloads, as placed in `placed`.

    After a loss, blocked changes are held back with a reason and the rest proceed: scaling does not need DNS, DNS changes need
    no API server, and nothing waits for a single writer. A drain moves everything or nothing, except for a workload that
    stays with its data, and for replicas that an unchangeable AAAA record needs.
    """
    moves = tuple(move_of(fleet, case, placed, targets) for case in cases)
    writers = _single_writer_refusal(fleet, application, moves)
    stranded = stranded_workloads(fleet, application)
    stays_whole = stranded is not None and stranded.hold_application
    moving = () if stays_whole else _without_stranded(_movable_workloads(fleet, moves, writers), stranded)
    moves = _without_stranded(moves, stranded)
    application = _with_floor_for_moves(fleet, application, moving)
    only_writers = bool(application.workloads) and not moving
    traffic = Traffic() if only_writers else moved_traffic(fleet, application, cases, moves, targets)
    without_traffic = frozenset[ClusterName]().union(*(case.without_traffic for case in cases))
    if without_traffic and (traffic.changes or not application.dns):
        moving = tuple(move.without(without_traffic) for move in moving)
    moving, starved = _count_reached_replicas(fleet, application, moving, traffic)
    shortage = (
        None
        if _is_settled(moving, traffic)
        else _shortage_refusal(fleet, application, moving, targets, without_traffic)
        or _unless_overridden(fleet, _refuse_overload(fleet, application, moving, starved))
    )
    if shortage is not None and fleet.unplanned and application.on_shortage is not OnShortage.HOLD:
        traffic = Traffic(notes=traffic.notes, refusal=shortage, held_back=traffic.held_back)
    for_data = None if stranded is None else stranded.refusal
    held_back = _distinct(for_data, writers, shortage, traffic.refusal, *traffic.held_back)
    holds = stays_whole or (shortage is not None and application.on_shortage is OnShortage.HOLD)
    sheds = placed.sheds.get(application.name, ())
    elsewhere = placed.placed_elsewhere.get(application.name, ())
    order = StepOrder(
        fleet=fleet,
        application=application,
        moves=moving,
        traffic=traffic,
        sheds=sheds,
        placed_elsewhere=elsewhere,
    )
    of_ipv6 = dict(traffic.ipv6_stays)
    only_part_stays = bool(held_back) and all(
        refusal.code in KEEP_DATA or refusal in of_ipv6 for refusal in held_back
    )
    goes_on = only_part_stays and not (fleet.unplanned or stays_whole)
    steps = () if held_back and (holds or not (fleet.unplanned or goes_on)) else order.steps()
    new_nodes = [placed.on_new_nodes.get(case.key, {}) for case in cases]
    left_out = held_back[0] if held_back and not (steps or goes_on) else None
    notes = [*(note for move in moves for note in move.notes), *traffic.notes]
    if left_out is None:
        notes += (*_warnings(fleet, application, moving), *order.notes(), *new_nodes_note(new_nodes))
        notes += (*_warn_without_dns(fleet, application, steps), *_writers_kept(fleet, moves))
    placements = _placement_rows(fleet, application, moves, traffic)
    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        left_out=left_out,
        notes=tuple(dict.fromkeys(notes)),
        placements=_with_sources(fleet, placements, steps),
        sheds=() if left_out else sheds,
        records=() if left_out else tuple(change for _, change in traffic.changes),
        record_zones=() if left_out else tuple(zone for zone, _ in traffic.changes),
        lost=sum(move.loss.replicas + move.stood_in + move.spares_shed for move in moving),
        replaced=sum(move.replaced + move.stood_in for move in moving),
        unplaced=sum(move.unplaced + move.spares_shed for move in moving),
        demand=sum(move.loss.demand for move in moving),
        capacity_after=sum(move.capacity for move in moving),
        held_back=() if left_out else held_back,
        capacity_lost=sum(move.capacity_lost for move in moving),
        on_new_nodes=0 if left_out else sum(sum(one.values()) for one in new_nodes),
    )
    return ApplicationSteps(
        plan=part, steps=steps, starved=starved, spares_shed=sum(move.spares_shed for move in moving)
    )


def _with_floor_for_moves(
    fleet: FleetView, application: Application, moving: tuple[Move, ...]
) -> Application:
    """Returns the application with the capacity floor that applies to these moves if only some requests fail."""
    return with_floor_for_partial_outage(
        application,
        [need_of(fleet, application, move.workload).load for move in moving if not move.single],
        lost=sum(move.loss.replicas for move in moving),
        demand=sum(move.loss.demand for move in moving),
        failing_percent=fleet.request.failing_percent,
    )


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
    fleet: FleetView, application: Application, moves: tuple[Move, ...], traffic: Traffic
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
        after = service(changed, need, dict(move.credited), floor=application.floor)
        before = service(
            clients, need, {row.cluster: row.ready for row in move.placements}, floor=application.floor
        )
        whole = need if fleet.unplanned else need_during_drain(clients, need, fleet.sources)
        reached = (
            after if whole is need else service(changed, whole, dict(move.credited), floor=application.floor)
        )
        lacking = reached.starved(None if to_standby else before)
        if short := {name: least for name, least in lacking.items() if fleet.credited(name)}:
            starved[move.workload.ref] = short
        found.append(move.serving(after))
    return tuple(found), starved


def _refuse_overload(
    fleet: FleetView, application: Application, moves: tuple[Move, ...], starved: LeastReplicas
) -> Refusal | None:
    """Refuse to send a cluster more clients than its replicas will carry: in a drain, or if the replicas collapse."""
    is_planned = not fleet.unplanned
    for move in moves if fleet.request.run_kind is not RunKind.PREPARATION else ():
        if not (is_planned or need_of(fleet, application, move.workload).load.collapses):
            continue
        why = (
            "a drain cannot start until there is enough capacity"
            if is_planned
            else "overloaded replicas would collapse"
        )
        for name, least in starved.get(move.workload.ref, {}).items():
            assert move.served is not None
            return Refusal(
                code="capacity-floor",
                sentence=(
                    f"cluster {name} would serve {round(100 * move.served.peak_shares[name])} % of the clients with "
                    f"only {counted(move.served.ready.get(name, 0), 'replica')} of {move.workload.ref}, but needs at least "
                    f"{least}; {why}"
                ),
                evidence=(f"cluster={name}", f"served={float(move.served.served):.0%}"),
                application=application.name,
                overridable=True,
            )
    return None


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


def _distinct(*refusals: Refusal | None) -> tuple[Refusal, ...]:
    return tuple(dict.fromkeys(refusal for refusal in refusals if refusal is not None))


def _unless_overridden(fleet: FleetView, refusal: Refusal | None) -> Refusal | None:
    return None if refusal is None or fleet.overridden(refusal) else refusal


def _is_settled(moves: tuple[Move, ...], traffic: Traffic) -> bool:
    """Nothing is left to replace and no DNS name changes, so a shortage has nothing to forbid."""
    return not traffic.changes and not any(move.loss.replicas or move.loss.unknown for move in moves)


# -- what may not be done ------------------------------------------------------------------------------------------


def _single_writer_refusal(
    fleet: FleetView, application: Application, moves: tuple[Move, ...]
) -> Refusal | None:
    """Refuses to move a single writer, unless a person drains it or overrides the rule. Its data has rules of its own."""
    singles = [move for move in moves if move.single and (move.loss.replicas or move.loss.unknown)]
    request = fleet.request
    if not singles:
        return None
    if request.keep_running:
        return _bound_to_running_writer(application, moves, singles)
    stops = [place for move in singles for place in stops_in_sources(fleet, move.workload)]
    staying = refusal_for_data(fleet, application, (move.workload for move in singles))
    staying = staying or refusal_for_claims(fleet, application.name, stops)
    if request.of_drill and staying is not None:
        return staying
    if request.by_person and request.run_kind is RunKind.DRAIN:
        return staying or _unless_overridden(fleet, _writer_behind_probe(fleet, application, singles))
    names = ", ".join(str(move.workload.ref) for move in singles)
    why = (
        "automation never moves such a workload, because the old pod may still run behind a network partition"
    )
    by_volume = ", ".join(
        str(move.workload.ref) for move in singles if move.workload.writers is not Writers.SINGLE
    )
    if by_volume:
        why += (
            f"; {by_volume} counts as a single writer because it mounts a volume that only one node "
            "may write (to override this, set `writers: many` in the policy)"
        )
    if any(has_local_data(fleet, move.workload) for move in singles):
        why += "; in another cluster the workload would start with empty volumes or old data"
    if any(move.bound for move in singles):
        why += "; a Service selects this workload, so the rest of the application stays in the same cluster"
    refusal = Refusal(
        code="single-writer",
        sentence=f"workload {names} is a single writer and must never run twice: {why}",
        evidence=tuple(f"workload={move.workload.ref}" for move in singles),
        application=application.name,
        overridable=True,
    )
    losing = (move.workload for move in singles if needs_accepted_loss(fleet, move.workload))
    loss = next((loss_refusal(fleet, application, workload) for workload in losing), None)
    unconfirmed = _unless_overridden(fleet, refusal)
    # A person hears of the data first: stopping the old pods, as `single-writer` asks, would not let the workload move.
    return (staying or unconfirmed or loss) if request.by_person else (unconfirmed or staying or loss)


def _bound_to_running_writer(
    application: Application, moves: Iterable[Move], singles: Collection[Move]
) -> Refusal | None:
    """`--keep-running` leaves single writers where they are. Refuses if the clients cannot be served away from them."""
    if not any(move.bound for move in singles) and not all(move.single for move in moves):
        return None
    names = ", ".join(str(move.workload.ref) for move in singles)
    return Refusal(
        code=KEEPS_WRITER,
        sentence=(
            f"clients are served only in the cluster that runs workload {names}. That workload must never run twice, "
            "so it has to stop before it moves; to move it, drain without --keep-running"
        ),
        evidence=tuple(f"workload={move.workload.ref}" for move in singles),
        application=application.name,
        overridable=False,
    )


def _writer_behind_probe(
    fleet: FleetView, application: Application, singles: Iterable[Move]
) -> Refusal | None:
    """Refuses to move a single writer that answers its cluster's probe: the move would stop pods that a drain must keep."""
    for move in singles:
        for source in running_sources(fleet, move):
            if (source, move.workload.ref) in fleet.behind_probe:
                return Refusal(
                    code="single-writer",
                    sentence=(
                        f"workload {move.workload.ref} must stop before it moves (single writer), but it "
                        f"answers the health probe of {source}. Stopping it would make the cluster look "
                        "down; point the cluster's probe at another Service"
                    ),
                    evidence=(f"workload={move.workload.ref}",),
                    application=application.name,
                    overridable=True,
                )
    return None


def _uncounted_clusters(
    without_traffic: frozenset[ClusterName], targets: Eligibility, closed: Collection[ClusterName]
) -> str:
    """Names the clusters whose replicas do not count, and why: an operator may lift a cordon."""
    uncounted = [
        f"{cluster} ({refusal.sentence if refusal else 'fail it back first'})"
        for cluster in sorted(without_traffic)
        if (refusal := targets.get(cluster)) is not None or cluster in closed
    ]
    return (
        f"; replicas in {', '.join(uncounted)} do not count as capacity: no DNS name sends clients to them"
        if uncounted
        else ""
    )


def _shortage_refusal(
    fleet: FleetView,
    application: Application,
    moves: tuple[Move, ...],
    targets: Eligibility,
    without_traffic: frozenset[ClusterName],
) -> Refusal | None:
    """Refuses the move if the remaining clusters cannot carry the demand (I9, I11)."""
    uncounted = _uncounted_clusters(without_traffic, targets, closed_to_drain(fleet, application))
    return (
        _unless_overridden(fleet, _refuse_unknown_demand(fleet, application, moves))
        or _unless_overridden(fleet, _refuse_no_target(fleet, application, moves, targets, uncounted))
        or _unless_overridden(fleet, _refuse_below_floor(fleet, application, moves, targets, uncounted))
    )


def _refuse_unknown_demand(
    fleet: FleetView, application: Application, moves: tuple[Move, ...]
) -> Refusal | None:
    """Refuses a planned move, or a move with `onShortage: hold`, if a workload's demand is unknown."""
    holds = not fleet.unplanned or application.on_shortage is OnShortage.HOLD
    unseen = [move for move in moves if move.loss.unknown and not move.loss.demand]
    if unseen and holds:
        return Refusal(
            code="capacity-floor",
            sentence=(
                f"cannot tell how many replicas of {unseen[0].workload.ref} are needed: a cluster that the workload "
                "is leaving has not been read, and no required replica count was recorded"
            ),
            evidence=tuple(f"workload={move.workload.ref}" for move in unseen),
            application=application.name,
            overridable=True,
        )
    return None


def _refuse_no_target(
    fleet: FleetView, application: Application, moves: tuple[Move, ...], targets: Eligibility, uncounted: str
) -> Refusal | None:
    """Refuses the move if no cluster can take any replica of some workload."""
    stranded = [
        move
        for move in moves
        if move.loss.replicas and not move.capacity and _all_targets_inspected(fleet, move)
    ]
    if stranded:
        for name in (one for one in application.clusters if one not in fleet.sources):
            if (verdict := fleet.verdicts.get(name)) and verdict.blocked and not fleet.serves(name):
                uncounted += f"; {name} turns the probes away with HTTP {verdict.blocked}"
        return Refusal(
            code="no-target",
            sentence=(
                f"no eligible cluster runs {stranded[0].workload.ref} or has capacity for its "
                f"{stranded[0].loss.replicas} lost replicas, so its traffic is not moved{uncounted}"
            ),
            evidence=tuple(f"workload={move.workload.ref}" for move in stranded),
            application=application.name,
            overridable=True,
            causes=_overridable_target_rules(stranded, targets),
        )
    return None


def _overridable_target_rules(moves: Iterable[Move], targets: Eligibility) -> tuple[str, ...]:
    """The rules that keep clusters of these workloads' placement from taking replicas, as far as a person may override them."""
    refusals = (targets.get(rule.cluster) for move in moves for rule in move.workload.placement)
    return tuple(sorted({item.code for item in refusals if item is not None and item.overridable}))


def _refuse_below_floor(
    fleet: FleetView, application: Application, moves: tuple[Move, ...], targets: Eligibility, uncounted: str
) -> Refusal | None:
    short = [move for move in moves if move.below_floor(application.floor)]
    if not short:
        return None
    planned = fleet.request.run_kind is RunKind.DRAIN
    if application.on_shortage is not OnShortage.HOLD and not planned:
        return None
    evidence = tuple(f"{move.workload.ref}: capacity={move.capacity} demand={move.demand}" for move in short)
    worst = short[0]
    sentence = (
        f"the remaining clusters would run only {worst.capacity} of the {worst.demand} replicas that "
        f"{worst.workload.ref} needs, below the required minimum of {application.floor} % (`floor`)"
    )
    why = (
        "a drain cannot start until there is enough capacity"
        if planned
        else "the policy sets `onShortage: hold`"
    )
    return Refusal(
        code="capacity-floor",
        sentence=f"{sentence}; {why}{uncounted}",
        evidence=evidence,
        application=application.name,
        overridable=True,
        causes=_overridable_target_rules(short, targets),
    )


def _all_targets_inspected(fleet: FleetView, move: Move) -> bool:
    """Every cluster that serves and may run the workload was inspected since the controller started."""
    return all(
        fleet.was_inspected(rule.cluster, move.workload.ref)
        for rule in move.workload.placement
        if rule.cluster not in fleet.sources and fleet.serves(rule.cluster)
    )


def _warnings(fleet: FleetView, application: Application, moves: tuple[Move, ...]) -> tuple[str, ...]:
    """Return the plan's warnings about unreplaced replicas, single writers, and sources that cannot be scaled down."""
    notes = []
    for move in moves:
        if move.unplaced:
            notes.append(
                f"{move.unplaced} of {move.loss.replicas} lost replicas of {move.workload.ref} cannot be replaced"
            )
        if move.below_floor(application.floor):
            notes.append(
                f"workload {move.workload.ref} is left with {move.capacity} of {move.demand} needed replicas, below "
                f"the minimum of {application.floor} % (`floor`); its traffic moves anyway"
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
