"""Tells an application that was stopped on purpose from one whose DNS names lead to no replica by mistake."""

from collections.abc import Iterator, Sequence

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, Workload
from failover.model.text import join_abbreviated
from failover.planner.desired.difference import DriftItem
from failover.planner.desired.names import has_current_inventory, owners_of
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.records.record_changes import current_set, values_of
from failover.planner.together.groups import is_selected, scales_to_zero


def is_stopped(fleet: FleetView, application: Application) -> bool:
    """Whether every workload was deployed with `replicas: 0`, and nobody has started one since.

    An application also counts as stopped during the deploy that stops it, and during the one that starts it again.
    """
    name, release = application.name, fleet.releases.get(application.name)
    if release is None:
        return False
    if _is_busy(fleet, application):
        return application.has_zero_replicas or release.has_zero_replicas
    return application.has_zero_replicas and not any(
        state.wanted
        for cluster in application.clusters
        if (cluster, name) not in fleet.snapshot.away and has_current_inventory(fleet, application, cluster)
        for ref in application.workloads_at(cluster)
        if (state := fleet.state(cluster, ref)) is not None
    )


def no_replicas_drift(fleet: FleetView, application: Application) -> Iterator[DriftItem]:
    """Report drift if DNS sends clients to the fleet, and no cluster runs a workload that could answer them.

    Nothing is reported during a run, which may for example stop a single writer before starting it elsewhere.
    """
    name, workloads = application.name, _answering_workloads(fleet, application) if application.dns else ()
    if not workloads or _is_busy(fleet, application):
        return
    if not all(_is_missing(fleet, application, one) for one in workloads):
        return
    if failing := _failing_clusters(fleet, application, workloads):
        deployed = name in fleet.releases
        names = join_abbreviated(dict.fromkeys(one.name.rstrip(".") for one in application.dns), 2)
        advice = (
            "Deploy the application again. To stop the application on purpose, deploy it with `replicas: 0`"
            if deployed
            else "Scale the workload up. If the application is meant to be off, take the DNS name out of the policy"
        )
        yield DriftItem(
            code="no-replicas",
            subject=name,
            application=name,
            sentence=f"no replica of {name} serves {names}; "
            f"{join_abbreviated(str(one.ref) for one in workloads)} has 0 replicas in "
            f"{join_abbreviated(failing)}. {advice}",
            command=f"failover {'deploy' if deployed else 'explain'} {name}",
            failing=tuple(failing),
            by_counts=True,
        )


def _is_busy(fleet: FleetView, application: Application) -> bool:
    return any(name == application.name for name, _ in fleet.snapshot.busy)


def _states(fleet: FleetView, workload: Workload) -> list[WorkloadState]:
    states = (fleet.read_state(rule.cluster, workload.ref) for rule in workload.placement)
    return [state for state in states if state is not None and state.exists]


def _answering_workloads(fleet: FleetView, application: Application) -> Sequence[Workload]:
    """The workloads behind a Service, without those that are deployed with `replicas: 0`.

    A single writer, such as a database, counts only if the application has no other workload behind a Service.
    """
    selected = [one for one in application.workloads if is_selected(one, _states(fleet, one))]
    candidates = selected or application.workloads
    found = [one for one in candidates if not is_single_writer(fleet, one)] or candidates
    return [one for one in found if one.released is None or one.released.replicas != 0]


def _is_missing(fleet: FleetView, application: Application, workload: Workload) -> bool:
    """Whether the workload runs nowhere, and no autoscaler would start it on demand.

    A workload that exists nowhere counts only if failover has deployed it. Another tool may have renamed it, or not created it yet.
    """
    states = _states(fleet, workload)
    deployed = workload.released is not None and application.name in fleet.releases
    return (bool(states) or deployed) and not any(
        state.wanted or state.ready or scales_to_zero(state) for state in states
    )


def _failing_clusters(
    fleet: FleetView, application: Application, workloads: Sequence[Workload]
) -> list[ClusterName]:
    """The clusters that get clients, and whose recent inventory shows no replica. A lost cluster has its own condition."""
    published = {
        cluster
        for name in application.dns
        for value in values_of(name, current_set(fleet, name))
        for cluster in owners_of(fleet, name, value)
    }
    placed = {rule.cluster for one in workloads for rule in one.placement}
    known = {one for one in published | placed if has_current_inventory(fleet, application, one)}
    others_run = any(state.ready for one in application.workloads for state in _states(fleet, one))
    return [
        cluster
        for cluster in sorted(published & known)
        if fleet.carries(cluster) and (cluster in placed or placed <= known)
        if not (others_run and fleet.application_serves(application.name, cluster))
    ]
