"""Finds standbys that are too small to join DNS.

If somebody starts one replica in a standby, beside two clusters with four, that becomes its baseline. It never served clients,
though, and would fail most of the third that DNS would send it.
"""

from collections.abc import Collection, Mapping

from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload, WorkloadRef
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import service_at
from failover.planner.fleet_view import FleetView
from failover.planner.together.groups import published_in


def weak_standbys(
    fleet: FleetView,
    application: Application,
    workload: Workload,
    serving: Collection[ClusterName],
    planned: Mapping[tuple[ClusterName, WorkloadRef], int],
) -> set[ClusterName]:
    """The unpublished standbys among `serving` without which more clients are served. `planned`: the counts that a plan sets.

    There are none while another cluster's baseline is out of service, because a plan then scales the standbys up.
    """
    first = min((rule.group for rule in workload.placement), default=0)
    standbys = {rule.cluster for rule in workload.placement if rule.group > first and rule.cluster in serving}
    if not standbys or standbys <= (published := published_in(fleet, application)):
        return set()
    clients, need = clients_in(fleet, application), need_of(fleet, application, workload)
    counts = {
        name: planned.get((name, workload.ref), state.wanted)
        for name in {*serving, *published}
        if name in clients.listed and not fleet.kind(name).no_longer_serves
        if (state := fleet.state(name, workload.ref)) is not None
    }
    baseline = {name: count for name, count in need.resting.items() if count}
    if not all(counts.get(name) for name in baseline):
        return set()
    joining = sorted((standbys - published) & baseline.keys(), key=lambda name: (counts[name], name))

    def served_without(smallest: int) -> float:
        present = {name: count for name, count in baseline.items() if name not in joining[:smallest]}
        shares = clients.baseline_shares(present, beside=present)
        return (
            float(service_at(clients, need, counts, shares, floor=application.floor).served) if present else 0
        )

    return set(joining[: max(range(len(joining) + 1), key=served_without)])
