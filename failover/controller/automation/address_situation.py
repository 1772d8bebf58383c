"""Gathers the facts by which `planner/suspensions/` decides whether an application's addresses leave DNS, or return."""

from collections.abc import Iterator
from datetime import datetime

from failover.controller.state.context import Context
from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.return_rules import automatic_moves, relapses_of
from failover.health.service.suspension import FOLLOW_S
from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, WorkloadRef
from failover.model.suspensions import AddressReason, why_not_adaptive
from failover.model.verdict import SignalState
from failover.planner.clients.needs import outlook_of
from failover.planner.desired.versions import why_other_version
from failover.planner.fleet_view import FleetView
from failover.planner.placement.eligibility import cordon_of
from failover.planner.suspensions.absence import Absence, absence_of
from failover.planner.suspensions.situation import AddressPlace, AddressSituation


def address_situation(context: Context, fleet: FleetView, application: Application) -> AddressSituation:
    guards = context.guard_context()
    clusters = [cluster for cluster in application.clusters if cluster in context.policy.fleet.region_of]
    health = {cluster: context.services.of(application.name, cluster) for cluster in clusters}
    outlook = outlook_of(fleet, application, health)
    shares, usual_shares = outlook.shares, outlook.usual_shares
    rises = {name: rise for name in clusters if (rise := context.rises.get((application.name, name)))}
    places = []
    for cluster in (
        cluster for cluster in outlook.clients.clusters if cluster in context.policy.fleet.region_of
    ):
        absence = _absence(application, cluster, guards)
        places.append(
            AddressPlace(
                cluster=cluster,
                health=health.get(cluster) or context.services.of(application.name, cluster),
                clients=float(shares.get(cluster, 0)),
                usual_clients=float(usual_shares.get(cluster, 0)),
                answers=fleet.probes.serves(cluster, application),
                cordoned=cordon_of(context.policy.fleet.cluster(cluster), fleet.snapshot.cordons) is not None,
                other_version=why_other_version(fleet, application, cluster) if absence else "",
                suspension=guards.suspensions.get((application.name, cluster)),
                absence=absence,
                was_lost=_was_lost(context, cluster),
                returned_at=_returned_at(application, cluster, guards),
                awaits_rise=cluster in rises
                and rises[cluster].is_pending
                and not context.checks.is_lossy(application.name, cluster),
            )
        )
    return AddressSituation(
        application=application,
        places=tuple(places),
        outlook=outlook,
        ttl_s=outlook.clients.ttl_s,
        now=guards.now,
        pod_start_s=dict(pod_start_times(fleet, application)),
        load_is_high=any(rise.shows_high_load(guards.now.mono) for rise in rises.values()),
        adaptive=not why_not_adaptive(application, guards.single_by_volume),
    )


def _was_lost(context: Context, cluster: ClusterName) -> bool:
    logs, now, verdict = context.checks.logs, context.now().mono, context.judgement.of_cluster(cluster)
    is_dead = logs.dead((cluster, ""), now) is not None
    if is_dead:
        return verdict is None or verdict.control.state is not SignalState.UP
    return now - logs.revived_mono((cluster, "")) < FOLLOW_S


def _returned_at(application: Application, cluster: ClusterName, guards: GuardContext) -> datetime | None:
    last = guards.suspensions.get((application.name, cluster))
    if last is None or last.active:
        return None
    if last.reason is not AddressReason.MOVED:
        return last.changed_at
    failbacks = [
        run.opened_at
        for run in guards.history
        if run.run_kind is RunKind.FAILBACK and application.name in run.returned and cluster in run.sources
    ]
    return max(failbacks, default=None)


def _absence(application: Application, cluster: ClusterName, guards: GuardContext) -> Absence | None:
    last = guards.suspensions.get((application.name, cluster))
    if last is not None and last.active and last.percent < 100:
        return absence_of(last, relapses=relapses_of(application.name, cluster, guards))
    if not (moves := automatic_moves(application.name, cluster, guards)):
        return None
    opened_at = min(move.opened_at for move in moves)
    relapses = relapses_of(application.name, cluster, guards)
    if last is not None and last.changed_at >= opened_at:
        return absence_of(last, relapses=relapses, is_moved=True)
    # The move has taken no suspension over.
    return Absence(
        application=application.name,
        cluster=cluster,
        cause=AddressReason.DEAD,
        since=opened_at,
        changed_at=opened_at,
        relapses=relapses,
        undone_at=last.undone_at if last else None,
    )


def pod_start_times(fleet: FleetView, application: Application) -> Iterator[tuple[WorkloadRef, float]]:
    """The quickest cluster counts, because a pod that lost its readiness for a while looks like a slow start."""
    for workload in application.workloads:
        states = (fleet.real_state(cluster, workload.ref) for cluster in application.clusters)
        if times := [
            state.longest_start_s for state in states if state and state.longest_start_s is not None
        ]:
            yield workload.ref, min(times)
