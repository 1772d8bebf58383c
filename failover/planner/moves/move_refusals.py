"""Says why an application's move may not be made: it has a single writer, or too few replicas would remain.

A single writer (`single`) is a workload that must never run twice; `bound` workloads must run in its cluster. `targets` maps
each cluster to the reason why it may take no replicas, or to None.
"""

from collections.abc import Collection, Iterable, Mapping

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, WorkloadRef, Writers
from failover.model.reasons import KEEPS_WRITER, Refusal
from failover.model.text import counted
from failover.planner.clients.move_rules import MoveRules
from failover.planner.clients.needs import need_of
from failover.planner.fleet_view import FleetView
from failover.planner.moves.claim_retention import refusal_for_claims, stops_in_sources
from failover.planner.moves.losses import Eligibility
from failover.planner.moves.step_order import running_sources
from failover.planner.moves.volumes import (
    has_local_data,
    loss_refusal,
    needs_accepted_loss,
    refusal_for_data,
)
from failover.planner.placement.eligibility import closed_to_drain
from failover.planner.placement.result import Move

LeastReplicas = Mapping[WorkloadRef, Mapping[ClusterName, int]]
"""The clusters that a move leaves with too few replicas for their clients, each with the count that it needs."""


def single_writer_refusal(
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


def shortage_refusal(
    fleet: FleetView,
    application: Application,
    rules: MoveRules,
    moves: tuple[Move, ...],
    *,
    targets: Eligibility,
    without_traffic: frozenset[ClusterName],
    starved: LeastReplicas,
) -> Refusal | None:
    """Refuses the move if the remaining clusters cannot carry the demand (I9, I11)."""
    uncounted = _uncounted_clusters(without_traffic, targets, closed_to_drain(fleet, application))
    return (
        _unless_overridden(fleet, _refuse_unknown_demand(fleet, application, rules, moves))
        or _unless_overridden(fleet, _refuse_no_target(fleet, application, moves, targets, uncounted))
        or _unless_overridden(
            fleet, _refuse_below_floor(fleet, application, rules, moves, targets, uncounted)
        )
        or _unless_overridden(fleet, _refuse_overload(fleet, application, moves, starved))
    )


def _refuse_unknown_demand(
    fleet: FleetView, application: Application, rules: MoveRules, moves: tuple[Move, ...]
) -> Refusal | None:
    """Refuses a planned move, or a move with `onShortage: hold`, if a workload's demand is unknown."""
    holds = not fleet.unplanned or rules.holds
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
    fleet: FleetView,
    application: Application,
    rules: MoveRules,
    moves: tuple[Move, ...],
    targets: Eligibility,
    uncounted: str,
) -> Refusal | None:
    short = [move for move in moves if move.below_floor(rules.floor)]
    if not short:
        return None
    planned = fleet.request.run_kind is RunKind.DRAIN
    if not (rules.holds or planned):
        return None
    evidence = tuple(f"{move.workload.ref}: capacity={move.capacity} demand={move.demand}" for move in short)
    worst = short[0]
    below_floor = f", below the required minimum of {rules.floor} % (`floor`)"
    if not rules.is_policy:
        why = f", so {rules.why_partial}"
    elif planned:
        why = f"{below_floor}; a drain cannot start until there is enough capacity"
    else:
        why = f"{below_floor}; the policy sets `onShortage: hold`"
    return Refusal(
        code="capacity-floor",
        sentence=(
            f"the remaining clusters would run only {worst.capacity} of the {worst.demand} replicas that "
            f"{worst.workload.ref} needs{why}{uncounted}"
        ),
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


def _unless_overridden(fleet: FleetView, refusal: Refusal | None) -> Refusal | None:
    return None if refusal is None or fleet.overridden(refusal) else refusal
