"""Finds single writers, workloads such as a StatefulSet that must run in only one cluster, that run in several.

For example, a person starts the workload in `west` while `east` is down, and then `east` returns with its old pod. `status`
reports this as drift, with a command that stops one instance.
"""

import shlex
from collections.abc import Iterator

from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload
from failover.model.text import join_abbreviated
from failover.model.verdict import VerdictKind
from failover.planner.desired.difference import DriftItem
from failover.planner.desired.names import has_current_inventory
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer


def second_writer_drift(fleet: FleetView, application: Application) -> Iterator[DriftItem]:
    """Report each single writer that runs in too many clusters. No run corrects this, because only a person knows which instance
    has the right data.
    """
    for workload in (one for one in application.workloads if is_single_writer(fleet, one)):
        # A pod that has returned with old data gets no clients, and the failback stops it (I70).
        data = fleet.snapshot.volumes.get(workload.ref)
        returned = data.record.old_data if data and data.record else ()
        clusters = sorted(rule.cluster for rule in workload.placement if rule.cluster not in returned)
        running = [one for one in clusters if _runs_in(fleet, application, workload, one)]
        if len(running) > 1 and len(running) > _copies_allowed(fleet, workload):
            old = min(running, key=lambda one: _stop_order(fleet, application, workload, one))
            yield DriftItem(
                code="writer-runs-twice",
                subject=str(workload.ref),
                application=application.name,
                sentence=f"{workload.ref} of {application.name} must run in only one cluster, but runs in "
                f"{join_abbreviated(running[:-1])} and {running[-1]}; each copy may write its own data. Decide which "
                f"copy to keep, and stop the other. The suggested command stops the copy in {old}",
                command=_stop_command(fleet, workload, old),
            )


def _runs_in(fleet: FleetView, application: Application, workload: Workload, cluster: ClusterName) -> bool:
    """Whether the workload runs there. Terminating pods do not count, nor does the last inventory of a cluster that stopped
    answering.
    """
    state = fleet.state(cluster, workload.ref)
    if state is None or not state.wanted or not (state.pods or state.ready) or not fleet.fresh(cluster):
        return False
    return fleet.control_is_up(cluster) or (
        fleet.kind(cluster) is not VerdictKind.DOWN and has_current_inventory(fleet, application, cluster)
    )


def _copies_allowed(fleet: FleetView, workload: Workload) -> int:
    """Return how many clusters may run the workload, which is usually as many as do in normal operation.

    That can exceed one: every StatefulSet is a single writer by default, even one that its owner has always run in each
    cluster.
    """
    minimums = sum(rule.min_replicas > 0 for rule in workload.placement)
    if workload.writers_said and not (minimums > 1 or workload.spread or workload.standby):
        return 1
    baseline = sum(_is_in_baseline(fleet, workload, rule.cluster) for rule in workload.placement)
    written = workload.released.replicas if workload.released is not None else None
    return max(minimums, min(baseline, written or baseline))


def _is_in_baseline(fleet: FleetView, workload: Workload, cluster: ClusterName) -> bool:
    if (record := fleet.moves.records.get(workload.ref, {}).get(cluster)) is not None:
        return record.resting.replicas > 0
    state = fleet.state(cluster, workload.ref)
    return state is not None and state.wanted > 0


def _stop_order(
    fleet: FleetView, application: Application, workload: Workload, cluster: ClusterName
) -> tuple[bool, bool, int]:
    """Sort key for which instance to stop: first in an evacuated or drained cluster, then outside the baseline, then in a standby."""
    group = next(rule.group for rule in workload.placement if rule.cluster == cluster)
    away = (cluster, application.name) in fleet.snapshot.away
    return not away, _is_in_baseline(fleet, workload, cluster), -group


def _stop_command(fleet: FleetView, workload: Workload, cluster: ClusterName) -> str:
    ref, context = workload.ref, fleet.entries[cluster].access.context or cluster
    kind = f"{ref.api.plural}.{ref.api.group}" if ref.custom is not None else ref.object_kind.lower()
    return f"kubectl --context {shlex.quote(context)} --namespace {ref.namespace} scale {kind}/{ref.name} --replicas=0"
