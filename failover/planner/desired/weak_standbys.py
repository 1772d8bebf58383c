"""Finds standbys that are too small to join DNS.

If somebody starts one replica in a standby, beside two clusters with four, that becomes its baseline. It never served clients,
though, and would fail most of the third that DNS would send it.
"""

from collections.abc import Collection, Mapping
from fractions import Fraction

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.values import replace
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import service_at
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.together.groups import published_in


def weak_standbys(
    fleet: FleetView,
    application: Application,
    workload: Workload,
    serving: Collection[ClusterName],
    planned: Mapping[tuple[ClusterName, WorkloadRef], int],
) -> set[ClusterName]:
    """The unpublished standbys among `serving` without which more clients are served. `planned`: the counts that a plan sets.

    There are none while replicas are missing, or with an autoscaler, because a plan then scales the standbys up.
    """
    clients = clients_in(fleet, application)
    standbys = clients.standbys.intersection(serving) - fleet.sources
    leaving = frozenset() if fleet.request.run_kind is RunKind.FAILBACK else fleet.sources
    if not standbys or is_single_writer(fleet, workload):
        return set()
    if standbys <= (published := published_in(fleet, application)):
        return set()
    # Even if a mesh might forward the standby's requests, leaving it out harms nobody.
    need = replace(need_of(fleet, application, workload), follows_names=True)
    counts = {
        name: count
        for name in sorted(clients.listed.intersection({*serving, *published}) - leaving)
        if not fleet.kind(name).no_longer_serves and (state := fleet.state(name, workload.ref)) is not None
        if (count := planned.get((name, workload.ref), state.wanted))
    }
    if need.autoscaled or sum(counts.values()) < sum(need.resting.values()):
        return set()
    joining = [
        name for name in counts if name in standbys - published and counts[name] <= need.resting.get(name, 0)
    ]
    joining.sort(key=counts.__getitem__)

    def served_without(smallest: int) -> Fraction:
        if not (present := {name: count for name, count in counts.items() if name not in joining[:smallest]}):
            return Fraction(0)
        shares = clients.baseline_shares(present, beside=present)
        return service_at(clients, need, counts, shares, floor=application.floor).served

    return set(joining[: max(range(len(joining) + 1), key=served_without)])
